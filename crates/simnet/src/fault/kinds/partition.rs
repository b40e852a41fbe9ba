//! Network partitions.

use std::fmt;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;

use crate::fault::chaos::Surroundings;
use crate::fault::kind::Kind;
use crate::fault::options::Options;

use crate::engine::rules::{Effect, NodeSet};
use crate::fault::nemesis::Scene;
use crate::scenario::trial::Trial;

/// Blocks messages between these nodes and all others.
#[derive(Clone, Debug, PartialEq)]
pub struct Partition {
    /// Whether to block only the messages that these nodes send. They still receive from others.
    pub one_way: bool,
}

impl Kind for Partition {
    const NAME: &'static str = "partition";
    const COUNTED: &'static str = "messages, dials and datagrams blocked";

    fn read(options: &mut Options<'_>) -> Result<Self, String> {
        Ok(Self { one_way: options.flag("one_way", false)? })
    }

    fn random(rng: &mut Xoshiro256PlusPlus, _: &Surroundings<'_>) -> Option<Self> {
        Some(Self { one_way: rng.random() })
    }

    fn begin<L: Trial>(&self, scene: &mut Scene<'_, L>) {
        let nodes: NodeSet = scene.nodes().into_iter().collect();
        scene.add_rule(nodes.clone(), nodes.others(), Effect::Block);
        if !self.one_way {
            scene.add_rule(nodes.others(), nodes, Effect::Block);
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.one_way { "one-way partition" } else { "partition" })
    }
}
