//! Links to the next members of the ring, when these fail, refuse them, or announce another address.

use rs2p_base::Endpoint;
use rs2p_chord::ChordConfig;
use rs2p_simnet::{Crash, NodeIndex};

use crate::chord::available;
use crate::chord::majorities::consistency;
use crate::chord::network::{ChordNet as _, Net, SECOND};

const GONE: usize = 10;
const LINKS: usize = 3;
/// Three times as many as a member keeps links to successors.
const AT_ONCE: usize = 9;

fn successors(net: &Net, node: NodeIndex) -> usize {
    net.sim.machine(node).unwrap().ring().unwrap().successors().len()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_member_dials_further_successors_while_dials_of_failed_ones_hang() {
    for seed in 0..3 {
        let config = ChordConfig { shortcuts: 0, ..available() };
        let mut net = Net::settled(60, seed, &config);
        let members = net.members();
        let (_, node) = members[0];
        for (_, gone) in &members[1..=GONE] {
            net.sim.crash(*gone, Crash::Host);
        }
        let next = &members[GONE + 1..=GONE + LINKS];
        let is_linked = |net: &Net| {
            let mesh = net.sim.machine(node).unwrap().mesh();
            next.iter().all(|(id, _)| mesh.link_to(*id).is_some())
        };
        let before = successors(&net, node);
        while successors(&net, node) == before {
            net.run_for(SECOND / 100);
        }
        // A dial of a host that is gone takes ten seconds. Each of the three that were linked is
        // found silent within a second and a half.
        let noticed = net.sim.elapsed();
        while !is_linked(&net) {
            assert!(net.sim.elapsed() < noticed + 9 * SECOND, "seed {seed}");
            net.run_for(SECOND / 100);
            let dialling = net.sim.machine(node).unwrap().mesh().status(net.sim.now()).dialling;
            assert!(dialling <= AT_ONCE + LINKS, "{dialling} dials at a time, seed {seed}");
        }
    }
}

fn announce(net: &mut Net, node: NodeIndex, address: Option<Endpoint>) {
    net.call(node, |_, cx| {
        let now = cx.now();
        cx.mesh().set_advertised(now, address);
    });
}

#[test]
fn a_member_that_gets_its_address_during_or_after_a_handshake_becomes_a_replica() {
    for awaits_peer in [false, true] {
        let mut net = Net::settled(2, 1, &consistency());
        let new = net.join(&consistency());
        announce(&mut net, new, None);
        let has_link = (0..10_000).any(|_| {
            net.run_for(SECOND / 10_000);
            let mesh = net.sim.machine(new).unwrap().mesh();
            if awaits_peer { mesh.peer_count() > 0 } else { mesh.status(net.sim.now()).opening > 0 }
        });
        assert!(has_link);
        announce(&mut net, new, Some(new.address()));
        net.run_for(10 * SECOND);
        assert!(net.is_one_ring(), "{awaits_peer}");
        assert!(net.sim.all(|chord| chord.spare_replicas() == Some(1)), "{awaits_peer}");
    }
}

#[test]
fn a_member_whose_links_close_after_their_handshake_backs_off() {
    let mut net = Net::settled(4, 1, &available());
    let members = net.members();
    let (refused, others) = (members[0].0, &members[1..]);
    for (_, node) in others {
        net.call(*node, |_, cx| {
            let now = cx.now();
            // As a node without the signed list does it: the other one is not told why.
            cx.mesh().revoke(now, [refused]);
        });
    }
    net.run_for(30 * SECOND);
    let count = |(_, node): &(_, NodeIndex)| {
        net.sim.machine(*node).unwrap().mesh().status(net.sim.now()).counts.refused
    };
    // Each of the three is dialled every five seconds by the ring, less often by the mesh, and dials itself.
    let count: u64 = others.iter().map(count).sum();
    assert!((6..90).contains(&count), "{count} links were refused");
}
