//! How the cost of a ring follows its keys and members, and for how long its changes stop writes.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures_util::future::try_join;
use tokio::time::sleep;

use crate::load::{Client as _, Cost, Load, Store as _, Verb};
use crate::rs2p::Rs2p;
use crate::servers::MEMBERS;
use crate::{ROUNDS, Result, SMALL, run_all};

pub(crate) async fn run() -> Result<()> {
    let nine = fill_and_measure(&Rs2p::start(3 * MEMBERS).await?, 0..FEW).await?;
    let mut ring = Rs2p::start(MEMBERS).await?;
    let few = fill_and_measure(&ring, 0..FEW).await?;
    let before = ring.servers().peak_memory()?;
    let many = fill_and_measure(&ring, FEW..MANY).await?;
    let memory = ring.servers().peak_memory()?;
    println!("\nCPU time of all members, with values of {SMALL} B:\n");
    println!("| what | {MEMBERS} members, {FEW} keys | {MANY} keys | ratio | 9 members | ratio |");
    println!("| --- | ---: | ---: | ---: | ---: | ---: |");
    for (index, load) in loads(FEW, MEMBERS).iter().enumerate() {
        let [few, many, nine] = [&few, &many, &nine].map(|it| Cost::median(it, index).cpu_micros);
        let (name, keys, members) = (load.name, many / few, nine / few);
        println!(
            "| {name} | {few:.0} µs | {many:.0} µs | {keys:.2} | {nine:.0} µs | {members:.2} |"
        );
    }
    let each = (memory - before) / (MANY - FEW);
    println!("\nPeak memory of a member: {} MiB, and {each} B for each further key.", memory >> 20);
    ring.stop_last().await;
    load("changes", Verb::Set, 0..MANY, CHANGED).run(&ring).await?;
    let before = ring.sent().await?;
    ring.join().await?;
    sleep(AFTERMATH).await;
    let sent = (ring.sent().await? - before) as f64 / 1e6;
    println!(
        "The restart of a member that has missed {CHANGED} writes makes all send {sent:.1} MB."
    );
    interrupt(&mut ring, load("deletions", Verb::Delete, 0..MANY / 5, MANY / 5)).await
}

/// Prints the longest write during each change of a ring.
pub(crate) async fn interrupt(ring: &mut Rs2p, deletion: Load) -> Result<()> {
    println!("\n| during | lasts | longest write |\n| --- | ---: | ---: |");
    probe("the restart of a member", ring, async |it| it.restart_last().await).await?;
    probe("a join", ring, async |it| it.join().await).await?;
    probe("`unjoin`", ring, async |it| it.unjoin_last().await).await?;
    let delete = async |it: &mut Rs2p| deletion.run(it).await.map(drop);
    probe("the deletion of a fifth", ring, delete).await
}

/// Writes keys of all ranges in turn, until a change and what follows it have ended.
async fn probe(
    name: &str,
    ring: &mut Rs2p,
    change: impl AsyncFnOnce(&mut Rs2p) -> Result<()>,
) -> Result<()> {
    let (mut client, is_done, start) = (ring.connect(0).await?, Cell::new(false), Instant::now());
    let change = async {
        change(ring).await?;
        let lasts = start.elapsed();
        sleep(AFTERMATH).await;
        is_done.set(true);
        Result::Ok(lasts)
    };
    let writes = async {
        let mut longest = Duration::ZERO;
        for number in (0..).take_while(|_| !is_done.get()) {
            let start = Instant::now();
            client.set(&format!("probe/{}", number % 64), "-").await?;
            longest = longest.max(start.elapsed());
            sleep(Duration::from_millis(5)).await;
        }
        Ok(longest)
    };
    let (lasts, longest) = try_join(change, writes).await?;
    println!("| {name} | {:.1} s | {:.2} s |", lasts.as_secs_f64(), longest.as_secs_f64());
    Ok(())
}

async fn fill_and_measure(ring: &Rs2p, keys: Range<u64>) -> Result<Vec<Vec<Cost>>> {
    load("new keys", Verb::Set, keys.clone(), keys.end - keys.start).run(ring).await?;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push(run_all(ring, &loads(keys.end, ring.servers().len())).await?);
    }
    Ok(rounds)
}

fn loads(keys: u64, members: usize) -> [Load; 3] {
    [
        load("overwrites", Verb::Set, 0..keys, 15_000),
        load("reads", Verb::Get, 0..keys, 15_000),
        load("listings of 100 keys", Verb::List, 0..keys, 1_000),
    ]
    .map(|load| Load { clients: CLIENTS * members, ..load })
}

fn load(name: &'static str, verb: Verb, keys: Range<u64>, count: u64) -> Load {
    Load { name, verb, clients: CLIENTS * MEMBERS, keys, count, bytes: SMALL }
}

/// For each member.
const CLIENTS: usize = 16;
const FEW: u64 = 100_000;
const MANY: u64 = 1_000_000;
const CHANGED: u64 = 100;
const AFTERMATH: Duration = Duration::from_secs(8);
