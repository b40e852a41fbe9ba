//! Beside peers of 0.1.3 and earlier, which know only whole maps. `cargo xtask release` runs the real ones.

use rs2p_base::LinkId;
use rs2p_mesh::MeshConfig;
use rs2p_sync::SyncConfig;
use rs2p_testkit::START;
use rs2p_wire::{Limits, SubFlag, Value};

use crate::sync::bench::{BEGIN, Bench, Kind, RECORDS, STATE, id, records};
use crate::sync::maps::{map, put};
use crate::sync::two::Two;

/// In `seq`: the result of deltas to a record with the digest 5.
const OF_DELTAS: u64 = 1 << 31 | 5 << 10;

/// Two nodes with `{"a": 1, "b": 1}`, whose peers are older ones.
fn nodes() -> [Bench; 2] {
    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut nodes =
        [1, 2].map(|number| Bench::older(START, id(number), config.clone(), MeshConfig::default()));
    nodes[0].call(|sync, _| sync.keep_changes());
    nodes[0].set("k", map(&["a", "b"]));
    let file = nodes[0].save();
    nodes[1].restore(&file);
    nodes
}

/// The packets of the last record that a peer has received.
fn last_record(node: &mut Bench, peer: LinkId) -> Vec<Value> {
    let message = node.received(peer, SubFlag::Other(RECORDS)).pop().unwrap();
    message.payload(&Limits::default()).unwrap()
}

#[test]
fn a_visit_of_an_older_node_costs_no_stamps() {
    let mut nodes = nodes();
    nodes.iter_mut().for_each(|node| node.seconds(30));
    nodes[1].call(|s, cx| s.patch(cx, "k", &[("b".into(), 2.into())], &["a".into()])).unwrap();
    nodes.iter_mut().for_each(|node| node.seconds(30));
    let peer = nodes[0].join_as(id(3), Kind::Rs2p);
    nodes[0].call(|s, cx| put(s, cx, "c", 1)).unwrap();
    let whole = last_record(&mut nodes[0], peer);
    assert_eq!(whole[3], map(&["a", "b", "c"]));
    assert!(nodes[0].received(peer, SubFlag::Delta).is_empty());
    // It passes the map on, also to a node that lacks the delta.
    let before = nodes[0].sync().record("k");
    nodes[0].whisper(peer, &whole);
    assert_eq!(nodes[0].sync().record("k"), before);
    nodes[0].leave(peer);
    let peer = nodes[1].join_as(id(3), Kind::Rs2p);
    nodes[1].whisper(peer, &whole);
    nodes[1].leave(peer);

    nodes.iter_mut().for_each(Bench::upgrade_peers);
    assert_eq!(Two::meet(nodes).nodes[0].value("k").unwrap(), r#"{"b": 2, "c": 1}"#);
}

#[test]
fn an_older_peer_that_holds_the_whole_map_has_an_equal_replica() {
    let [mut node, _] = nodes();
    node.call(|s, cx| s.patch(cx, "k", &[("c".into(), 1.into())], &["a".into()])).unwrap();
    let peer = node.join_as(id(3), Kind::Rs2p);
    let root = node.payloads(peer, SubFlag::Other(STATE)).pop().unwrap().remove(1);
    node.whisper(peer, &crate::sync::nonsense::ask(1, &[(0, 0, Some(&[]))]));
    let whole = last_record(&mut node, peer);
    assert_eq!((whole.len(), &whole[3]), (12, &map(&["b", "c"])));

    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut other = Bench::older(START, id(3), config, MeshConfig::default());
    let peer = other.join_as(id(1), Kind::Rs2p);
    other.whisper(peer, &whole);
    let peer = other.join_as(id(4), Kind::Rs2p);
    assert_eq!(other.payloads(peer, SubFlag::Other(STATE)).pop().unwrap()[1], root);
}

#[test]
fn the_writes_of_an_older_node_count_beside_the_entries() {
    let [mut node, _] = nodes();
    let peer = node.join_as(id(9), Kind::Rs2p);
    node.seconds(5);
    node.call(|s, cx| put(s, cx, "c", 1)).unwrap();
    // A delta that has crossed that one.
    let delta = [SubFlag::Delta.into(), Value::Binary("k".into()), map(&["d"])];
    node.write_by(peer, 9, 4, &delta, [(BEGIN + 4) << 20, BEGIN, OF_DELTAS, 0, 1]);
    assert_eq!(last_record(&mut node, peer)[3], map(&["a", "b", "c", "d"]));
    // It was offline, has replaced the map, and has then made a delta.
    node.seconds(60);
    let time = BEGIN + 60;
    node.whisper(peer, &records("k", map(&["b", "e"]), [time << 20, time, time, OF_DELTAS, 0]));
    assert_eq!(node.sync().get("k"), Some(map(&["b", "e"])));
}
