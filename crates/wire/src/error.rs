//! Errors of frames and messages, separated by the side that caused them.

use thiserror::Error;

use crate::compression::Compression;

/// Why a stream of frames cannot continue. The peer is at fault, and its link must be closed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The length header exceeds the limit. This is detected before the frame is buffered.
    #[error("frame length {length} exceeds the limit of {limit} bytes")]
    TooLong {
        /// Length from the header.
        length: u32,
        /// The limit, in bytes.
        limit: u32,
    },
    /// The frame is too short to contain a digest.
    #[error("frame length {length} is below the minimum of 32")]
    TooShort {
        /// Length from the header.
        length: u32,
    },
    /// The digest matches neither the raw nor the decompressed body.
    #[error("SHA-256 mismatch in a frame of {length} bytes")]
    Digest {
        /// Length from the header.
        length: u32,
    },
    /// Decompression reached its limit.
    #[error("decompressed frame ({method}) exceeds the limit of {limit} bytes")]
    Decompressed {
        /// The compression method.
        method: Compression,
        /// The limit, in bytes.
        limit: u32,
    },
    /// The input should be one frame, but is truncated.
    #[error("the frame is cut short after {bytes} bytes")]
    Incomplete {
        /// The length of the input.
        bytes: usize,
    },
    /// The input should be one frame, but has trailing bytes.
    #[error("{bytes} bytes follow the frame")]
    Trailing {
        /// Bytes left over.
        bytes: usize,
    },
}

/// Why a message cannot be written. Nothing was sent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The frame would be longer than the limit: send less at a time, or raise the limit on
    /// every node.
    #[error("message of {length} bytes exceeds the frame limit of {limit} bytes")]
    TooLong {
        /// The length of the frame without its length header.
        length: usize,
        /// The limit, in bytes.
        limit: u32,
    },
    /// A value is nested deeper than the limit: flatten it.
    #[error("nesting exceeds the limit of {limit} levels")]
    TooDeep {
        /// The limit, in levels.
        limit: u16,
    },
}

/// Why the body of a valid frame is not a message. Its author, or a forger, is at fault. `at` is an
/// offset into the body.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The body is not an array.
    #[error("the body is not a MessagePack array")]
    NotAnArray,
    /// The array lacks one of kind, sender and time.
    #[error("the body has {elements} elements, a message at least 3")]
    TooShort {
        /// The number of elements.
        elements: u32,
    },
    /// The message type is not a non-negative integer.
    #[error("invalid message type at byte {at}: expected a non-negative integer")]
    Kind {
        /// Its offset.
        at: usize,
    },
    /// The sender is neither text nor binary.
    #[error("invalid sender at byte {at}: expected text or binary")]
    Sender {
        /// Its offset.
        at: usize,
    },
    /// The time is not a non-negative integer.
    #[error("invalid timestamp at byte {at}: expected non-negative integer seconds")]
    Time {
        /// Its offset.
        at: usize,
    },
    /// The body ends within a value.
    #[error("the body is truncated at byte {at}: at least {missing} bytes are missing")]
    Truncated {
        /// Where the value's missing part begins.
        at: usize,
        /// The minimum number of missing bytes.
        missing: usize,
    },
    /// The body contains the reserved marker 0xc1.
    #[error("reserved MessagePack marker 0xc1 at byte {at}")]
    ReservedMarker {
        /// Its offset.
        at: usize,
    },
    /// A text is not valid UTF-8.
    #[error("invalid UTF-8 in the text at byte {at}")]
    InvalidUtf8 {
        /// Where the text begins.
        at: usize,
    },
    /// A map has a duplicate key. Some nodes cannot decode that, so the message is not relayed.
    #[error("duplicate map key at byte {at}")]
    RepeatedKey {
        /// Where the second one begins.
        at: usize,
    },
    /// A map key is an array or a map. Some nodes cannot decode that.
    #[error("invalid map key at byte {at}: arrays and maps are not allowed")]
    KeyType {
        /// Where it begins.
        at: usize,
    },
    /// A timestamp does not have 4, 8 or 12 bytes, or is outside the years 1 to 9999. Some nodes
    /// cannot decode that.
    #[error(
        "invalid timestamp extension at byte {at}: expected 4, 8 or 12 bytes and a year up to 9999"
    )]
    Timestamp {
        /// Where it begins.
        at: usize,
    },
    /// Arrays or maps are nested deeper than the limit.
    #[error("nesting at byte {at} exceeds the limit of {limit} levels")]
    TooDeep {
        /// Where the first level beyond the limit begins.
        at: usize,
        /// The limit, in levels.
        limit: u16,
    },
    /// A single value is followed by trailing bytes.
    #[error("{bytes} bytes follow the value, which ends at byte {at}")]
    Trailing {
        /// Where the value ends.
        at: usize,
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// The message has more values than the limit.
    #[error("the array or map at byte {at} exceeds the limit of {limit} values per message")]
    TooManyItems {
        /// Where the array or map begins.
        at: usize,
        /// The limit, in values.
        limit: u32,
    },
}
