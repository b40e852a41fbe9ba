//! Toys as a layer: for whole scenarios.

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_base::{Output, Time};
use rs2p_simnet::{Disk, Fate, NodeIndex, NodeInit, Pace, Tamper, Trial, Vocabulary, World};

use crate::engine::toy::{Seen, Toy};

/// Every node dials all those before it, and says something on one of its links now and then.
pub(crate) struct Talk;

impl Talk {
    fn dial(world: &mut World<Toy>, node: NodeIndex, to: NodeIndex) {
        let address = to.address();
        let is_linked = world.sim.neighbours(node).any(|peer| peer == to);
        world.call(node, |toy, _| {
            if !is_linked && toy.pending.is_empty() {
                toy.dial(address);
            }
        });
    }
}

impl Trial for Talk {
    type Machine = Toy;
    type Options = ();
    type Workload = Pace;

    const NAME: &'static str = "talk";
    const VOCABULARY: Vocabulary = Vocabulary {
        behaviours: &[("hush", "tells its user nothing")],
        uses_disks: true,
        ..Vocabulary::NONE
    };

    fn new((): &(), _: u64, _: Option<&str>) -> Self {
        Self
    }

    fn start(&mut self, init: NodeInit<Toy>) -> Toy {
        let stored = init.disk.get(MEMORY).and_then(|bytes| bytes.first_chunk());
        let memory = stored.map_or(0, |bytes| u64::from_be_bytes(*bytes));
        Toy::new(init.address, init.seed).with_memory(memory)
    }

    fn behaviour(&mut self, does: &str, _: NodeIndex) -> Option<Box<dyn Tamper<Toy> + Send>> {
        (does == "hush").then(|| Box::new(Hush) as Box<_>)
    }

    fn pace(workload: &Pace) -> Option<Pace> {
        Some(*workload)
    }

    /// A toy writes down how much it has seen.
    fn persist(&mut self, _: NodeIndex, toy: &mut Toy, _: Time, disk: &mut Disk) {
        while disk.poll_result().is_some() {}
        if !disk.is_busy() {
            let seen = toy.memory + toy.log.len() as u64;
            let seen = Bytes::copy_from_slice(&seen.to_be_bytes());
            disk.commit([(Bytes::from_static(MEMORY), Some(seen))]);
        }
    }

    fn act(&mut self, world: &mut World<Toy>, _: &Pace, rng: &mut Xoshiro256PlusPlus) {
        for node in world.sim.nodes().collect::<Vec<_>>() {
            let other = rng.random_range(0..world.sim.nodes().len() as u32);
            if NodeIndex(other) != node {
                Self::dial(world, node, NodeIndex(other));
            }
            world.call(node, |toy, _| {
                toy.datagram(NodeIndex(other).address_v4(), "hello".into());
                for link in toy.links() {
                    toy.say(link, 10);
                }
            });
        }
    }
}

const MEMORY: &[u8] = b"memory";

struct Hush;

impl Tamper<Toy> for Hush {
    fn output(&mut self, _: &Toy, _: Time, output: Output<Seen>) -> Fate<Toy> {
        match output {
            Output::Event(_) => Fate::Drop,
            output => Fate::Pass(output),
        }
    }
}
