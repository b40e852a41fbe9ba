//! Invariants and their violations.

use std::time::Duration;

use rs2p_machine::Machine;

use crate::engine::sim::{NodeIndex, Sim};
use crate::engine::time::duration;
use crate::scenario::evidence::Evidence;
use crate::scenario::outcome::Failure;
use crate::trace::Moment;

/// An observation that violates an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The affected node, if the observation concerns one node.
    pub node: Option<NodeIndex>,
    /// A description of the observation.
    pub seen: String,
    /// The explanation. Without one, a trace shows the node's most recent events.
    pub evidence: Option<Box<Evidence>>,
}

impl Broken {
    /// Creates an observation about one node.
    #[must_use]
    pub fn at(node: NodeIndex, seen: impl Into<String>) -> Self {
        Self { node: Some(node), seen: seen.into(), evidence: None }
    }

    /// Creates an observation about the whole network.
    #[must_use]
    pub fn anywhere(seen: impl Into<String>) -> Self {
        Self { node: None, seen: seen.into(), evidence: None }
    }

    /// Attaches an explanation.
    #[must_use]
    pub fn because(self, evidence: Evidence) -> Self {
        Self { evidence: Some(Box::new(evidence)), ..self }
    }
}

/// The first violation of an invariant in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's name.
    pub invariant: String,
    /// The observation that violates it.
    pub broken: Broken,
    /// The seed of the run.
    pub seed: u64,
    /// The time since the start of the simulation.
    pub at: Duration,
    /// The most recent events: those of the affected node, if there is one.
    pub recent: Vec<Moment>,
}

/// Something that must hold at any time, as one who sees everything judges it.
type Check<'a, M> = Box<dyn FnMut(&Sim<M>) -> Result<(), Broken> + 'a>;

/// Runs a simulation, and checks invariants at regular intervals and at the end.
///
/// ```
/// use rs2p_base::{LinkConfig, Links, LocalNode, NetworkId, NodeId};
/// use rs2p_simnet::{Broken, Network, Sim, Watch};
/// # use std::sync::Arc;
/// use std::time::Duration;
///
/// let second = Duration::from_secs(1);
/// let mut sim: Sim<Links> = Sim::new(1, Network::default());
/// for _ in 0..3 {
///     sim.add(|init| {
///         let network = NetworkId::new("mesh", "Plaintext");
///         let id = NodeId::derive(&init.address.to_string(), &network.protocol_id(), "");
///         let local = LocalNode::new(id, &network, Some(init.address), LinkConfig::default());
///         Links::new(Arc::new(local))
///     });
/// }
/// let mut watch = Watch::every(second).always("each node has a link", |sim: &Sim<Links>| {
///     match sim.nodes().find(|node| sim.neighbours(*node).next().is_none()) {
///         Some(node) => Err(Broken::at(node, "no links")),
///         None => Ok(()),
///     }
/// });
/// let violation = watch.run_until(&mut sim, 60 * second, |_, _, _| {}).unwrap_err();
/// assert_eq!((violation.at, violation.broken.seen.as_str()), (second, "no links"));
/// ```
pub struct Watch<'a, M: Machine> {
    interval: Duration,
    next: Duration,
    invariants: Vec<(String, Check<'a, M>)>,
}

impl<'a, M: Machine> Watch<'a, M> {
    /// Creates a watch that checks at this interval, which is raised to at least 1 µs.
    #[must_use]
    pub fn every(interval: Duration) -> Self {
        let interval = interval.max(Duration::from_micros(1));
        Self { interval, next: interval, invariants: Vec::new() }
    }

    /// Adds an invariant.
    #[must_use]
    pub fn always(
        mut self,
        name: impl Into<String>,
        check: impl FnMut(&Sim<M>) -> Result<(), Broken> + 'a,
    ) -> Self {
        self.invariants.push((name.into(), Box::new(check)));
        self
    }

    /// Runs until `until` after the start of the simulation, and calls `on_event` for each event
    /// that a node emits.
    ///
    /// # Errors
    /// Returns the first violation. The simulation stops at that time.
    pub fn run_until(
        &mut self,
        sim: &mut Sim<M>,
        until: Duration,
        mut on_event: impl FnMut(&Sim<M>, NodeIndex, M::Event),
    ) -> Result<(), Violation> {
        while self.next < until {
            sim.run_until(self.next, &mut on_event);
            self.next += self.interval;
            self.look(sim)?;
        }
        sim.run_until(until, on_event);
        self.look(sim)
    }

    fn look(&mut self, sim: &Sim<M>) -> Result<(), Violation> {
        for (invariant, check) in &mut self.invariants {
            check(sim).map_err(|broken| Violation::new(sim, invariant, broken))?;
        }
        Ok(())
    }
}

impl Violation {
    /// How many of the last moments are told.
    const RECENT: usize = 24;

    /// Creates a violation at the current time of `sim`, with its most recent events.
    pub(crate) fn new<M: Machine>(sim: &Sim<M>, invariant: &str, broken: Broken) -> Self {
        let is_about = |moment: &&Moment| broken.node.is_none_or(|node| moment.node == node);
        let mut recent: Vec<Moment> =
            sim.recent().rev().filter(is_about).take(Self::RECENT).copied().collect();
        recent.reverse();
        let (seed, at) = (sim.seed(), sim.elapsed());
        Self { invariant: invariant.into(), broken, seed, at, recent }
    }

    /// The failure for an outcome, with the part of a trace that shows it.
    pub(crate) fn into_failure(self) -> Failure {
        let Self { invariant, broken, at, recent, .. } = self;
        // After the last thing that happened.
        let end = at + Duration::from_micros(1);
        let evidence = broken.evidence.map(|evidence| *evidence).or_else(|| {
            let first = recent.first().map_or(at, |moment| duration(moment.at));
            match broken.node {
                // The last things that happened there, with their content.
                Some(node) => Some(Evidence::new(first..end).node(node)),
                // What happened last may be the reason.
                None => {
                    let from = at.saturating_sub(Duration::from_secs(5));
                    Some(Evidence::new(from..end).node(recent.last()?.node))
                }
            }
        });
        Failure {
            rule: invariant,
            seen: broken.seen,
            at: at.as_secs_f64(),
            node: broken.node.map(|node| node.0),
            recent: recent.iter().map(Moment::to_string).collect(),
            trace: evidence.as_ref().and_then(Evidence::window),
            evidence: evidence.map(|evidence| evidence.facts).unwrap_or_default(),
        }
    }
}
