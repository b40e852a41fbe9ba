//! The program that Cargo has built, and its nodes, each in a directory of its own.

use std::ops::{Deref, DerefMut};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::rc::Rc;

use rs2p_testkit::feed;
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_rs2p");

/// The program in a directory of its own, without the caller's environment.
///
/// The variable `RS2P_UNDER_TEST` can name another build of it.
pub(crate) fn rs2p(directory: &TempDir, args: &[&str]) -> Command {
    let program = std::env::var_os("RS2P_UNDER_TEST").unwrap_or_else(|| PROGRAM.into());
    rs2p_testkit::rs2p(program, directory, args)
}

/// An address at which nobody listens, unless a node is told to. Linux gives its port to no other test.
pub(crate) fn reserved_address() -> std::net::SocketAddr {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    // Elsewhere, no node could bind it meanwhile.
    if cfg!(target_os = "linux") {
        std::mem::forget(socket);
    }
    address
}

/// Runs the program to its end.
pub(crate) fn output(args: &[&str]) -> Output {
    rs2p(&TempDir::new().unwrap(), args).stdin(Stdio::null()).output().unwrap()
}

/// What a script of commands prints without `--json`: data, and remarks on standard error.
pub(crate) fn script(args: &[&str], script: &str) -> (String, String) {
    let directory = TempDir::new().unwrap();
    let done = feed(&mut rs2p(&directory, args), format!("{script}quit\n"));
    let remarks = String::from_utf8(done.stderr).unwrap();
    assert_eq!(done.status.success(), !remarks.contains("\nerror: "), "{remarks}");
    assert!(remarks.starts_with("node ") && remarks.contains("listens on"), "{remarks}");
    (String::from_utf8(done.stdout).unwrap(), remarks)
}

/// A node with `--json`, and its directory. Dropping it kills it.
pub(crate) struct Node {
    node: rs2p_testkit::Node,
    directory: Rc<TempDir>,
}

impl Node {
    /// Starts a mesh node and waits until it is ready.
    pub(crate) fn start(args: &[&str]) -> Self {
        Self::start_as("mesh", args)
    }

    /// Starts a node of a replicated dictionary and waits until it is ready.
    pub(crate) fn start_sync(args: &[&str]) -> Self {
        Self::start_as("sync", args)
    }

    /// Starts a node of a DHT and waits until it is ready.
    pub(crate) fn start_chord(args: &[&str]) -> Self {
        Self::start_as("chord", args)
    }

    /// Starts a node of this layer and waits until it is ready.
    pub(crate) fn start_as(layer: &str, args: &[&str]) -> Self {
        Self::run_in(Rc::new(TempDir::new().unwrap()), &[&[layer], args].concat())
    }

    /// A stable ring of up to three members.
    pub(crate) fn chord_ring(count: usize) -> Vec<Self> {
        Self::chord_ring_with(count, &[])
    }

    #[cfg(unix)]
    pub(crate) fn chord_pair() -> (Self, Self) {
        let mut ring = Self::chord_ring(2);
        (ring.remove(0), ring.remove(0))
    }

    pub(crate) fn chord_ring_with(count: usize, args: &[&str]) -> Vec<Self> {
        let mut nodes = vec![Self::start_chord(args)];
        while nodes.len() < count {
            let address = nodes[0].address.clone();
            nodes.push(Self::start_chord(&[args, &["--connect", &address]].concat()));
        }
        for node in &mut nodes {
            node.await_replicas(count);
        }
        nodes
    }

    /// Waits until the range of a Chord node has so many replicas.
    pub(crate) fn await_replicas(&mut self, count: usize) {
        self.ask_until("status", |it| it["chord"]["replicas"].as_array().unwrap().len() == count);
    }

    /// Starts a node in the directory of another one, as a second one of the same user.
    pub(crate) fn start_beside(&self, args: &[&str]) -> Self {
        Self::run_in(self.directory.clone(), args)
    }

    /// Where the user's files are.
    pub(crate) fn directory(&self) -> &std::path::Path {
        self.directory.path()
    }

    /// A command of the same user.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        rs2p(&self.directory, args)
    }

    /// Starts a node in this directory and waits until it is ready.
    pub(crate) fn run_in(directory: Rc<TempDir>, args: &[&str]) -> Self {
        Self::run_with(directory, args, &[])
    }

    /// As [`run_in`](Self::run_in), with these variables.
    pub(crate) fn run_with(directory: Rc<TempDir>, args: &[&str], env: &[(&str, &str)]) -> Self {
        let node = rs2p_testkit::Node::start(rs2p(&directory, args).envs(env.iter().copied()));
        Self { node, directory }
    }

    /// Two nodes that are connected and know it.
    pub(crate) fn pair() -> (Self, Self) {
        Self::connected(Self::start)
    }

    /// Two nodes of a replicated dictionary that are connected and know it, the first of which is
    /// [before](Self::ordered) the second.
    pub(crate) fn sync_pair() -> (Self, Self) {
        let (one, two) = Self::connected(Self::start_sync);
        Self::ordered(one, two)
    }

    /// The one with the smaller id, and the other, which is refused what the first one has written
    /// even within the same second: such ties go to the smaller id.
    pub(crate) fn ordered(one: Self, two: Self) -> (Self, Self) {
        if one.id < two.id { (one, two) } else { (two, one) }
    }

    fn connected(start: impl Fn(&[&str]) -> Self) -> (Self, Self) {
        let mut one = start(&[]);
        let two = start(&["--connect", &one.address]);
        let connected = one.event("connect");
        assert_eq!(connected["peer"], two.id);
        (one, two)
    }

    /// Ends it as a power failure would.
    pub(crate) fn kill(self) {
        drop(self);
    }

    /// Waits for its end: exit status and standard error.
    pub(crate) fn end(self) -> (ExitStatus, String) {
        self.node.end()
    }

    pub(crate) fn quit(self) {
        self.node.quit();
    }
}

impl Deref for Node {
    type Target = rs2p_testkit::Node;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.node
    }
}
