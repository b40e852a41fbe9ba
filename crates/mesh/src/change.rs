//! What a watch of a dictionary reports.

use bytes::Bytes;
use rs2p_wire::Value;

/// The current value of a key that has changed.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// Its value; `None` if it was deleted or has expired.
    pub value: Option<Value>,
}

impl Change {
    /// A key with its new value, or with `None` if it is gone.
    #[must_use]
    pub fn new(key: Bytes, value: Option<Value>) -> Self {
        Self { key, value }
    }
}

/// A step of a watch, for readers that need more than the [`Change`]s.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum WatchEvent {
    /// A key has had this value since before the watch began.
    Current(Change, Option<Author>),
    /// A key has changed since the watch began. Deletions have no author.
    Changed(Change, Option<Author>),
    /// The node has caught up with its network, and the events so far contain all values that it
    /// holds. This is repeated whenever the node has caught up again.
    CaughtUp {
        /// Why the node may lack values of its network nevertheless.
        gap: Option<String>,
    },
    /// The watch cannot deliver the last value of every key. Read the keys again.
    Missed {
        /// The cause, for people.
        reason: String,
    },
}

/// Who wrote a value, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Author {
    /// The id of the node, as text.
    pub id: String,
    /// Seconds since the Unix epoch, by the time of the network.
    pub timestamp: u64,
}

impl Author {
    /// The node with this id, at this time.
    #[must_use]
    pub fn new(id: String, timestamp: u64) -> Self {
        Self { id, timestamp }
    }
}
