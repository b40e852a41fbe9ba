//! Each entry of a map is its own conflict, whenever and however its writes meet.

use rs2p_mesh::Context;
use rs2p_sync::{Replica, SyncConfig, WriteError, WriteOptions};
use rs2p_wire::{Limits, SubFlag, Value};

use crate::sync::bench::{Bench, Kind, id};
use crate::sync::machines::{Act, Disk, HOUR, Machines};
use crate::sync::network::SECOND;
use crate::sync::two::Two;

type Cx<'a> = Context<'a, Replica>;

pub(crate) fn map(names: &[&str]) -> Value {
    Value::Map(names.iter().map(|name| ((*name).into(), 1.into())).collect())
}

pub(crate) fn put(
    sync: &mut Replica,
    cx: &mut Cx<'_>,
    name: &str,
    value: u32,
) -> Result<(), WriteError> {
    sync.patch(cx, "k", &[(name.into(), value.into())], &[])
}

fn remove(sync: &mut Replica, cx: &mut Cx<'_>, name: &str) -> Result<(), WriteError> {
    sync.patch(cx, "k", &[], &[name.into()])
}

/// All machines have the result of `first`, and its lease has ended.
fn sharing(first: Act) -> [Machines; 2] {
    [(true, true), (false, false)].map(|(leasing, signs)| {
        let mut machines = Machines::new(leasing, signs);
        machines.alone(0, first);
        machines.meet(&[0, 1, 2]);
        machines.wait(100 * SECOND);
        machines
    })
}

