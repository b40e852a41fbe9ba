//! The trait that each kind of fault implements.

use std::fmt;

use rand::rngs::Xoshiro256PlusPlus;
use rs2p_machine::Machine;

use super::chaos::Surroundings;
use super::options::Options;
use super::target::Target;
use crate::engine::sim::NodeIndex;
use crate::fault::nemesis::{Scene, Tick};
use crate::scenario::trial::Trial;
use crate::scenario::world::World;

/// A kind of fault, with the values of its options. Its `Display` names it in reports, followed by
/// the nodes: `partition` "of 50 nodes".
pub(crate) trait Kind: Sized + fmt::Display {
    /// Its name in scenarios.
    const NAME: &'static str;
    /// What its hits count. A fault without hits fails the run.
    const COUNTED: &'static str;
    /// Whether it only exists where nodes have disks.
    const NEEDS_DISKS: bool = false;
    /// The nodes that it affects unless the scenario names others.
    const TARGET: Target = Target::Share(1.0);
    /// Whether a `chaos` that names no kinds draws it. A further kind would change the faults of every seed.
    const IS_IN_CHAOS: bool = true;

    /// Reads its options, and draws what they leave to the seed.
    fn read(options: &mut Options<'_>) -> Result<Self, String>;

    /// Any fault of this kind for `chaos`; `None` if there can be none here.
    fn random(rng: &mut Xoshiro256PlusPlus, surroundings: &Surroundings<'_>) -> Option<Self>;

    /// What its end means for the nodes, if its name does not say it: `restart with state`.
    fn ending(&self) -> Option<&'static str> {
        None
    }

    /// It begins at the nodes of the scene.
    fn begin<L: Trial>(&self, scene: &mut Scene<'_, L>);

    /// It is time for something that it has scheduled. Returns when it wants to be called next.
    fn tick<L: Trial>(&self, _scene: &mut Scene<'_, L>, _node: Option<NodeIndex>) -> Option<Tick> {
        None
    }

    /// It ends at a node. Rules end by themselves.
    fn end_at<L: Trial>(&self, _scene: &mut Scene<'_, L>, _node: NodeIndex) {}

    /// Hits of the fault with this number at a node that are counted there, and not yet in the scene.
    fn hits_at<M: Machine>(&self, _world: &World<M>, _number: usize, _node: NodeIndex) -> u64 {
        0
    }
}
