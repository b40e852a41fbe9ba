//! Paused nodes.

use std::fmt;

use rand::rngs::Xoshiro256PlusPlus;
use rs2p_machine::Machine;

use crate::engine::sim::NodeIndex;
use crate::fault::chaos::Surroundings;
use crate::fault::kind::Kind;
use crate::fault::nemesis::Scene;
use crate::fault::options::Options;
use crate::scenario::trial::Trial;
use crate::scenario::world::World;

/// Nodes process nothing for a while, as if their system had suspended them. Links stay open.
#[derive(Clone, Debug, PartialEq)]
pub struct Pause;

impl Kind for Pause {
    const NAME: &'static str = "pause";
    const COUNTED: &'static str = "inputs delayed";

    fn read(_: &mut Options<'_>) -> Result<Self, String> {
        Ok(Self)
    }

    fn random(_: &mut Xoshiro256PlusPlus, _: &Surroundings<'_>) -> Option<Self> {
        Some(Self)
    }

    fn begin<L: Trial>(&self, scene: &mut Scene<'_, L>) {
        for node in scene.nodes() {
            scene.world.sim.pause(node);
            scene.world.held.insert(node);
        }
    }

    fn end_at<L: Trial>(&self, scene: &mut Scene<'_, L>, node: NodeIndex) {
        scene.resume(node);
    }

    fn hits_at<M: Machine>(&self, world: &World<M>, _: usize, node: NodeIndex) -> u64 {
        world.sim.held_up(node)
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("pause")
    }
}
