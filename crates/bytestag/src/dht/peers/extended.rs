//! Tracks the peers that support the extension, and their tokens.

use std::net::SocketAddr;

use rs2p_base::Time;

use crate::codec::tokens::{PERIOD, Token};
use crate::recent::Recent;

/// Nodes that support the extensions, with the tokens that they have issued for this node.
#[derive(Debug, Default)]
pub(crate) struct ExtendedPeers(Recent<SocketAddr, Option<(Time, Token)>, MAX_PEERS>);

impl ExtendedPeers {
    /// A node has announced the extensions, and possibly sent a token.
    pub(crate) fn note(&mut self, now: Time, peer: SocketAddr, token: Option<Token>) {
        let earlier = self.0.get(&peer).copied().flatten();
        self.0.insert(peer, token.map(|token| (now, token)).or(earlier));
    }

    pub(crate) fn contains(&self, peer: &SocketAddr) -> bool {
        self.0.contains(peer)
    }

    /// The token for requests to a node, if it is still valid there.
    pub(crate) fn token(&self, now: Time, peer: &SocketAddr) -> Option<Token> {
        let (received, token) = (*self.0.get(peer)?)?;
        (now.since(received) < PERIOD).then_some(token)
    }

    pub(crate) fn remove(&mut self, peer: &SocketAddr) {
        self.0.remove(peer);
    }
}

/// Addresses that are known to support the extensions.
const MAX_PEERS: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_used_for_as_long_as_its_issuer_accepts_it() {
        let (mut peers, peer) = (ExtendedPeers::default(), SocketAddr::from(([192, 0, 2, 1], 7)));
        peers.note(Time::from_secs(10), peer, Some(5));
        peers.note(Time::from_secs(11), peer, None);
        assert_eq!(peers.token(Time::from_secs(309), &peer), Some(5));
        assert_eq!(peers.token(Time::from_secs(310), &peer), None);
        assert!(peers.contains(&peer));
    }
}
