//! Manifests and destinations that are made to do harm.

use rs2p_fs::Space;

use super::*;
use crate::disk::space::{Usage, check_space};
use crate::disk::staging::Staging;

#[test]
fn nothing_at_the_destination_is_replaced_or_followed() {
    let place = Place::new();
    let from = scanned(&place.write("file", "new"));
    place.write("other", "old");
    symlink("file", place.at("link")).unwrap();
    symlink("nowhere", place.at("dangling")).unwrap();
    let before = snapshot(&place.at(""));
    for to in ["other", "link", "dangling"] {
        assert!(matches!(fetch(&from, &place.at(to)), Err(FetchError::Occupied { .. })), "{to}");
    }
    assert_eq!(snapshot(&place.at("")), before);
}

#[test]
fn a_staging_directory_is_neither_a_link_nor_another_users() {
    let place = Place::new();
    let from = scanned(&place.write("victim/content", "new"));
    let staging = Staging::path_for(&place.at("got"), &from.manifest);
    let is_refused = || matches!(fetch(&from, &place.at("got")), Err(FetchError::Occupied { .. }));
    symlink("victim", &staging).unwrap();
    assert!(is_refused());
    assert_eq!(place.names("victim"), ["content"]);

    fs::remove_file(&staging).unwrap();
    fs::create_dir(&staging).unwrap();
    // Only root can give it away.
    let other = fs::metadata(&staging).unwrap().uid() + 1;
    let is_foreign = std::os::unix::fs::chown(&staging, Some(other), None).is_ok();
    assert_eq!(is_refused(), is_foreign);
}

#[test]
fn a_link_that_appears_while_parts_are_written_is_not_followed() {
    let place = Place::new();
    place.write("top/a/file", "new");
    place.write("top/b/file", "new");
    let from = scanned(&place.at("top"));
    let mut sink = sink(&from.manifest, &place.at("got"));
    let victim = place.write("victim/file", "old");
    let staged = place.staging().join("content");
    fs::remove_dir_all(staged.join("a")).unwrap();
    symlink(place.at("victim"), staged.join("a")).unwrap();
    fs::remove_file(staged.join("b/file")).unwrap();
    symlink(&victim, staged.join("b/file")).unwrap();
    assert!(sink.write(0, b"new").is_err() && sink.write(3, b"new").is_err());
    assert!(sink.write(6, b"beyond the stream").is_err());
    assert_eq!(fs::read(victim).unwrap(), b"old");
}

#[test]
fn the_name_of_the_root_controls_no_terminal_and_imitates_no_staging_directory() {
    let place = Place::new();
    let long = "n".repeat(300);
    let cases =
        [("\u{1b}[2J\u{202e}a", "_[2J_a"), ("a.0.rs2p-incomplete", "a.0"), (&long, &long[..199])];
    for (name, expected) in cases {
        let stored = sink(&invented(name, |_| Ok(0)), &place.at("")).finish().unwrap();
        assert_eq!(stored.path, place.at(expected));
    }
}

#[test]
fn the_umask_applies_and_the_owner_can_read_everything() {
    let place = Place::new();
    fs::create_dir(place.at("plain")).unwrap();
    let mode = |path: &str| fs::metadata(place.at(path)).unwrap().mode() & 0o777;
    let manifest = invented("top", |it| {
        it.file(Header { mode: 0o777, ..named(0, "all") }, 0, &[])?;
        let closed =
            it.directory(Header { mode: 0, modified: (i64::MAX, 0), ..named(0, "closed") })?;
        it.file(Header { mode: 0, modified: (i64::MIN, 1), ..named(closed, "none") }, 0, &[])
    });
    sink(&manifest, &place.at("")).finish().unwrap();
    assert_eq!(
        ["top/all", "top/closed", "top/closed/none"].map(mode),
        [mode("plain"), 0o500, 0o400]
    );
}

#[test]
fn the_longest_path_arrives_although_the_system_cannot_name_it() {
    let place = Place::new();
    let name = "n".repeat(255);
    let manifest = invented("top", |it| {
        let deepest = (0..15).try_fold(0, |parent, _| it.directory(named(parent, &name)))?;
        it.file(named(deepest, &name), 0, &[])
    });
    sink(&manifest, &place.at("")).finish().unwrap();
    assert!(matches!(open(&manifest, &place.at("")), Ok(Opened::Complete(_))));
}

#[test]
fn more_than_the_free_disk_is_refused_before_anything_is_written() {
    let place = Place::new();
    let size = Space::of(&place.at("")).unwrap().all + 1;
    let manifest = invented("top", |it| it.file(named(0, "huge"), size, &[]));
    let error = open(&manifest, &place.at("new/got")).unwrap_err();
    assert!(matches!(error, FetchError::NoSpace { needed, .. } if needed >= size), "{error}");
    assert_eq!(place.names(""), [""; 0]);
}

#[test]
fn the_space_that_is_needed_counts_blocks_and_inodes_but_no_zeros() {
    const MIB: u64 = 1 << 20;
    let lacks = |manifest: &Manifest, has_holes, staged| {
        let space = Space { all: 99 * MIB, free: MIB, block: 4096, inodes: Some(400) };
        match check_space((Path::new(""), Some(space)), manifest, has_holes, staged) {
            Err(FetchError::NoSpace { unit, .. }) => unit,
            _ => "nothing",
        }
    };
    let files = |count: usize, size| {
        invented("top", |it| {
            (0..count).try_fold(0, |_, n| it.file(named(0, &format!("{n:03}")), size, &[]))
        })
    };
    let none = Usage::default();
    assert_eq!(lacks(&files(200, 1), true, none), "nothing");
    assert_eq!(lacks(&files(300, 1), true, none), "bytes");
    assert_eq!(lacks(&files(500, 0), true, none), "inodes");
    assert_eq!(lacks(&files(500, 1), true, Usage { bytes: MIB, inodes: 200 }), "nothing");

    let holes = [0..4 * MIB, 4 * MIB + 4096..8 * MIB];
    let sparse = invented("top", |it| it.file(named(0, "a"), 8 * MIB, &holes));
    let zeros = Manifest::of_bytes("a", &vec![0; 2 << 20], 1 << 18).unwrap();
    for manifest in [&*sparse, &zeros] {
        assert_eq!(
            [true, false].map(|has_holes| lacks(manifest, has_holes, none)),
            ["nothing", "bytes"]
        );
    }
}
