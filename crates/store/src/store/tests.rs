//! A kill, and an error, at every operation on the disk of each path that recovers or rewrites a file.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use crate::body::faulty::{Disk, Image};
use crate::compaction::Load;
use crate::current::LOG_BYTES;
use crate::{Changes, Store, StoreError};

/// The entries, and the named value `id`.
type State = (BTreeMap<Vec<u8>, Vec<u8>>, Option<Vec<u8>>);

const KIND: &str = "sample 1";
const EARLIER: [&[u8]; 2] = [
    include_bytes!("../../tests/samples/format-1.store"),
    include_bytes!("../../tests/samples/format-2.store"),
];
/// Lengths of values with which a write goes to the log, and into a checkpoint.
const LENGTHS: [usize; 2] = [4_500, 45_000];

struct Bench {
    directory: tempfile::TempDir,
    path: PathBuf,
    disk: Arc<Disk>,
}

impl Bench {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { path: directory.path().join("a"), directory, disk: Disk::of_this_thread() }
    }

    fn open(&self) -> Store {
        Store::open(&self.path, KIND).unwrap()
    }

    fn filled(&self) -> Store {
        let store = self.open();
        store.write(values(0..8, 5000).set_meta("id", "a name")).unwrap();
        store
    }

    fn record(&self, act: impl FnOnce()) -> Vec<Image> {
        let images = self.disk.record(self.directory.path(), act);
        assert!(images.len() > 2, "only {} images", images.len());
        images
    }

    /// The format of the file, and how many files there are.
    fn files(&self) -> (u8, usize) {
        (fs::read(&self.path).unwrap()[16], fs::read_dir(self.directory.path()).unwrap().count())
    }
}

fn values(keys: std::ops::Range<u8>, length: usize) -> Changes {
    let mut changes = Changes::new();
    for key in keys {
        changes.put([key], vec![key; length]);
    }
    changes
}

fn tidy(store: &Store) {
    assert!((0..1_000).any(|_| !store.keep_up(Load::Idle)));
}

fn state(store: &Store) -> State {
    let mut entries = BTreeMap::new();
    store.entries(|key, value| drop(entries.insert(key.to_vec(), value.to_vec()))).unwrap();
    assert_eq!(store.len().unwrap(), entries.len() as u64);
    (entries, store.meta("id").unwrap())
}

fn restore(image: &Image) -> Bench {
    let bench = Bench::new();
    for (name, bytes) in image {
        fs::write(bench.directory.path().join(name), bytes).unwrap();
    }
    bench
}

