//! A process that is killed while it writes loses nothing that it was told is durable.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test ends at the first surprise")]

use std::collections::VecDeque;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rs2p_store::{Changes, Store, Writer, WriterConfig};
use rs2p_testkit::{Process, until};

const ROUNDS: u64 = 20;
const PARTS: u8 = 3;
const IN_FLIGHT: usize = 32;

/// Writes numbered batches, of three entries and a clock each, until it is killed.
#[tokio::test]
async fn the_child_writes_until_it_is_killed() {
    let Ok(path) = std::env::var("RS2P_STORE_CHILD") else { return };
    println!("\nopening");
    let store = Arc::new(Store::open(path, "kill 1").unwrap());
    let first = store.len().unwrap() / u64::from(PARTS);
    let writer = Writer::start(store, WriterConfig::default()).unwrap();
    let mut waiting = VecDeque::new();
    for batch in first..=u64::MAX {
        let mut changes = Changes::new();
        for part in 0..PARTS {
            changes.put(key(batch, part), value(batch, part));
        }
        changes.set_meta("clock", batch.to_be_bytes());
        waiting.push_back((batch, writer.write(changes).unwrap()));
        if waiting.len() == IN_FLIGHT {
            let (batch, number) = waiting.pop_front().unwrap();
            writer.saved(number).await.unwrap();
            println!("durable {batch}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn every_acknowledged_entry_outlives_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    let mut batches = 0;
    for round in 0..ROUNDS {
        let mut child = start(&path);
        let mut acknowledged = None;
        // Differs from round to round and from run to run; where in its work the child is then,
        // nobody knows.
        let enough = (round * 37 + u64::from(std::process::id())) % 400;
        let mut seen = 0;
        while seen <= enough {
            let line = child.line();
            if let Some(number) = line.strip_prefix("durable ") {
                acknowledged = Some(number.parse::<u64>().unwrap());
                seen += 1;
            }
        }
        child.kill();
        // A line that was cut by the kill is no acknowledgement.
        for line in child.end().1 {
            let number = line.strip_prefix("durable ").and_then(|number| number.parse().ok());
            acknowledged = acknowledged.max(number.filter(|number| *number < batches + 100_000));
        }

        let store = Store::open(&path, "kill 1").unwrap();
        batches = check(&store);
        assert!(Some(batches) > acknowledged, "{batches} batches, {acknowledged:?} acknowledged");
        println!("round {round}: {batches} batches, {acknowledged:?} acknowledged");
    }
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "nothing was set aside");
}

#[test]
fn a_kill_while_a_store_is_created_leaves_nothing_damaged() {
    let directory = tempfile::tempdir().unwrap();
    for round in 0..ROUNDS {
        let path = directory.path().join(round.to_string());
        let mut child = start(&path);
        while child.line() != "opening" {}
        // Each round a little further into the creation.
        let length = [0, 1, 4097][usize::try_from(round % 3).unwrap()];
        until("the file", || fs::metadata(&path).map_or(0, |file| file.len()) >= length);
        std::thread::sleep(Duration::from_micros(round * 20));
        child.kill();
        let store = Store::open(&path, "kill 1").unwrap();
        check(&store);
    }
    assert_eq!(fs::read_dir(directory.path()).unwrap().count() as u64, ROUNDS);
}

fn start(path: &Path) -> Process {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["the_child_writes_until_it_is_killed", "--nocapture"]);
    Process::start(command.env("RS2P_STORE_CHILD", path))
}

/// Whole batches only, from the first on without a gap. Tells how many.
fn check(store: &Store) -> u64 {
    let mut expected = (0_u64, 0_u8);
    store
        .entries(|found_key, found_value| {
            let (number, part) = expected;
            assert_eq!(found_key, key(number, part));
            assert_eq!(found_value, value(number, part));
            expected = if part + 1 == PARTS { (number + 1, 0) } else { (number, part + 1) };
        })
        .unwrap();
    let (batches, part) = expected;
    assert_eq!(part, 0, "batch {batches} is there in part");
    let clock = batches.checked_sub(1).map(|last| last.to_be_bytes().to_vec());
    assert_eq!(store.meta("clock").unwrap(), clock);
    batches
}

fn key(number: u64, part: u8) -> Vec<u8> {
    let mut key = number.to_be_bytes().to_vec();
    key.push(part);
    key
}

fn value(number: u64, part: u8) -> Vec<u8> {
    let length = (number * 31 + u64::from(part) * 7) % 300;
    (0..length).map(|index| (number + index).to_le_bytes()[0] ^ part).collect()
}
