//! Disks that are slow, full or broken.

use std::fmt;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_machine::Machine;

use crate::engine::disk::DiskFault;
use crate::engine::sim::NodeIndex;
use crate::fault::chaos::Surroundings;
use crate::fault::kind::Kind;
use crate::fault::nemesis::Scene;
use crate::fault::options::Options;
use crate::scenario::spread::Span;
use crate::scenario::trial::Trial;
use crate::scenario::world::World;

/// Disks are slow, full, or fail.
#[derive(Clone, Debug, PartialEq)]
pub enum Disk {
    /// Each write takes this much longer.
    Slow(Duration),
    /// There is no space left: each write fails.
    Full,
    /// This share of the writes fails with an input/output error, from 0 to 1.
    Errors(f64),
}

impl Kind for Disk {
    const NAME: &'static str = "disk";
    const COUNTED: &'static str = "writes delayed or failed";
    const NEEDS_DISKS: bool = true;

    fn read(options: &mut Options<'_>) -> Result<Self, String> {
        let delay = options.optional::<Span>("delay")?;
        let (is_full, errors) = (options.flag("full", false)?, options.share("errors")?);
        match (delay, is_full, errors) {
            (Some(delay), false, None) => Ok(Self::Slow(delay.into())),
            (None, true, None) => Ok(Self::Full),
            (None, false, Some(errors)) => Ok(Self::Errors(errors)),
            _ => Err("a disk fault needs one of `delay`, `full = true` and `errors`".into()),
        }
    }

    fn random(rng: &mut Xoshiro256PlusPlus, _: &Surroundings<'_>) -> Option<Self> {
        Some(match rng.random_range(0..3) {
            0 => Self::Slow(Duration::from_millis(rng.random_range(10..5_000))),
            1 => Self::Full,
            _ => Self::Errors(rng.random_range(0.01..1.0)),
        })
    }

    fn begin<L: Trial>(&self, scene: &mut Scene<'_, L>) {
        let fault = match self {
            Self::Slow(delay) => DiskFault::Slow(Span::from(*delay).0),
            Self::Full => DiskFault::Full,
            Self::Errors(share) => DiskFault::Errors(*share),
        };
        let number = scene.number();
        for node in scene.nodes() {
            scene.world.disks.get(node).disturb(number, fault);
        }
    }

    fn end_at<L: Trial>(&self, scene: &mut Scene<'_, L>, node: NodeIndex) {
        let number = scene.number();
        let hits = scene.world.disks.get(node).mend(number);
        scene.count(hits);
    }

    fn hits_at<M: Machine>(&self, world: &World<M>, number: usize, node: NodeIndex) -> u64 {
        world.disks.hits(number, node)
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Slow(delay) => write!(f, "disk slower by {}", Span::from(*delay)),
            Self::Full => f.write_str("full disk"),
            Self::Errors(share) => write!(f, "disk with {:.1} % failing writes", share * 100.0),
        }
    }
}
