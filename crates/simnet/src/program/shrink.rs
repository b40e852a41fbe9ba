//! Finds the faults that a failure needs.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::error::ProgramError;
use super::panics;
use super::plan::{Job, Plan};
use super::results::Results;
use crate::scenario::catalog::Catalog;
use crate::scenario::outcome::{Failure, Outcome};
use crate::scenario::run::Settings;

/// Shrinks the first failing run of each scenario, and describes the results.
pub(super) fn run(
    catalog: &Catalog,
    plan: &Plan,
    results: &Results,
) -> Result<String, ProgramError> {
    let mut text = String::new();
    for (place, runs) in results.by_scenario() {
        if let Some(run) = runs.into_iter().find(|run| !run.passed()) {
            text.push_str(&shrunk(catalog, plan, place, run)?);
        }
    }
    Ok(text)
}

fn shrunk(
    catalog: &Catalog,
    plan: &Plan,
    place: usize,
    failed: &Outcome,
) -> Result<String, ProgramError> {
    let (given, source) = (&plan.scenarios[place].given, &plan.scenarios[place].source);
    let job = Job { place, seed: failed.seed, weight: 1 };
    let settings = plan.settings(&job);
    let faults =
        catalog.faults(source, &settings).map_err(|cause| ProgramError::scenario(given, cause))?;
    let numbers = 0..faults.len();
    let planned: Vec<usize> = numbers.filter(|number| !settings.without.contains(number)).collect();
    let all: BTreeSet<usize> = (0..faults.len()).collect();
    let others = |kept: &[usize]| &all - &kept.iter().copied().collect();
    let rule = failed.failures.first().map_or("", |failure| failure.rule.as_str());
    let (mut runs, mut smallest) = (0, Failure::default());
    let needed = crate::search::shrink::shrink(&planned, |kept| {
        runs += 1;
        let settings = Settings { without: others(kept), ..settings.clone() };
        let failures = panics::run(catalog, source, &settings, &mut |_| ())
            .map_or_else(|_| Vec::new(), |outcome| outcome.failures);
        // Without some faults, the run may violate another rule.
        let failure = failures.into_iter().find(|failure| failure.rule == rule);
        let fails = failure.is_some();
        // The last run that fails is the one with the necessary faults.
        smallest = failure.unwrap_or_else(|| std::mem::take(&mut smallest));
        fails
    });

    // Writing to a string does not fail.
    let mut text = String::new();
    let (name, seed) = (&failed.scenario, failed.seed);
    _ = match (needed.len(), planned.len()) {
        (_, 0) => writeln!(text, "\n{name}, seed {seed}: the scenario has no faults."),
        (0, _) => writeln!(text, "\n{name}, seed {seed}, fails without any fault ({rule})."),
        (few, many) => {
            let faults = if few == 1 { "fault" } else { "faults" };
            writeln!(
                text,
                "\n{name}, seed {seed}, needs {few} {faults} of {many} to fail ({rule}):"
            )
        }
    };
    for &number in &needed {
        _ = writeln!(text, "  {number:>3}  {}", faults[number]);
    }
    for fact in &smallest.evidence {
        _ = writeln!(text, "  {fact}");
    }
    let command = plan.command_without(&job, &others(&needed));
    _ = writeln!(text, "  found in {runs} runs; repeat it with: {command}");
    if let Some(window) = &smallest.trace {
        _ = writeln!(text, "  see what happened: {command} {window}");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::*;
    use crate::engine::idle::IdleTrial;
    use crate::scenario::trial::Trial as _;

    #[test]
    fn the_shrunk_run_is_described_with_the_commands_that_repeat_and_trace_it() {
        let catalog = Catalog::of::<(IdleTrial,)>();
        let bound = "hold = [\"components == 1\"]";
        let fault = "[[phase.fault]]\nkind = \"skew\"\nahead = \"1 s\"";
        let source = format!("{}\n{bound}\n{fault}", IdleTrial::SCENARIOS[0]);
        let settings = Settings { seed: 5, ..Settings::default() };
        let failed = catalog.run(&source, &settings, &mut |_| ()).unwrap();
        let mut plan = plan(1);
        plan.scenarios[0].source = source;
        let text = shrunk(&catalog, &plan, 0, &failed).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[2], "  none of the 3 nodes has a link to another one", "{text}");
        assert!(lines[3].ends_with(" a --seed 5 --without 0"), "{text}");
        let trace = " a --seed 5 --without 0 --trace 0 --from 30s --to 60s";
        assert!(
            lines[4].starts_with("  see what happened: ") && lines[4].ends_with(trace),
            "{text}"
        );
    }
}
