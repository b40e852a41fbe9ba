//! Buckets that split and join, and the size of the file.

use std::collections::BTreeMap;

use crate::{Changes, MAX_KEY_BYTES, MAX_VALUE_BYTES, Store};

fn open(directory: &tempfile::TempDir) -> Store {
    Store::open(directory.path().join("a"), "test 1").unwrap()
}

/// Spreads consecutive numbers evenly.
fn mix(number: usize) -> usize {
    let mixed = (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 33) as usize
}

#[test]
fn a_store_of_many_buckets_is_a_map_while_it_grows_and_shrinks() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let mut model = BTreeMap::new();
    let mut numbers = (0..).map(mix);
    let mut below = |limit: usize| numbers.next().unwrap() % limit;
    for round in 0..80_u8 {
        let mut changes = Changes::new();
        if round == 45 {
            changes.clear();
            model.clear();
        }
        let removals = if round % 40 < 25 { 2 } else { 10 };
        for _ in 0..below(300) {
            let key = below(700).to_string().repeat(1 + below(2) * 40).into_bytes();
            let length = [below(30), below(3000), 4079 + below(3), 8160, below(20_000)][below(5)];
            if below(10) < removals {
                changes.remove(key.clone());
                model.remove(&key);
            } else {
                let value: Vec<_> = (round..=250).cycle().take(length).collect();
                changes.put(key.clone(), value.clone());
                model.insert(key, value);
            }
        }
        store.write(changes.set_meta("round", vec![round; below(9000)])).unwrap();
        assert_eq!(store.len().unwrap(), model.len() as u64);
        for prefix in [String::new(), below(10).to_string(), below(800).to_string()] {
            let (prefix, mut found) = (prefix.as_bytes(), Vec::new());
            let visit = |key: &[u8], value: &[u8]| found.push((key.to_vec(), value.to_vec()));
            store.entries_of(prefix, visit).unwrap();
            let expected = model.iter().filter(|(key, _)| key.starts_with(prefix));
            assert!(expected.eq(found.iter().map(|(key, value)| (key, value))), "round {round}");
            assert!(store.get(prefix).unwrap().as_ref() == model.get(prefix));
        }
    }
    // No page is left behind.
    let mut changes = Changes::new();
    for key in model.into_keys() {
        changes.remove(key);
    }
    store.write(changes.set_meta("round", [])).unwrap();
    assert_eq!(store.read(|snapshot| snapshot.occupied()).unwrap(), Some(0));
}

#[test]
fn the_longest_keys_and_named_values_fit_into_small_regions() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let key = |last: u8| [vec![0; MAX_KEY_BYTES - 1], vec![last]].concat();
    let mut changes = Changes::new();
    for last in 0..40 {
        changes.put(key(last), [last]);
    }
    store.write(changes.set_meta("n".repeat(MAX_KEY_BYTES), vec![7; MAX_VALUE_BYTES])).unwrap();
    for last in (0..40).step_by(2) {
        store.write(Changes::new().remove(key(last))).unwrap();
    }
    drop(store);
    let store = open(&directory);
    for last in 0..40 {
        assert_eq!(store.get(&key(last)).unwrap(), (last % 2 == 1).then(|| vec![last]));
    }
    assert_eq!(store.meta(&"n".repeat(MAX_KEY_BYTES)).unwrap().unwrap().len(), MAX_VALUE_BYTES);
}

const DATA: usize = 10 << 20;

/// Gives the keys with these numbers new values, or none, in writes of about 128 KiB.
fn write(store: &Store, numbers: impl Iterator<Item = usize>, value: Option<&[u8]>) {
    let mut changes = Changes::new();
    for number in numbers {
        let key = format!("{:08x}{number:08x}", mix(number));
        match value {
            Some(value) => changes.put(key, value),
            None => changes.remove(key),
        };
        if changes.bytes() > 128 << 10 {
            store.write(&std::mem::take(&mut changes)).unwrap();
        }
    }
    store.write(&changes).unwrap();
}

#[cfg(feature = "follow")]
#[test]
fn the_file_is_at_most_a_quarter_larger_than_its_entries() {
    for length in [700, 2049, 4097, 16_385, 262_145] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(&directory);
        let count = DATA / (16 + length);
        for (round, step) in [(0, 1), (1, 3)] {
            write(&store, (0..count).step_by(step), Some(&vec![round; length]));
            store.maintain().unwrap();
            let size = store.file_size().unwrap();
            assert!(size <= DATA as u64 * 5 / 4, "values of {length} bytes, round {round}: {size}");
        }
    }
}

#[test]
fn the_file_shrinks_after_deletions_and_at_the_next_opening() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let count = DATA / 20_000;
    write(&store, 0..count, Some(&vec![1; 20_000]));
    write(&store, (0..count).filter(|number| number % 2 == 0), None);
    assert!(store.file_size().unwrap() < DATA as u64 * 3 / 4);
    // A reader keeps the file from being compacted.
    store
        .entries_of(format!("{:08x}", mix(1)).as_bytes(), |_, _| {
            let remove = || write(&store, 0..count - 2, None);
            std::thread::scope(|scope| drop(scope.spawn(remove)));
        })
        .unwrap();
    assert!(store.file_size().unwrap() > DATA as u64 / 2);
    drop(store);
    let store = open(&directory);
    assert_eq!(store.len().unwrap(), 1);
    assert!(store.file_size().unwrap() < 200_000);
}
