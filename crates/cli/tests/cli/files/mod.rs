//! Private sharing: among nodes with a key, and through temporary nodes.

#[cfg(unix)]
mod folders;
mod nodes;
#[cfg(unix)]
mod slips;
#[cfg(unix)]
mod temporary;

use std::fs;
use std::path::Path;
use std::process::Command;

/// Creates the folder `photos`, with two files of nine bytes in all.
pub(crate) fn photos(directory: &Path) {
    fs::create_dir(directory.join("photos")).unwrap();
    fs::write(directory.join("photos/beach.jpg"), "sand").unwrap();
    fs::write(directory.join("photos/index"), "beach").unwrap();
}

#[track_caller]
fn assert_photos(copy: &Path) {
    let read = |name| fs::read_to_string(copy.join(name)).unwrap();
    assert_eq!([read("beach.jpg"), read("index")], ["sand", "beach"]);
}

/// The standard output of a command that succeeds, without the last line ending.
#[track_caller]
fn stdout(command: &mut Command) -> String {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{done:?}");
    String::from_utf8(done.stdout).unwrap().trim_end().to_owned()
}

/// Returns standard error.
#[track_caller]
fn assert_fails(command: &mut Command, status: i32, part: &str) -> String {
    let done = command.output().unwrap();
    let text = String::from_utf8(done.stderr.clone()).unwrap();
    assert!(
        done.status.code() == Some(status) && text.contains(part) && done.stdout.is_empty(),
        "{done:?}"
    );
    text
}
