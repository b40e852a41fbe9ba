//! Nodes that stop.

use std::fmt;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;

use crate::fault::chaos::Surroundings;
use crate::fault::kind::Kind;
use crate::fault::options::Options;

use crate::engine::sim::{self, NodeIndex};
use crate::fault::nemesis::Scene;
use crate::scenario::trial::Trial;

/// Nodes stop, and restart when the fault ends.
#[derive(Clone, Debug, PartialEq)]
pub struct Crash {
    /// How they stop.
    pub how: sim::Crash,
    /// Whether [`Trial::start`] receives their state when they restart.
    pub keep: bool,
}

impl Kind for Crash {
    const NAME: &'static str = "crash";
    const COUNTED: &'static str = "linked nodes stopped";

    fn read(options: &mut Options<'_>) -> Result<Self, String> {
        Ok(Self { how: options.crash()?, keep: options.flag("keep", true)? })
    }

    fn random(rng: &mut Xoshiro256PlusPlus, _: &Surroundings<'_>) -> Option<Self> {
        Some(Self { how: random_crash(rng), keep: rng.random() })
    }

    fn ending(&self) -> Option<&'static str> {
        Some(if self.keep { "restart with state" } else { "restart without state" })
    }

    fn begin<L: Trial>(&self, scene: &mut Scene<'_, L>) {
        for node in scene.nodes() {
            scene.stop(node, self.how);
        }
    }

    fn end_at<L: Trial>(&self, scene: &mut Scene<'_, L>, node: NodeIndex) {
        scene.restart(node, self.keep);
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}crash", silent(self.how))
    }
}

/// How nodes go down in `chaos`.
pub(super) fn random_crash(rng: &mut Xoshiro256PlusPlus) -> sim::Crash {
    if rng.random() { sim::Crash::Host } else { sim::Crash::Process }
}

pub(super) fn silent(how: sim::Crash) -> &'static str {
    if how == sim::Crash::Host { "silent " } else { "" }
}
