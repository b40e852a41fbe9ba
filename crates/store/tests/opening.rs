//! Whose file it is, and what it is for.
#![expect(clippy::unwrap_used, reason = "a test ends at the first surprise")]

use std::fs;
use std::path::Path;

use rs2p_store::{Changes, Store, StoreError, TooLarge};

fn one(key: &str, value: &str) -> Changes {
    let mut changes = Changes::new();
    changes.put(key, value);
    changes
}

#[test]
fn entries_and_meta_are_there_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    let store = Store::open(&path, "test 1").unwrap();
    assert!(store.is_empty().unwrap());
    assert_eq!(store.meta("clock").unwrap(), None);
    let mut changes = Changes::new();
    changes.put("b", "2").put("a", "1").put("a", "3").put("c", "").remove("b");
    changes.set_meta("clock", [7]).set_meta("id", []);
    store.write(&changes).unwrap();
    drop(store);

    let store = Store::open(&path, "test 1").unwrap();
    let mut entries = Vec::new();
    store.entries(|key, value| entries.push((key.to_vec(), value.to_vec()))).unwrap();
    assert_eq!(entries, [(b"a".to_vec(), b"3".to_vec()), (b"c".to_vec(), Vec::new())]);
    assert_eq!(store.len().unwrap(), 2);
    assert_eq!(store.meta("clock").unwrap().unwrap(), [7]);
    assert!(store.meta("id").unwrap().unwrap().is_empty());
    assert_eq!(store.get(b"b").unwrap(), None);
}

#[test]
fn a_second_handle_is_refused_until_the_first_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    let first = Store::open(&path, "test 1").unwrap();
    for kind in ["test 1", "another 1"] {
        let second = Store::open(&path, kind).unwrap_err();
        assert!(matches!(second, StoreError::InUse { .. }), "{second}");
    }
    first.write(&one("a", "1")).unwrap();
    drop(first);
    assert_eq!(Store::open(&path, "test 1").unwrap().len().unwrap(), 1);
}

#[test]
fn a_file_for_something_else_is_left_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    Store::open(&path, "sync 1").unwrap().write(&one("a", "1")).unwrap();
    let before = fs::read(&path).unwrap();
    let error = Store::open(&path, "chord 1").unwrap_err();
    let StoreError::OtherKind { found, expected, .. } = &error else { unreachable!("{error}") };
    assert_eq!((found.as_str(), expected.as_str()), ("sync 1", "chord 1"));
    assert_eq!(fs::read(&path).unwrap(), before);
    assert_eq!(names(directory.path()), ["a"]);
}

#[test]
fn a_file_of_a_later_format_is_left_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    drop(Store::open(&path, "sync 1").unwrap());
    let mut later = fs::read(&path).unwrap();
    for format in [16, 2048] {
        later[format] += 1;
    }
    fs::write(&path, &later).unwrap();
    let error = Store::open(&path, "sync 1").unwrap_err();
    assert!(matches!(error, StoreError::NewerFormat { found: 4, known: 3, .. }), "{error}");
    assert_eq!(fs::read(&path).unwrap(), later);
    assert_eq!(names(directory.path()), ["a"]);
}

#[test]
fn a_database_of_another_format_is_left_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    for (sample, format) in SAMPLES.into_iter().flat_map(|sample| [(sample, 2), (sample, 4)]) {
        let mut other = sample.to_vec();
        let header = sample.windows(4).position(|it| it == b"redb").unwrap();
        (other[header + 64], other[header + 192]) = (format, format);
        fs::write(&path, &other).unwrap();
        let error = Store::open(&path, "sample 1").unwrap_err();
        let StoreError::OtherDatabase { found, .. } = error else { unreachable!("{error}") };
        assert_eq!(found, format);
        assert!(fs::read(&path).unwrap() == other);
        assert_eq!(names(directory.path()), ["a"]);
    }
}

/// The same entries in each format. Never write them anew.
const SAMPLES: [&[u8]; 3] = [
    include_bytes!("samples/format-1.store"),
    include_bytes!("samples/format-2.store"),
    include_bytes!("samples/format-3.store"),
];

fn assert_is_sample(path: &Path) {
    let store = Store::open(path, "sample 1").unwrap();
    let get = |key: &str| store.get(key.as_bytes()).unwrap().unwrap();
    for number in 0..40 {
        assert_eq!(get(&format!("key {number}")), vec![number; usize::from(number) * 7]);
    }
    assert_eq!((get(""), get("large")), (vec![], vec![b'x'; 9000]));
    assert_eq!(store.len().unwrap(), 42);
    assert_eq!(store.meta("id").unwrap().unwrap(), b"a name");
    assert_eq!(store.meta("long").unwrap().unwrap(), [b'y'; 5000]);
}

#[test]
fn a_file_of_each_format_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    for sample in SAMPLES {
        // A program of format 1 leaves zeros at the end if it is killed just after a full disk.
        for zeros in [0, 65_700] {
            fs::write(&path, [sample, &vec![0; zeros]].concat()).unwrap();
            assert_is_sample(&path);
            assert_eq!(fs::read(&path).unwrap()[16], 3);
            assert_is_sample(&path);
            assert_eq!(names(directory.path()), ["a"]);
        }
    }
}

