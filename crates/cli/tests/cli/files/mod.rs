//! Private sharing: among nodes with a key, and through temporary nodes.

mod nodes;
#[cfg(unix)]
mod temporary;

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use crate::node::{DEADLINE, wait_for};

/// A command whose standard output is read line by line. Dropping it kills it.
pub(crate) struct Running {
    child: Child,
    lines: Receiver<String>,
}

#[cfg_attr(not(unix), expect(dead_code, reason = "its tests send signals"))]
impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (out, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
        std::thread::spawn(move || out.lines().try_for_each(|line| sender.send(line.unwrap())));
        Self { child, lines }
    }

    pub(crate) fn line(&self) -> String {
        self.lines.recv_timeout(DEADLINE).unwrap()
    }

    /// The next JSON object of which this holds.
    pub(crate) fn object(&self, is: impl Fn(&serde_json::Value) -> bool) -> serde_json::Value {
        std::iter::repeat_with(|| serde_json::from_str(&self.line()).unwrap()).find(is).unwrap()
    }

    #[cfg(unix)]
    pub(crate) fn stop(
        self,
        signal: nix::sys::signal::Signal,
    ) -> (Option<i32>, Vec<String>, String) {
        let id = nix::unistd::Pid::from_raw(self.child.id().try_into().unwrap());
        nix::sys::signal::kill(id, signal).unwrap();
        self.end()
    }

    /// The exit status, the remaining lines, and standard error.
    fn end(mut self) -> (Option<i32>, Vec<String>, String) {
        let mut remarks = String::new();
        let status = wait_for(&mut self.child);
        self.child.stderr.take().unwrap().read_to_string(&mut remarks).unwrap();
        (status.code(), self.lines.iter().collect(), remarks)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It has ended, or it has to.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates the folder `photos`, with two files of nine bytes in all. One of them is hidden.
pub(crate) fn photos(directory: &Path) {
    fs::create_dir(directory.join("photos")).unwrap();
    fs::write(directory.join("photos/beach.jpg"), "sand").unwrap();
    fs::write(directory.join("photos/.index"), "beach").unwrap();
}

#[track_caller]
fn assert_photos(copy: &Path) {
    let read = |name| fs::read_to_string(copy.join(name)).unwrap();
    assert_eq!([read("beach.jpg"), read(".index")], ["sand", "beach"]);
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
