//! The commands that a layer runs itself: all but those that dictionaries have in common.

mod files;

use rmpv::Value;

use crate::arguments::Arguments;
use crate::error::Error;

pub use self::files::{FetchMode, Sharing, rate, rate_words};

/// An address as it was typed. The node reads it with the parser of its layer.
type Address = String;

/// The id of a node, as it was typed.
type NodeId = String;

/// A key of Kademlia, as it was typed.
type Key = String;

pub enum Operation {
    Status,
    Id,
    Backup(String),
    Withheld(Option<Decision>),
    /// Also `join` of `kad`.
    Connect(Vec<Address>),
    Bootstrap(Vec<Address>),
    Mesh(MeshOperation),
    Files(FileOperation),
    Ring(RingOperation),
    Kad(KadOperation),
}

/// What becomes of withheld keys.
#[derive(Clone, Copy)]
pub enum Decision {
    Drop,
    Offer,
}

pub enum MeshOperation {
    Peers,
    RequestPeers,
    Send(Vec<Value>),
    Whisper(Vec<Value>),
    Reply(Vec<Value>),
    SendTo(NodeId, Vec<Value>),
    /// An address, or the beginning of an id.
    Disconnect(String),
}

/// Paths are as they were typed, because replies repeat them.
pub enum FileOperation {
    Share { paths: Vec<String>, sharing: Sharing },
    Unshare(String),
    Shared,
    Fetch { link: String, to: String, mode: FetchMode, rate: Option<u64> },
}

pub enum RingOperation {
    SetSigned { name: Vec<u8>, value: Value, sequence: u64 },
    GetSigned { author: NodeId, name: Vec<u8> },
    Init,
    Join,
    Unjoin,
    Replicas(usize),
    Recover { accepts_loss: bool },
    RemoveMember(String),
    Explain(Vec<u8>),
    Position,
}

/// A second key is the index of a value.
pub enum KadOperation {
    Ping(Address),
    /// Text, or `@FILE`.
    Put(String),
    Get(Key, Option<Key>),
    Withdraw(Key, Option<Key>),
    Find(Key),
    Values(Option<Key>),
    Table,
    SetRecord {
        name: String,
        value: String,
        lifetime: Option<std::time::Duration>,
    },
    RemoveRecord(String),
    Records {
        name: String,
        author: Option<NodeId>,
    },
}

impl Operation {
    /// Its label in metrics.
    pub(crate) fn class(&self) -> &'static str {
        match self {
            Self::Kad(KadOperation::Get(..)) | Self::Ring(RingOperation::GetSigned { .. }) => "get",
            Self::Kad(KadOperation::Put(_)) | Self::Ring(RingOperation::SetSigned { .. }) => "set",
            Self::Kad(KadOperation::Values(_)) => "list",
            _ => "other",
        }
    }
}

impl Decision {
    pub(crate) fn parse(word: &str) -> Result<Self, Error> {
        match word {
            "drop" => Ok(Self::Drop),
            "offer" => Ok(Self::Offer),
            _ => Err(Error::usage(format!(
                "`{word}` is not an option of `withheld`: use drop or offer"
            ))),
        }
    }
}

impl FileOperation {
    pub(crate) fn parse_share(given: Arguments<'_>) -> Result<Self, Error> {
        let (paths, sharing) = Sharing::parse(&given.usage(), given.words)?;
        Ok(Self::Share { paths, sharing })
    }

    pub(crate) fn parse_fetch(given: Arguments<'_>) -> Result<Self, Error> {
        let (words, rate) = files::take_rate(given.words)?;
        let (link, to, mode) = FetchMode::parse(&given.usage(), &words)?;
        Ok(Self::Fetch { link, to, mode, rate })
    }
}
