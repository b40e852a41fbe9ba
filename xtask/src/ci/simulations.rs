//! The search for seeds with which a scenario fails.

use std::hash::{BuildHasher as _, RandomState};

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::test::Report;
use crate::workspace::Workspace;

pub(super) fn new_seeds(workspace: &Workspace) -> Verdict {
    let seed = RandomState::new().hash_one(()) % 1_000_000_000_000;
    println!("New seeds: {seed} to {}.", seed + SWARM_RUNS - 1);
    let step = |what: &str| {
        Step::new("seeds", &format!("cargo xtask simnet --release {what} --seed {seed}"))
    };
    let steps =
        [step("--full"), step(&format!("mesh/swarm chord/swarm sync/swarm --runs {SWARM_RUNS}"))];
    Report::of(&steps, &workspace.root).finish()?;
    Ok(Outcome::Passed)
}

/// Each seed of a swarm draws other options and faults.
const SWARM_RUNS: u64 = 300;
