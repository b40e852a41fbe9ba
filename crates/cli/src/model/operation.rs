//! The commands that a layer runs itself: all but those that dictionaries have in common.

mod files;

use rs2p_base::{Endpoint, NodeId};
use rs2p_bytestag::Key;
use rs2p_wire::Value;

pub(crate) use self::files::{FetchMode, Sharing};
use crate::model::error::Error;
use crate::model::key::parse_key;
use crate::model::spec::CommandSpec;
use crate::model::values::dial_address;
use crate::model::words;

pub(crate) enum Operation {
    Status,
    Id,
    Backup(String),
    Withheld(Option<Decision>),
    /// Also `join` of `kad`.
    Connect(Vec<Endpoint>),
    Bootstrap(Vec<Endpoint>),
    Mesh(MeshOperation),
    Files(FileOperation),
    Ring(RingOperation),
    Kad(KadOperation),
}

/// What becomes of withheld keys.
#[derive(Clone, Copy)]
pub(crate) enum Decision {
    Drop,
    Offer,
}

pub(crate) enum MeshOperation {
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
pub(crate) enum FileOperation {
    Share { paths: Vec<String>, sharing: Sharing },
    Unshare(String),
    Shared,
    Fetch { link: String, to: String, mode: FetchMode },
}

pub(crate) enum RingOperation {
    SetSigned { name: Vec<u8>, value: Value, sequence: u64 },
    GetSigned { author: NodeId, name: Vec<u8> },
    Join,
    Unjoin,
    Recover { accepts_loss: bool },
    Explain(Vec<u8>),
    Position,
}

/// A second key is the index of a value.
pub(crate) enum KadOperation {
    Ping(Endpoint),
    /// Text, or `@FILE`.
    Put(String),
    Get(Key, Option<Key>),
    Withdraw(Key, Option<Key>),
    Find(Key),
    Values(Option<Key>),
    Table,
}

impl Operation {
    pub(super) fn parse(spec: &CommandSpec, words: &[String]) -> Result<Self, Error> {
        let address = |word: &String| dial_address(word).map_err(Error::failed);
        let addresses = || words.iter().map(address).collect::<Result<_, _>>();
        let key_at = |at: usize| words.get(at).map(|word| kad_key(word)).transpose();
        let expected = |what, word| Error::usage(format!("`{word}` is not {what}"));
        Ok(match (spec.name, words) {
            ("status", _) => Self::Status,
            ("id", _) => Self::Id,
            ("backup", [path]) => Self::Backup(path.clone()),
            ("withheld", _) => Self::Withheld(match words.first() {
                None => None,
                Some(word) if word == "drop" => Some(Decision::Drop),
                Some(word) if word == "offer" => Some(Decision::Offer),
                Some(word) => {
                    return Err(expected("an option of `withheld`: use drop or offer", word));
                }
            }),
            ("connect" | "join", [_, ..]) => Self::Connect(addresses()?),
            ("bootstrap", _) => Self::Bootstrap(addresses()?),

            ("peers", _) => Self::Mesh(MeshOperation::Peers),
            ("request_peers", _) => Self::Mesh(MeshOperation::RequestPeers),
            ("send", _) => Self::Mesh(MeshOperation::Send(words::values(words)?)),
            ("whisper", _) => Self::Mesh(MeshOperation::Whisper(words::values(words)?)),
            ("reply", _) => Self::Mesh(MeshOperation::Reply(words::values(words)?)),
            ("send_to", [id, packets @ ..]) => Self::Mesh(MeshOperation::SendTo(
                id.parse().map_err(|_| expected("the full id of a node", id))?,
                words::values(packets)?,
            )),
            ("disconnect", [peer]) => Self::Mesh(MeshOperation::Disconnect(peer.clone())),

            ("share", _) => {
                let (paths, sharing) = Sharing::parse(spec.usage, words)?;
                Self::Files(FileOperation::Share { paths, sharing })
            }
            ("unshare", [path]) => Self::Files(FileOperation::Unshare(path.clone())),
            ("shared", _) => Self::Files(FileOperation::Shared),
            ("fetch", _) => {
                let (link, to, mode) = FetchMode::parse(spec.usage, words)?;
                Self::Files(FileOperation::Fetch { link, to, mode })
            }

            ("set_signed", [name, number, value]) => Self::Ring(RingOperation::SetSigned {
                name: parse_key(name)?,
                value: words::value(value)?,
                sequence: number.parse().map_err(|_| expected("a sequence number", number))?,
            }),
            ("get_signed", [id, name]) => Self::Ring(RingOperation::GetSigned {
                author: id.parse().map_err(|_| expected("the full id of a node", id))?,
                name: parse_key(name)?,
            }),
            ("join", _) => Self::Ring(RingOperation::Join),
            ("unjoin", _) => Self::Ring(RingOperation::Unjoin),
            ("recover", _) => {
                Self::Ring(RingOperation::Recover { accepts_loss: words == ["--accept-loss"] })
            }
            ("explain", [key]) => Self::Ring(RingOperation::Explain(parse_key(key)?)),
            ("ring", _) => Self::Ring(RingOperation::Position),

            ("ping", [node]) => Self::Kad(KadOperation::Ping(address(node)?)),
            ("put", [value]) => Self::Kad(KadOperation::Put(value.clone())),
            ("get", [key, ..]) => Self::Kad(KadOperation::Get(kad_key(key)?, key_at(1)?)),
            ("withdraw", [key, ..]) => Self::Kad(KadOperation::Withdraw(kad_key(key)?, key_at(1)?)),
            ("find", [key]) => Self::Kad(KadOperation::Find(kad_key(key)?)),
            ("values", _) => Self::Kad(KadOperation::Values(key_at(0)?)),
            ("table", _) => Self::Kad(KadOperation::Table),
            (name, _) => return Err(Error::failed(format!("there is no command `{name}`"))),
        })
    }

    /// Its label in metrics.
    pub(super) fn class(&self) -> &'static str {
        match self {
            Self::Kad(KadOperation::Get(..)) | Self::Ring(RingOperation::GetSigned { .. }) => "get",
            Self::Kad(KadOperation::Put(_)) | Self::Ring(RingOperation::SetSigned { .. }) => "set",
            Self::Kad(KadOperation::Values(_)) => "list",
            _ => "other",
        }
    }
}

fn kad_key(word: &str) -> Result<Key, Error> {
    word.parse().map_err(|error| Error::failed(format!("`{word}` is {error}")))
}
