//! Which of a node's recent errors still matter. Its status has them only as text.

use rs2p_base::CloseReason;

use crate::model::replies::nodes::PeerList;

impl PeerList {
    /// Whether an error is harmless, or over. In a ring that `is_sound`, no lost connection is missed.
    pub(super) fn settles(&self, error: &str, is_sound: bool) -> bool {
        let Some((place, reason)) = error.split_once(": ") else { return false };
        if let Some(address) = place.strip_prefix("cannot reach ") {
            return is_sound || self.peers.iter().any(|it| it.addr == address);
        }
        // All members can have the same list of addresses.
        if reason == CloseReason::Itself.to_string() {
            return true;
        }
        // An incoming connection has a random port.
        let Some(remote) = host(place) else { return false };
        LOSSES.iter().any(|it| reason.contains(it))
            && (is_sound || self.peers.iter().any(|it| host(&it.addr) == Some(remote)))
    }
}

fn host(address: &str) -> Option<&str> {
    Some(address.rsplit_once(':')?.0)
}

/// How the connection to a node ends that stops, or is cut off.
const LOSSES: [&str; 3] = ["closed by the peer", "idle timeout", "(os error "];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::replies::nodes::Peer;

    #[test]
    fn only_errors_of_connections_that_are_back_or_not_needed_are_over() {
        let connected =
            PeerList { peers: vec![Peer { addr: "a:1".to_owned(), ..Peer::default() }] };
        for (error, expected) in [
            ("b:1: connected to self", [true, true]),
            ("cannot reach a:1: refused", [true, true]),
            ("cannot reach a:2: refused", [false, true]),
            ("a:60930: closed by the peer", [true, true]),
            ("b:1: idle timeout after 47 s", [false, true]),
            ("a:1: the peer changed its id", [false, false]),
            ("no file descriptor is left: Too many open files (os error 24)", [false, false]),
        ] {
            assert_eq!([false, true].map(|it| connected.settles(error, it)), expected, "{error}");
        }
    }
}
