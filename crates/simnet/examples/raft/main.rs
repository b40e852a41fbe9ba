//! A small Raft with a planted bug, which the simulator finds.
//!
//! ```sh
//! cargo run --release -p rs2p-simnet --example raft -- --bug late-write --shrink
//! ```
//!
//! [`protocol`] is the Raft. This file describes it to the simulator.

mod protocol;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::ExitCode;

use protocol::{Disk, Entry, Event, Raft};
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_simnet::{Broken, NodeIndex, NodeInit, Pace, Trial, Vocabulary, World};

/// The size of the cluster, as in the scenario.
const MEMBERS: u32 = 5;

/// Observes a cluster from outside.
struct Cluster {
    members: Vec<SocketAddr>,
    /// Whether nodes acknowledge entries before they are on the disk.
    writes_late: bool,
    /// The leader of each term.
    leaders: BTreeMap<u64, NodeIndex>,
    /// What was committed.
    log: Vec<Entry>,
    /// The next command: how many have been accepted by a leader.
    next: u64,
    /// The first command of this phase.
    first: u64,
}

impl Trial for Cluster {
    type Machine = Raft;
    type Options = ();
    type Workload = Pace;

    const NAME: &'static str = "raft";
    const VOCABULARY: Vocabulary = Vocabulary {
        figures: &[("committed", "share of the accepted commands that were committed")],
        ..Vocabulary::NONE
    };
    const BUGS: &'static [(&'static str, &'static str)] =
        &[("late-write", "nodes acknowledge entries too early, and a crash loses the last one")];
    const SCENARIOS: &'static [&'static str] = &[include_str!("restarts.toml")];

    fn new(_options: &(), _seed: u64, bug: Option<&str>) -> Self {
        Self {
            members: (0..MEMBERS).map(|node| NodeIndex(node).address()).collect(),
            writes_late: bug == Some("late-write"),
            leaders: BTreeMap::new(),
            log: Vec::new(),
            next: 0,
            first: 0,
        }
    }

    fn start(&mut self, init: NodeInit<Raft>) -> Raft {
        let mut disk = init.former.map_or_else(Disk::default, Raft::into_disk);
        if self.writes_late {
            disk.log.pop();
        }
        Raft::new(init.now, init.address, &self.members, disk, init.seed)
    }

    fn pace(workload: &Pace) -> Option<Pace> {
        Some(*workload)
    }

    /// A user asks one node after the other until the leader accepts the command.
    fn act(&mut self, world: &mut World<Raft>, _: &Pace, _: &mut Xoshiro256PlusPlus) {
        let nodes: Vec<NodeIndex> = world.counting().collect();
        let accepts = |node| world.call(node, |raft, _now| raft.propose(self.next)) == Some(true);
        self.next += u64::from(nodes.into_iter().any(accepts));
    }

    fn on_event(
        &mut self,
        _: &World<Raft>,
        node: NodeIndex,
        event: Event,
    ) -> Result<(), (&'static str, Broken)> {
        match event {
            Event::Elected { term } => {
                let other = self.leaders.insert(term, node).filter(|other| *other != node);
                other.map_or(Ok(()), |other| {
                    let seen = format!("elected for term {term}, which {other} leads already");
                    Err(("one leader in each term", Broken::at(node, seen)))
                })
            }
            Event::Committed { index, entry } => match self.log.get(index) {
                Some(known) if *known != entry => {
                    let seen = format!("entry {index} is {entry:?}, but {known:?} was committed");
                    Err(("committed entries never change", Broken::at(node, seen)))
                }
                Some(_) => Ok(()),
                None => {
                    self.log.push(entry);
                    Ok(())
                }
            },
        }
    }

    fn begin(&mut self, _: &World<Raft>) {
        self.first = self.next;
    }

    fn measure(&mut self, _: &World<Raft>) -> BTreeMap<&'static str, f64> {
        let committed = self.log.iter().filter(|entry| entry.command >= self.first).count();
        let accepted = (self.next - self.first).max(1);
        BTreeMap::from([("committed", committed as f64 / accepted as f64)])
    }
}

fn main() -> ExitCode {
    rs2p_simnet::main::<(Cluster,)>()
}

#[cfg(test)]
mod tests {
    use rs2p_simnet::{Catalog, Outcome, Settings};

    use super::*;

    fn run(seed: u64, bug: Option<&str>) -> Outcome {
        let settings = Settings { seed, bug: bug.map(str::to_owned), ..Settings::default() };
        let catalog = Catalog::of::<(Cluster,)>();
        catalog.run(Cluster::SCENARIOS[0], &settings, &mut |_progress| {}).unwrap()
    }

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn a_cluster_keeps_its_log_while_nodes_restart() {
        for seed in 1..=10 {
            let outcome = run(seed, None);
            assert!(outcome.passed(), "seed {seed}: {:?}", outcome.failures);
        }
    }

    #[test]
    fn the_planted_bug_is_found_within_three_seeds() {
        let is_found = |seed| {
            let failures = run(seed, Some("late-write")).failures;
            failures.iter().any(|failure| failure.rule == "committed entries never change")
        };
        assert!((1..=3).any(is_found));
    }
}
