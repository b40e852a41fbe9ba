//! A machine with one service on it: an address, a home directory, and a node that can be stopped and started.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};

use rs2p_testkit::{DEADLINE, Process, try_until};
use serde_json::Value;
use tempfile::TempDir;

use crate::node::rs2p;

/// Keys and their values.
pub(super) type Records = BTreeMap<String, Value>;

/// Dropping it makes it fail for good.
pub(super) struct Machine {
    /// It ends before its home is removed.
    node: Option<Process>,
    home: TempDir,
    /// It stays the same through restarts, and no other test uses it.
    pub(super) address: String,
    /// The command line of its node, without `--listen`.
    pub(super) args: Vec<String>,
}

impl Machine {
    pub(super) fn new(args: &[&str]) -> Self {
        static COUNT: AtomicU8 = AtomicU8::new(1);
        let [.., high, low] = std::process::id().to_be_bytes();
        let address =
            format!("127.{}.{low}.{}:4445", high | 1, COUNT.fetch_add(1, Ordering::Relaxed));
        let args = args.iter().map(|it| (*it).to_owned()).collect();
        Self { home: TempDir::new().unwrap(), address, args, node: None }
    }

    pub(super) fn with(mut self, args: &[&str]) -> Self {
        self.add(args);
        self
    }

    pub(super) fn add(&mut self, args: &[&str]) {
        self.args.extend(args.iter().map(|it| (*it).to_owned()));
    }

    pub(super) fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.home.path().join(name)
    }

    /// Copies a file of another machine to the same place here.
    pub(super) fn fetch(&self, from: &Self, name: &str) {
        fs::copy(from.path(name), self.path(name)).unwrap();
    }

    /// Starts the node, and waits until it takes commands.
    pub(super) fn start(&mut self) {
        let log = File::options().create(true).append(true).open(self.path("log")).unwrap();
        let mut command = rs2p(&self.home, &[]);
        command.args(&self.args).args(["-q", "--listen", &self.address]);
        let command = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        assert!(self.node.replace(Process::spawn(command)).is_none());
        self.until("the start", |machine| machine.try_run(&["status", "-q"]).status.success());
    }

    /// Stops the node as a service manager does.
    pub(super) fn stop(&mut self) {
        let mut node = self.node.take().unwrap();
        node.signal("SIGTERM");
        assert!(node.wait().success(), "{}", self.log());
    }

    pub(super) fn kill(&mut self) {
        self.node.take().unwrap().kill();
    }

    pub(super) fn signal(&self, name: &str) {
        self.node.as_ref().unwrap().signal(name);
    }

    /// The error of a start with these further options, which has to fail.
    pub(super) fn refusal(&self, more: &[&str]) -> String {
        let mut command = rs2p(&self.home, &[]);
        let (status, error) = Process::start(command.args(&self.args).args(more)).finish();
        assert_eq!(status.code(), Some(1), "{error}");
        error
    }

    pub(super) fn try_run(&self, args: &[&str]) -> Output {
        rs2p(&self.home, args).stdin(Stdio::null()).output().unwrap()
    }

    /// Runs a command that has to succeed, and returns its output.
    pub(super) fn run(&self, args: &[&str]) -> String {
        let done = self.try_run(args);
        let error = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.success(), "{args:?}: {error}\n{}", self.log());
        String::from_utf8(done.stdout).unwrap()
    }

    pub(super) fn status(&self) -> Value {
        serde_json::from_str(&self.run(&["status", "--json"])).unwrap()
    }

    /// All records of the network, as this node exports them. `None` if the export fails.
    pub(super) fn export(&self) -> Option<Records> {
        let done = Some(self.try_run(&["export"])).filter(|done| done.status.success())?;
        let lines = serde_json::Deserializer::from_slice(&done.stdout).into_iter::<Value>();
        let record = |line: Value| Some((line["key"].as_str()?.to_owned(), line["value"].clone()));
        Some(lines.map(Result::unwrap).filter_map(record).collect())
    }

    /// Waits until the node exports exactly these records.
    pub(super) fn await_records(&self, what: &str, expected: &Records) {
        self.until(what, |machine| machine.export().as_ref() == Some(expected));
    }

    pub(super) fn until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        if let Err(error) = try_until(3 * DEADLINE, what, || holds(self)) {
            let status = self.try_run(&["status"]);
            panic!("{error}\n{}\n{}", String::from_utf8_lossy(&status.stdout), self.log());
        }
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }
}
