//! A published crate, unchanged, in the simulator: [OmniPaxos](https://docs.rs/omnipaxos), a replicated log.
//!
//! `cargo run -p rs2p-simnet --example omnipaxos`
#![expect(clippy::print_stdout, reason = "an example prints its results")]
#![expect(clippy::expect_used, reason = "the storage in memory and JSON do not fail")]

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use omnipaxos::macros::Entry;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use rs2p_simnet::{DialId, Input, LinkId, Machine, Network, NodeIndex, Origin, Output, Sim, Time};
use serde::{Deserialize, Serialize};
use serde_json::Deserializer;

#[derive(Clone, Debug, Entry, Serialize, Deserialize)]
struct Command(u64);

/// Connects an OmniPaxos server to its peers. It sends on the links that it dials, and receives on those
/// that it accepts.
struct Replica {
    paxos: OmniPaxos<Command, MemoryStorage<Command>>,
    /// Open links to the peers, by their ids.
    links: BTreeMap<u64, LinkId>,
    /// The beginning of a message whose end has not arrived yet.
    unread: BTreeMap<LinkId, Vec<u8>>,
    next_tick: Time,
    /// Commands that were reported.
    decided: usize,
    output: VecDeque<Output<u64, Bytes>>,
}

impl Replica {
    fn append(&mut self, command: u64) {
        self.paxos.append(Command(command)).expect("the members do not change");
        self.drain();
    }

    fn dial(&mut self, peer: u64) {
        let to = NodeIndex(peer as u32 - 1).address();
        self.output.push_back(Output::Dial { dial: DialId(peer), to });
    }

    /// Sends the messages of OmniPaxos, and reports decided commands.
    fn drain(&mut self) {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        for message in messages {
            if let Some(link) = self.links.get(&message.get_receiver()) {
                let json = serde_json::to_vec(&message).expect("messages can be written as JSON");
                self.output.push_back(Output::send(*link, json));
            }
        }
        for entry in self.paxos.read_decided_suffix(self.decided).unwrap_or_default() {
            if let LogEntry::Decided(Command(command)) = entry {
                self.output.push_back(Output::Event(command));
            }
            self.decided += 1;
        }
    }
}

impl Machine for Replica {
    type Payload = Bytes; // links carry byte streams
    type Event = u64; // a decided command

    fn handle_input(&mut self, _now: Time, input: Input<Bytes>) {
        match input {
            Input::Opened { link, origin: Origin::Dialled(DialId(peer)), .. } => {
                self.links.insert(peer, link);
                self.paxos.reconnected(peer);
            }
            Input::DialFailed { dial: DialId(peer), .. } => self.dial(peer),
            Input::Message { link, message } => {
                let unread = self.unread.entry(link).or_default();
                unread.extend(message);
                let mut messages = Deserializer::from_slice(unread).into_iter();
                while let Some(Ok(message)) = messages.next() {
                    self.paxos.handle_incoming(message);
                }
                let read = messages.byte_offset();
                unread.drain(..read);
            }
            Input::Closed { link, .. } => {
                self.unread.remove(&link);
                let peer =
                    self.links.iter().find(|(_, open)| **open == link).map(|(peer, _)| *peer);
                if let Some(peer) = peer {
                    self.links.remove(&peer);
                    self.dial(peer);
                }
            }
            _ => {}
        }
        self.drain();
    }

    fn handle_timeout(&mut self, now: Time) {
        self.next_tick = now + Duration::from_millis(10);
        self.paxos.tick();
        self.drain();
    }

    fn poll_output(&mut self) -> Option<Output<u64, Bytes>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.next_tick)
    }
}

const REPLICAS: u64 = 5;

fn replica(pid: u64) -> Replica {
    let nodes = (1..=REPLICAS).collect();
    let cluster = ClusterConfig { configuration_id: 1, nodes, ..ClusterConfig::default() };
    // Elections take 200 ms, which is longer than a round trip.
    let server = ServerConfig { pid, election_tick_timeout: 20, ..ServerConfig::default() };
    let paxos = cluster.build_for_server(server, MemoryStorage::default());
    let mut replica = Replica {
        paxos: paxos.expect("the configuration is valid"),
        links: BTreeMap::new(),
        unread: BTreeMap::new(),
        next_tick: Time::default(),
        decided: 0,
        output: VecDeque::new(),
    };
    (1..=REPLICAS).filter(|peer| *peer != pid).for_each(|peer| replica.dial(peer));
    replica
}

/// Cuts off two replicas, appends a command on each of the five, and heals the network. Returns which replica
/// decided which command at what time.
fn run(seed: u64) -> Vec<(Duration, NodeIndex, u64)> {
    let mut sim = Sim::new(seed, Network::default());
    let nodes: Vec<NodeIndex> = (1..=REPLICAS).map(|pid| sim.add(|_init| replica(pid))).collect();
    sim.run_for(Duration::from_secs(5)); // elect a leader
    let cut = sim.partition(&nodes[..2]);
    sim.run_for(Duration::from_secs(5)); // elect another one, if the leader was cut off
    for (node, command) in nodes.iter().zip(1..) {
        sim.call(*node, |replica, _now| replica.append(command));
    }
    let mut decided = Vec::new();
    sim.run_until(HEALED, |sim, node, command| decided.push((sim.elapsed(), node, command)));
    sim.heal(cut);
    let end = 2 * HEALED;
    sim.run_until(end, |sim, node, command| decided.push((sim.elapsed(), node, command)));
    decided
}

const HEALED: Duration = Duration::from_secs(20);

fn main() {
    println!("Nodes 0 and 1 are cut off until {HEALED:?}.");
    for (at, node, command) in run(1) {
        println!("{at:?}: {node} decided command {command}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn all_replicas_decide_the_same_commands_in_the_same_order() {
        for seed in 1..=20 {
            let decided = run(seed);
            let log = |index| -> Vec<u64> {
                let of_node = decided.iter().filter(|(_, node, _)| *node == NodeIndex(index));
                of_node.map(|(_, _, command)| *command).collect()
            };
            for index in 0..5 {
                assert_eq!(log(index), log(4), "seed {seed}, node {index}");
            }
            // OmniPaxos may drop the commands of a minority: its users have to try them again.
            assert!([3, 4, 5].iter().all(|command| log(4).contains(command)), "seed {seed}");
            let is_early = |(at, node, _): &(_, NodeIndex, _)| node.0 < 2 && *at < HEALED;
            assert!(!decided.iter().any(is_early), "seed {seed}");
        }
    }
}
