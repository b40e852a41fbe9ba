//! A counter that has to survive power failures.
//!
//! `cargo run -p rs2p-simnet --example disk`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::BTreeMap;

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_simnet::{
    Broken, Disk, Failure, Input, Machine, NodeIndex, NodeInit, Output, Pace, Scenario,
    ScenarioError, Settings, Time, Trial, Vocabulary, World, run,
};

/// Counts the operations of its user, and acknowledges each one.
struct Counter {
    count: u64,
    /// The number of operations that the counter has acknowledged to its user.
    acknowledged: u64,
    /// The count in the latest transaction.
    writing: u64,
    /// The count that is known to be on the disk.
    written: u64,
}

impl Machine for Counter {
    type Payload = Bytes;
    type Event = ();

    fn handle_input(&mut self, _now: Time, _input: Input<Bytes>) {}

    fn handle_timeout(&mut self, _now: Time) {}

    fn poll_output(&mut self) -> Option<Output<(), Bytes>> {
        None
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

/// What the users know.
struct CounterTrial {
    /// Whether counters acknowledge before the disk has written.
    is_hasty: bool,
    acknowledged: BTreeMap<NodeIndex, u64>,
}

impl Trial for CounterTrial {
    type Machine = Counter;
    type Options = ();
    type Workload = Pace;

    const NAME: &'static str = "counter";
    const VOCABULARY: Vocabulary = Vocabulary { uses_disks: true, ..Vocabulary::NONE };
    const BUGS: &'static [(&'static str, &'static str)] =
        &[("hasty", "operations are acknowledged before they are on the disk")];

    fn new((): &(), _seed: u64, bug: Option<&str>) -> Self {
        Self { is_hasty: bug == Some("hasty"), acknowledged: BTreeMap::new() }
    }

    /// A node continues with what is on its disk.
    fn start(&mut self, init: NodeInit<Counter>) -> Counter {
        let stored = init.disk.get(&b"count"[..]).and_then(|bytes| bytes.first_chunk());
        let count = stored.map_or(0, |bytes| u64::from_be_bytes(*bytes));
        Counter { count, acknowledged: count, writing: count, written: count }
    }

    /// Writes the count, and acknowledges the operations that are on the disk.
    fn persist(&mut self, _: NodeIndex, counter: &mut Counter, _now: Time, disk: &mut Disk) {
        while let Some((_write, result)) = disk.poll_result() {
            if result.is_ok() {
                counter.written = counter.writing;
                counter.acknowledged = counter.acknowledged.max(counter.written);
            }
        }
        if counter.count > counter.written && !disk.is_busy() {
            counter.writing = counter.count;
            let count = Bytes::copy_from_slice(&counter.count.to_be_bytes());
            disk.commit([("count".into(), Some(count))]);
        }
    }

    fn pace(workload: &Pace) -> Option<Pace> {
        Some(*workload)
    }

    fn act(&mut self, world: &mut World<Counter>, _: &Pace, rng: &mut Xoshiro256PlusPlus) {
        let node = NodeIndex(rng.random_range(0..world.sim.nodes().len() as u32));
        let is_hasty = self.is_hasty;
        world.call(node, |counter, _| {
            counter.count += 1;
            if is_hasty {
                counter.acknowledged = counter.count;
            }
        });
    }

    fn check(&mut self, world: &World<Counter>) -> Result<(), (&'static str, Broken)> {
        for node in world.counting() {
            let Some(counter) = world.machine(node) else { continue };
            let known = self.acknowledged.entry(node).or_default();
            if counter.count < *known {
                let seen = format!("it counts {}, after {known} were acknowledged", counter.count);
                return Err((INVARIANT, Broken::at(node, seen)));
            }
            *known = counter.acknowledged;
        }
        Ok(())
    }
}

const INVARIANT: &str = "acknowledged operations are counted";

/// An interrupted transaction survives half of the time. Among twenty nodes, some lose theirs.
const SCENARIO: &str = r#"
    name = "counter/power"
    about = "Hosts lose power while they write, and restart after half a minute."
    layer = "counter"
    nodes = 20

    [[phase]]
    name = "all"
    lasts = "2 min"
    workload = { every = "100 ms" }

    [[phase.fault]]
    kind = "power"
    at = "30 s"
    lasts = "30 s"
"#;

/// Runs the scenario. Returns what went wrong.
fn failures(seed: u64, bug: Option<&str>) -> Result<Vec<Failure>, ScenarioError> {
    let scenario = Scenario::read(SCENARIO, CounterTrial::VOCABULARY)?;
    let settings = Settings { seed, bug: bug.map(Into::into), ..Settings::default() };
    Ok(run::<CounterTrial>(&scenario, SCENARIO, &settings, &mut |_| {}).failures)
}

fn main() -> Result<(), ScenarioError> {
    for bug in [None, Some("hasty")] {
        let failures: Vec<_> = failures(1, bug)?.iter().map(ToString::to_string).collect();
        println!("{}: {failures:?}", bug.unwrap_or("correct"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violated_rules(seed: u64, bug: Option<&str>) -> Vec<String> {
        failures(seed, bug).unwrap().into_iter().map(|failure| failure.rule).collect()
    }

    #[test]
    fn a_counter_that_waits_for_its_disk_survives_power_failures() {
        for seed in 1..=20 {
            assert_eq!(violated_rules(seed, None), Vec::<String>::new(), "seed {seed}");
        }
    }

    #[test]
    fn a_hasty_counter_loses_acknowledged_operations() {
        for seed in 1..=20 {
            assert_eq!(violated_rules(seed, Some("hasty")), [INVARIANT], "seed {seed}");
        }
    }
}
