//! The operations of a measurement, which are the same for both stores.

use std::cell::Cell;
use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

use crate::Result;
use crate::servers::{MEMBERS, Servers};

/// A running cluster.
pub(crate) trait Store {
    type Client: Client;

    fn servers(&self) -> &Servers;

    async fn connect(&self, member: usize) -> Result<Self::Client>;
}

/// Sends one request at a time to one member.
pub(crate) trait Client {
    async fn set(&mut self, key: &str, value: &str) -> Result<()>;

    /// A linearizable read.
    async fn get(&mut self, key: &str) -> Result<Option<String>>;
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Verb {
    Set,
    Get,
}

pub(crate) struct Load {
    pub(crate) verb: Verb,
    /// They are spread evenly over the members.
    pub(crate) clients: usize,
    pub(crate) keys: Range<u64>,
    /// The number of operations, on keys at equal distances.
    pub(crate) count: u64,
    pub(crate) bytes: usize,
}

#[derive(Clone, Copy)]
pub(crate) struct Cost {
    /// Of all members, per operation.
    pub(crate) cpu_micros: f64,
    /// Operations per second.
    pub(crate) rate: f64,
}

impl Load {
    /// Fails if an operation fails, or a read returns a wrong value.
    pub(crate) async fn run(&self, store: &impl Store) -> Result<Cost> {
        let clients = (0..self.clients).map(|client| store.connect(client % MEMBERS));
        let clients = try_join_all(clients).await?;
        let next = Cell::new(0);
        let (used, start) = (store.servers().cpu_time(), Instant::now());
        try_join_all(clients.into_iter().map(|client| self.work(client, &next))).await?;
        let elapsed = start.elapsed();
        sleep(AFTERWARDS).await;
        let used = store.servers().cpu_time() - used;
        let count = self.count as f64;
        Ok(Cost {
            cpu_micros: used.as_secs_f64() * 1e6 / count,
            rate: count / elapsed.as_secs_f64(),
        })
    }

    async fn work(&self, mut client: impl Client, next: &Cell<u64>) -> Result<()> {
        while next.get() < self.count {
            let index = next.replace(next.get() + 1);
            let number = self.keys.start + index * (self.keys.end - self.keys.start) / self.count;
            let (key, value) = (format!("{}/{number}", self.bytes), value(number, self.bytes));
            let late = |_| format!("no reply for the key {key} within {DEADLINE:?}");
            if self.verb == Verb::Set {
                timeout(DEADLINE, client.set(&key, &value)).await.map_err(late)??;
            } else if timeout(DEADLINE, client.get(&key)).await.map_err(late)?? != Some(value) {
                return Err(format!("the key {key} does not have the value that was set").into());
            }
        }
        Ok(())
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.verb == Verb::Set { "writes" } else { "reads" };
        match self.clients {
            1 => write!(f, "{verb} of {} B, one client", self.bytes),
            clients => write!(f, "{verb} of {} B, {clients} clients", self.bytes),
        }
    }
}

impl Cost {
    /// The medians of the load with this index, over all rounds.
    pub(crate) fn median(rounds: &[Vec<Self>], index: usize) -> Self {
        let median = |figure: fn(&Self) -> f64| {
            let mut all: Vec<f64> = rounds.iter().map(|round| figure(&round[index])).collect();
            all.sort_by(f64::total_cmp);
            all[all.len() / 2]
        };
        Self { cpu_micros: median(|it| it.cpu_micros), rate: median(|it| it.rate) }
    }
}

/// Text with six random bits in each byte, so that compression gains little.
fn value(number: u64, bytes: usize) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut state = number;
    let letter = |_| {
        // The linear congruential generator of Knuth's MMIX.
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(LETTERS[(state >> 58) as usize])
    };
    (0..bytes).map(letter).collect()
}

/// Work that continues after the last reply counts for this long.
const AFTERWARDS: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(60);