#[cfg(unix)]
#[test]
fn a_migration_keeps_links_permissions_and_the_lock() {
    use std::os::unix::fs::PermissionsExt as _;

    let directory = tempfile::tempdir().unwrap();
    let (link, target) = (directory.path().join("link"), directory.path().join("target"));
    std::os::unix::fs::symlink(&target, &link).unwrap();
    fs::write(&target, SAMPLES[0]).unwrap();
    fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();
    let store = Store::open(&link, "sample 1").unwrap();
    assert!(matches!(Store::open(&target, "sample 1"), Err(StoreError::InUse { .. })));
    drop(store);
    assert!(link.is_symlink());
    assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    assert_is_sample(&target);
}

#[test]
fn what_is_not_a_store_is_refused_and_left_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    let zeros = |length| vec![0; length];
    for content in [b"a letter to a friend".to_vec(), zeros(1), zeros(4096), zeros(100_000)] {
        fs::write(&path, &content).unwrap();
        let error = Store::open(&path, "test 1").unwrap_err();
        assert!(matches!(error, StoreError::NotAStore { .. }), "{error}");
        assert_eq!(fs::read(&path).unwrap(), content);
    }
    assert_eq!(names(directory.path()), ["a"]);
}

#[cfg(unix)]
#[test]
fn a_link_leads_to_a_store_and_to_nothing_else() {
    let directory = tempfile::tempdir().unwrap();
    let (link, target) = (directory.path().join("link"), directory.path().join("target"));
    std::os::unix::fs::symlink(&target, &link).unwrap();
    fs::write(&target, "a letter to a friend").unwrap();
    let error = Store::open(&link, "test 1").unwrap_err();
    assert!(matches!(error, StoreError::NotAStore { .. }), "{error}");
    fs::remove_file(&target).unwrap();
    Store::open(&link, "test 1").unwrap().write(&one("a", "1")).unwrap();
    assert_eq!(Store::open(&target, "test 1").unwrap().len().unwrap(), 1);
    assert!(link.is_symlink());
}

#[test]
fn a_damaged_store_is_set_aside_and_overwrites_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    fs::write(directory.path().join("a.damaged-1"), "older").unwrap();
    let damaged = damaged_store(&path);
    let error = Store::open(&path, "test 1").unwrap_err();
    let StoreError::Damaged { set_aside, .. } = &error else { unreachable!("{error}") };
    assert_eq!(fs::read(set_aside).unwrap(), damaged);
    assert_eq!(names(directory.path()), ["a.damaged-1", "a.damaged-2"]);
    assert_eq!(fs::read_to_string(directory.path().join("a.damaged-1")).unwrap(), "older");
    assert!(Store::open(&path, "test 1").unwrap().is_empty().unwrap());
}

/// A store of which the end is missing.
fn damaged_store(path: &Path) -> Vec<u8> {
    drop(Store::open(path, "test 1").unwrap());
    let mut bytes = fs::read(path).unwrap();
    bytes.truncate(5000);
    fs::write(path, &bytes).unwrap();
    bytes
}

#[test]
fn an_empty_file_is_a_new_store() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    fs::write(&path, "").unwrap();
    assert!(Store::open(&path, "test 1").unwrap().is_empty().unwrap());
}

#[test]
fn a_path_that_cannot_be_a_store_is_named_so() {
    let directory = tempfile::tempdir().unwrap();
    let error = Store::open(directory.path().join("missing/a"), "test 1").unwrap_err();
    assert!(matches!(error, StoreError::NoDirectory { .. }), "{error}");
    let error = Store::open(directory.path(), "test 1").unwrap_err();
    assert!(matches!(error, StoreError::NotAFile { .. }), "{error}");
    for kind in ["", &"k".repeat(256)] {
        let error = Store::open(directory.path().join("a"), kind).unwrap_err();
        assert!(matches!(error, StoreError::BadKind { .. }), "{error}");
    }
    assert_eq!(names(directory.path()), [""; 0]);
}

#[cfg(unix)]
#[test]
fn a_directory_that_may_not_be_written_is_named_so() {
    use std::os::unix::fs::PermissionsExt as _;

    let directory = tempfile::tempdir().unwrap();
    let damaged = directory.path().join("damaged");
    let bytes = damaged_store(&damaged);
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o555)).unwrap();
    if fs::write(directory.path().join("probe"), "").is_ok() {
        // The test harness hides what `eprintln!` prints in a test that passes.
        let note = b"skipped the test of a read-only directory: this user may write anywhere\n";
        return std::io::Write::write_all(&mut std::io::stderr(), note).unwrap();
    }
    let error = Store::open(directory.path().join("a"), "test 1").unwrap_err();
    assert!(matches!(error, StoreError::NotAllowed { .. }), "{error}");
    let error = Store::open(&damaged, "test 1").unwrap_err();
    assert!(matches!(error, StoreError::DamagedInPlace { .. }), "{error}");
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).unwrap();
    assert_eq!(fs::read(&damaged).unwrap(), bytes);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_write_with_one_value_too_large_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path().join("a"), "test 1").unwrap();
    let mut changes = one("a", "1");
    changes.put("b", vec![0; 16 * 1024 * 1024 + 1]);
    let error = store.write(&changes).unwrap_err();
    assert!(matches!(error, StoreError::TooLarge(TooLarge { what: "value", .. })), "{error}");
    assert!(store.is_empty().unwrap());
    let mut largest = Changes::new();
    largest.put(vec![1; 64 * 1024], vec![2; 16 * 1024 * 1024]);
    store.write(&largest).unwrap();
    assert_eq!(store.len().unwrap(), 1);
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}
