//! What the replicated dictionary costs: until all nodes have what is written, until one that comes
//! late has everything, to read a key, to change a large map, and to load one. Words choose
//! [tables](TABLES): `cargo xtask bench sync -- deltas restarts`.
//!
//! Joining is shown beside two sockets that pass the same bytes on in frames of 64 KiB, each hashed
//! at both ends. `cargo xtask bench sync` pins it to one core; `cargo bench -p rs2p-benches --bench sync`
//! uses two.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run may stop")]
#![expect(clippy::print_stdout, reason = "a benchmark prints its table")]
#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

#[path = "sync/cpu.rs"]
mod cpu;
#[path = "sync/deltas.rs"]
mod deltas;
#[path = "mesh/floor.rs"]
#[expect(dead_code, reason = "the benchmark of the mesh uses all of it")]
mod floor;
#[path = "sync/nodes.rs"]
mod nodes;
#[path = "sync/restarts.rs"]
mod restarts;

use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use crate::deltas::{Case, Change, Origin};
use crate::restarts::Content;

/// Runs of each kind; the table has medians.
const RUNS: usize = 5;
/// Nodes that write, and how much.
const NODES: usize = 8;
const WRITES: usize = 1_000;
/// Keys that a newcomer is told of.
const KEYS: usize = 100_000;
/// Bytes of a value.
const SIZES: [usize; 3] = [10, 100, 1_000];

const TABLES: [(&str, fn()); 7] = [
    ("spread", spread),
    ("join", join),
    ("durable", durable),
    ("reads", reads),
    ("deltas", deltas),
    ("emptying", emptying),
    ("restarts", restarts),
];

fn main() {
    if !std::env::args().any(|word| word == "--bench") {
        // `cargo test` only wants to know whether it runs.
        runtime().block_on(async {
            nodes::spread(3, 30, false).await;
            nodes::reads(100, 1_000).await;
        });
        nodes::join(100, 100);
        let case = Case { origin: Origin::Set, change: Change::Remove, has_store: true };
        deltas::measure(case, 100, 1);
        deltas::emptying(100, true, 3);
        restarts::of_store(Content::Removals, 100);
        restarts::of_old_rows(Content::Entries, 100);
        return;
    }
    let chosen = Vec::from_iter(std::env::args().skip(1).filter(|word| !word.starts_with('-')));
    let names = TABLES.map(|(name, _)| name);
    for word in &chosen {
        assert!(names.contains(&word.as_str()), "no table `{word}`; there are: {names:?}");
    }
    for (name, print) in TABLES {
        if chosen.is_empty() || chosen.iter().any(|word| word == name) {
            print();
        }
    }
}

fn spread() {
    println!("\n{NODES} nodes, {WRITES} keys set, milliseconds until all have all");
    for (name, by_all) in [("set by one", false), ("set by all", true)] {
        let times = (0..RUNS).map(|_| runtime().block_on(nodes::spread(NODES, WRITES, by_all)));
        println!("{name:>12} {:>8.1}", 1e3 * median(times.map(|took| took.as_secs_f64())));
    }
}

fn join() {
    println!("\na node joins one that has {KEYS} keys, MB of keys and values a second");
    println!("{:>8} {:>8} {:>8} {:>8} {:>8}", "bytes", "ms", "join", "floor", "ratio");
    for size in SIZES {
        let bytes = (KEYS * (nodes::KEY + size)) as f64;
        let frames = (bytes / 65_536.0).ceil() as u32;
        let mut figures = [const { Vec::new() }; 3];
        for _ in 0..RUNS {
            let rate = |took: Duration| bytes / 1e6 / took.as_secs_f64();
            let joined = nodes::join(KEYS, size);
            figures[0].push(1e3 * joined.as_secs_f64());
            figures[1].push(rate(joined));
            figures[2].push(rate(runtime().block_on(floor::one_way(64 << 10, frames, 1))));
        }
        let [took, join, floor] = figures.map(median);
        println!("{size:>8} {took:>8.1} {join:>8.1} {floor:>8.1} {:>8.2}", join / floor);
    }
}

fn durable() {
    println!("\ndurable writes a second, by one writer");
    for (name, waits) in [("each waited for", true), ("all in a row", false)] {
        let writes = if waits { 500 } else { 20_000 };
        let times = (0..RUNS).map(|_| runtime().block_on(nodes::durable_writes(writes, waits)));
        println!(
            "{name:>16} {:>8.0}",
            writes as f64 / median(times.map(|took| took.as_secs_f64()))
        );
    }
}

fn reads() {
    println!("\nnanoseconds to read a key, by the handle of a running node");
    for keys in [1_000, KEYS] {
        let times = (0..RUNS).map(|_| runtime().block_on(nodes::reads(keys, 1_000_000)));
        println!("{keys:>8} keys {:>8.0}", median(times));
    }
}

fn deltas() {
    println!(
        "\nmicroseconds of CPU time for a delta to a map of 100 entries; of 10,000; their ratio"
    );
    println!("{:>26} {:>22} {:>22}", "store, made by, change", "author", "receiver");
    for (has_store, turns) in [(false, 25), (true, 5)] {
        for origin in [Origin::Set, Origin::Deltas] {
            for change in [Change::Overwrite, Change::Add, Change::Remove] {
                let case = Case { origin, change, has_store };
                let run = |_| [100, 10_000].map(|entries| deltas::measure(case, entries, turns));
                let runs = Vec::from_iter((0..RUNS).map(run));
                let [author, receiver] = [0, 1].map(|node| {
                    growth(1e6, runs.iter().map(|[small, large]| [small[node], large[node]]))
                });
                let name = format!("{has_store}, {origin:?}, {change:?}");
                println!("{name:>26} {author} {receiver}");
            }
        }
    }
}

fn emptying() {
    println!("\nmicroseconds of CPU time to empty a map after 8,000 removals; 80,000; their ratio");
    for (name, expires) in [("it lasts", false), ("it expires", true)] {
        let run = |_| [8_000, 80_000].map(|removals| deltas::emptying(removals, expires, 500));
        println!("{name:>12} {}", growth(1e6, (0..RUNS).map(run)));
    }
}

fn restarts() {
    println!("\nmilliseconds of CPU time to load a map of 8,000; of 80,000; their ratio");
    for content in [Content::Entries, Content::Removals] {
        let run = |_| [8_000, 80_000].map(|count| restarts::of_store(content, count));
        println!("{:>24} {}", format!("{content:?}"), growth(1e3, (0..RUNS).map(run)));
        let run = |_| [8_000, 80_000].map(|count| restarts::of_old_rows(content, count));
        println!("{:>24} {}", format!("{content:?} of 0.1.4"), growth(1e3, (0..RUNS).map(run)));
    }
}

/// The medians of a small and a large case, in this fraction of a second, and their ratio.
fn growth(per_second: f64, runs: impl Iterator<Item = [Duration; 2]>) -> String {
    let runs = Vec::from_iter(runs);
    let [small, large] =
        [0, 1].map(|size| per_second * median(runs.iter().map(|run| run[size].as_secs_f64())));
    format!("{small:>7.1} {large:>7.1} {:>6.2}", large / small)
}

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
