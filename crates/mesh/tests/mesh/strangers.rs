//! Messages that their receiver refuses, and the cost of many messages to a node that is no peer.

use std::time::Duration;

use rs2p_base::Identity;
use rs2p_mesh::cause::DeliverError;
use rs2p_mesh::{MeshConfig, MeshEvent, SendError};
use rs2p_wire::IdEncoding;

use crate::mesh::harness::{MeshNet as _, Net, id};
use crate::mesh::passive;

const NODES: u8 = 80;

/// A binary tree, in which a broadcast takes one frame per node.
fn tree() -> Net {
    let mut net = Net::new();
    let mut config = passive();
    config.link.keepalive_interval = None;
    (1..=NODES).for_each(|number| net.add(number, config.clone()));
    (2..=NODES).for_each(|number| net.connect(number, number / 2));
    net.frames = 0;
    net
}

fn send(net: &mut Net, from: u8, to: u8) {
    net.call(from, |mesh, now| mesh.send_to(now, id(to), ["x".into()])).unwrap();
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn messages_of_all_nodes_to_one_cost_a_few_frames_each_at_any_pace() {
    for pause in [0, 30, 2_000] {
        let mut net = tree();
        for from in 1..NODES {
            send(&mut net, from, NODES);
            net.run_for(pause);
        }
        net.run_for(3_000);
        assert_eq!(net.texts(NODES).len(), usize::from(NODES) - 1);
        assert!(net.frames < 20 * usize::from(NODES), "{} frames, {pause} ms", net.frames);
    }
}

#[test]
fn messages_of_all_nodes_to_one_that_is_gone_cost_a_few_broadcasts_per_second() {
    let mut net = tree();
    (1..=NODES).for_each(|from| send(&mut net, from, 200));
    net.run_for(20_000);
    assert!(net.frames < 40 * usize::from(NODES), "{} frames", net.frames);
}

#[test]
fn messages_of_one_node_to_a_stranger_share_one_request() {
    let mut net = tree();
    (0..100).for_each(|_| send(&mut net, 3, NODES));
    net.run_for(3_000);
    assert_eq!(net.texts(NODES).len(), 100);
    assert!(net.frames < 130 + usize::from(NODES), "{} frames", net.frames);
}

#[test]
fn a_message_to_a_node_that_refuses_its_sender_fails() {
    for refusal in ["full", "ban", "list", "hook"] {
        let mut net = Net::new();
        (1..=2).for_each(|number| net.add(number, passive()));
        let max_peers = if refusal == "full" { 1 } else { 9 };
        let allowed = (refusal == "list").then(|| vec![id(2).into()]);
        net.add(3, MeshConfig { max_peers, allowed, ..passive() });
        net.call(3, |mesh, now| match refusal {
            "ban" => mesh.ban(now, id(1), Duration::from_secs(600)),
            "hook" => mesh.accept_links_if(|peer| peer.id != id(1)),
            _ => {}
        });
        (1..3).for_each(|number| net.connect(number, number + 1));
        send(&mut net, 1, 3);
        net.run_for(1_000);
        let results = net.events(1).into_iter().filter_map(|event| match event {
            MeshEvent::Delivered { result, .. } => Some(result),
            _ => None,
        });
        let results = Vec::from_iter(results);
        assert!(
            matches!(results[..], [Err(DeliverError::Refused { .. })]),
            "{refusal}: {results:?}"
        );
        assert_eq!(net.texts(3).len(), 0);
    }
}

#[test]
fn the_size_of_a_broadcast_includes_its_signature_and_its_number() {
    for signer in [None, Some(Identity::from_secret([7; 32]))] {
        let mut net = Net::new();
        let config = MeshConfig { max_broadcast: 0, signer, ..passive() };
        (1..=2).for_each(|number| net.add(number, config.clone()));
        net.connect(1, 2);
        let mut sent = 0;
        for size in (812..942).flat_map(|size| [size; 2]) {
            match net.call(1, |mesh, now| mesh.broadcast(now, ["x".repeat(size).into()])) {
                Ok(_) => sent += 1,
                Err(error) => assert!(matches!(error, SendError::BroadcastTooLarge { .. })),
            }
        }
        net.run_for(100);
        assert!((1..260).contains(&sent));
        assert_eq!(net.texts(2).len(), sent);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn messages_of_all_nodes_to_one_cross_a_hub_that_reads_no_notices() {
    // The senders are peers of the hub, or each is behind such a peer.
    for spokes in [NODES, NODES / 2] {
        let mut net = Net::new();
        net.add_old(100, IdEncoding::Bin);
        net.old_mut(100).is_hub = true;
        let mut config = passive();
        config.link.keepalive_interval = None;
        for number in 1..=NODES {
            net.add(number, config.clone());
            net.connect(number, if number <= spokes { 100 } else { number - spokes });
        }
        for from in NODES - spokes + 1..NODES {
            send(&mut net, from, NODES);
            net.run_for(30);
        }
        net.run_for(3_000);
        assert_eq!(net.texts(NODES).len(), usize::from(spokes) - 1);
    }
}
