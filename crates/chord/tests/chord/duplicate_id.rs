//! A node whose id is in use by another one answers with an error, never with a wrong value.

use rs2p_chord::cause::ReadError;
use rs2p_chord::{Chord, ChordNode, WriteError};
use rs2p_mesh::MeshInit;
use rs2p_simnet::Crash;

use crate::chord::available;
use crate::chord::network::{ChordNet as _, Net, SECOND};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_is_refused_for_its_id_answers_nothing_until_the_other_one_has_stopped() {
    let mut net = Net::settled(4, 1, &available());
    net.fill(20);
    let members = net.members();
    let (id, original) = members[0];
    let seeds: Vec<_> = members[1..].iter().map(|(_, node)| node.address()).collect();
    let clone = net.sim.add(|init| {
        let mut mesh_init = MeshInit::new("chord", init.address, init.seed).seeds(seeds);
        mesh_init.id = id;
        ChordNode::new(mesh_init, Chord::new(available()))
    });
    net.run_for(5 * SECOND);
    for _ in 0..10 {
        let refused = net.get(clone, "key 1").unwrap_err();
        let ReadError::DuplicateId(refused) = refused else { panic!("{refused}") };
        assert_eq!(refused.other, Some(original.address()));
        let refused = net.set(clone, "key 1", 7).unwrap_err();
        assert!(matches!(refused, WriteError::DuplicateId(_)), "{refused}");
        net.run_for(30 * SECOND);
        // What the second node says of itself changes nothing for the first one.
        for (_, member) in &members {
            let status = net.sim.machine(*member).unwrap().status();
            assert_eq!(status.storing_peers, 3);
        }
    }
    for key in 0..20 {
        assert_eq!(net.get(original, &format!("key {key}")), Ok(Some(key.into())));
    }
    net.sim.crash(original, Crash::Process);
    net.run_for(90 * SECOND);
    for key in 0..20 {
        assert_eq!(net.get(clone, &format!("key {key}")), Ok(Some(key.into())));
    }
}
