//! A kill, and an error, at every operation on the disk of each path that recovers or rewrites a file.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use crate::body::faulty::{Disk, Image};
use crate::{Changes, Store, StoreError};

/// The entries, and the named value `id`.
type State = (BTreeMap<Vec<u8>, Vec<u8>>, Option<Vec<u8>>);

const KIND: &str = "sample 1";
const FORMAT_1: &[u8] = include_bytes!("../../tests/samples/format-1.store");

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
        assert!(images.len() > 5, "only {} images", images.len());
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
        assert_eq!(bench.files(), (2, 1), "image {number}");
    }
    assert_eq!(reached, states.len() - 1);
}

#[test]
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
fn a_power_cut_during_a_write_leaves_all_of_it_or_nothing() {
    let bench = Bench::new();
    let store = bench.filled();
    let (before, old) = (state(&store), fs::read(&bench.path).unwrap());
    let images = bench.record(|| store.write(&values(5..8, 4500)).unwrap());
    let after = state(&store);
    // What the sync has to write. Only the seal follows it.
    let new = images[images.len() - 2].values().next().unwrap();
    let page = |number: usize| number * 4096..(number + 1) * 4096;
    let changed = (0..new.len() / 4096).filter(|it| old.get(page(*it)) != new.get(page(*it)));
    let changed: Vec<_> = changed.collect();
    assert!(changed.len() > 5, "{changed:?}");
    let reopened = |lost: &dyn Fn(usize) -> bool| {
        let mut bytes = new.clone();
        for number in changed.iter().copied().filter(|it| lost(*it)) {
            bytes[page(number)].copy_from_slice(old.get(page(number)).unwrap_or(&[0; 4096]));
        }
        state(&restore(&[("a".into(), bytes)].into()).open())
    };
    assert!(reopened(&|_| false) == after, "an acknowledged write needs no seal");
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

    let before = state(&store);
    bench.disk.fail_next_sync();
    store.write(&values(0..1, 3)).unwrap_err();
    assert!(state(&store) == before);
    store.write(&values(0..1, 3)).unwrap();
    assert_eq!(store.get(&[0]).unwrap(), Some(vec![0; 3]));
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
    let images = first.record(|| store.write(&values(5..15, 9001)).unwrap());
    let bench = restore(&images[images.len() / 2]);
    assert_recovers(&bench.record(|| drop(bench.open())), &[&before]);
}

#[cfg(unix)]
#[test]
fn a_kill_while_a_deleted_file_is_written_again_leaves_all_entries_or_none() {
    let bench = Bench::new();
    let store = bench.filled();
    let before = state(&store);
    fs::remove_file(&bench.path).unwrap();
    let images = bench.record(|| store.write(&values(9..10, 1)).unwrap());
    assert_recovers(&images, &[&State::default(), &before, &state(&store)]);
}

/// A store whose last entries lie behind 1.5 MiB, and the changes that free these.
fn ready_to_shrink(bench: &Bench) -> (Store, Changes) {
    let store = bench.open();
    store.write(&values(100..101, 3 << 19)).unwrap();
    store.write(&values(0..3, 5000)).unwrap();
    (store, Changes::new().remove([100]).clone())
}

#[test]
fn a_kill_at_any_step_of_a_compaction_loses_nothing() {
    let bench = Bench::new();
    let (store, removal) = ready_to_shrink(&bench);
    let before = state(&store);
    let images = bench.record(|| store.write(&removal).unwrap());
    assert!(store.file_size().unwrap() < 200_000);
    assert_recovers(&images, &[&before, &state(&store)]);
}

#[test]
fn an_error_at_any_step_of_a_compaction_loses_nothing() {
    let first = Bench::new();
    let (store, removal) = ready_to_shrink(&first);
    let mut expected = state(&store);
    expected.0.remove(&[100][..]);
    drop(store);
    let last = (0..1000).find(|number| {
        let bench = Bench::new();
        fs::copy(&first.path, &bench.path).unwrap();
        let store = bench.open();
        let has_failed = bench.disk.fail_once(*number, || drop(store.write(&removal)));
        store.write(&removal).unwrap();
        assert!(state(&store) == expected, "operation {number}");
        !has_failed
    });
    assert!(last.unwrap() > 20, "{last:?}");
}

#[test]
fn a_kill_at_any_step_of_a_migration_loses_nothing() {
    let bench = Bench::new();
    fs::write(&bench.path, FORMAT_1).unwrap();
    let images = bench.record(|| drop(bench.open()));
    let migrated = state(&bench.open());
    assert_eq!(migrated.0.len(), 42);
    assert!(images.iter().any(|image| image.len() == 2), "the old file stays beside the new one");
    assert_recovers(&images, &[&migrated]);
}

#[test]
fn a_file_that_cannot_be_migrated_is_used_as_it_is() {
    let mut in_format_1 = 0;
    let last = (0..1000).find(|number| {
        let bench = Bench::new();
        fs::write(&bench.path, FORMAT_1).unwrap();
        let mut opened = None;
        let has_failed = bench.disk.fail_once(*number, || {
            opened = Store::open(&bench.path, KIND).ok();
        });
        let store = opened.unwrap_or_else(|| bench.open());
        in_format_1 += usize::from(bench.files() == (1, 1));
        store.write(values(0..1, 9000).remove("key 1")).unwrap();
        assert_eq!(store.get(&[0]).unwrap(), Some(vec![0; 9000]));
        let written = state(&store);
        assert_eq!(written.0.len(), 42);
        drop(store);
        assert!(state(&bench.open()) == written, "operation {number}");
        assert_eq!(bench.files(), (2, 1));
        !has_failed
    });
    assert!(last.is_some() && in_format_1 > 20, "{last:?}, {in_format_1}");
}

#[test]
fn a_kill_at_any_step_of_a_backup_leaves_a_whole_copy_or_none() {
    let (original, bench) = (Bench::new(), Bench::new());
    let store = original.filled();
    for image in bench.record(|| assert!(store.backup(&bench.path).is_ok())) {
        let bench = restore(&image);
        if !bench.path.exists() {
            store.backup(&bench.path).unwrap();
        }
        assert!(state(&bench.open()) == state(&store));
        assert_eq!(bench.files(), (2, 1));
    }
}

#[test]
fn a_file_whose_regions_are_too_large_for_its_data_is_rewritten() {
    let bench = Bench::new();
    let before = state(&bench.filled());
    let region_pages = 4096 + 20..4096 + 24;
    let mut bytes = fs::read(&bench.path).unwrap();
    bytes[region_pages.clone()].copy_from_slice(&4096_u32.to_le_bytes());
    fs::write(&bench.path, bytes).unwrap();
    assert!(state(&bench.open()) == before);
    assert_eq!(fs::read(&bench.path).unwrap()[region_pages], 256_u32.to_le_bytes());
}
