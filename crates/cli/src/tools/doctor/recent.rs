//! Which of a node's recent errors still matter.

use rs2p_control::replies::nodes::PeerList;
use rs2p_control::replies::status::{Problem, ProblemKind};

/// Whether an error is harmless, or over. In a ring that `is_sound`, no lost connection is missed.
pub(super) fn settles(list: &PeerList, error: &Problem, is_sound: bool) -> bool {
    let Some((kind, address)) = error.kind.zip(error.addr.as_deref()) else { return false };
    let mut connected = list.peers.iter().map(|it| it.addr.as_str());
    match kind {
        ProblemKind::Unreachable => is_sound || connected.any(|it| it == address),
        // An incoming connection has a random port.
        ProblemKind::Lost => is_sound || connected.any(|it| host(it) == host(address)),
        // All members can have the same list of addresses.
        ProblemKind::Itself => true,
        ProblemKind::Other => false,
    }
}

/// Whether an error points to another network key, at a node that has not stopped since.
pub(super) fn points_to_key(errors: &[Problem]) -> bool {
    let mut stopped: Vec<&str> = Vec::new();
    for error in errors.iter().rev() {
        // The error has no kind. A node that stops during a handshake causes it too.
        if error.what.contains("another network key") {
            if !stopped.iter().any(|address| error.what.contains(address)) {
                return true;
            }
        } else if matches!(error.kind, Some(ProblemKind::Unreachable)) {
            stopped.extend(error.addr.as_deref());
        }
    }
    false
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rs2p_control::replies::nodes::Peer;

    #[test]
    fn only_errors_of_connections_that_are_back_or_not_needed_are_over() {
        let connected =
            PeerList { peers: vec![Peer { addr: "a:1".to_owned(), ..Peer::default() }] };
        for (kind, address, expected) in [
            (Some(ProblemKind::Itself), "b:1", [true, true]),
            (Some(ProblemKind::Unreachable), "a:1", [true, true]),
            (Some(ProblemKind::Unreachable), "a:2", [false, true]),
            (Some(ProblemKind::Lost), "a:60930", [true, true]),
            (Some(ProblemKind::Lost), "b:1", [false, true]),
            (Some(ProblemKind::Other), "a:1", [false, false]),
            (None, "a:1", [false, false]),
        ] {
            let error = Problem { kind, addr: Some(address.to_owned()), ..Problem::default() };
            let settled = [false, true].map(|it| settles(&connected, &error, it));
            assert_eq!(settled, expected, "{kind:?} at {address}");
        }
    }
}
