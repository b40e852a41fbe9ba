//! Converts between packets and the application's types with `serde`.

#[cfg(test)]
mod tests;

use std::fmt::Display;

use rmpv::Value;
use rs2p_machine::{ErrorKind, Retryable};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::reader::{Order, Reader};
use crate::writer::Writer;

/// A value cannot be converted to or from a message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}{context}: {reason}", .key.as_deref().map(show).unwrap_or_default())]
pub struct ConvertError {
    key: Option<Box<[u8]>>,
    context: &'static str,
    reason: String,
}

impl ConvertError {
    /// The key of the value, with its prefix, if a typed view has read it.
    #[must_use]
    pub fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    #[doc(hidden)]
    pub fn new(context: &'static str, reason: impl Display) -> Self {
        // The reason can quote a peer's text.
        let reason = reason.to_string().replace(char::is_control, "\u{fffd}");
        Self { key: None, context, reason }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn at(self, key: &[u8]) -> Self {
        Self { key: Some(key.into()), ..self }
    }
}

impl Retryable for ConvertError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::Convert
    }
}

fn show(key: &[u8]) -> String {
    format!("key {:?}: ", String::from_utf8_lossy(key))
}

/// Serializes a value into a packet, which [`from_packet`] and `Received::parse` can read.
///
/// Fields and variants are encoded by name, as in JSON, so versions of a type can differ in their
/// order and in optional fields. A `Vec<u8>` is binary.
///
/// # Errors
/// The type cannot be represented in MessagePack.
pub fn to_packet<T: Serialize + ?Sized>(value: &T) -> Result<Value, ConvertError> {
    value.serialize(Writer).map_err(|rmpv::ext::Error::Syntax(reason)| not_sendable(reason))
}

/// As [`to_packet`], but encodes fields and variants by position.
///
/// The reader's type must have the same fields and variants in the same order, and must skip none.
///
/// # Errors
/// The type cannot be represented in MessagePack.
pub fn to_positional_packet<T: Serialize + ?Sized>(value: &T) -> Result<Value, ConvertError> {
    rmpv::ext::to_value(value).map_err(not_sendable)
}

fn not_sendable(reason: impl Display) -> ConvertError {
    ConvertError::new("the value cannot be sent", reason)
}

/// Deserializes a packet that [`to_packet`] or [`to_positional_packet`] has created.
///
/// A struct can be read as a tuple. If its fields are sorted by name, as a dictionary stores them, they have to differ
/// in kind, such as one text and one number.
///
/// # Errors
/// The packet does not match the type.
pub fn from_packet<T: DeserializeOwned>(packet: Value) -> Result<T, ConvertError> {
    parse(Reader(packet, Order::PerhapsSorted), OTHER_FORM)
}

/// As [`from_packet`], for a packet whose fields are in the order in which they were written.
#[doc(hidden)]
pub fn from_unsorted_packet<T: DeserializeOwned>(packet: Value) -> Result<T, ConvertError> {
    parse(Reader(packet, Order::Declared), OTHER_FORM)
}

const OTHER_FORM: &str = "the value has another form than expected";

fn parse<T: DeserializeOwned>(packet: Reader, context: &'static str) -> Result<T, ConvertError> {
    // Where serde buffers a value, as in tagged enums, the reader cannot know whether bytes are meant as text.
    let with_text = has_text_in_bytes(&packet.0).then(|| Reader(with_text(&packet.0), packet.1));
    T::deserialize(packet).or_else(|rmpv::ext::Error::Syntax(reason)| {
        let again = with_text.and_then(|packet| T::deserialize(packet).ok());
        again.ok_or_else(|| ConvertError::new(context, reason))
    })
}

/// Whether it has bytes that could be text, as Python 2 sends it.
fn has_text_in_bytes(value: &Value) -> bool {
    match value {
        Value::Binary(bytes) => str::from_utf8(bytes).is_ok(),
        Value::Array(items) => items.iter().any(has_text_in_bytes),
        Value::Map(entries) => {
            entries.iter().any(|(key, value)| has_text_in_bytes(key) || has_text_in_bytes(value))
        }
        _ => false,
    }
}

fn with_text(value: &Value) -> Value {
    match value {
        Value::Binary(bytes) => str::from_utf8(bytes).map_or_else(|_| value.clone(), Value::from),
        Value::Array(items) => Value::Array(items.iter().map(with_text).collect()),
        Value::Map(entries) => Value::Map(
            entries.iter().map(|(key, value)| (with_text(key), with_text(value))).collect(),
        ),
        _ => value.clone(),
    }
}

/// Deserializes the first packet of a message.
#[doc(hidden)]
pub fn from_first<T: DeserializeOwned>(first: Option<Value>) -> Result<T, ConvertError> {
    let context = "the message has another form than expected";
    let packet = first.map(|packet| Reader(packet, Order::Declared));
    parse(packet.ok_or_else(|| ConvertError::new(context, "it is empty"))?, context)
}
