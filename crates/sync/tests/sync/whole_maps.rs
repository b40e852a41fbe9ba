//! Maps with a single stamp, which peers pass on from the stores of early releases.

use rs2p_sync::SyncConfig;
use rs2p_wire::{SubFlag, Value};

use crate::sync::bench::{BEGIN, Bench, Kind, STATE, id, records};
use crate::sync::maps::{map, put};

/// In `seq`: the result of deltas to a record with the digest 5.
const OF_DELTAS: u64 = 1 << 31 | 5 << 10;

/// A node whose map has the base `{"a": 1, "b": 1}` and the entry `c`.
fn node() -> Bench {
    let mut node = Bench::new(SyncConfig { leasing: false, ..SyncConfig::default() });
    node.set("k", map(&["a", "b"]));
    node.seconds(5);
    node.call(|sync, cx| put(sync, cx, "c", 1)).unwrap();
    node
}

#[test]
fn a_later_whole_map_replaces_the_entries() {
    let mut node = node();
    let peer = node.join_as(id(9), Kind::Rs2p);
    node.seconds(60);
    let time = BEGIN + 60;
    node.whisper(peer, &records("k", map(&["b", "e"]), [time << 20, time, time, OF_DELTAS, 0]));
    assert_eq!(node.sync().get("k"), Some(map(&["b", "e"])));
}

#[test]
fn a_delta_in_an_unknown_form_is_not_taken_for_one_of_a_legacy_peer_and_begins_a_comparison() {
    let mut node = node();
    let peer = node.join_as(id(9), Kind::Rs2p);
    node.clear();
    let delta = [SubFlag::Delta.into(), Value::Binary("k".into()), map(&["d"])];
    node.write_by(peer, 9, 4, &delta, [(BEGIN + 4) << 20, BEGIN, OF_DELTAS, 0, 1]);
    assert_eq!(node.sync().get("k"), Some(map(&["a", "b", "c"])));
    assert_eq!(node.received(peer, STATE).len(), 1);
}
