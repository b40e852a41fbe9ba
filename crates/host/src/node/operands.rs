//! Reads the addresses, ids and keys that an operation has as text.

use rs2p_base::{Endpoint, NodeId};
use rs2p_bytestag::Key;
use rs2p_control::error::Error;
use rs2p_control::operation::{KadOperation, MeshOperation, Operation, RingOperation};

use crate::config::values::{dial_address, node_id};

/// Fails if an operand is malformed, so that the command is refused before it waits or runs.
pub(super) fn check(operation: &Operation) -> Result<(), Error> {
    match operation {
        Operation::Connect(words) | Operation::Bootstrap(words) => addresses(words).map(drop),
        Operation::Kad(KadOperation::Ping(word)) => address(word).map(drop),
        Operation::Mesh(MeshOperation::SendTo(word, _)) => node(word).map(drop),
        Operation::Ring(RingOperation::GetSigned { author, .. })
        | Operation::Kad(KadOperation::Records { author: Some(author), .. }) => {
            check_author(author)
        }
        Operation::Kad(KadOperation::Get(word, index) | KadOperation::Withdraw(word, index)) => {
            key(word).and(optional_key(index)).map(drop)
        }
        Operation::Kad(KadOperation::Find(word) | KadOperation::Values(Some(word))) => {
            key(word).map(drop)
        }
        _ => Ok(()),
    }
}

pub(super) fn address(word: &str) -> Result<Endpoint, Error> {
    dial_address(word).map_err(Error::failed)
}

pub(super) fn addresses(words: &[String]) -> Result<Vec<Endpoint>, Error> {
    words.iter().map(|word| address(word)).collect()
}

pub(super) fn node(word: &str) -> Result<NodeId, Error> {
    word.parse().map_err(|_| not_an_id(word))
}

/// The id of an author is a hash. Its beginning is another id, whose records would all seem absent.
fn check_author(word: &str) -> Result<(), Error> {
    /// A hash has about 66 characters, of which tables show ten.
    const SHORTEST: usize = 60;
    if word.len() < SHORTEST { Err(not_an_id(word)) } else { node(word).map(drop) }
}

fn not_an_id(word: &str) -> Error {
    Error::usage(format!("`{word}` is not the full id of a node, which `id` prints there"))
}

pub(super) fn key(word: &str) -> Result<Key, Error> {
    node_id(word).map_err(Error::failed)
}

pub(super) fn optional_key(word: &Option<String>) -> Result<Option<Key>, Error> {
    word.as_deref().map(key).transpose()
}
