//! The simulated testbed on which a schedule runs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom as _;
use rs2p_machine::Machine;

use crate::engine::disks::{handle_due, persist};
use crate::engine::sim::{NodeIndex, Sim};
use crate::engine::streams::stream;
use crate::engine::tamper::Tampered;
use crate::engine::time::{duration, micros};
use crate::fault::PlannedFault;
use crate::fault::nemesis::{self, Nemesis};
use crate::scenario::evidence::Evidence;
use crate::scenario::invariant::{Broken, Violation};
use crate::scenario::memory::Memory;
use crate::scenario::outcome::{FaultOutcome, TraceWindow};
use crate::scenario::schedule::{Stop, Testbed, Tick};
use crate::scenario::trial::Trial;
use crate::scenario::world::World;
use crate::scenario::{Plan, PlannedPhase};
use crate::trace::{Counts, Stamp};

/// A simulated network, its users and its faults.
pub(crate) struct Simulation<L: Trial> {
    pub(crate) world: World<L::Machine>,
    pub(crate) layer: L,
    nemesis: Nemesis,
    regions: usize,
    /// Counts at the beginning of the phase, and at the last sample.
    before: Counts,
    sampled: Counts,
    /// The number of the phase.
    phase: usize,
    memory: Memory,
    /// Memory of a node at the end of the first phase.
    pub(crate) bytes_per_node: Option<u64>,
    /// Whether a failure already says that the protocol opens no links.
    is_without_links: bool,
    /// For a trace: when the run ends, and where the lines about faults are written.
    ends_at: Duration,
    print: Option<Print>,
}

type Print = Arc<Mutex<dyn FnMut(&str) + Send>>;

impl<L: Trial> Simulation<L> {
    pub(crate) fn new(layer: L, seed: u64, plan: &Plan<L::Workload>) -> Self {
        let mut world = World::new(Sim::new(seed, plan.network.clone()));
        world.faults = plan.faults.iter().map(ToString::to_string).collect();
        Self {
            world,
            layer,
            nemesis: Nemesis::default(),
            regions: plan.network.latency.region_count(),
            before: Counts::default(),
            sampled: Counts::default(),
            phase: 0,
            memory: Memory::measure(),
            bytes_per_node: None,
            is_without_links: false,
            ends_at: Duration::MAX,
            print: None,
        }
    }

    /// Calls `print` with a line for each fault, and for all that happens to the nodes of the window, and
    /// ends the run after the window.
    pub(crate) fn trace(&mut self, window: &TraceWindow, print: impl FnMut(&str) + Send + 'static) {
        let [from, to] = [window.from, window.to]
            .map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX));
        let print: Print = Arc::new(Mutex::new(print));
        let (nodes, lines) = (window.nodes.iter().copied().map(NodeIndex), Arc::clone(&print));
        self.world.sim.trace(nodes, from..to, move |record| {
            lines.lock().unwrap_or_else(PoisonError::into_inner)(&record.text(L::describe));
        });
        (self.ends_at, self.print) = (to, Some(print));
    }

    fn print_fault(&self, fault: usize, what: &str) {
        if let Some(print) = &self.print {
            let (at, planned) = (Stamp(self.world.sim.now), &self.world.faults[fault]);
            let line = format!("{at}fault {fault} {what}: {planned}");
            print.lock().unwrap_or_else(PoisonError::into_inner)(&line);
        }
    }

    fn name_core(&mut self, share: f64, phase: usize) {
        if share <= 0.0 {
            self.world.core = None;
            self.world.sim.spare(None);
            return;
        }
        let mut nodes: Vec<NodeIndex> =
            self.world.sim.nodes().filter(|node| !self.world.is_byzantine(*node)).collect();
        nodes.shuffle(&mut stream(self.world.sim.seed(), "core", phase as u64));
        nodes.truncate((nodes.len() as f64 * share).ceil() as usize);
        self.world.core = Some(nodes.iter().copied().collect());
        self.nemesis.spare_core(&mut self.world, &mut self.layer);
        // The end of a fault can restart a node, which then has other seeds.
        let stranded = self.layer.stranded(&self.world);
        nodes.retain(|node| !stranded.contains(node));
        self.world.core = Some(nodes.into_iter().collect());
    }
}

impl<L: Trial> Testbed<L> for Simulation<L> {
    type Error = Infallible;

    fn begin_phase(
        &mut self,
        phase: &PlannedPhase<L::Workload>,
        number: usize,
    ) -> Result<(), Infallible> {
        if let Some(share) = phase.core {
            self.name_core(share, number);
        }
        self.layer.begin(&self.world);
        (self.phase, self.before) = (number, self.world.sim.counts());
        Ok(())
    }

