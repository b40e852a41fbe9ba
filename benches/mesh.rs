//! What a mesh costs, beside the least that two sockets can cost.
//!
//! The floor is tokio's TCP with a length-delimited codec and one SHA-256 at each end. Both run in
//! one thread; pin the process to one core, or figures vary tenfold:
//! `cargo xtask bench mesh`. Ten million messages, each checked: `cargo xtask bench mesh -- soak`.
//!
//! The floor flushes after 64 messages. Floor and mesh alternate five times, and the medians count.
//! With `-- encrypted`, it compares encrypted and plain nodes, without compression.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run may stop")]
#![expect(clippy::print_stdout, reason = "a benchmark prints its table")]
#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

#[path = "mesh/floor.rs"]
mod floor;
#[path = "mesh/nodes.rs"]
mod nodes;
#[path = "mesh/soak.rs"]
mod soak;

use std::time::Duration;

use nodes::Links;
use tokio::runtime::{Builder, Runtime};

/// Bytes of binary payload, and how many messages of that size make a run.
const SIZES: [(usize, u32); 3] = [(64, 400_000), (1 << 10, 200_000), (64 << 10, 6_000)];
/// Runs of each kind, taken in turn; the table has medians.
const RUNS: usize = 5;
const ROUND_TRIPS: u32 = 5_000;
const BROADCASTS: u32 = 20_000;

fn main() {
    if !std::env::args().any(|word| word == "--bench") {
        // `cargo test` only wants to know whether it runs.
        let runtime = runtime();
        runtime.block_on(nodes::one_way(64, 1_000, Links::Plaintext));
        return;
    }
    if std::env::args().any(|word| word == "soak") {
        runtime().block_on(soak::run());
        return;
    }
    if std::env::args().any(|word| word == "encrypted") {
        return compare_encrypted();
    }
    let tables: [(&str, fn()); 3] =
        [("one-way", one_way), ("round-trip", round_trips), ("broadcast", broadcasts)];
    let is_named = |name: &str| std::env::args().any(|word| word == name);
    let is_any_named = tables.iter().any(|(name, _)| is_named(name));
    for (name, print) in tables {
        if is_named(name) || !is_any_named {
            print();
        }
    }
}

fn one_way() {
    println!("one way, messages per second, and their ratio to the floor");
    println!(
        "{:>8} {:>15} {:>15} {:>15} {:>15}",
        "bytes", "floor", "send", "send_many", "compressed"
    );
    for (size, count) in SIZES {
        let runs = [(); RUNS].map(|()| {
            [
                rate(count, floor::one_way(size, count, 64)),
                rate(count, nodes::one_way(size, count, Links::Plaintext)),
                rate(count, nodes::one_way_batched(size, count, Links::Plaintext)),
                rate(count, nodes::one_way_batched(size, count, Links::Compressed)),
            ]
        });
        print!("{size:>8}");
        for column in 0..4 {
            let ratio = median(runs.map(|run| run[column] / run[0]));
            print!(" {:>10.0} {ratio:.2}", median(runs.map(|run| run[column])));
        }
        println!();
    }
}

fn round_trips() {
    println!("\nround trip, microseconds");
    println!(
        "{:>8} {:>10} {:>10} {:>10} {:>10} {:>8} {:>8}",
        "bytes", "floor p50", "floor p99", "mesh p50", "mesh p99", "r50", "r99"
    );
    for (size, _) in SIZES {
        let mut points = [const { Vec::new() }; 4];
        for _ in 0..RUNS {
            let floor = percentiles(runtime().block_on(floor::round_trips(size, ROUND_TRIPS)));
            let mesh = percentiles(runtime().block_on(nodes::round_trips(size, ROUND_TRIPS)));
            for (points, value) in points.iter_mut().zip([floor.0, floor.1, mesh.0, mesh.1]) {
                points.push(value);
            }
        }
        let [f50, f99, m50, m99] = points.map(median);
        println!(
            "{size:>8} {f50:>10.1} {f99:>10.1} {m50:>10.1} {m99:>10.1} {:>8.2} {:>8.2}",
            m50 / f50,
            m99 / f99
        );
    }
}

fn broadcasts() {
    println!("\nbroadcast to 16 nodes, deliveries per second, and frames per delivery");
    println!("{:>8} {:>15} {:>15}", "bytes", "plain", "compressed");
    let deliveries = f64::from(BROADCASTS) * 15.0;
    for size in [64, 1 << 10] {
        print!("{size:>8}");
        for links in [Links::Plaintext, Links::Compressed] {
            let runs =
                [(); RUNS].map(|()| runtime().block_on(nodes::flood(16, size, BROADCASTS, links)));
            let rate = median(runs.map(|(took, _)| deliveries / took.as_secs_f64()));
            print!(
                " {rate:>10.0} {:>4.1}",
                median(runs.map(|(_, frames)| frames as f64 / deliveries))
            );
        }
        println!();
    }
}

/// What encryption costs.
fn compare_encrypted() {
    let (plaintext, encrypted) = (Links::Plaintext, Links::Encrypted);
    println!(
        "{:>8} {:>12} {:>12} {:>8} {:>12}",
        "bytes", "plaintext", "encrypted", "ratio", "signed"
    );
    for (size, count) in SIZES {
        let mut rates = [const { Vec::new() }; 3];
        for _ in 0..RUNS {
            rates[0].push(rate(count, nodes::one_way(size, count, plaintext)));
            rates[1].push(rate(count, nodes::one_way(size, count, encrypted)));
            let count = count.min(20_000);
            rates[2].push(rate(count, nodes::one_way(size, count, Links::Signed)));
        }
        let ratio = median(rates[1].iter().zip(&rates[0]).map(|(one, other)| one / other));
        let [plaintext, encrypted, signed] = rates.map(median);
        println!("{size:>8} {plaintext:>12.0} {encrypted:>12.0} {ratio:>8.2} {signed:>12.0}");
    }
    const HANDSHAKES: u32 = 2_000;
    let took = runtime().block_on(nodes::handshakes(HANDSHAKES)) / HANDSHAKES;
    println!("\na handshake takes {} µs of both nodes together", took.as_micros());
    println!(
        "\nround trip among handshakes, microseconds\n{:>12} {:>8} {:>8}",
        "per second", "p50", "p99"
    );
    for handshakes in [0, 1_000] {
        let times = nodes::round_trips_among_handshakes(4 * ROUND_TRIPS, handshakes);
        let (p50, p99) = percentiles(runtime().block_on(times));
        println!("{handshakes:>12} {p50:>8.0} {p99:>8.0}");
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn rate(count: u32, run: impl Future<Output = Duration>) -> f64 {
    f64::from(count) / runtime().block_on(run).as_secs_f64()
}

fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Median and 99th percentile, in microseconds.
fn percentiles(mut times: Vec<Duration>) -> (f64, f64) {
    times.sort();
    let at = |share: usize| times[times.len() * share / 100].as_secs_f64() * 1e6;
    (at(50), at(99))
}