#[test]
fn changes_of_nodes_that_are_apart_count_as_if_they_had_been_made_in_turn() {
    let cases: [(Act, Act, Option<&str>); 9] = [
        (|s, cx| put(s, cx, "a", 0), |s, cx| put(s, cx, "b", 0), Some(r#"{"a": 0, "b": 0}"#)),
        (|s, cx| put(s, cx, "a", 3), |s, cx| put(s, cx, "a", 2), Some(r#"{"a": 2, "b": 1}"#)),
        (|s, cx| remove(s, cx, "a"), |s, cx| put(s, cx, "c", 1), Some(r#"{"b": 1, "c": 1}"#)),
        (|s, cx| put(s, cx, "a", 2), |s, cx| remove(s, cx, "a"), Some(r#"{"b": 1}"#)),
        (
            |s, cx| s.set(cx, "k", map(&["b"])),
            |s, cx| put(s, cx, "c", 1),
            Some(r#"{"b": 1, "c": 1}"#),
        ),
        (|s, cx| s.del(cx, "k"), |s, cx| put(s, cx, "c", 1), Some(r#"{"c": 1}"#)),
        (|s, cx| put(s, cx, "c", 1), |s, cx| s.del(cx, "k"), None),
        (|s, cx| s.set(cx, "k", 2), |s, cx| s.set(cx, "k", 1), Some("1")),
        (|s, cx| remove(s, cx, "a"), |s, cx| s.renew(cx, "k", HOUR), Some(r#"{"b": 1}"#)),
    ];
    for shared in sharing(|s, cx| s.set(cx, "k", map(&["a", "b"]))) {
        for (number, (earlier, later, expected)) in cases.into_iter().enumerate() {
            let mut machines = shared.clone();
            machines.alone(0, earlier);
            machines.wait(SECOND);
            machines.alone(1, later);
            // The later author has stopped for good when the earlier one returns.
            machines.meet(&[1, 2]);
            assert_eq!(machines.meet(&[2, 0]).as_deref(), expected, "case {number}");
        }
    }
}

const EXPIRING: Act =
    |s, cx| s.set_with(cx, "k", map(&["a"]), &WriteOptions::new().expire_after(HOUR));

#[test]
fn a_delta_to_an_expiring_map_does_not_end_the_value_that_has_replaced_it() {
    for shared in sharing(EXPIRING) {
        for (pause, expected) in [(SECOND, r#"{"b": 1, "c": 1}"#), (2 * HOUR, r#"{"b": 1}"#)] {
            let mut machines = shared.clone();
            machines.alone(0, |s, cx| s.set(cx, "k", map(&["b"])));
            machines.wait(SECOND);
            machines.alone(1, |s, cx| put(s, cx, "c", 1));
            machines.wait(pause);
            machines.meet(&[0, 1]);
            machines.wait(2 * HOUR);
            assert_eq!(machines.meet(&[0, 1, 2]).unwrap(), expected);
        }
    }
}

#[test]
fn a_map_that_deltas_keep_alive_outlasts_its_expiry_on_an_absent_node() {
    for mut machines in sharing(EXPIRING) {
        machines.alone(0, |s, cx| s.renew(cx, "k", SECOND));
        for _ in 0..3 {
            machines.wait(HOUR / 2);
            machines.alone(1, |s, cx| put(s, cx, "b", 1));
        }
        assert_eq!(machines.meet(&[0, 1, 2]).unwrap(), r#"{"a": 1, "b": 1}"#);
    }
}

#[test]
fn a_map_of_nothing_but_deltas_gets_an_expiry_and_loses_it() {
    for mut machines in sharing(|s, cx| put(s, cx, "a", 1)) {
        machines.alone(1, |s, cx| put(s, cx, "b", 1));
        machines.meet(&[0, 1, 2]);
        machines
            .alone(1, |s, cx| s.expire(cx, "k", &WriteOptions::new().expire_after(HOUR)).map(drop));
        let whole = machines.meet(&[0, 1]);
        assert_eq!(whole.as_deref(), Some(r#"{"a": 1, "b": 1}"#));
        let mut kept = machines.clone();
        kept.alone(0, |s, cx| s.expire(cx, "k", &WriteOptions::new().force()).map(drop));
        for (mut machines, expected) in [(machines, None), (kept, whole)] {
            machines.wait(2 * HOUR);
            assert_eq!(machines.meet(&[0, 1, 2]), expected);
        }
    }
}

#[test]
fn a_new_expiry_loses_against_a_delta_that_its_node_has_missed() {
    let expire: Act = |s, cx| s.expire(cx, "k", &WriteOptions::new().expire_after(HOUR)).map(drop);
    let delta: Act = |s, cx| put(s, cx, "b", 1);
    let firsts: [Act; 2] = [|s, cx| s.set(cx, "k", map(&["a"])), |s, cx| put(s, cx, "a", 1)];
    for shared in firsts.into_iter().flat_map(sharing) {
        for (acts, pause) in
            [([expire, delta], SECOND), ([expire, delta], 2 * HOUR), ([delta, expire], 2 * HOUR)]
        {
            let mut machines = shared.clone();
            for (machine, act) in acts.into_iter().enumerate() {
                machines.alone(machine, act);
                machines.wait(pause);
            }
            machines.meet(&[0, 1]);
            machines.wait(2 * HOUR);
            assert_eq!(machines.meet(&[0, 1]).as_deref(), Some(r#"{"a": 1, "b": 1}"#));
        }
    }
}

#[test]
fn text_and_bytes_name_the_same_entry_and_a_removal_needs_a_map() {
    let mut bench = Bench::new(SyncConfig::default());
    assert!(matches!(bench.call(|s, cx| remove(s, cx, "a")), Err(WriteError::NoSuchKey { .. })));
    bench.set("k", 1);
    assert!(matches!(bench.call(|s, cx| remove(s, cx, "a")), Err(WriteError::NotAMap { .. })));
    bench.set("k", map(&["a", "b"]));
    let [a, b] = ["a", "b"].map(|name| Value::Binary(name.into()));
    bench
        .call(|s, cx| s.patch(cx, "k", &[(a.clone(), 2.into())], &[b.clone(), "c".into()]))
        .unwrap();
    assert_eq!(bench.value("k").unwrap(), r#"{"a": 2}"#);
}

#[test]
fn a_legacy_peer_gets_the_map_that_a_removal_leaves() {
    let (mut bench, peer) = Bench::with(Kind::Py2p);
    bench.set("k", map(&["a", "b"]));
    bench.call(|s, cx| remove(s, cx, "a")).unwrap();
    assert_eq!(bench.payloads(peer, SubFlag::Store).pop().unwrap()[1], map(&["b"]));
}

#[test]
fn a_delta_to_a_large_map_saves_only_itself_and_any_parts_of_the_file_restore_it() {
    let (mut bench, mut disk) = (Bench::new(SyncConfig::default()), Disk::new());
    let mut save = |bench: &mut Bench| {
        let records = bench.save().records;
        let bytes: usize = records.iter().flat_map(|(_, it)| it).map(Vec::len).sum();
        crate::sync::machines::save(&mut disk, records);
        (bytes, disk.clone())
    };
    bench.call(|sync, _| sync.keep_changes());
    bench
        .set("k", Value::Map((0..500).map(|it| (format!("user {it}").into(), 0.into())).collect()));
    let (whole, _) = save(&mut bench);
    let mut written = 0;
    for number in 0..90 {
        bench.call(|s, cx| put(s, cx, &format!("user {}", number % 7), number)).unwrap();
        written += save(&mut bench).0;
    }
    assert!(written / 90 < whole / 10, "{written} B for a map of {whole} B");
    // A user's key with the name of a row is another record.
    let row = save(&mut bench).1.pop_last().unwrap().0;
    bench.call(|sync, cx| sync.set(cx, &row, 1)).unwrap();

    let mut restarted = Bench::new(SyncConfig::default());
    for part in save(&mut bench).1.into_iter().rev() {
        restarted.call(|sync, _| sync.restore(None, [part.clone()])).unwrap();
    }
    assert_eq!(restarted.sync().items(), bench.sync().items());
    assert_eq!(restarted.sync().record("k"), bench.sync().record("k"));
    restarted.call(|sync, _| sync.keep_changes());
    restarted.del("k");
    assert_eq!(save(&mut restarted).1.len(), 2);
}

#[test]
fn records_of_the_formats_6_and_7_open() {
    // Each write has the owner "ada", a term, and zeros up to a lease of one second.
    let stamp = |term: u8| format!("a3616461{term:02x}0000000100c0");
    let binary = |hex: String| format!("c4{:02x}{hex}", hex.len() / 2);
    let base = binary(format!("9b0282a16101a16201{}c2", stamp(1)));
    let removal = binary(format!("9c0780{}0181a161c0", stamp(2)));
    let record = format!("9b06{}{}c2", binary(format!("92{base}{removal}")), stamp(2));
    let logged = format!("9c0781a16301{}0180", stamp(3));
    let rows = [(&b"k"[..], record), (b"\xff\0rs2p: log\0k\0\0\0\0", logged)];
    let mut sync = Replica::new(SyncConfig::default());
    sync.restore(None, rows.map(|(name, it)| (name.into(), hex::decode(it).unwrap()))).unwrap();
    assert_eq!(sync.items(), [("k".into(), map(&["b", "c"]))]);
}

#[test]
fn removed_entries_do_not_add_up_and_a_recent_delta_of_another_node_still_counts() {
    let mut mesh = rs2p_mesh::MeshConfig::default();
    mesh.link.limits = Limits { frame: 32 << 10, ..Limits::default() };
    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut nodes =
        [1, 2].map(|it| Bench::at(rs2p_testkit::START, id(it), config.clone(), mesh.clone()));
    nodes[0].set("k", map(&["a"]));
    for number in 0..300 {
        nodes[0].call(|s, cx| put(s, cx, &number.to_string(), 1)).unwrap();
        nodes[0].call(|s, cx| remove(s, cx, &number.to_string())).unwrap();
        assert!(nodes[0].sync().record("k").unwrap().len() < 16 << 10);
        nodes.iter_mut().for_each(|node| node.seconds(1));
        if number == 270 {
            nodes[1].call(|s, cx| put(s, cx, "b", 1)).unwrap();
        }
    }
    let two = Two::meet(nodes);
    assert_eq!(two.nodes[1].sync().get("k"), Some(map(&["a", "b"])));
}

#[test]
fn a_delta_brings_back_no_entry_whose_deletion_is_forgotten() {
    for (writer, is_set) in [(0, true), (1, true), (0, false), (1, false)] {
        let config = SyncConfig { leasing: false, max_tombstones: 1, ..SyncConfig::default() };
        let mut two = Two::with([config.clone(), config]);
        let first: Act = if is_set {
            |s, cx| s.set(cx, "k", map(&["eve"]))
        } else {
            |s, cx| put(s, cx, "eve", 1)
        };
        two.nodes[0].call(first).unwrap();
        two.seconds(5);
        two.nodes[0].del("k");
        two.nodes[0].set("other", 1);
        two.nodes[0].del("other");
        two.nodes.iter_mut().for_each(|node| node.seconds(5));
        two.nodes[writer].call(|s, cx| put(s, cx, "cy", 1)).unwrap();
        two.reconnect();
        two.seconds(10);
        assert_eq!(two.nodes[0].sync().get("k"), (writer == 0).then(|| map(&["cy"])));
        assert_eq!(two.nodes[1].sync().withheld(9), ["k"], "{writer} {is_set}");
    }
}

#[test]
fn a_map_that_an_older_release_has_changed_meanwhile_is_united_with_the_deltas() {
    for is_later in [false, true] {
        let config = SyncConfig { leasing: false, ..SyncConfig::default() };
        let start =
            |it| Bench::older(rs2p_testkit::START, id(it), config.clone(), Default::default());
        let mut nodes = [1, 2].map(start);
        nodes[0].call(|sync, _| sync.keep_changes());
        nodes[0].set("k", map(&["a"]));
        let file = nodes[0].save();
        nodes[1].restore(&file);
        // Beside such a peer, a node writes as that one does.
        let peer = nodes[1].join_as(id(3), Kind::Rs2p);
        for (node, name) in [(usize::from(!is_later), "b"), (usize::from(is_later), "c")] {
            nodes.iter_mut().for_each(|node| node.seconds(5));
            nodes[node].call(|s, cx| put(s, cx, name, 1)).unwrap();
        }
        nodes[1].leave(peer);
        nodes.iter_mut().for_each(Bench::upgrade_peers);
        assert_eq!(Two::meet(nodes).nodes[0].sync().get("k"), Some(map(&["a", "b", "c"])));
    }
}
