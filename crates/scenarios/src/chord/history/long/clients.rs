//! Clients of the members' control sockets, and the journal of their operations.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_simnet::NodeIndex;
use serde_json::{Value, json};

use super::PROBES;
use crate::chord::history::{Call, Entry, History, Outcome};
use crate::chord::truth::{Key, WriteId};

/// The operations of all clients, by one clock.
pub(super) struct Journal {
    start: Instant,
    entries: Mutex<Vec<(Key, Entry)>>,
    values: AtomicU32,
    results: AtomicUsize,
    failures: AtomicUsize,
    is_closed: AtomicBool,
}

impl Journal {
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            entries: Mutex::default(),
            values: AtomicU32::new(0),
            results: AtomicUsize::new(0),
            failures: AtomicUsize::new(0),
            is_closed: AtomicBool::new(false),
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// A value that no other write has.
    pub(super) fn value(&self) -> WriteId {
        self.values.fetch_add(1, Relaxed)
    }

    /// The number of operations that have ended with a result.
    pub(super) fn results(&self) -> usize {
        self.results.load(Relaxed)
    }

    /// The number of operations that have ended without one.
    pub(super) fn failures(&self) -> usize {
        self.failures.load(Relaxed)
    }

    /// Ends the work of the clients.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    pub(super) fn keys(&self) -> BTreeSet<Key> {
        self.entries.lock().unwrap().iter().map(|(key, _)| *key).collect()
    }

    pub(super) fn assert_linearizable(&self) {
        let mut history = History::default();
        for (key, entry) in self.entries.lock().unwrap().clone() {
            let index = history.begin(key, entry.node, entry.call, entry.begun);
            history.end(key, index, entry.outcome, entry.ended);
        }
        if let Err(broken) = history.check(Duration::ZERO) {
            let facts = broken.evidence.map(|it| it.facts).unwrap_or_default();
            panic!("{}\n{}", broken.seen, facts.join("\n"));
        }
        println!("{} results and {} failures are linearizable", self.results(), self.failures());
    }

    /// A history in which some operation never succeeds would prove nothing about it.
    pub(super) fn assert_covers_all_outcomes(&self) {
        let entries = self.entries.lock().unwrap();
        let kind = |entry: &Entry| match (entry.call, &entry.outcome) {
            (_, Outcome::Unknown) => "unknown",
            (_, Outcome::Rejected) => "rejected",
            (call, Outcome::Done(_)) => verb(call),
        };
        let kinds: BTreeSet<_> = entries.iter().map(|(_, entry)| kind(entry)).collect();
        assert_eq!(kinds, ["cas", "delta", "get", "pop", "rejected", "set", "unknown"].into());
    }

    /// Returns the index of the entry. The clock is read under the lock, so entries are in order.
    fn begin(&self, key: Key, node: NodeIndex, call: Call) -> usize {
        let mut entries = self.entries.lock().unwrap();
        let (begun, outcome) = (self.now(), Outcome::Unknown);
        entries.push((key, Entry { node, call, outcome, begun, ended: begun }));
        entries.len() - 1
    }

    fn end(&self, index: usize, outcome: Outcome) {
        let ended = self.now();
        let count = if outcome == Outcome::Unknown { &self.failures } else { &self.results };
        count.fetch_add(1, Relaxed);
        let (_, entry) = &mut self.entries.lock().unwrap()[index];
        (entry.outcome, entry.ended) = (outcome, ended);
    }
}

/// Sends one command at a time to one member, and reconnects after its restart.
pub(super) struct Client {
    member: NodeIndex,
    socket: PathBuf,
    stream: Option<BufReader<UnixStream>>,
    journal: Arc<Journal>,
}

impl Client {
    pub(super) fn new(member: usize, socket: PathBuf, journal: Arc<Journal>) -> Self {
        Self { member: NodeIndex(member as u32), socket, stream: None, journal }
    }

