//! A member of the network: a node, or a legacy peer that a test plays.

use rs2p_base::{Endpoint, Input, Machine, Origin, OutFrame, Output, Time};
use rs2p_mesh::MeshEvent;
use rs2p_wire::MessageId;

use super::{Node, OldPeer, address};

#[expect(clippy::large_enum_variant, reason = "a network of a test has few members")]
pub(crate) enum Member {
    Node(Node),
    Old(OldPeer),
}

impl Machine for Member {
    type Payload = OutFrame;
    type Event = MeshEvent;

    fn handle_input(&mut self, now: Time, mut input: Input) {
        if let Input::Opened { origin, remote, .. } = &mut input {
            *remote = test_address(*origin, remote);
        }
        match self {
            Self::Node(node) => node.handle_input(now, input),
            Self::Old(old) => old.handle_input(now, input),
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if let Self::Node(node) = self {
            node.handle_timeout(now);
        }
    }

    fn poll_output(&mut self) -> Option<Output<MeshEvent>> {
        match self {
            Self::Node(node) => node.poll_output(),
            Self::Old(old) => old.output.pop_front(),
        }
    }

    fn poll_timeout(&self) -> Option<Time> {
        match self {
            Self::Node(node) => node.poll_timeout(),
            Self::Old(_) => None,
        }
    }

    fn is_duplicate(&self, claimed: &MessageId) -> bool {
        matches!(self, Self::Node(node) if node.is_duplicate(claimed))
    }
}

/// The address of a peer in these tests, by that in the simulator.
///
/// The simulator's nodes share an IPv6 prefix, which bans treat as one subscriber. Here, each has an IPv4
/// address of its own, and an accepted link comes from a port that cannot be dialled, as on a real host.
fn test_address(origin: Origin, remote: &Endpoint) -> Endpoint {
    let Endpoint::Socket(remote) = remote else {
        panic!("{remote} is no address of the simulator")
    };
    let number = super::number(remote.ip());
    match origin {
        Origin::Dialled(_) => address(number),
        Origin::Accepted => Endpoint::Socket(([10, 0, 0, number], 50_000).into()),
    }
}
