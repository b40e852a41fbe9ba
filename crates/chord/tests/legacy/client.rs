//! A client in a network without rs2p members.

use rs2p_chord::{ChordEvent, Table, WriteError, WriteOptions};
use rs2p_wire::{SubFlag, Value};

use crate::legacy::bench::{Bench, KINDS, Kind};

#[test]
fn all_operations_use_the_five_tables() {
    for kind in KINDS {
        let mut bench = Bench::client();
        let peer = bench.storing(kind);
        let entry = |name: &str| (Value::from(name), Value::from(1));
        assert_eq!(bench.del("key"), Err(WriteError::Absent));
        bench.set("key", Value::Map(vec![entry("a")]));
        let map = Value::Map(vec![entry("a"), entry("b")]);
        let merged = bench.write(|chord, cx| chord.apply_delta(cx, "key", vec![entry("b")]));
        assert_eq!(merged, Ok(Some(map.clone())));
        assert_eq!(bench.copies(peer, "key"), vec![map.clone(); 5]);
        assert_eq!(bench.keys(), ["key"]);
        let swapped = bench.write(|chord, cx| chord.compare_and_set(cx, "key", None, None));
        assert_eq!(swapped, Err(WriteError::Conflict));
        assert_eq!(bench.write(|chord, cx| chord.pop(cx, "key")), Ok(Some(map)));
        assert_eq!(bench.get("key"), Value::Nil);
        assert!(bench.tables[&peer].is_empty() && bench.keys().is_empty());
    }
}

#[test]
fn an_increment_needs_an_owner() {
    let mut bench = Bench::client();
    let peer = bench.storing(Kind::Py2p);
    let result = bench.write(|chord, cx| chord.increment(cx, "key", 1, WriteOptions::new()));
    assert_eq!(result, Err(WriteError::Unsupported));
    assert!(bench.tables[&peer].is_empty());
}

#[test]
fn a_write_fails_unless_the_peer_has_read_it() {
    let mut bench = Bench::client();
    bench.storing(Kind::Py2p);
    bench.tables.clear();
    let result = bench.write(|chord, cx| chord.set(cx, "key", &1.into()));
    assert!(matches!(result, Err(WriteError::NotAcknowledged { .. })), "{result:?}");
}

#[test]
fn a_value_counts_that_follows_a_nil() {
    let mut bench = Bench::client();
    let peer = bench.storing(Kind::Py2p);
    let read = bench.call(|chord, cx| chord.get(cx, "key")).unwrap();
    bench.serve();
    for table in &Table::ALL[..3] {
        assert!(bench.result(read).is_none());
        bench.send_slot(peer, SubFlag::Retrieved, *table, "key", Some(1.into()));
    }
    assert!(matches!(bench.result(read), Some(ChordEvent::Read { result: Ok(Some(_)), .. })));
}
