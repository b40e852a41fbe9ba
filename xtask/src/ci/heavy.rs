//! The tests that take too much CPU time for `cargo xtask test`.
//!
//! They are all ignored tests that no other step selects, so none can be forgotten.

use std::path::Path;

use super::{Outcome, Verdict};
use crate::simnet::WITHOUT_PROCESSES;
use crate::step::{Step, StepError};
use crate::test::{Report, cargo_test, steady, targets_without};
use crate::workspace::Workspace;

/// Runs the simulations in an optimized build, and the other tests in the build of `cargo xtask test`.
pub(super) fn check(workspace: &Workspace) -> Verdict {
    let root = &workspace.root;
    let plain = targets_without(workspace, OTHER_PROGRAMS);
    let rest = without(names(ignored(&plain), root)?, &names(optimized(), root)?);

    let mut report = Report::of(&[steady(optimized())], root);
    // Without a name, all tests would run.
    if !rest.is_empty() {
        let step = cargo_test("heavy", &format!("--no-fail-fast {plain} -- --ignored --exact"));
        report.run(&steady(rest.into_iter().fold(step, Step::arg)), root);
    }
    report.finish()?;
    Ok(Outcome::Passed)
}

/// Without default features, the layers have no code for sockets and stores, which is slow to optimize.
fn optimized() -> Step {
    let targets = OPTIMIZED.iter().map(|name| format!(" -p rs2p-{name} --test {name}"));
    let targets: String = targets.collect();
    let step = ignored(&format!("--profile optimized --no-default-features{targets}"));
    step.env(WITHOUT_PROCESSES, "1").arg("--skip").arg("real::")
}

fn ignored(targets: &str) -> Step {
    let step = Step::new("heavy", &format!("cargo test --no-fail-fast {targets} -- --ignored"));
    OTHER_MODULES.iter().fold(step, |step, module| step.arg("--skip").arg(*module))
}

fn names(step: Step, root: &Path) -> Result<Vec<String>, StepError> {
    let list = step.arg("--list").capture(root)?;
    Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

fn without(mut names: Vec<String>, others: &[String]) -> Vec<String> {
    for other in others {
        if let Some(index) = names.iter().position(|name| name == other) {
            names.remove(index);
        }
    }
    names
}

/// The crates whose integration tests save more time than their optimization takes.
const OPTIMIZED: &[&str] = &["bytestag", "chord", "mesh", "scenarios", "sync"];

/// The steps `web`, `deploy` and `interop` run the ignored tests of these programs.
const OTHER_PROGRAMS: &[&str] = &["browser", "deploy", "interop"];

/// The steps `long`, `mixed` and `release` run the ignored tests of these modules.
const OTHER_MODULES: &[&str] = &["long::", "other_builds::", "upgrade::"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_remains_if_only_its_namesake_in_another_program_is_optimized() {
        let all = ["twice", "optimized", "plain", "twice"].map(str::to_owned);
        assert_eq!(without(all.to_vec(), &all[..2]), ["plain", "twice"]);
    }
}