/// Each image opens, can be written, and leaves no other file. The images go through the states in
/// this order, and reach the last one.
fn assert_recovers(images: &[Image], states: &[&State]) {
    let mut reached = 0;
    for (number, image) in images.iter().enumerate() {
        let bench = restore(image);
        let store = bench.open();
        let found = state(&store);
        let steps = states[reached..].iter().position(|state| **state == found);
        reached += steps.unwrap_or_else(|| unreachable!("image {number} has other data"));
        store.write(&values(200..201, 1)).unwrap();
        assert_eq!(bench.files(), (3, 1), "image {number}");
    }
    assert_eq!(reached, states.len() - 1);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_at_any_step_of_the_creation_leaves_an_empty_store() {
    let bench = Bench::new();
    let images = bench.record(|| drop(bench.open()));
    assert_recovers(&images, &[&State::default()]);
}

#[test]
fn a_kill_at_any_step_of_a_retry_after_a_full_disk_loses_nothing() {
    let bench = Bench::new();
    let store = bench.filled();
    let (before, more) = (state(&store), values(5..15, 9001));
    let images = bench.record(|| {
        bench.disk.fill();
        for _ in 0..2 {
            assert!(matches!(store.write(&more), Err(StoreError::DiskFull { .. })));
        }
        bench.disk.recover();
        store.write(&more).unwrap();
    });
    assert_recovers(&images, &[&before, &state(&store)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_power_cut_during_a_write_leaves_all_of_it_or_nothing() {
    LENGTHS.into_iter().for_each(cut_power);
}

fn cut_power(length: usize) {
    let bench = Bench::new();
    let store = bench.filled();
    let (before, old) = (state(&store), fs::read(&bench.path).unwrap());
    let images = bench.record(|| store.write(&values(5..8, length)).unwrap());
    let after = state(&store);
    // What the sync has to write. Only tags of the log follow it: two after a frame, and one after a checkpoint.
    let tags = if length == LENGTHS[0] { 2 } else { 1 };
    let new = images[images.len() - 1 - tags].values().next().unwrap();
    let page = |number: usize| number * 4096..(number + 1) * 4096;
    let changed = (0..new.len() / 4096).filter(|it| old.get(page(*it)) != new.get(page(*it)));
    let changed: Vec<_> = changed.collect();
    assert!(changed.len() > 3, "{changed:?}");
    let reopened = |lost: &dyn Fn(usize) -> bool| {
        let mut bytes = new.clone();
        for number in changed.iter().copied().filter(|it| lost(*it)) {
            bytes[page(number)].copy_from_slice(old.get(page(number)).unwrap_or(&[0; 4096]));
        }
        state(&restore(&[("a".into(), bytes)].into()).open())
    };
    assert!(reopened(&|_| false) == after, "an acknowledged write needs no tag");
    for number in changed.iter().copied() {
        assert!([&before, &after].contains(&&reopened(&|it| it == number)), "without {number}");
        assert!(reopened(&|it| it != number) == before, "with {number} alone");
    }
}

#[test]
fn a_write_syncs_once_and_is_taken_back_if_that_fails() {
    let bench = Bench::new();
    let store = bench.filled();
    store.write(&values(0..1, 1)).unwrap();
    let syncs = bench.disk.syncs();
    store.write(&values(0..1, 2)).unwrap();
    assert_eq!(bench.disk.syncs(), syncs + 1);

    for length in LENGTHS {
        let before = state(&store);
        bench.disk.fail_next_sync();
        store.write(&values(0..3, length)).unwrap_err();
        assert!(state(&store) == before);
        store.write(&values(0..3, length)).unwrap();
        assert_eq!(store.get(&[0]).unwrap(), Some(vec![0; length]));
    }
}

#[test]
fn a_test_for_room_does_not_touch_the_file() {
    let bench = Bench::new();
    let store = bench.filled();
    bench.disk.fill();
    store.write(&values(0..1, 1)).unwrap_err();
    let images = bench.disk.record(bench.directory.path(), || {
        store.write(&values(0..1, 1)).unwrap_err();
    });
    assert_eq!(images.len(), 1);
}

#[test]
fn a_kill_at_any_step_of_the_recovery_from_a_kill_loses_nothing() {
    let first = Bench::new();
    let store = first.filled();
    let before = state(&store);
    let images = first.record(|| store.write(&values(5..8, LENGTHS[1])).unwrap());
    let bench = restore(&images[images.len() / 2]);
    assert_recovers(&bench.record(|| drop(bench.open())), &[&before]);
}

#[cfg(unix)]
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_while_a_deleted_file_is_written_again_leaves_all_entries_or_none() {
    let bench = Bench::new();
    let store = bench.filled();
    let before = state(&store);
    fs::remove_file(&bench.path).unwrap();
    let images = bench.record(|| store.write(&values(9..10, 1)).unwrap());
    assert_recovers(&images, &[&State::default(), &before, &state(&store)]);
}

/// A store whose last entries lie behind 1.5 MiB, and the changes that free these.
fn ready_to_shrink(bench: &Bench, length: usize) -> (Store, Changes) {
    let store = bench.open();
    store.write(&values(100..101, 3 << 19)).unwrap();
    store.write(&values(0..3, length)).unwrap();
    tidy(&store);
    (store, Changes::new().remove([100]).clone())
}

/// With the longer ones, it takes several steps.
const COMPACTED: [usize; 2] = [5_000, 22_000];

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_at_any_step_of_a_compaction_loses_nothing() {
    for length in COMPACTED {
        let bench = Bench::new();
        let (store, removal) = ready_to_shrink(&bench, length);
        let before = state(&store);
        let images = bench.record(|| {
            store.write(&removal).unwrap();
            tidy(&store);
        });
        assert!(store.file_size().unwrap() < 1_400_000, "{:?}", store.file_size());
        assert_recovers(&images, &[&before, &state(&store)]);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_error_at_any_step_of_a_compaction_loses_nothing() {
    for (length, step) in COMPACTED.into_iter().zip([1, 5]) {
        let first = Bench::new();
        let (store, removal) = ready_to_shrink(&first, length);
        let mut expected = state(&store);
        expected.0.remove(&[100][..]);
        drop(store);
        let last = (0..1000).step_by(step).find(|number| {
            let bench = Bench::new();
            fs::copy(&first.path, &bench.path).unwrap();
            let store = bench.open();
            let has_failed = bench.disk.fail_once(*number, || {
                drop(store.write(&removal));
                tidy(&store);
            });
            store.write(&removal).unwrap();
            assert!(state(&store) == expected, "operation {number}");
            !has_failed
        });
        assert!(last.unwrap() > 20, "{last:?}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_at_any_step_of_the_checkpoints_and_of_a_pass_loses_nothing() {
    let bench = Bench::new();
    let store = bench.open();
    let round = |value: u8, step| {
        let mut changes = Changes::new();
        for key in (u16::from(value)..2_000).step_by(step) {
            match key % 7 == u16::from(value) {
                true => changes.remove(key.to_be_bytes()),
                false => changes.put(key.to_be_bytes(), [value; 100]),
            };
        }
        changes
    };
    store.write(&round(0, 1)).unwrap();
    let mut states = vec![state(&store)];
    let images = bench.record(|| {
        for value in 1..4 {
            store.write(&round(value, 25)).unwrap();
            states.push(state(&store));
            store.keep_up(Load::Idle);
        }
        tidy(&store);
    });
    assert!(images.len() > 80, "the pass rewrites all buckets: {}", images.len());
    assert_recovers(&images, &Vec::from_iter(&states));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_at_any_step_of_a_migration_loses_nothing() {
    for sample in EARLIER {
        let bench = Bench::new();
        fs::write(&bench.path, sample).unwrap();
        let images = bench.record(|| drop(bench.open()));
        let migrated = state(&bench.open());
        assert_eq!(migrated.0.len(), 42);
        assert!(
            images.iter().any(|image| image.len() == 2),
            "the old file stays beside the new one"
        );
        assert_recovers(&images, &[&migrated]);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_error_at_any_step_of_a_migration_is_reported_and_loses_nothing() {
    for (sample, format) in EARLIER.into_iter().zip(1..) {
        let expected = state(&restore(&[("a".into(), sample.to_vec())].into()).open());
        assert_eq!(expected.0.len(), 42);
        let mut refused = 0;
        let last = (0..1000).find(|number| {
            let bench = Bench::new();
            fs::write(&bench.path, sample).unwrap();
            let mut error = None;
            let has_failed = bench.disk.fail_once(*number, || {
                error = Store::open(&bench.path, KIND).err();
            });
            match error {
                Some(StoreError::Migration { .. }) => {
                    assert_eq!(bench.files(), (format, 1), "operation {number}");
                    refused += 1;
                }
                Some(_) => {}
                None => assert_eq!(bench.files(), (3, 1), "operation {number}"),
            }
            assert!(state(&bench.open()) == expected, "operation {number}");
            assert_eq!(bench.files(), (3, 1));
            !has_failed
        });
        assert!(last.is_some() && refused > 20, "{last:?}, {refused}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_at_any_step_of_a_backup_leaves_a_whole_copy_or_none() {
    let (original, bench) = (Bench::new(), Bench::new());
    let store = original.filled();
    for image in bench.record(|| assert!(store.backup(&bench.path).is_ok())) {
        let bench = restore(&image);
        if !bench.path.exists() {
            store.backup(&bench.path).unwrap();
        }
        assert!(state(&bench.open()) == state(&store));
        assert_eq!(bench.files(), (3, 1));
    }
}

#[test]
fn a_file_whose_regions_are_too_large_for_its_data_is_rewritten() {
    let bench = Bench::new();
    let before = state(&bench.filled());
    let region_pages = 4096 + LOG_BYTES + 20..4096 + LOG_BYTES + 24;
    let mut bytes = fs::read(&bench.path).unwrap();
    bytes[region_pages.clone()].copy_from_slice(&4096_u32.to_le_bytes());
    fs::write(&bench.path, bytes).unwrap();
    assert!(state(&bench.open()) == before);
    assert_eq!(fs::read(&bench.path).unwrap()[region_pages], 256_u32.to_le_bytes());
}
