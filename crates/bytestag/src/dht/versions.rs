//! Versions of the extension, and which one a peer uses.
//!
//! Two nodes use the extension only if they have the same version. With any other version they use
//! the plain protocol of Bytestag, which all versions support.
//!
//! | version | announced as | differences |
//! | --- | --- | --- |
//! | 1 | 1 | no tokens, and other datagrams in the windowed transfer |
//! | 2 | 2; by its first release as 1 | |

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::Value;
use tracing::debug;

use crate::codec::datagram::Object;
use crate::codec::packet::{Ask, Contact, EXTENDED, PADDED, Request, SEEN_FROM};
use crate::dht::machine::Dht;

/// The version of the rs2p extension to Bytestag's protocol that this crate uses and announces.
pub const PROTOCOL_VERSION: u64 = 2;

/// Peers whose version is not [`PROTOCOL_VERSION`].
#[derive(Debug, Default)]
pub(crate) struct OtherVersions(BTreeMap<SocketAddr, u64>);

impl OtherVersions {
    /// The version of the sender of a request of `length` bytes; `None` if it announces none.
    pub(crate) fn of_request(
        &mut self,
        from: SocketAddr,
        request: &Request,
        length: usize,
    ) -> Option<u64> {
        let version = match (request.version?, &request.ask) {
            (1, _) if request.token.is_some() => 2,
            // Version 2 pads these requests if it has no token.
            (1, Ask::FindNode { .. } | Ask::FindValue { .. }) if length >= PADDED => 2,
            (1, Ask::FindNode { .. } | Ask::FindValue { .. }) => 1,
            // The others are equal in both versions, but version 1 sends a lookup first.
            (1, _) if self.0.get(&from) != Some(&1) => 2,
            (announced, _) => announced,
        };
        self.note(from, version);
        Some(version)
    }

    /// Whether a peer is known to have another version.
    pub(crate) fn contains(&self, peer: &SocketAddr) -> bool {
        self.0.contains_key(peer)
    }

    /// Records the version of a peer.
    pub(crate) fn note(&mut self, peer: SocketAddr, version: u64) {
        if version == PROTOCOL_VERSION {
            self.0.remove(&peer);
            return;
        }
        if self.0.len() >= MAX_PEERS && !self.0.contains_key(&peer) {
            self.0.pop_first();
        }
        if self.0.insert(peer, version) != Some(version) {
            let own = PROTOCOL_VERSION;
            debug!(%peer, version, own, "a peer has another version: using the plain protocol");
        }
    }
}

impl Dht {
    /// Returns the rs2p contacts whose version differs from [`PROTOCOL_VERSION`], with that
    /// version. All operations work with them, but transfers are as slow as with legacy peers.
    #[must_use]
    pub fn other_versions(&self) -> Vec<(Contact, u64)> {
        let with_version = |node: &Contact| Some((*node, *self.versions.0.get(&node.address)?));
        self.contacts().filter_map(with_version).collect()
    }
}

/// The version that a packet announces.
pub(crate) fn announced(packet: &Object) -> Option<u64> {
    packet.get(EXTENDED).and_then(Value::as_u64).filter(|version| *version >= 1)
}

/// The version of the sender of an answer. Each answer of version 2 names the address of its receiver.
pub(crate) fn of_answer(body: &Object) -> Option<u64> {
    announced(body).map(|it| if it == 1 && body.contains_key(SEEN_FROM) { 2 } else { it })
}

/// Addresses whose versions are kept, at most.
const MAX_PEERS: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded() {
        let mut versions = OtherVersions::default();
        for port in 0..=MAX_PEERS as u16 + 9 {
            versions.note(SocketAddr::from(([192, 0, 2, 1], port)), 3);
        }
        assert_eq!(versions.0.len(), MAX_PEERS);
    }
}