    fn run_until(&mut self, at: Duration) -> Result<(), Stop<Infallible>> {
        let until = micros(at.min(self.ends_at));
        loop {
            let due = self.world.disks.next_at().filter(|due| *due <= until);
            if let Some((node, event)) = self.world.sim.step(due.unwrap_or(until)) {
                if let Err((rule, broken)) = self.layer.on_event(&self.world, node, event) {
                    return Err(violation(&self.world.sim, rule, broken));
                }
                // It can begin a write that ends before the next one that was due.
                persist(&mut self.world, &mut self.layer, node);
            } else if due.is_some() {
                handle_due(&mut self.world, &mut self.layer);
            } else {
                return if at > self.ends_at { Err(Stop::Finished) } else { Ok(()) };
            }
        }
    }

    fn join(&mut self) -> Result<(), Infallible> {
        let node = NodeIndex(self.world.sim.nodes().len() as u32);
        let mut rng = stream(self.world.sim.seed(), "join", node.0.into());
        let region = rng.random_range(0..self.regions.max(1));
        let layer = &mut self.layer;
        let (bug, copies) = (layer.bug(node), self.world.duplicates.clone());
        self.world.sim.add_with(region, rng, |mut init| {
            init.copies = copies;
            Tampered::new(layer.start(init.map(Tampered::into_machine)), bug)
        });
        self.world.disturb(node);
        persist(&mut self.world, &mut self.layer, node);
        Ok(())
    }

    fn act(&mut self, workload: &L::Workload, rng: &mut Xoshiro256PlusPlus) {
        self.layer.act(&mut self.world, workload, rng);
    }

    fn begin_fault(&mut self, fault: &PlannedFault) -> Result<Vec<Tick>, Infallible> {
        self.print_fault(fault.number, "begins");
        self.world.sim.fault = Some(fault.number);
        let ticks = self.nemesis.begin(&mut self.world, fault.clone(), &mut self.layer);
        self.world.sim.fault = None;
        Ok(ticks.into_iter().map(tick).collect())
    }

    fn tick_fault(
        &mut self,
        number: usize,
        node: Option<NodeIndex>,
    ) -> Result<Option<Tick>, Infallible> {
        self.world.sim.fault = Some(number);
        let next = self.nemesis.tick(&mut self.world, number, node, &mut self.layer);
        self.world.sim.fault = None;
        Ok(next.map(tick))
    }

    fn end_fault(&mut self, number: usize) -> Result<(), Infallible> {
        self.print_fault(number, "ends");
        self.world.sim.fault = Some(number);
        self.nemesis.end(&mut self.world, number, &mut self.layer);
        self.world.sim.fault = None;
        Ok(())
    }

    fn check(&mut self) -> Result<(), Stop<Infallible>> {
        for node in self.world.sim.nodes() {
            persist(&mut self.world, &mut self.layer, node);
        }
        let checked = self.layer.check(&self.world);
        checked.map_err(|(rule, broken)| violation(&self.world.sim, rule, broken))
    }

    fn components(&self) -> usize {
        self.world.shape().components
    }

    fn sample(&mut self, interval: Duration) -> Vec<(&'static str, &'static str, f64)> {
        let counts = self.world.sim.counts();
        let shape = self.world.shape();
        let delivered =
            counts.deliveries + counts.datagrams - self.sampled.deliveries - self.sampled.datagrams;
        let broken = counts.broken - self.sampled.broken;
        self.sampled = counts;
        let each = interval.as_secs_f64();
        let mut values = vec![
            ("deliveries", "/s", delivered as f64 / each),
            ("nodes that count", "", shape.nodes as f64),
        ];
        if !counts.is_without_links() {
            values.extend([
                ("components", "", shape.components as f64),
                ("links of a node", "", shape.links as f64 / shape.nodes.max(1) as f64),
                ("links broken by faults", "/s", broken as f64 / each),
            ]);
        }
        values.extend(self.layer.sample(&self.world));
        values
    }

