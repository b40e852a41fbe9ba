//! A fetch resumes from whatever state its process was killed in.

use super::*;
use crate::disk::layout::Layout;
use crate::disk::sink::DiskSink;
use crate::disk::staging::Staging;

/// A sink for `got` with all parts written.
fn filled(place: &Place, from: &Scanned) -> DiskSink {
    let to = place.at("got");
    let staging = Staging::open(Staging::path_for(&to, &from.manifest), &to).unwrap();
    let layout = Layout::new(Arc::clone(&from.manifest), staging.rules());
    let mut sink = DiskSink::new(staging, layout, place.at(""), vec![to], None).unwrap();
    fill(&mut sink, from);
    sink
}

#[track_caller]
fn assert_arrived(place: &Place, from: &Scanned) {
    assert_eq!(snapshot(&place.at("got")), snapshot(&from.path));
    assert_eq!(place.names(""), ["got"]);
}

/// Opens `got` again. A child process of another test holds the old lock from its fork to its exec.
fn reopen(place: &Place, from: &Scanned) -> Opened {
    File::open(place.staging().join("lock")).and_then(|lock| lock.lock().and(lock.unlock())).ok();
    open(&from.manifest, &place.at("got")).unwrap()
}

/// Completes the fetch, and returns the number of parts that it had to write.
#[track_caller]
fn resume(place: &Place, from: &Scanned) -> usize {
    let Opened::Resumed(mut sink) = reopen(place, from) else { panic!("not resumed") };
    let written = fill(&mut *sink, from);
    sink.finish().unwrap();
    assert_arrived(place, from);
    written
}

#[test]
fn written_parts_are_kept_in_a_private_directory() {
    let (origin, place) = (Place::new(), Place::new());
    let from = sample(&origin);
    let mut first = sink(&from.manifest, &place.at("got"));
    first.write(0, &read(&*from.source, 0, 1 << 18).unwrap()).unwrap();
    assert_eq!(fs::metadata(place.staging()).unwrap().mode() & 0o777, 0o700);
    assert!(matches!(open(&from.manifest, &place.at("got")), Err(FetchError::InProgress { .. })));
    drop(first);
    assert_eq!(resume(&place, &from), from.manifest.hashes().len() - 1);
}

#[test]
fn a_fetch_that_ends_while_entries_are_created_starts_again() {
    let (origin, place) = (Place::new(), Place::new());
    let from = sample(&origin);
    let staging = Staging::path_for(&place.at("got"), &from.manifest);
    place.write(staging.join("content/run.sh"), "");
    place.write(staging.join("probe-\u{e9}"), "");
    fetch(&from, &place.at("got")).unwrap();
    assert_arrived(&place, &from);
}

#[test]
fn a_fetch_that_ends_anywhere_in_its_finish_writes_nothing_again() {
    let origin = Place::new();
    let from = sample(&origin);
    for sealed in 0..=from.manifest.entries().len() {
        let place = Place::new();
        let mut sink = filled(&place, &from);
        for entry in from.manifest.entries().rev().take(sealed) {
            sink.seal(&entry, false).unwrap();
        }
        drop(sink);
        assert_eq!(resume(&place, &from), 0);
    }
}

#[test]
fn a_fetch_that_ends_after_its_move_is_completed_and_not_repeated() {
    let (origin, place) = (Place::new(), Place::new());
    let from = sample(&origin);
    let mut sink = filled(&place, &from);
    for entry in from.manifest.entries().rev() {
        sink.seal(&entry, false).unwrap();
    }
    drop(sink);
    fs::rename(place.staging().join("content"), place.at("got")).unwrap();
    assert!(matches!(reopen(&place, &from), Opened::Complete(_)));
    assert_arrived(&place, &from);
}

#[test]
fn a_name_that_is_taken_during_the_fetch_stays_and_so_does_the_data() {
    let (origin, place) = (Place::new(), Place::new());
    let from = sample(&origin);
    let sink = Box::new(filled(&place, &from));
    // A plain rename would replace an empty directory.
    fs::create_dir(place.at("got")).unwrap();
    assert!(matches!(sink.finish(), Err(FetchError::Occupied { .. })));
    fs::remove_dir(place.at("got")).unwrap();
    assert_eq!(resume(&place, &from), 0);
}

#[test]
fn a_resume_does_not_write_through_what_was_put_among_the_staged_files() {
    let (origin, outside) = (Place::new(), Place::new());
    let from = sample(&origin);
    outside.write("victim", "0123456789");
    outside.write("directory/large", noise(2, 600_000));
    let before = snapshot(&outside.at(""));
    let changes: [fn(&Path, &Place); 5] = [
        |staged, outside| {
            fs::remove_file(staged.join("run.sh")).unwrap();
            symlink(outside.at("victim"), staged.join("run.sh")).unwrap();
        },
        |staged, outside| {
            fs::remove_file(staged.join("run.sh")).unwrap();
            fs::hard_link(outside.at("victim"), staged.join("run.sh")).unwrap();
        },
        |staged, outside| {
            fs::remove_dir_all(staged.join("fixed")).unwrap();
            symlink(outside.at("directory"), staged.join("fixed")).unwrap();
        },
        |staged, outside| {
            fs::remove_dir_all(staged).unwrap();
            symlink(outside.at("directory"), staged).unwrap();
        },
        |staged, _| write_sparse(&staged.join("fixed/sparse"), 1 << 20, &[(9, b"in a hole")]),
    ];
    for change in changes {
        let place = Place::new();
        drop(filled(&place, &from));
        change(&place.staging().join("content"), &outside);
        assert!(resume(&place, &from) > 0);
        assert_eq!(snapshot(&outside.at("")), before);
    }
}