    /// Runs random operations until the journal is closed. All clients contend for a few keys, which
    /// move on, so that maps stay small and every range has its turn.
    pub(super) fn work(mut self, mut rng: Xoshiro256PlusPlus) {
        let mut seen = BTreeMap::new();
        while !self.journal.is_closed.load(Relaxed) {
            thread::sleep(Duration::from_millis(rng.random_range(0..30)));
            // Failures count as well, or a long outage could leave too many open writes for the checker.
            let ended = self.journal.results() + self.journal.failures();
            let number = PROBES + ended as u32 / 100 + rng.random_range(0..4);
            let (plain, map, value) = (Key::Plain(number), Key::Map(number), self.journal.value());
            let (key, call) = match rng.random_range(0..12) {
                0..3 => (plain, Call::Get),
                3..5 => (plain, Call::Set(value)),
                5..7 => {
                    (plain, Call::Swap { expected: seen.get(&plain).copied().flatten(), value })
                }
                7 => (plain, Call::Pop),
                8 => (map, Call::Get),
                _ => (map, Call::Delta(value)),
            };
            if let Ok(Outcome::Done(found)) = self.call(key, call) {
                let last = match call {
                    Call::Get => found.first().copied(),
                    Call::Set(_) | Call::Swap { .. } => Some(value),
                    _ => None,
                };
                seen.insert(key, last);
            }
        }
    }

    /// Runs an operation, and records it unless the member is down.
    pub(super) fn call(&mut self, key: Key, call: Call) -> Result<Outcome, String> {
        self.connect().map_err(|error| error.to_string())?;
        let word = |value: Option<WriteId>| format!("json:{}", json!(value));
        let mut words = vec![verb(call).to_owned(), key.text()];
        match call {
            Call::Get | Call::Pop | Call::Delete => {}
            Call::Set(value) => words.push(word(Some(value))),
            Call::Swap { expected, value } => words.extend([word(expected), word(Some(value))]),
            Call::Delta(value) => words.push(json!({ value.to_string(): value }).to_string()),
        }
        let index = self.journal.begin(key, self.member, call);
        let outcome = self.ask(&words).and_then(|reply| outcome(call, &reply));
        self.journal.end(index, outcome.clone().unwrap_or(Outcome::Unknown));
        outcome.map_err(|error| format!("{words:?} at {}: {error}", self.member))
    }

    pub(super) fn ask(&mut self, words: &[String]) -> Result<Value, String> {
        let reply = self.connect().and_then(|stream| {
            stream.get_mut().write_all(format!("{}\n", json!(words)).as_bytes())?;
            let mut line = String::new();
            stream.read_line(&mut line)?;
            Ok(serde_json::from_str(&line)?)
        });
        reply.map_err(|error| {
            self.stream = None;
            error.to_string()
        })
    }

    fn connect(&mut self) -> io::Result<&mut BufReader<UnixStream>> {
        let stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let stream = UnixStream::connect(&self.socket)?;
                stream.set_read_timeout(Some(Duration::from_secs(30)))?;
                BufReader::new(stream)
            }
        };
        Ok(self.stream.insert(stream))
    }
}

fn verb(call: Call) -> &'static str {
    match call {
        Call::Get => "get",
        Call::Set(_) => "set",
        Call::Delete => "del",
        Call::Pop => "pop",
        Call::Swap { .. } => "cas",
        Call::Delta(_) => "delta",
    }
}

fn outcome(call: Call, reply: &Value) -> Result<Outcome, String> {
    match (call, reply["kind"].as_str()) {
        (Call::Swap { .. }, Some("conflict")) | (Call::Pop | Call::Delete, Some("not_found")) => {
            return Ok(Outcome::Rejected);
        }
        _ if reply["reply"] != verb(call) || !reply["error"].is_null() => {
            return Err(reply.to_string());
        }
        _ => {}
    }
    let values = match &reply["value"] {
        Value::Null => Vec::new(),
        Value::Object(map) => map.values().collect(),
        value => vec![value],
    };
    // No write has the highest number.
    let number = |value: &Value| value.as_u64().map_or(WriteId::MAX, |it| it as WriteId);
    let mut found: Vec<_> = values.into_iter().map(number).collect();
    found.sort_unstable();
    Ok(Outcome::Done(found))
}
