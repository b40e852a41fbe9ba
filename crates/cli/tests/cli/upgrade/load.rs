//! Applications that keep writing, locking and watching. None of them repeats what has failed.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fs, iter};

use rs2p_testkit::{Process, try_run, until};
use serde_json::Value;

use super::Version;
use super::machine::{Machine, ask};

/// A thread that repeats an operation on one node, with a pause.
pub(super) struct Worker {
    rounds: Arc<AtomicUsize>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// What nodes have acknowledged: the number that each key has at least, or `None` for a deleted key.
#[derive(Clone, Default)]
pub(super) struct Writes(Arc<Mutex<BTreeMap<String, Option<usize>>>>);

/// `rs2p watch`, and the values that it has printed.
pub(super) struct Watch {
    process: Process,
    values: Value,
}

impl Worker {
    pub(super) fn start(pause: Duration, mut work: impl FnMut() + Send + 'static) -> Self {
        let (rounds, is_stopped) = <(Arc<AtomicUsize>, Arc<AtomicBool>)>::default();
        let (counter, stop) = (rounds.clone(), is_stopped.clone());
        let thread = thread::spawn(move || {
            while !stop.load(SeqCst) {
                work();
                counter.fetch_add(1, SeqCst);
                thread::sleep(pause);
            }
        });
        Self { rounds, is_stopped, thread: Some(thread) }
    }

    /// Waits until each of them has begun and ended a further operation.
    pub(super) fn await_progress<'a>(workers: impl IntoIterator<Item = &'a Self>) {
        let goals: Vec<_> =
            workers.into_iter().map(|it| (it, it.rounds.load(SeqCst) + 2)).collect();
        until("further operations", || {
            let has_failed = |it: &Self| it.thread.as_ref().unwrap().is_finished();
            assert!(!goals.iter().any(|(it, _)| has_failed(it)), "an operation has failed");
            goals.iter().all(|(it, goal)| it.rounds.load(SeqCst) >= *goal)
        });
    }
}

/// Lets the last operation end.
impl Drop for Worker {
    fn drop(&mut self) {
        self.is_stopped.store(true, SeqCst);
        let has_succeeded = self.thread.take().unwrap().join().is_ok();
        assert!(has_succeeded || thread::panicking(), "an operation has failed");
    }
}

impl Writes {
    /// Creates keys, overwrites one, and deletes others. No two machines write the same key.
    pub(super) fn writer(&self, index: usize, machine: &Machine) -> Worker {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let (writes, socket, mut turns) = (self.clone(), machine.socket(), 0..);
        Worker::start(Duration::from_millis(100), move || {
            let (number, turn) = (NEXT.fetch_add(1, SeqCst), turns.next().unwrap() % 4);
            let key = if turn == 0 { format!("w/{index}") } else { format!("w/{index}/{number}") };
            ask(&socket, &["set", &key, &number.to_string()]).unwrap();
            if turn == 3 {
                ask(&socket, &["del", &key]).unwrap();
            }
            writes.0.lock().unwrap().insert(key, (turn != 3).then_some(number));
        })
    }

    /// A check of keys and values against the writes so far. Later writes may be among them, too.
    pub(super) fn so_far(&self) -> impl Fn(&Value) -> Result<(), String> {
        let writes = self.0.lock().unwrap().clone();
        move |values| {
            writes.iter().try_for_each(|(key, written)| {
                let found = values[key].as_str().map(|it| it.parse().unwrap());
                let is_right = found >= *written && found.is_some() == written.is_some();
                is_right.then_some(()).ok_or(format!("{key} is {found:?}, not {written:?}"))
            })
        }
    }

    /// All keys and their values, once the writers have ended.
    pub(super) fn values(&self) -> Value {
        let writes = self.0.lock().unwrap();
        writes.iter().filter_map(|(key, number)| Some((key, (*number)?.to_string()))).collect()
    }
}

/// Runs `rs2p lock` of the node's version. Each holder adds its token to a file in `shared`.
pub(super) fn locker(machine: &Machine, shared: &Path) -> Worker {
    // A second holder cannot create the directory.
    let script = "cd \"$0\"; mkdir held; echo $RS2P_LOCK_TOKEN >>tokens; sleep 0.03; rmdir held";
    let mut lock = machine.command(machine.version, &["lock", "job", "--wait", "50s"]);
    lock.args(["--", "sh", "-ec", script]).arg(shared);
    Worker::start(Duration::from_millis(400), move || _ = try_run(&mut lock).unwrap())
}

/// The tokens of all holders so far, in their order.
pub(super) fn tokens(shared: &Path) -> Vec<u64> {
    let tokens = fs::read_to_string(shared.join("tokens")).unwrap();
    tokens.lines().map(|token| token.parse().unwrap()).collect()
}

impl Watch {
    /// It continues when its node restarts.
    pub(super) fn start(machine: &Machine, client: Version) -> Self {
        let args = ["watch", "w/", "--current", "--reconnect", "--json"];
        let process = Process::start(&mut machine.command(client, &args));
        assert_eq!(process.object(|_| true)["event"], "caught_up");
        Self { process, values: Value::Object(Default::default()) }
    }

    /// Waits until the values that it has printed pass this check.
    pub(super) fn await_values(&mut self, check: impl Fn(&Value) -> Result<(), String>) {
        until("the events of a watch", || {
            let status = self.process.child.try_wait().unwrap();
            for line in iter::from_fn(|| self.process.line_within(Duration::ZERO).ok()) {
                let event: Value = serde_json::from_str(&line).unwrap();
                let values = self.values.as_object_mut().unwrap();
                match (event["event"].as_str(), event["key"].as_str()) {
                    (Some("update"), Some(key)) => {
                        values.insert(key.into(), event["value"].clone())
                    }
                    (Some("delete"), Some(key)) => values.remove(key),
                    (Some("caught_up" | "stale" | "resumed"), _) => None,
                    _ => panic!("a watch has printed {line}"),
                };
            }
            assert_eq!(status, None, "a watch has ended: {}", self.process.errors());
            check(&self.values)
        });
    }
}
