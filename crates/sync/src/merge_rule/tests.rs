//! The laws of the join.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use rs2p_base::NodeId;
use rs2p_wire::{IdEncoding, Limits, Value};

use super::*;
use crate::encoding::{read_record, write_record};
use crate::fit;
use crate::owner::{Owner, Owners};
use crate::record::Name;
use crate::stamp::Stamp;

fn name() -> impl Strategy<Value = Value> {
    let texts = ["", "a", "b"].map(|it| [Value::from(it), Value::Binary(it.into())]);
    prop::sample::select([texts.as_flattened(), &[7.into(), (-1).into(), 300.into()]].concat())
}

/// A `set` of a map or a number, a deletion, or a delta. Many have equal stamps.
fn write() -> impl Strategy<Value = Record> {
    let entries = vec((name(), (0..3).prop_map(Value::from)), 0..3);
    (0..9, 0..5_u64, 1..3_u8, entries, vec(name(), 0..2)).prop_map(
        |(kind, term, owner, entries, removed)| {
            let owner = Owner::new(NodeId::from_bytes([owner; NodeId::BYTES]), IdEncoding::Bin);
            let stamp = Stamp { term, start: 0, owner, time: term, seq: 0, lease: 0, ttl: 0 };
            let changes =
                fit::encode_changes(None, &entries, &removed, &Limits::default()).unwrap();
            let value = match kind {
                0 => None,
                1 => RawValue::new(&1.into(), &Limits::default()).ok(),
                2 => Some(changes[0].clone()),
                _ => {
                    let patch = Arc::new(Patch::new(b"k", stamp, None, changes));
                    return Record::of_parts(None, [patch], Source::OWN).unwrap();
                }
            };
            Record::new(value, stamp, Source::OWN)
        },
    )
}

fn both(held: &Record, new: &Record) -> Record {
    join(b"k", Some(held), new).map_or_else(|| held.clone(), |it| it.record)
}

fn all(writes: Vec<Record>) -> Record {
    writes.into_iter().reduce(|held, new| both(&held, &new)).unwrap()
}

fn state(record: &Record) -> impl PartialEq + std::fmt::Debug + use<> {
    (record.value.clone(), write_record(record), record.digest(b"k"), record.history_size())
}

proptest! {
    #[test]
    fn the_join_is_commutative_associative_and_idempotent(
        [a, b, c] in prop::array::uniform3(vec(write(), 1..4).prop_map(all)),
    ) {
        let joined = both(&a, &b);
        prop_assert_eq!(state(&joined), state(&both(&b, &a)));
        prop_assert_eq!(state(&both(&joined, &c)), state(&both(&a, &both(&b, &c))));
        prop_assert!([&a, &b, &joined].iter().all(|it| join(b"k", Some(&joined), it).is_none()));
    }

    #[test]
    fn a_map_is_what_its_writes_yield_in_their_order_and_is_read_back(writes in vec(write(), 1..8)) {
        let record = all(writes.clone());
        let read = read_record(b"k", &write_record(&record), &mut Owners::default(), false);
        prop_assert_eq!(state(&read.unwrap().0), state(&record));

        let base = writes.iter().filter_map(Record::base).max_by(|a, b| order(a, b));
        let mut patches = Vec::from_iter(writes.iter().flat_map(Record::patches));
        patches.retain(|it| base.is_none_or(|base| it.stamp.term > base.stamp.term));
        patches.sort();
        let mut expected = base.and_then(Record::live).cloned();
        if !patches.is_empty() {
            let first = expected.iter().flat_map(Patch::entries_of).map(|(name, it)| (name, Some(it)));
            let mut map = BTreeMap::new();
            for (name, value) in first.chain(patches.iter().flat_map(|it| it.changes())) {
                map.insert(Name::of(&name), value.map(|it| (name.to_value(), it.to_value())));
            }
            let map = Value::Map(map.into_values().flatten().collect());
            expected = fit::encode(&map, &Limits::default()).ok();
        }
        prop_assert_eq!(record.value, expected);
    }
}
