//! The table compared with an ordinary map.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use rs2p_base::NodeId;
use rs2p_wire::{IdEncoding, Limits};

use super::*;
use crate::merkle::Part;
use crate::owner::Owner;
use crate::shares::{Share, Source};
use crate::stamp::Stamp;

#[derive(Clone, Debug)]
enum Step {
    Insert { key: u8, value: Option<u8>, time: u64, ttl: u32, source: u8 },
    Remove { key: u8 },
    Expire,
}

fn step() -> impl Strategy<Value = Step> {
    let value = proptest::option::weighted(0.7, 0..9_u8);
    prop_oneof![
        6 => (0..40_u8, value, 0..5_u64, 0..3_u32, 0..3_u8).prop_map(
            |(key, value, time, ttl, source)| Step::Insert { key, value, time, ttl, source }
        ),
        2 => (0..40_u8).prop_map(|key| Step::Remove { key }),
        1 => Just(Step::Expire),
    ]
}

fn source(number: u8) -> Source {
    if number == 0 { Source::OWN } else { Source::host(&number.to_string()) }
}

fn record(value: Option<u8>, time: u64) -> Record {
    let owner = Owner::new(NodeId::from_bytes([1; NodeId::BYTES]), IdEncoding::Bin);
    let stamp = Stamp { term: 0, start: time, owner, time, seq: 0, lease: 1, ttl: 0 };
    let text = value.map(|length| "x".repeat(length.into()).into());
    let value = text.map(|text| RawValue::new(&text, &Limits::default()).unwrap());
    Record::new(value, stamp, Source::OWN)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn counts_and_lists_are_those_of_a_map(steps in vec(step(), 1..120)) {
        let (mut table, mut model) = (Table::new(7), BTreeMap::<Key, Record>::new());
        for step in steps {
            match step {
                Step::Insert { key, value, time, ttl, source: number } => {
                    let key = Key::from(format!("key {key}").as_bytes());
                    let mut record = record(value, time);
                    record.stamp.ttl = ttl;
                    record.source = source(number);
                    table.insert(key.clone(), record.clone());
                    model.insert(key, record);
                }
                Step::Remove { key } => {
                    let key = Key::from(format!("key {key}").as_bytes());
                    prop_assert_eq!(table.remove(&key).is_some(), model.remove(&key).is_some());
                }
                Step::Expire => {
                    let live = model.iter().filter(|(_, record)| record.live().is_some());
                    let next = live.filter_map(|(key, it)| Some((it.stamp.expiry()?, key.clone()))).min();
                    prop_assert_eq!(table.next_expiry(), next.as_ref());
                    if let Some((_, key)) = next {
                        table.expire(&key);
                        table.expire(&key);
                        model.get_mut(&key).unwrap().is_expired = true;
                    }
                }
            }
        }
        let size = |(key, record): (&Key, &Record)| record.size(key);
        let (live, dead): (Vec<_>, Vec<_>) = model.iter().partition(|(_, it)| it.live().is_some());
        prop_assert_eq!((table.len(), table.dead()), (live.len(), dead.len()));
        prop_assert_eq!(table.live_bytes(), live.iter().copied().map(size).sum::<usize>());
        let (deleted, expired): (Vec<_>, Vec<_>) = dead.iter().partition(|(_, it)| it.value.is_none());
        for (graves, records) in [(table.deleted(), deleted), (table.expired(), expired)] {
            prop_assert_eq!(graves.len(), records.len());
            prop_assert_eq!(graves.bytes(), records.iter().copied().map(size).sum::<usize>());
            let oldest = records.iter().map(|(key, it)| (it.stamp.time, (*key).clone())).min();
            prop_assert_eq!(graves.oldest(), oldest.as_ref());
        }
        prop_assert_eq!(table.keys(), live.iter().map(|(key, _)| *key).collect::<Vec<_>>());
        for number in 1..3 {
            let of_source: Vec<_> = model.iter().filter(|(_, it)| it.source == source(number)).collect();
            let bytes = of_source.iter().copied().map(size).sum();
            let share = Share { records: of_source.len(), bytes };
            prop_assert_eq!(table.shares.of(source(number)), share);
        }
        prop_assert_eq!(table.tree.count(Part::ALL), model.len());
    }
}

#[test]
fn every_part_of_a_record_counts_for_its_digest_but_the_encoding_of_its_owner() {
    let first = record(Some(1), 5);
    let with = |change: fn(&mut Record)| {
        let mut changed = first.clone();
        change(&mut changed);
        changed.digest(b"k")
    };
    let digests = [
        first.digest(b"k"),
        first.digest(b"l"),
        with(|it| it.stamp.term = 1),
        with(|it| it.stamp.start = 1),
        with(|it| it.stamp.time = 1),
        with(|it| it.stamp.seq = 1),
        with(|it| it.stamp.lease = 2),
        with(|it| it.stamp.ttl = 2),
        with(|it| it.value = None),
        with(|it| it.value = record(Some(2), 5).value),
        with(|it| {
            it.stamp.owner = Owner::new(NodeId::from_bytes([2; NodeId::BYTES]), IdEncoding::Bin);
        }),
    ];
    assert_eq!(BTreeSet::from(digests).len(), digests.len());
    let other_encoding = with(|it| {
        it.stamp.owner = Owner::new(NodeId::from_bytes([1; NodeId::BYTES]), IdEncoding::Str);
    });
    assert_eq!(other_encoding, digests[0]);
}
