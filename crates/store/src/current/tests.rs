//! Buckets that split and join, deferred changes, damage, and the size of the file.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Seek as _, SeekFrom, Write as _};

use crate::body::faulty::Disk;
use crate::changes::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use crate::compaction::Load;
use crate::{Changes, Store, StoreError};

fn open(directory: &tempfile::TempDir) -> Store {
    Store::open(directory.path().join("a"), "test 1").unwrap()
}

fn tidy(store: &Store, load: Load) {
    assert!((0..1_000).any(|_| !store.keep_up(load)));
}

/// Spreads consecutive numbers evenly.
fn mix(number: usize) -> usize {
    let mixed = (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 33) as usize
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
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
    tidy(&store, Load::Idle);
    assert_eq!(store.read(|database| database.usage()).unwrap().occupied, 4096);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_store_with_scattered_changes_is_a_map_also_after_a_kill() {
    let (directory, killed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (mut store, mut model) = (open(&directory), BTreeMap::new());
    let mut numbers = (0..).map(mix);
    let mut below = |limit: usize| numbers.next().unwrap() % limit;
    let (mut deferred, mut passes) = (0, 0);
    for round in 0..600_u32 {
        let mut changes = Changes::new();
        // Dense changes make buckets split and join among the deferred ones.
        let (first, width) = if round % 9 == 0 { (below(40_000), 300) } else { (0, 40_000) };
        for _ in 0..if round == 1 { 20_000 } else { below(300) } {
            let key = format!("{:05}", first + below(width)).into_bytes();
            if below(10) < if round % 18 == 0 { 10 } else { 3 } {
                changes.remove(key.clone());
                model.remove(&key);
            } else {
                let value = round.to_be_bytes().repeat(below(60));
                changes.put(key.clone(), value.clone());
                model.insert(key, value);
            }
        }
        store.write(&changes).unwrap();
        let key = format!("{:05}", below(40_000)).into_bytes();
        assert!(store.get(&key).unwrap().as_ref() == model.get(&key), "round {round}");
        let inspect =
            |current: &super::Current| (current.view().deferred.len(), current.is_passing());
        let (count, is_passing) = store.read(|it| Ok(inspect(&it.parts().unwrap().0))).unwrap();
        (deferred, passes) = (deferred.max(count), passes + usize::from(is_passing));
        if round % 20 == 0 {
            fs::copy(store.path(), killed.path().join("a")).unwrap();
            for store in [&store, &open(&killed)] {
                let mut found = Vec::new();
                store.entries(|key, value| found.push((key.to_vec(), value.to_vec()))).unwrap();
                assert!(model.iter().eq(found.iter().map(|it| (&it.0, &it.1))), "round {round}");
                assert_eq!(store.len().unwrap(), model.len() as u64);
            }
        }
        if round % 250 == 249 {
            drop(store);
            store = open(&directory);
        }
    }
    assert!((3_000..20_000).contains(&deferred) && passes > 20, "{deferred}, {passes}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn overwrites_write_a_small_multiple_of_their_bytes_and_no_step_writes_much() {
    let directory = tempfile::tempdir().unwrap();
    let (store, disk) = (open(&directory), Disk::of_this_thread());
    let count = DATA / 200;
    write(&store, 0..count, Some(&[0; 184]));
    tidy(&store, Load::Idle);
    let (start, mut most) = (disk.bytes(), 0);
    for batch in 0..count / 100 {
        let before = disk.bytes();
        write(&store, (0..100).map(|it| mix(batch * 100 + it) % count), Some(&[batch as u8; 184]));
        most = most.max(disk.bytes() - before);
    }
    let total = disk.bytes() - start;
    assert!(total < 7 * DATA && most < DATA / 4, "{total} in all, {most} at once");
}

/// Changes a bit of the file. A second call puts it right.
fn flip(store: &Store, at: usize) {
    let byte = fs::read(store.path()).unwrap()[at] ^ 4;
    let mut file = fs::OpenOptions::new().write(true).open(store.path()).unwrap();
    file.seek(SeekFrom::Start(at as u64)).unwrap();
    file.write_all(&[byte]).unwrap();
}

#[test]
fn a_value_that_is_damaged_while_the_store_is_open_is_neither_read_nor_copied() {
    Disk::of_this_thread().bypass_cache();
    for length in [20, 9_000] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(&directory);
        let value = [&b"balance=1000"[..], &vec![0; length]].concat();
        store
            .write(Changes::new().put("account", value.clone()).put("large", vec![1; 200_000]))
            .unwrap();
        let bytes = fs::read(store.path()).unwrap();
        flip(&store, bytes.windows(12).position(|it| it == b"balance=1000").unwrap() + 8);
        store.write(Changes::new().put("neighbour", "rewrites the bucket")).unwrap();
        tidy(&store, Load::Idle);

        assert!(matches!(store.get(b"account"), Err(StoreError::WentBad { .. })));
        assert_eq!(store.get(b"large").unwrap().unwrap().len(), 200_000);
        let error = store.backup(directory.path().join("backup")).unwrap_err();
        assert!(
            matches!(&error, StoreError::WentBad { path, .. } if path == store.path()),
            "{error}"
        );
        let copy = directory.path().join("copy");
        fs::copy(store.path(), &copy).unwrap();
        assert!(matches!(Store::open(&copy, "test 1"), Err(StoreError::Damaged { .. })));

        store.write(Changes::new().put("account", value.clone())).unwrap();
        fs::copy(store.path(), &copy).unwrap();
        assert_eq!(Store::open(&copy, "test 1").unwrap().get(b"account").unwrap(), Some(value));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_bit_that_changes_anywhere_while_the_store_is_open_gives_no_wrong_answer() {
    Disk::of_this_thread().bypass_cache();
    let (original, directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let keys = || (0..1_200).map(|number| format!("{:08x}{number:08x}", mix(number)));
    write(&open(&original), 0..1_200, Some(&[7; 150]));
    let bytes = fs::read(original.path().join("a")).unwrap();
    let pages = bytes.chunks(4096).enumerate().skip(1 + super::LOG_BYTES / 4096);
    let mut found = 0;
    // The first bytes of a page say where its entries are.
    for (page, _) in pages.filter(|(_, bytes)| bytes.iter().any(|it| *it != 0)) {
        fs::write(directory.path().join("a"), &bytes).unwrap();
        let store = open(&directory);
        flip(&store, page * 4096 + mix(page) % if page % 2 == 0 { 32 } else { 4096 });
        let mut answers = keys().step_by(5).map(|key| store.get(key.as_bytes()));
        let is_right =
            |it: Result<_, _>| it.inspect(|it| assert_eq!(*it, Some(vec![7; 150]))).is_ok();
        found += usize::from(!answers.all(is_right));
    }
    assert!(found > 10, "{found}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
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

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_file_is_at_most_a_quarter_larger_than_its_entries() {
    for length in [700, 2049, 4097, 16_385, 262_145] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(&directory);
        let count = DATA / (16 + length);
        for (round, step) in [(0, 1), (1, 3)] {
            write(&store, (0..count).step_by(step), Some(&vec![round; length]));
            tidy(&store, Load::Idle);
            let size = store.file_size().unwrap();
            assert!(size <= DATA as u64 * 5 / 4, "values of {length} bytes, round {round}: {size}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_file_shrinks_after_deletions_and_at_the_next_opening() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let count = DATA / 20_000;
    write(&store, 0..count, Some(&vec![1; 20_000]));
    write(&store, (0..count).filter(|number| number % 2 == 0), None);
    tidy(&store, Load::Quiet);
    assert!(store.file_size().unwrap() < DATA as u64 * 3 / 4, "{:?}", store.read(|it| it.usage()));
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
    assert!(store.file_size().unwrap() < 200_000 + super::LOG_BYTES as u64);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn no_checkpoint_has_to_free_many_large_values() {
    let directory = tempfile::tempdir().unwrap();
    let (store, disk) = (open(&directory), Disk::of_this_thread());
    let mut changes = Changes::new();
    (0..300u16).for_each(|key| _ = changes.put(key.to_be_bytes().to_vec(), vec![1; 20_000]));
    store.write(&changes).unwrap();
    let is_checkpoint = |key: &u16| {
        let before = disk.bytes();
        // The upkeep of `write` would add a checkpoint every second.
        store.commit(Changes::new().remove(key.to_be_bytes().to_vec())).unwrap();
        disk.bytes() - before > 10_000
    };
    assert_eq!(Vec::from_iter((0..300).filter(is_checkpoint)), [128, 257]);
}
