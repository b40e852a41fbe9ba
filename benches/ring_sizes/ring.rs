//! One simulated ring, and the traffic of its operations.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rs2p::base::{Input, Time};
use rs2p::chord::{Chord, ChordConfig, ChordEvent, ChordNode, Partition};
use rs2p::mesh::{Context, MeshInit, NodeEvent};
use rs2p_simnet::{Network, NodeIndex, Sim, Tamper, Tampered};
use rs2p_wire::Value;

pub(crate) const FIGURES: [&str; 8] = [
    "messages for a write",
    "bytes for a write",
    "messages for a read",
    "bytes for a read",
    "idle messages / member / s",
    "idle bytes / member / s",
    "busiest member / mean, idle",
    "busiest member / mean, at work",
];

pub(crate) type Figures = [f64; FIGURES.len()];

pub(crate) fn measure(members: u32, partition: Partition) -> Figures {
    let mut ring = Ring::start(members, partition);
    let (count, value) = (1_000 + 5 * members, Value::from("v".repeat(100)));
    let key = |number: u32| format!("key {number}");
    let absent = |number: u32| format!("absent {number}");
    ring.traffic(WARM_UP * members, 0, |chord, cx, it| _ = chord.get(cx, absent(it)).unwrap());
    let idle = ring.traffic(0, 0, |_, _, _| {});
    let writes =
        ring.traffic(count, 0, |chord, cx, it| _ = chord.set(cx, key(it), &value).unwrap());
    let reads = ring.traffic(count, 1, |chord, cx, it| _ = chord.get(cx, key(it)).unwrap());
    let each = |busy: f64, idle: f64| (busy - idle) / f64::from(count);
    let rate = |total: f64| total / f64::from(members) / (WORK + AFTERMATH).as_secs_f64();
    let busy = writes.received.iter().zip(&reads.received).map(|(one, other)| one + other);
    [
        each(writes.messages(), idle.messages()),
        each(writes.bytes, idle.bytes),
        each(reads.messages(), idle.messages()),
        each(reads.bytes, idle.bytes),
        rate(idle.messages()),
        rate(idle.bytes),
        imbalance(&idle.received),
        imbalance(&Vec::from_iter(busy)),
    ]
}

fn imbalance(loads: &[f64]) -> f64 {
    loads.iter().copied().fold(0.0, f64::max) * loads.len() as f64 / loads.iter().sum::<f64>()
}

struct Ring {
    sim: Sim<Tampered<ChordNode>>,
    members: Vec<(NodeIndex, Counter)>,
    completed: u32,
}

struct Traffic {
    /// The messages of each member.
    received: Vec<f64>,
    bytes: f64,
}

impl Traffic {
    fn messages(&self) -> f64 {
        self.received.iter().sum()
    }
}

impl Ring {
    fn start(members: u32, partition: Partition) -> Self {
        let sim = Sim::new(1, Network::default());
        let mut ring = Self { sim, members: Vec::new(), completed: 0 };
        for _ in 0..members {
            let counter = Counter::default();
            let node = ring.sim.add(|init| {
                let mesh = MeshInit::new("chord", init.address, init.seed).seeds(init.first);
                let chord = Chord::new(ChordConfig { partition, ..ChordConfig::default() });
                Tampered::new(ChordNode::new(mesh, chord), Some(Box::new(counter.clone())))
            });
            ring.members.push((node, counter));
            ring.run_for(Duration::from_millis(20));
        }
        ring.run_for(Duration::from_secs(120));
        let serves = |node| ring.sim.machine(node).is_some_and(|it| it.machine().lease().is_some());
        assert!(ring.members.iter().all(|(node, _)| serves(*node)), "a member has not joined");
        ring
    }

    /// Spreads so many operations over the members, beginning with the one at `first`.
    fn traffic(
        &mut self,
        count: u32,
        first: u32,
        begin: impl Fn(&mut Chord, &mut Context<'_, Chord>, u32),
    ) -> Traffic {
        let (bytes, end) = (self.sim.counts().bytes, self.sim.elapsed() + WORK + AFTERMATH);
        self.members.iter().for_each(|(_, counter)| _ = counter.take());
        for number in 0..count {
            let node = self.members[(first + number) as usize % self.members.len()].0;
            self.sim.call(node, |node, now| {
                node.machine_mut(now).with(now, |chord, cx| begin(chord, cx, number));
            });
            self.run_for(WORK / count);
        }
        self.run_for(end - self.sim.elapsed());
        assert_eq!(std::mem::take(&mut self.completed), count, "operations have failed");
        Traffic {
            received: self.members.iter().map(|(_, counter)| counter.take() as f64).collect(),
            bytes: (self.sim.counts().bytes - bytes) as f64,
        }
    }

    fn run_for(&mut self, time: Duration) {
        let until = self.sim.elapsed() + time;
        while let Some((_, event)) = self.sim.next_event(until) {
            self.completed += u32::from(matches!(
                event,
                NodeEvent::Protocol(
                    ChordEvent::Written { result: Ok(_), .. }
                        | ChordEvent::Read { result: Ok(_), .. }
                )
            ));
        }
    }
}

/// Counts the messages that reach a node.
#[derive(Clone, Default)]
struct Counter(Arc<AtomicU64>);

impl Counter {
    fn take(&self) -> u64 {
        self.0.swap(0, Ordering::Relaxed)
    }
}

impl Tamper<ChordNode> for Counter {
    fn input(&mut self, _: &mut ChordNode, _: Time, input: Input) -> Option<Input> {
        self.0.fetch_add(matches!(input, Input::Message { .. }).into(), Ordering::Relaxed);
        Some(input)
    }
}

/// Reads of each member, by which it opens its shortcuts.
const WARM_UP: u32 = 32;
/// With the aftermath, one period of the links' keepalives.
const WORK: Duration = Duration::from_secs(50);
/// For the last replies, and for mirrors.
const AFTERMATH: Duration = Duration::from_secs(10);
