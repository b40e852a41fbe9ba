//! The cost of a broadcast when all nodes of a network take turns to send.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::{NODES, Result, gossipsub, iroh, meter, rs2p, run};

/// Connects the nodes of a library to the load.
#[derive(Default)]
pub(crate) struct Harness {
    pub(crate) signed: bool,
    senders: Vec<UnboundedSender<Vec<u8>>>,
    deliveries: Deliveries,
}

impl Harness {
    /// Adds a node, which has to broadcast these payloads, and to count those that it receives.
    pub(crate) fn add_node(&mut self) -> (UnboundedReceiver<Vec<u8>>, Deliveries) {
        let (sender, payloads) = unbounded_channel();
        self.senders.push(sender);
        (payloads, self.deliveries.clone())
    }

    /// Sends the payloads, and waits up to 5 s for the last ones. Returns the delivered share.
    async fn send(&self, phase: Phase, payloads: Vec<Vec<u8>>, every: Duration) -> Result<f64> {
        let expected = payloads.len() * (NODES - 1);
        let mut pace = interval(every);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for (mut payload, sender) in payloads.into_iter().zip(self.senders.iter().cycle()) {
            payload[0] = phase as u8;
            pace.tick().await;
            sender.send(payload).map_err(|_| "a node has stopped")?;
        }
        let delivered = || self.deliveries.0[phase as usize].load(Ordering::Relaxed);
        for _ in 0..10 {
            // Duplicates and announcements follow the last delivery.
            sleep(Duration::from_millis(500)).await;
            if delivered() >= expected {
                break;
            }
        }
        Ok(delivered() as f64 / expected as f64)
    }
}

/// The payloads that all nodes have received, by phase.
#[derive(Clone, Default)]
pub(crate) struct Deliveries(Arc<[AtomicUsize; 2]>);

impl Deliveries {
    pub(crate) fn count(&self, payload: &[u8]) {
        self.0[usize::from(payload[0])].fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Clone, Copy)]
enum Phase {
    WarmUp,
    Measured,
}

#[derive(Clone, Copy)]
struct Load {
    bytes: usize,
    count: usize,
    every: Duration,
    signed: bool,
}

/// The failure of one library leaves the other rows.
pub(crate) fn compare() -> Result<()> {
    println!(
        "\n{NODES} nodes take turns to broadcast, encrypted. For each broadcast and receiver:\n"
    );
    println!("| payload | signed | library | bytes on the wire | CPU time | delivered |");
    println!("| ---: | --- | --- | ---: | ---: | ---: |");
    let mut outcome = Ok(());
    for signed in [false, true] {
        for (bytes, turns, millis) in [(100, 16, 10), (30_000, 4, 40)] {
            let load =
                Load { bytes, count: turns * NODES, every: Duration::from_millis(millis), signed };
            let rows = [
                ("rs2p", run(measure(load, rs2p::network))),
                ("iroh-gossip", run(measure(load, iroh::network))),
                ("gossipsub", run(measure(load, gossipsub::network))),
            ];
            for (library, cells) in rows {
                let cells = cells.unwrap_or_else(|error| {
                    outcome = Err(format!("{library}: {error}").into());
                    format!("failed: {error} | |")
                });
                let signed = if signed { "yes" } else { "no" };
                println!("| {bytes} B | {signed} | {library} | {cells} |");
            }
        }
    }
    outcome
}

async fn measure(
    load: Load,
    start: impl AsyncFnOnce(&mut Harness) -> Result<()>,
) -> Result<String> {
    let mut harness = Harness { signed: load.signed, ..Harness::default() };
    start(&mut harness).await?;
    sleep(SETTLE).await;
    let payloads = |count| Vec::from_iter((0..count).map(|_| noise(load.bytes)));
    harness.send(Phase::WarmUp, payloads(load.count / 2), load.every).await?;

    let payloads = payloads(load.count);
    let (bytes, cpu) = (meter::loopback_bytes()?, meter::cpu_time()?);
    let delivered = 100.0 * harness.send(Phase::Measured, payloads, load.every).await?;
    let copies = (load.count * (NODES - 1)) as f64;
    let bytes = (meter::loopback_bytes()? - bytes) as f64 / copies;
    let micros = (meter::cpu_time()? - cpu).as_secs_f64() * 1e6 / copies;
    Ok(format!("{bytes:.0} | {micros:.0} µs | {delivered:.2} %"))
}

/// Distinct, and not compressible.
fn noise(bytes: usize) -> Vec<u8> {
    let hasher = RandomState::new();
    (0..bytes).flat_map(|word| hasher.hash_one(word).to_le_bytes()).take(bytes).collect()
}

/// Time for the nodes to choose their peers.
const SETTLE: Duration = Duration::from_secs(4);
