//! What can go wrong for a caller.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_mesh::SendError;
use rs2p_mesh::cause::DuplicateId;
use thiserror::Error;

use crate::owner::Owner;

/// Why a write was refused. Nothing has changed, here or elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WriteError {
    /// Somebody else has the key's lease.
    #[error("{} is leased to {owner} until {}: wait, or override the lease", show(.key), date(*.until))]
    Leased {
        /// Which key.
        key: Bytes,
        /// Who has it.
        owner: Owner,
        /// From when on others may write.
        until: Time,
    },
    /// There is no such key.
    #[error("there is no key {}", show(.key))]
    NoSuchKey {
        /// Which.
        key: Bytes,
    },
    /// Entries were to be merged into a value that is not a map.
    #[error("the value of {} is not a map, so nothing can be merged into it: set the whole value", show(.key))]
    NotAMap {
        /// Which key.
        key: Bytes,
    },
    /// The key is too long.
    #[error("the key is {length} bytes long, the limit is {limit}: shorten it")]
    KeyTooLong {
        /// How long it is.
        length: usize,
        /// How long it may be.
        limit: usize,
    },
    /// The name of an entry of a map is too long.
    #[error("the name of an entry is {length} bytes long, the limit is {limit}: shorten it")]
    NameTooLong {
        /// How long it is.
        length: usize,
        /// How long it may be.
        limit: usize,
    },
    /// The key begins with the bytes `c1 ff 72 73 32 70`, under which nodes keep the entries of maps.
    #[error("keys that begin with hex:c1ff72733270 are reserved: choose another one")]
    ReservedKey,
    /// The lease is over [one day](crate::SyncConfig::LONGEST_LEASE).
    #[error("a lease lasts at most one day: choose a shorter one, and renew it")]
    LeaseTooLong,
    /// The value is too large.
    #[error(
        "the value takes {length} bytes, the limit is {limit}: split it, or raise \
         `SyncConfig::max_value` on all nodes, at most to the size of a frame"
    )]
    ValueTooLarge {
        /// How many bytes it takes.
        length: usize,
        /// How many it may take.
        limit: usize,
    },
    /// The value consists of more items than a message can carry.
    #[error(
        "the value has more than {limit} items (array elements, map keys and map values): split it, or \
         raise the limit of items in a message on all nodes"
    )]
    TooManyItems {
        /// How many it may have.
        limit: u32,
    },
    /// There are as many keys as are allowed.
    #[error(
        "there are {limit} keys already: delete some, or raise `SyncBuilder::max_keys` on all nodes"
    )]
    TooManyKeys {
        /// How many there may be.
        limit: usize,
    },
    /// All keys and values together would be too large.
    #[error(
        "the dictionary would take {length} bytes, the limit is {limit}: delete some, or raise \
         `SyncBuilder::max_bytes` on all nodes"
    )]
    Full {
        /// How many bytes they would take.
        length: usize,
        /// How many they may take.
        limit: usize,
    },
    /// Another node runs with this node's id, and the other nodes refuse this one, so they would not
    /// receive the write. Reads still work, and give what this node held before.
    #[error(transparent)]
    DuplicateId(#[from] DuplicateId),
    /// The write cannot be sent to the others: it is over a limit of messages, not every node could
    /// read it, or a peer has enough to read.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The [withheld](crate::Replica::withheld) records can include some that the network has not deleted.
    #[error(
        "this node has not found out yet which records its peers lack: connect it, and try again"
    )]
    NotCompared,
}

/// A time as a user reads it, in UTC.
fn date(time: Time) -> String {
    /// The last second of the year 9999. Later ones have no such form.
    const LAST: u64 = 253_402_300_799;
    let time = UNIX_EPOCH + Duration::from_secs(time.as_secs().min(LAST));
    humantime::format_rfc3339_seconds(time).to_string()
}

/// A key as a user reads it.
fn show(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) => format!("{text:?}"),
        Err(_) => key.iter().fold("hex:".to_owned(), |text, byte| format!("{text}{byte:02x}")),
    }
}
