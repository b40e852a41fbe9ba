//! Compares rs2p with gossipsub, iroh-gossip, chitchat and libp2p-kad: `cargo xtask bench --peers`.
//!
//! Nodes run in one thread, over loopback, and the libraries take turns. `broadcasts` and `convergence`
//! report medians. The others run once, and count all loopback traffic of a Linux machine.

mod chitchat;
mod gossipsub;
mod iroh;
mod kademlia;
mod meter;
mod presence;
mod rs2p;
mod senders;
mod simulated;

use std::error::Error;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::Builder;

use crate::rs2p::Call;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The size of the networks of `senders` and `presence`.
const NODES: usize = 24;
const ROUNDS: usize = 5;
/// A run that loses a message would never end.
const DEADLINE: Duration = Duration::from_secs(240);

/// Broadcasts from one node to another.
#[derive(Clone, Copy)]
struct Broadcasts {
    bytes: usize,
    count: u32,
    signed: bool,
}

impl Broadcasts {
    /// Distinct, and not compressible: only rs2p would compress it.
    fn payload(self, number: u32) -> Vec<u8> {
        static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
            let hasher = RandomState::new();
            (0..128).flat_map(|word| hasher.hash_one(word).to_le_bytes()).collect()
        });
        let mut payload = NOISE[..self.bytes].to_vec();
        payload[..4].copy_from_slice(&number.to_be_bytes());
        payload
    }
}

/// Keys that one node sets, and all others receive.
#[derive(Clone, Copy)]
struct Writes {
    nodes: usize,
    keys: usize,
}

impl Writes {
    /// Time for the nodes to find each other, before the first write.
    const SETTLE: Duration = Duration::from_secs(2);

    fn entries(self) -> impl Iterator<Item = (String, String)> {
        (0..self.keys).map(|number| (format!("key-{number:012}"), number.to_string()))
    }
}

fn main() -> Result<()> {
    let convergence = Writes { nodes: 8, keys: 1000 };
    match std::env::args().nth(1).as_deref() {
        None => {
            compare_all_broadcasts()?;
            compare_convergence(convergence)?;
            if cfg!(target_os = "linux") {
                senders::compare()?;
                presence::compare()?;
                kademlia::compare()?;
            }
            Ok(())
        }
        Some("broadcasts") => compare_all_broadcasts(),
        Some("convergence") => compare_convergence(convergence),
        Some("kademlia") => kademlia::compare(),
        Some("senders") => senders::compare(),
        Some("presence") => match std::env::args().nth(2) {
            Some(nodes) => simulated::measure(nodes.parse()?),
            None => presence::compare(),
        },
        Some(other) => {
            let all = "broadcasts, convergence, senders, presence or kademlia";
            Err(format!("no comparison {other}; use {all}").into())
        }
    }
}

fn compare_all_broadcasts() -> Result<()> {
    println!("Broadcasts per second over an encrypted link:\n");
    println!("| payload | signed | gossipsub | `send` | / gossipsub | `send_many` | / gossipsub |");
    println!("| ---: | --- | ---: | ---: | ---: | ---: | ---: |");
    for (signed, count) in [(false, 100_000), (true, 10_000)] {
        for bytes in [64, 1024] {
            compare_broadcasts(Broadcasts { bytes, count, signed })?;
        }
    }
    Ok(())
}

fn compare_broadcasts(load: Broadcasts) -> Result<()> {
    let times = medians([
        &|| run(gossipsub::broadcast(load)),
        &|| run(rs2p::broadcast(load, Call::Each)),
        &|| run(rs2p::broadcast(load, Call::Bulk)),
    ])?;
    let [peer, send, many] = times.map(|time| f64::from(load.count) / time.as_secs_f64());
    println!(
        "| {} B | {} | {peer:.0} | {send:.0} | {:.1} | {many:.0} | {:.1} |",
        load.bytes,
        if load.signed { "yes" } else { "no" },
        send / peer,
        many / peer,
    );
    Ok(())
}

fn compare_convergence(load: Writes) -> Result<()> {
    let times = medians([
        &|| run(chitchat::converge(load)),
        &|| run(rs2p::converge(load, false, Call::Each)),
        &|| run(rs2p::converge(load, false, Call::Bulk)),
        &|| run(rs2p::converge(load, true, Call::Each)),
    ])?;
    println!("\nOne of {} nodes sets {} keys, until all have them:\n", load.nodes, load.keys);
    println!("| nodes | time |\n| --- | ---: |");
    let names = [
        "chitchat, plain text, gossip every 10 ms",
        "rs2p, trusting, `set` for each key",
        "rs2p, trusting, one `update`",
        "rs2p, signing, `set` for each key",
    ];
    for (name, time) in names.into_iter().zip(times) {
        println!("| {name} | {:.1} ms |", time.as_secs_f64() * 1e3);
    }
    Ok(())
}

fn medians<const N: usize>(runs: [&dyn Fn() -> Result<Duration>; N]) -> Result<[Duration; N]> {
    let mut times = [[Duration::ZERO; ROUNDS]; N];
    for round in 0..ROUNDS {
        for (run, times) in runs.iter().zip(&mut times) {
            times[round] = run()?;
        }
    }
    Ok(times.map(|mut times| {
        times.sort_unstable();
        times[ROUNDS / 2]
    }))
}

/// Each run has a runtime of its own, whose end stops its nodes.
fn run<T>(measurement: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { tokio::time::timeout(DEADLINE, measurement).await? })
}
