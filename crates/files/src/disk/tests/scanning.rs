//! What a scan leaves out, and what a source does when its files change.

use std::os::unix::net::UnixListener;
use std::process::Command;

use super::*;
use crate::disk::SkipReason;
use crate::manifest::EntryKind;

fn make_pipe(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}

#[test]
fn everything_that_is_left_out_is_counted() {
    let place = Place::new();
    place.write("top/a.rs2p-incomplete/content", "half");
    place.write("top/b.bytestag-incomplete", "half");
    fs::hard_link(place.write("top/one", "1"), place.at("top/two")).unwrap();
    make_pipe(&place.at("top/pipe"));
    let _socket = UnixListener::bind(place.at("top/s")).unwrap();
    symlink(place.write("secret", "s"), place.at("top/absolute")).unwrap();
    symlink("..", place.at("top/up")).unwrap();
    symlink("up/../x", place.at("top/via")).unwrap();
    let from = scanned(&place.at("top"));
    let paths: Vec<_> = from.manifest.entries().map(|entry| entry.path()).collect();
    assert_eq!(paths, [&b""[..], b"one", b"two"]);
    let expected =
        [(SkipReason::Outside, 3), (SkipReason::NotAFile, 2), (SkipReason::Incomplete, 2)];
    assert_eq!(from.skipped.counts().collect::<Vec<_>>(), expected);
    assert!(from.skipped.paths().any(|it| it == (&place.at("top/pipe"), SkipReason::NotAFile)));
    for root in ["top/pipe", "missing"] {
        let result = scan(&place.at(root), &mut |_| ControlFlow::Continue(()));
        assert!(matches!(result, Err(ShareError::Io { .. })), "{root}");
    }
}

#[test]
fn what_cannot_be_read_is_shared_or_counted() {
    let place = Place::new();
    chmod(&place.write("top/file", "f"), 0);
    chmod(place.write("top/closed/inner", "i").parent().unwrap(), 0);
    // Root reads both.
    let unreadable = if File::open(place.at("top/file")).is_ok() { 0 } else { 2 };
    let from = scanned(&place.at("top"));
    assert_eq!((from.manifest.files(), from.skipped.total()), (2 - unreadable, unreadable));
}

#[test]
fn the_content_of_a_directory_at_the_maximum_depth_is_left_out() {
    let place = Place::new();
    place.write(format!("top/{}file", "d/".repeat(127)), "kept");
    place.write(format!("top/{}file", "d/".repeat(128)), "too deep");
    let from = scanned(&place.at("top"));
    assert_eq!(from.manifest.size(), 4);
    assert_eq!(from.skipped.counts().collect::<Vec<_>>(), [(SkipReason::TooLong, 1)]);
}

#[test]
fn inner_links_get_the_form_that_a_manifest_allows() {
    let place = Place::new();
    let file = place.write("top/d/file", "f");
    let cases = [
        (file.to_str().unwrap(), "file"),
        ("../../top/x", "../x"),
        ("./a//b/", "a/b"),
        ("../d/../d", "."),
        ("../dangling", "../dangling"),
        ("5", "5"),
    ];
    for (number, (target, _)) in cases.iter().enumerate() {
        symlink(target, place.at(format!("top/d/{number}"))).unwrap();
    }
    let from = scanned(&place.at("top"));
    let found: Vec<_> = from.manifest.entries().skip(2).take(6).map(|entry| entry.kind()).collect();
    assert_eq!(found, cases.map(|(_, target)| EntryKind::Link { target: target.as_bytes() }));
}

#[test]
fn a_scan_reports_its_progress_and_can_be_stopped() {
    let place = Place::new();
    let path = place.write("file", noise(0, 300_000));
    let mut seen = Vec::new();
    let mut watch = |progress: crate::storage::Progress| {
        seen.push((progress.done, progress.total));
        ControlFlow::Continue(())
    };
    scan(&path, &mut watch).unwrap();
    assert_eq!(seen, [(0, 300_000), (1 << 18, 300_000), (300_000, 300_000)]);
    assert!(matches!(scan(&path, &mut |_| ControlFlow::Break(())), Err(ShareError::Cancelled)));
}

#[test]
fn a_file_that_changes_during_the_scan_fails_it() {
    let place = Place::new();
    let path = place.write("file", noise(0, 300_000));
    let result = scan(&path, &mut |progress| {
        if progress.done > 0 {
            fs::write(&path, noise(1, 300_001)).unwrap();
        }
        ControlFlow::Continue(())
    });
    assert!(matches!(result, Err(ShareError::Changed { path: changed }) if changed == path));
}

#[test]
fn a_source_returns_no_bytes_of_another_file() {
    /// Gives a file other content of the same size, under the time of `top/d/file`.
    fn forge(place: &Place, name: &str) -> PathBuf {
        let time = fs::metadata(place.at("top/d/file")).unwrap().modified().unwrap();
        let path = place.write(name, "secret");
        File::open(&path).unwrap().set_modified(time).unwrap();
        path
    }
    let changes: [fn(&Place, &Path); 7] = [
        |_, file| fs::remove_file(file).unwrap(),
        |_, file| fs::write(file, "public and more").unwrap(),
        |_, file| File::open(file).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap(),
        |place, file| fs::rename(forge(place, "other"), file).unwrap(),
        |place, file| {
            symlink(forge(place, "other"), place.at("link")).unwrap();
            fs::rename(place.at("link"), file).unwrap();
        },
        |place, _| {
            forge(place, "other/file");
            fs::rename(place.at("top/d"), place.at("away")).unwrap();
            symlink("../other", place.at("top/d")).unwrap();
        },
        |_, file| {
            fs::remove_file(file).unwrap();
            make_pipe(file);
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let place = Place::new();
        let file = place.write("top/d/file", "public");
        let from = scanned(&place.at("top"));
        change(&place, &file);
        let result = read(&*from.source, 1, 3);
        assert!(
            matches!(&result, Err(ShareError::Changed { path }) if *path == file),
            "{number}: {result:?}"
        );
    }
}

#[test]
fn a_file_with_the_same_content_and_time_stays_shared() {
    let place = Place::new();
    let content = noise(0, 600_000);
    let from = scanned(&place.write("file", &content));
    let time = fs::metadata(&from.path).unwrap().modified().unwrap();
    File::open(place.write("copy", &content)).unwrap().set_modified(time).unwrap();
    fs::rename(place.at("copy"), &from.path).unwrap();
    assert!(read(&*from.source, 7, 599_990).unwrap() == content[7..599_997]);
    assert!(matches!(read(&*from.source, 599_999, 2), Err(ShareError::Io { .. })));
}