    fn measure(&mut self) -> Result<BTreeMap<&'static str, f64>, Stop<Infallible>> {
        let (shape, now, before) = (self.world.shape(), self.world.sim.counts(), self.before);
        let share = |part: usize| part as f64 / shape.nodes.max(1) as f64;
        let count = |now: u64, before: u64| (now - before) as f64;
        let deliveries = now.deliveries + now.datagrams - before.deliveries - before.datagrams;
        let up = self.world.sim.nodes().filter(|node| self.world.sim.is_up(*node)).count();
        let mut figures = self.layer.measure(&self.world);
        figures.extend([("up", up as f64), ("deliveries", deliveries as f64)]);
        if !now.is_without_links() {
            figures.extend([
                ("components", shape.components as f64),
                ("largest", share(shape.largest)),
                ("links", share(shape.links)),
                ("links_max", shape.links_max as f64),
                ("broken", count(now.broken, before.broken)),
                ("dials_failed", count(now.dials_failed, before.dials_failed)),
                ("dials_nowhere", count(now.dials_nowhere, before.dials_nowhere)),
            ]);
        }
        if self.phase == 0 {
            let nodes = self.world.sim.nodes().len() as u64;
            self.bytes_per_node = self.memory.grown().map(|bytes| bytes / nodes.max(1));
        }
        Ok(figures)
    }

    fn explain(&mut self, figure: &str) -> Option<Evidence> {
        if self.world.sim.counts().is_without_links() && LINK_FIGURES.contains(&figure) {
            // Once is enough, if there are several such bounds.
            let is_new = !std::mem::replace(&mut self.is_without_links, true);
            return is_new.then(|| Evidence::default().fact("this protocol opened no links"));
        }
        let evidence = self.layer.explain(&self.world, figure);
        evidence.or_else(|| match figure {
            "components" | "largest" | "one_again_s" => self.world.explain_parts(),
            _ => None,
        })
    }

    fn faults(&mut self) -> BTreeMap<usize, FaultOutcome> {
        std::mem::take(&mut self.nemesis).finish::<L>(&self.world)
    }
}

/// Figures that are missing if nodes only exchange datagrams.
const LINK_FIGURES: [&str; 8] = [
    "components",
    "largest",
    "one_again_s",
    "links",
    "links_max",
    "broken",
    "dials_failed",
    "dials_nowhere",
];

fn tick((at, node): nemesis::Tick) -> Tick {
    (duration(at), node)
}

/// Starts a node again that is down.
pub(crate) fn revive<L: Trial>(
    world: &mut World<L::Machine>,
    layer: &mut L,
    node: NodeIndex,
    keep: bool,
) {
    if world.sim.is_up(node) || world.is_duplicate(node) {
        return;
    }
    let lives = world.sim.lives(node);
    let choices = stream(world.sim.seed(), "return", u64::from(node.0) << 32 | lives);
    let bug = layer.bug(node);
    let disk = world.disks.get(node);
    if !keep {
        disk.clear();
    }
    let (contents, copies) = (disk.contents(), world.duplicates.clone());
    world.sim.restart_with(node, choices, |mut init| {
        init.copies = copies;
        init.former = init.former.filter(|_| keep && !L::VOCABULARY.uses_disks);
        init.disk = contents;
        Tampered::new(layer.start(init.map(Tampered::into_machine)), bug)
    });
    for (number, does) in world.byzantine.get(&node).cloned().unwrap_or_default() {
        misbehave(world, layer, node, (number, &does));
    }
    world.disturb(node);
    persist(world, layer, node);
}

/// Makes a node byzantine, by the fault of this number.
pub(crate) fn misbehave<L: Trial>(
    world: &mut World<L::Machine>,
    layer: &mut L,
    node: NodeIndex,
    (number, does): (usize, &str),
) {
    let Some(tamper) = layer.behaviour(does, node) else { return };
    world.byzantine.entry(node).or_default().insert(number, does.into());
    world.sim.call(node, |machine, _| machine.tamper_with(number as u64, tamper));
}

/// Starts another node from a copy of this one's disk: it has the same identity, at another address.
/// `None` if there is nothing on the disk.
pub(crate) fn duplicate<L: Trial>(
    world: &mut World<L::Machine>,
    layer: &mut L,
    node: NodeIndex,
) -> Option<NodeIndex> {
    let contents = world.disks.get(node).contents();
    if contents.is_empty() {
        return None;
    }
    let copy = NodeIndex(world.sim.nodes().len() as u32);
    let choices = stream(world.sim.seed(), "join", copy.0.into());
    let (region, bug) = (world.sim.region_of(node), layer.bug(copy));
    let copies = world.duplicates.clone();
    world.duplicates.insert(copy);
    world.sim.add_with(region, choices, |mut init| {
        (init.disk, init.copies) = (contents, copies);
        Tampered::new(layer.start(init.map(Tampered::into_machine)), bug)
    });
    world.disturb(copy);
    persist(world, layer, copy);
    Some(copy)
}

fn violation<M: Machine>(sim: &Sim<M>, rule: &str, broken: Broken) -> Stop<Infallible> {
    Stop::Violation(Violation::new(sim, rule, broken).into_failure())
}
