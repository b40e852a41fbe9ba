//! The failures of runs, each with the command that repeats it.

use std::fmt::Write as _;

use super::numbers;
use super::results::Results;
use crate::scenario::outcome::Outcome;

/// A paragraph for each of the first [`RUNS`] failed runs of each scenario; empty if all passed.
pub(super) fn text(results: &Results) -> String {
    results.by_scenario().values().map(|runs| of_scenario(runs)).collect()
}

fn of_scenario(runs: &[&Outcome]) -> String {
    let mut text = String::new();
    let failed: Vec<_> = runs.iter().filter(|run| !run.passed()).collect();
    for run in failed.iter().take(RUNS) {
        let (name, seed) = (&run.scenario, run.seed);
        // Writing to a string does not fail.
        _ = writeln!(text, "\n{name}, seed {seed}, FAILED:");
        for failure in run.failures.iter().take(FAILURES) {
            _ = writeln!(text, "  {failure}");
            for fact in &failure.evidence {
                _ = writeln!(text, "    {fact}");
            }
        }
        if let Some(more) = run.failures.len().checked_sub(FAILURES).filter(|more| *more > 0) {
            _ = writeln!(text, "  and {more} more");
        }
        if let Some(command) = &run.reproduce {
            _ = writeln!(text, "  repeat it with: {command}");
            if let Some(window) = run.failures.iter().find_map(|failure| failure.trace.as_ref()) {
                _ = writeln!(text, "  see what happened: {command} {window}");
            }
        }
    }
    if let Some(rest) = failed.get(RUNS..).filter(|rest| !rest.is_empty()) {
        let seeds: Vec<_> = rest.iter().map(|run| run.seed.to_string()).collect();
        let more = numbers::count(rest.len() as u64);
        let end = if seeds.len() > SEEDS { ", ..." } else { "" };
        let seeds = seeds[..seeds.len().min(SEEDS)].join(", ");
        _ = writeln!(text, "\n{more} more FAILED: seeds {seeds}{end}");
    }
    text
}

/// Runs that are described.
const RUNS: usize = 10;
/// Failures of each run.
const FAILURES: usize = 5;
/// Seeds of further runs.
const SEEDS: usize = 100;

#[cfg(test)]
mod tests {
    use super::super::plan::Job;
    use super::super::results::tests::{outcome, results};
    use super::*;

    #[test]
    fn a_failing_seed_is_printed_with_its_reason_and_the_command_that_repeats_it() {
        let run = |seed: u64| outcome(seed, &[], "heard >= 0.99", None, seed != 6);
        let text = text(&results((5..8).map(run)));
        let expected = "\nmesh/flood, seed 6, FAILED:\n  heard >= 0.99: it is not so, at 1.000 s\n";
        assert!(text.starts_with(expected), "{text}");
        assert!(text.ends_with("  repeat it with: simnet a --seed 6\n"), "{text}");
    }

    #[test]
    fn a_scenario_that_often_fails_hides_no_failure_of_another_one() {
        let run = |seed: u64| outcome(seed, &[], "heard >= 0.99", None, false);
        let mut results = results((0..50).map(run));
        results.add(&Job { place: 1, seed: 77, weight: 1 }, run(77));
        assert!(text(&results).ends_with("  repeat it with: simnet a --seed 77\n"));
    }

    #[test]
    fn of_many_failing_seeds_only_the_first_are_described() {
        let run = |seed: u64| outcome(seed, &[], "heard >= 0.99", None, false);
        let few = text(&results((5..17).map(run)));
        assert_eq!(few.matches("repeat it with").count(), RUNS);
        assert!(few.ends_with("2 more FAILED: seeds 15, 16\n"), "{few}");
        let many = text(&results((5..205).map(run)));
        assert!(many.contains("190 more FAILED") && many.ends_with(", ...\n"), "{many}");
    }
}
