//! A member with storing legacy peers in its range.

use rs2p_chord::{Chord, ChordConfig, ChordEvent, Table, WriteError};
use rs2p_testkit::START;
use rs2p_wire::{SubFlag, Value};

use crate::chord::available;
use crate::legacy::bench::{Bench, KINDS, Kind, Tables, id, key_with, layouts};

#[test]
fn a_write_costs_a_peer_no_read_and_a_read_costs_one_message() {
    let (mut bench, key) = (Bench::member(), key_with(5, true));
    let peer = bench.storing(Kind::Py2p);
    bench.set(&key, 1);
    assert_eq!(bench.log.len(), 5);
    let read = bench.call(|chord, cx| chord.get(cx, &key)).unwrap();
    bench.send_slot(peer, SubFlag::Retrieved, Table::HOME, &key, Some(1.into()));
    assert!(bench.result(read).is_some());
    assert_eq!(bench.received_any(peer, &[SubFlag::Retrieve, SubFlag::Store]).len(), 1);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn writes_and_deletions_of_both_sides_arrive_however_the_tables_are_divided() {
    for kind in KINDS {
        let mut bench = Bench::member();
        let peer = bench.storing(kind);
        for (key, shared) in layouts() {
            for _ in 0..2 {
                for value in [1.into(), 2.into(), 1.into(), Value::Nil, 3.into()] {
                    bench.user_writes(peer, &key, &value);
                    assert_eq!(bench.get(&key), value, "{key}: {shared} tables");
                }
                assert_eq!(bench.del(&key), Ok(()));
                assert_eq!(bench.copies(peer, &key), []);
                assert_eq!(bench.del(&key), Err(WriteError::Absent));
                bench.set(&key, 4);
                assert_eq!(bench.copies(peer, &key), vec![4.into(); shared]);
            }
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_last_write_wins_even_if_the_one_before_was_never_read() {
    let mut bench = Bench::member();
    let peer = bench.storing(Kind::Py2p);
    for (key, shared) in layouts() {
        bench.set(&key, 0);
        (1..=20).for_each(|value| bench.user_writes(peer, &key, &value.into()));
        bench.serve();
        assert_eq!(bench.get(&key), 20.into(), "{shared} tables");
        bench.user_writes(peer, &key, &21.into());
        bench.set(&key, 20);
        assert_eq!(bench.get(&key), 20.into(), "{shared} tables");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_peer_that_has_missed_a_write_does_not_undo_it() {
    for ((key, shared), is_deleted) in layouts().flat_map(|it| [(it.clone(), false), (it, true)]) {
        let mut bench = Bench::member();
        let peer = bench.storing(Kind::Py2p);
        bench.set(&key, "stale");
        let tables = bench.tables.remove(&peer).unwrap();
        bench.leave(peer);
        let current = if is_deleted { Value::Nil } else { "current".into() };
        if is_deleted {
            bench.del(&key).unwrap()
        } else {
            bench.set(&key, "current")
        }
        let peer = bench.connect(id(1), Kind::Py2p, tables);
        // Before its first barrier, a peer hands over the copies that it has.
        bench.user_writes(peer, &key, &"stale".into());
        assert_eq!(bench.get(&key), current);
        assert_eq!(bench.copies(peer, &key), vec![current; if is_deleted { 0 } else { shared }]);
    }
}

#[test]
fn a_stale_copy_in_the_home_and_one_mirror_is_outvoted() {
    let (mut bench, key) = (Bench::member(), key_with(0, false));
    let peer = bench.storing(Kind::Py2p);
    bench.set(&key, "current");
    for table in [Table::Sha1, Table::HOME] {
        bench.send_slot(peer, SubFlag::Store, table, &key, Some("stale".into()));
    }
    assert_eq!(bench.get(&key), "current".into());
}

#[test]
fn three_mirrors_replace_a_store_that_has_not_reached_the_home() {
    let mut bench = Bench::member();
    let peer = bench.join(Kind::Py2p);
    for (table, expected) in Table::ALL.into_iter().zip([Value::Nil, Value::Nil, 1.into()]) {
        bench.send_slot(peer, SubFlag::Store, table, "key", Some(1.into()));
        assert_eq!(bench.get("key"), expected);
    }
}

#[test]
fn mirrors_that_still_had_a_tombstone_confirm_a_write_to_a_home_without_one() {
    let (mut bench, key) = (Bench::member(), key_with(1, true));
    let (peer, client) = (bench.storing(Kind::Py2p), bench.rs2p_client(50));
    let array = |items: &[Value]| Value::Array(items.to_vec());
    let route = array(&[1.into(), false.into(), array(&[id(50).to_bytes()[..].into()])]);
    bench.user_writes(peer, &key, &1.into());
    assert_eq!(bench.get(&key), 1.into());
    for table in [Table::Sha1, Table::Sha224, Table::Sha256] {
        let slot =
            [&[table as u8][..], &table.position(key.as_bytes()).point().to_bytes()].concat();
        let tombstone =
            [Value::from_iter([1, 2]), key.as_bytes().into(), Value::Nil, 0.into(), array(&[])];
        let offer = array(&[4.into(), slot.into(), array(&tombstone)]);
        bench.whisper(client, &[0x2c.into(), array(&[route.clone(), Value::Nil, offer])]);
        assert_eq!(bench.chord().record(table, &key).unwrap().value, None);
    }
    bench.user_writes(peer, &key, &2.into());
    assert_eq!(bench.get(&key), 2.into());
}

#[test]
fn a_value_that_is_lost_with_its_marker_is_restored() {
    let (mut bench, key) = (Bench::member(), key_with(5, true));
    let peer = bench.storing(Kind::Js2p);
    bench.set(&key, 1);
    bench.tables.insert(peer, Tables::new());
    assert_eq!(bench.get(&key), 1.into());
    assert_eq!(bench.copies(peer, &key), [1.into()]);
}

#[test]
fn a_value_is_found_on_a_peer_that_has_no_link_to_a_nearer_one() {
    let (mut bench, key) = (Bench::member(), key_with(5, true));
    bench.storing(Kind::Py2p);
    let farther = bench.connect(id(0), Kind::Py2p, Tables::new());
    bench.user_writes(farther, &key, &1.into());
    assert_eq!(bench.get(&key), 1.into());
}

#[test]
fn a_peer_that_does_not_respond_delays_one_operation_and_catches_up_later() {
    let (mut bench, key) = (Bench::member(), key_with(5, true));
    let peer = bench.storing(Kind::Py2p);
    bench.tables.clear();
    let start = bench.now();
    for value in 0..3 {
        bench.set(&key, value);
        assert_eq!(bench.get(&key), value.into());
        assert_eq!(bench.now().since(start).as_secs(), 2);
    }
    bench.tables.insert(peer, Tables::new());
    bench.serve();
    assert_eq!(bench.copies(peer, &key), vec![2.into(); 5]);
}

#[test]
fn the_last_member_leaves_when_a_legacy_peer_has_read_its_records() {
    for (reads, expected) in [(true, 0), (false, 50)] {
        let mut bench = Bench::member();
        let peer = bench.storing(Kind::Py2p);
        layouts().for_each(|(key, _)| bench.set(&key, 1));
        let changed = key_with(5, true);
        bench.user_writes(peer, &changed, &2.into());
        let request = bench.call(Chord::unjoin);
        bench.seconds(1);
        assert!(bench.result(request).is_none());
        if !reads {
            bench.tables.clear();
            bench.leave(peer);
        }
        assert!(matches!(bench.finish(request), ChordEvent::Left { lost, .. } if lost == expected));
        assert_eq!(bench.chord().records().count(), expected);
        for (key, _) in layouts().filter(|_| reads) {
            assert_eq!(bench.copies(peer, &key), vec![(1 + u8::from(key == changed)).into(); 5]);
        }
    }
}

#[test]
fn a_value_that_legacy_peers_cannot_read_is_neither_undone_nor_handed_over() {
    let (mut bench, key) = (Bench::member(), key_with(5, true));
    bench.storing(Kind::Py2p);
    bench.set(&key, "old");
    let unreadable = Value::Map(vec![(Value::Array(Vec::new()), 1.into())]);
    bench.set(&key, unreadable.clone());
    assert_eq!([bench.get(&key), bench.get(&key)], [unreadable.clone(), unreadable]);
    let request = bench.call(Chord::unjoin);
    assert!(matches!(bench.finish(request), ChordEvent::Left { lost: 5, .. }));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_last_member_hands_over_more_than_fits_into_a_send_queue() {
    let (mut bench, large) = (Bench::member(), Value::Binary(vec![1; 1_000_000]));
    let keys = ["a", "b", "c", "d"];
    keys.iter().for_each(|key| bench.set(key, large.clone()));
    let peer = bench.connect(id(99), Kind::Py2p, Tables::new());
    bench.serve();
    let request = bench.call(Chord::unjoin);
    assert!(matches!(bench.finish(request), ChordEvent::Left { lost: 0, .. }));
    assert_eq!(keys.map(|key| bench.copies(peer, key).len()), [5; 4]);
}

#[test]
fn a_write_of_a_peer_that_a_full_member_cannot_import_stays_on_the_peer() {
    let config = ChordConfig { max_records: Some(5), ..available() };
    let (mut bench, key) = (Bench::at(START, id(100), config), key_with(5, true));
    let peer = bench.storing(Kind::Py2p);
    bench.set(&key, 1);
    bench.user_writes(peer, &key, &"larger".into());
    assert_eq!(bench.get(&key), 1.into());
    let kept = bench.copies(peer, &key).into_iter().filter(|it| *it == "larger".into());
    assert!(kept.count() >= 4, "enough for the reads of its user");
}
