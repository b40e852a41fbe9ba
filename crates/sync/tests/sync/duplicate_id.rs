//! A node that its peers refuse, since another one runs with its id.

use rs2p_simnet::{Crash, NodeIndex};
use rs2p_sync::{Replica, SyncConfig, SyncNode, WriteError};

use crate::sync::network::{SECOND, call, mesh_init, network};

#[test]
fn a_node_that_is_refused_for_its_id_reads_and_does_not_write_until_the_other_one_has_stopped() {
    let config = SyncConfig::default();
    let mut sim = network(3, &config);
    let original = NodeIndex(1);
    let id = sim.machine(original).unwrap().id();
    call(&mut sim, original, |sync, cx| sync.set(cx, "colour", "green")).unwrap().unwrap();
    sim.run_for(SECOND);
    let clone = sim.add(|init| {
        let mut mesh_init =
            mesh_init(init.address, init.seed, true).seeds([NodeIndex(0).address()]);
        mesh_init.id = id;
        SyncNode::new(mesh_init, Replica::new(config.clone()))
    });
    sim.run_for(10 * SECOND);
    for _ in 0..10 {
        let refused = call(&mut sim, clone, |sync, cx| sync.set(cx, "shape", "round")).unwrap();
        let Err(WriteError::DuplicateId(refused)) = refused else { panic!("{refused:?}") };
        assert_eq!(refused.other, Some(original.address()));
        let released = call(&mut sim, clone, |sync, cx| sync.release(cx, "colour")).unwrap();
        assert!(matches!(released, Err(WriteError::DuplicateId(_))), "{released:?}");
        assert!(!sim.machine(clone).unwrap().contains("shape"));
        sim.run_for(30 * SECOND);
    }
    call(&mut sim, original, |sync, cx| sync.set(cx, "colour", "red")).unwrap().unwrap();
    sim.run_for(SECOND);
    sim.crash(original, Crash::Process);
    sim.run_for(90 * SECOND);
    assert_eq!(sim.machine(clone).unwrap().get("colour").unwrap().as_str(), Some("red"));
    call(&mut sim, clone, |sync, cx| sync.set(cx, "colour", "blue")).unwrap().unwrap();
}
