//! The CPU time of a delta that changes one entry of a map, on its author and on a receiver.
//!
//! The two nodes take turns, so the CPU time of the process is that of one node. In each turn, the author makes
//! [`TURN`] deltas, and the receiver then applies them. A delta that is not measured restores the size of the map.

use std::ops::Range;
use std::time::Duration;

use rs2p::sync::{Replica, SyncSocket, WriteOptions};
use rs2p::wire::Value;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::cpu;
use crate::nodes::key;

/// Deltas in one turn.
const TURN: usize = 20;
const MOMENT: Duration = Duration::from_millis(1);

/// What is measured.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) origin: Origin,
    pub(crate) change: Change,
    pub(crate) has_store: bool,
}

/// What has made the map.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    Set,
    Deltas,
}

/// What each delta does to its entry.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    Overwrite,
    Add,
    Remove,
}

/// The mean CPU time of a delta to a map of so many entries: on the author, and on the receiver.
pub(crate) fn measure(case: Case, entries: usize, turns: usize) -> [Duration; 2] {
    let pair = Pair::start(case.has_store);
    // The map has the even numbers, so that new names fall between its own.
    let all = (0..entries).map(|number| entry(2 * number, 0));
    pair.turn(async |author| match case.origin {
        Origin::Set => author.set("map", Value::Map(all.collect())).await.unwrap(),
        Origin::Deltas => author.patch("map", all, []).await.unwrap(),
    });

    let mut total = [Duration::ZERO; 2];
    for turn in 1..=turns {
        let numbers = (turn * TURN..(turn + 1) * TURN).map(|step| 2 * (step * 7_919 % entries));
        let [author, receiver] = pair.turn(async |author| {
            for number in numbers.clone() {
                let done = match case.change {
                    Change::Overwrite => author.patch("map", [entry(number, turn)], []).await,
                    Change::Add => author.patch("map", [entry(number + 1, turn)], []).await,
                    Change::Remove => author.patch("map", [], [name(number)]).await,
                };
                done.unwrap();
            }
        });
        total = [total[0] + author, total[1] + receiver];
        pair.turn(async |author| {
            let done = match case.change {
                Change::Overwrite => Ok(()),
                Change::Add => author.patch("map", [], numbers.map(|it| name(it + 1))).await,
                Change::Remove => author.patch("map", numbers.map(|it| entry(it, 0)), []).await,
            };
            done.unwrap();
        });
    }
    pair.close();
    total.map(|time| time / (turns * TURN) as u32)
}

/// The mean CPU time of a delta that removes the only entry of a map, after so many other removals.
pub(crate) fn emptying(removals: usize, expires: bool, rounds: usize) -> Duration {
    let Node { socket, runtime, .. } = &Node::start(None);
    runtime.block_on(async {
        add_and_remove(socket, 0..1).await;
        if expires {
            let options = WriteOptions::new().expire_after(Duration::from_secs(3_600));
            socket.expire("map", options).await.unwrap();
        }
        for first in (0..removals).step_by(TURN) {
            add_and_remove(socket, first..first + TURN).await;
        }
    });
    let mut total = Duration::ZERO;
    for number in removals..removals + rounds {
        runtime.block_on(socket.patch("map", [entry(number, 0)], [])).unwrap();
        total +=
            cpu::time_of(|| runtime.block_on(socket.patch("map", [], [name(number)])).unwrap());
    }
    total / rounds as u32
}

pub(crate) async fn add_and_remove(node: &SyncSocket, numbers: Range<usize>) {
    node.patch("map", numbers.clone().map(|number| entry(number, 0)), []).await.unwrap();
    node.patch("map", [], numbers.map(name)).await.unwrap();
}

pub(crate) fn entry(number: usize, value: usize) -> (Value, Value) {
    (name(number), value.into())
}

fn name(number: usize) -> Value {
    key(number).into()
}

struct Pair {
    author: Node,
    receiver: Node,
}

impl Pair {
    fn start(has_store: bool) -> Self {
        let start = || Node::start(has_store.then(|| tempfile::tempdir().unwrap()));
        let pair = Self { author: start(), receiver: start() };
        let (receiver, address) = (pair.receiver.socket.clone(), pair.author.socket.address());
        pair.run_until(pair.receiver.runtime.spawn(async move {
            receiver.connect(address.unwrap()).await.unwrap();
            receiver.caught_up().await.unwrap();
        }));
        pair
    }

    /// Otherwise their stores would close while the next pair is measured.
    fn close(self) {
        for Node { socket, runtime, .. } in [&self.receiver, &self.author] {
            let socket = socket.clone();
            self.run_until(runtime.spawn(async move { socket.close().await.unwrap() }));
        }
    }

    /// Runs both nodes until a task of one of them has ended.
    fn run_until(&self, task: JoinHandle<()>) {
        while !task.is_finished() {
            self.receiver.run_for_a_moment();
            self.author.run_for_a_moment();
        }
        self.author.runtime.block_on(task).unwrap();
    }

    /// The CPU time in which the author writes, and that in which the receiver applies and saves the writes.
    fn turn(&self, write: impl AsyncFnOnce(&SyncSocket)) -> [Duration; 2] {
        let Self { author, receiver } = self;
        let writing = cpu::time_of(|| author.runtime.block_on(write(&author.socket)));
        let written = author.socket.status().unwrap().counts.written;
        let has_all = |sync: &Replica| (sync.status().counts.taken >= written).then_some(());
        let receive = async || timeout(100 * MOMENT, receiver.socket.wait_for(has_all)).await;

        let (mut receiving, mut is_done) = (Duration::ZERO, false);
        // A large write does not fit into the buffers of the sockets at once.
        while !is_done {
            author.run_for_a_moment();
            receiving += cpu::time_of(|| is_done = receiver.runtime.block_on(receive()).is_ok());
        }
        if receiver.folder.is_some() {
            receiving +=
                cpu::time_of(|| receiver.runtime.block_on(receiver.socket.save()).unwrap());
        }
        [writing, receiving]
    }
}

/// A node that runs only while this thread blocks on its runtime.
struct Node {
    socket: SyncSocket,
    runtime: Runtime,
    /// Of its store.
    folder: Option<TempDir>,
}

impl Node {
    fn start(folder: Option<TempDir>) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let mut builder = SyncSocket::builder();
        if let Some(folder) = &folder {
            builder = builder.store(folder.path().join("file"));
        }
        Self { socket: runtime.block_on(builder.start()).unwrap(), runtime, folder }
    }

    fn run_for_a_moment(&self) {
        self.runtime.block_on(async { sleep(MOMENT).await });
    }
}
