//! The runs of the simulator: new seeds, and a comparison with real processes.

use std::hash::{BuildHasher as _, RandomState};
use std::{env, fs};

use serde_json::Value;

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::test::cargo_test;
use crate::workspace::Workspace;

/// Searches new seeds of each scenario for the same time, so that a cheap one gets many.
pub(super) fn search(workspace: &Workspace) -> Verdict {
    with_new_seeds(&format!("--full --time {TIME_OF_EACH}")).run(&workspace.root)?;
    Ok(Outcome::Passed)
}

/// Judges the share of the ring's slow seeds. That needs a fixed number of runs, however long they take.
pub(super) fn speed(workspace: &Workspace) -> Verdict {
    with_new_seeds(&format!("chord/swarm --runs {SWARM_RUNS} --out {OUT}")).run(&workspace.root)?;
    let outcomes = fs::read(workspace.root.join(OUT).join("outcome.json"))?;
    println!("{}", judge_speed(&serde_json::from_slice::<Vec<Value>>(&outcomes)?)?);
    Ok(Outcome::Passed)
}

/// Runs the swarm of the dictionary's sockets with new seeds. A failure prints the command that repeats it.
pub(super) fn sockets(workspace: &Workspace) -> Verdict {
    let seed = new_seed();
    println!("the first seed of the sockets is {seed}");
    cargo_test("seeds", "--profile optimized --test scenarios -- --ignored sockets::long::")
        .env("SIMNET_FIRST_SEED", seed.to_string())
        .run(&workspace.root)?;
    Ok(Outcome::Passed)
}

/// Runs a scenario with processes of the program that `cargo xtask test` has built.
pub(super) fn real_processes(workspace: &Workspace) -> Verdict {
    // Cargo builds the program for any integration test of its package, and puts it beside this one.
    cargo_test("build", "--test deploy --no-run").run(&workspace.root)?;
    let program = env::current_exe()?.with_file_name(format!("rs2p{}", env::consts::EXE_SUFFIX));
    let line = "cargo xtask simnet mesh/crash --real 20 --out target/simnet/real --rs2p";
    Step::new("real processes", line).arg(program.to_string_lossy()).run(&workspace.root)?;
    Ok(Outcome::Passed)
}

/// The step prints its command line, and so the first seed.
fn with_new_seeds(arguments: &str) -> Step {
    let seed = new_seed();
    Step::new("seeds", &format!("cargo xtask simnet --release {arguments} --seed {seed}"))
}

fn new_seed() -> u64 {
    RandomState::new().hash_one(()) % 1_000_000_000_000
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

/// The time of each scenario on one core.
const TIME_OF_EACH: &str = "30s";
/// Each seed of a swarm draws other options and faults.
const SWARM_RUNS: u64 = 300;
const RARE: usize = 200;
const OUT: &str = "target/simnet/speed";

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
