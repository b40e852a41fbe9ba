//! The search for seeds with which a scenario fails.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};

use serde_json::Value;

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
    let steps = [
        step("--full"),
        step(&format!("mesh/swarm chord/swarm sync/swarm --runs {SWARM_RUNS} --out {OUT}")),
    ];
    Report::of(&steps, &workspace.root).finish()?;
    let outcomes = fs::read(workspace.root.join(OUT).join("outcome.json"))?;
    println!("{}", judge_speed(&serde_json::from_slice::<Vec<Value>>(&outcomes)?)?);
    Ok(Outcome::Passed)
}

/// A single slow seed of the ring is not a fault, but more than one in [`RARE`] are.
fn judge_speed(outcomes: &[Value]) -> Result<String, String> {
    let judged = Vec::from_iter(outcomes.iter().filter_map(|outcome| {
        let mut phases = outcome["phases"].as_array()?.iter();
        Some((
            outcome["seed"].as_u64()?,
            phases.find_map(|phase| phase["figures"]["slow"].as_f64())?,
        ))
    }));
    let slow = Vec::from_iter(judged.iter().filter(|(_, slow)| *slow > 0.0).map(|(seed, _)| seed));
    let text =
        format!("{} of {} seeds of chord/swarm were slow: {slow:?}", slow.len(), judged.len());
    if judged.is_empty() || slow.len() * RARE > judged.len() { Err(text) } else { Ok(text) }
}

/// Each seed of a swarm draws other options and faults.
const SWARM_RUNS: u64 = 300;
const RARE: usize = 200;
const OUT: &str = "target/simnet";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn at_most_one_of_two_hundred_judged_seeds_is_slow() {
        let run = |seed| json!({ "seed": seed, "phases": [{}, { "figures": { "slow": u8::from(seed == 7) } }] });
        let mut runs = Vec::from_iter((0..200).map(run));
        assert!(judge_speed(&runs).is_ok());
        runs[0] = json!({ "seed": 0, "phases": [{}] });
        assert!(judge_speed(&runs).unwrap_err().ends_with("[7]"));
        assert!(judge_speed(&runs[..1]).is_err());
    }
}
