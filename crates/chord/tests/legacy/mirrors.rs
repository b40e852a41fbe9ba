//! Legacy peers use all five tables, also in a ring that has no mirrors without them.

use std::time::Duration;

use rs2p_chord::{Chord, ChordConfig, ChordEvent, Partition, Table};
use rs2p_testkit::START;
use rs2p_wire::{SubFlag, Value};

use crate::legacy::bench::{Bench, Kind, id, layouts, payload};

fn consistent() -> Bench {
    let config = ChordConfig {
        partition: Partition::Consistency,
        creates: Some(true),
        ..ChordConfig::default()
    };
    let mut bench = Bench::at(START, id(100), config);
    bench.seconds(10);
    bench
}

fn tables(bench: &Bench, key: &str) -> usize {
    Table::ALL.into_iter().filter(|table| bench.chord().record(*table, key).is_some()).count()
}

#[test]
fn the_first_peer_reads_and_overwrites_earlier_keys_at_once() {
    let mut bench = consistent();
    bench.set("read", 1);
    bench.set("written", 1);
    assert_eq!(bench.chord().status().records, 2);
    let peer = bench.join(Kind::Js2p);
    for table in Table::ALL {
        bench.send_slot(peer, SubFlag::Retrieve, table, "read", None);
    }
    bench.user_writes(peer, "written", &2.into());
    bench.run_for(Duration::from_millis(500));
    let answers = bench.received(peer, SubFlag::Retrieved);
    assert_eq!(Vec::from_iter(answers.iter().map(|it| payload(it)[3].clone())), vec![1.into(); 5]);
    assert_eq!(bench.get("written"), 2.into());

    bench.send_slot(peer, SubFlag::Retrieve, Table::Sha1, "absent", None);
    bench.seconds(2);
    assert_eq!(payload(&bench.received(peer, SubFlag::Retrieved)[0])[3], Value::Nil);
}

#[test]
fn a_storing_peer_receives_its_tables_of_earlier_keys() {
    let mut bench = consistent();
    layouts().for_each(|(key, _)| bench.set(&key, 1));
    let peer = bench.storing(Kind::Py2p);
    bench.run_for(Duration::from_millis(10));
    bench.serve();
    for (key, shared) in layouts() {
        assert_eq!((tables(&bench, &key), bench.copies(peer, &key)), (5, vec![1.into(); shared]));
    }
}

#[test]
fn mirrors_that_a_peer_has_written_stay_until_the_key_is_written_again() {
    let mut bench = consistent();
    let peer = bench.join(Kind::Py2p);
    bench.seconds(10);
    ["ours", "both"].into_iter().for_each(|key| bench.set(key, 1));
    ["theirs", "both"].into_iter().for_each(|key| bench.user_writes(peer, key, &2.into()));
    for table in [Table::Sha1, Table::Sha224, Table::Sha256] {
        bench.send_slot(peer, SubFlag::Store, table, "homeless", Some(3.into()));
    }
    bench.leave(peer);
    bench.seconds(150);
    assert_eq!(["ours", "both", "theirs", "homeless"].map(|key| tables(&bench, key)), [1, 5, 5, 3]);

    bench.set("both", 4);
    bench.del("theirs").unwrap();
    bench.seconds(10);
    assert_eq!(["both", "theirs"].map(|key| tables(&bench, key)), [1, 1]);
}

#[test]
fn the_last_member_writes_the_mirrors_before_it_leaves_its_keys_to_a_peer() {
    let mut bench = consistent();
    layouts().for_each(|(key, _)| bench.set(&key, 1));
    let peer = bench.storing(Kind::Py2p);
    let request = bench.call(Chord::unjoin);
    assert!(matches!(bench.finish(request), ChordEvent::Left { lost: 0, .. }));
    for (key, _) in layouts() {
        assert_eq!(bench.copies(peer, &key), vec![1.into(); 5]);
    }
}
