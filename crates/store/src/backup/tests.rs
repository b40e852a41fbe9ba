//! Backups beside writes, other files and a full disk.

use std::fs;

use crate::body::faulty::Disk;
use crate::{Changes, Store, StoreError};

fn round(number: u8) -> Changes {
    let mut changes = Changes::new();
    for key in 0..50 {
        changes.put([key], vec![number; 200 * usize::from(key) + 1]);
    }
    changes.set_meta("round", [number]);
    changes
}

fn filled() -> (tempfile::TempDir, Store) {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path().join("a"), "test 1").unwrap();
    store.write(&round(0)).unwrap();
    (directory, store)
}

#[test]
fn a_backup_has_the_state_of_one_moment_while_writes_go_on() {
    let (directory, store) = filled();
    std::thread::scope(|scope| {
        scope.spawn(|| (1..20).for_each(|number| store.write(&round(number)).unwrap()));
        for name in 0..5 {
            let path = directory.path().join(name.to_string());
            let before = store.meta("round").unwrap().unwrap()[0];
            let size = store.backup(&path).unwrap();
            assert_eq!(size, fs::metadata(&path).unwrap().len());
            #[cfg(unix)]
            assert_eq!(std::os::unix::fs::MetadataExt::mode(&path.metadata().unwrap()) & 0o77, 0);
            let copy = Store::open(&path, "test 1").unwrap();
            let round = copy.meta("round").unwrap().unwrap()[0];
            assert!(round >= before);
            assert_eq!(copy.len().unwrap(), 50);
            copy.entries(|key, value| {
                assert!(value == vec![round; 200 * usize::from(key[0]) + 1]);
            })
            .unwrap();
        }
    });
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 6);
}

#[test]
fn a_backup_replaces_no_file() {
    let (directory, store) = filled();
    for name in ["letter", "b.partial"] {
        fs::write(directory.path().join(name), "to a friend").unwrap();
    }
    for name in ["a", "letter", "b"] {
        let error = store.backup(directory.path().join(name)).unwrap_err();
        assert!(matches!(error, StoreError::AlreadyExists { .. }), "{error}");
    }
    for name in ["letter", "b.partial"] {
        assert_eq!(fs::read(directory.path().join(name)).unwrap(), b"to a friend");
    }
}

#[test]
fn a_copy_that_a_power_cut_has_left_blank_is_not_in_the_way() {
    let (directory, store) = filled();
    fs::write(directory.path().join("b.partial"), vec![0; 1 << 20]).unwrap();
    store.backup(directory.path().join("b")).unwrap();
    assert!(!directory.path().join("b.partial").exists());
}

#[test]
fn a_backup_that_fails_leaves_nothing() {
    let (directory, store) = filled();
    let disk = Disk::of_this_thread();
    disk.fill();
    let error = store.backup(directory.path().join("b")).unwrap_err();
    assert!(matches!(error, StoreError::DiskFull { .. }), "{error}");
    disk.recover();
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    store.write(&round(1)).unwrap();
}
