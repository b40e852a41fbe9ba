//! Turns a panic during a run into a failure of that run, with its seed.

use crate::scenario::ScenarioError;
use crate::scenario::catalog::Catalog;
use crate::scenario::outcome::{Failure, Graph, Outcome, Speed};
use crate::scenario::run::Settings;
use crate::search::panics::{self, Panic};

/// Runs a scenario, as [`Catalog::run`].
///
/// # Errors
/// The scenario is invalid.
pub(super) fn run(
    catalog: &Catalog,
    source: &str,
    settings: &Settings,
    progress: &mut dyn FnMut(f64),
) -> Result<Outcome, ScenarioError> {
    match panics::catch(|| catalog.run(source, settings, progress)) {
        Ok(outcome) => outcome,
        Err(panic) => panicked(catalog, source, settings, &panic),
    }
}

fn panicked(
    catalog: &Catalog,
    source: &str,
    settings: &Settings,
    panic: &Panic,
) -> Result<Outcome, ScenarioError> {
    let summary = catalog.check(source)?;
    let failure = Failure {
        rule: "panic".to_owned(),
        seen: panic.message.replace('\n', " "),
        at: 0.0,
        node: None,
        recent: panic.backtrace.lines().map(str::to_owned).collect(),
        ..Failure::default()
    };
    Ok(Outcome {
        scenario: summary.name,
        about: summary.about,
        layer: summary.layer,
        seed: settings.seed,
        nodes: settings.nodes.unwrap_or(summary.nodes),
        bug: settings.bug.clone(),
        reproduce: None,
        source: source.to_owned(),
        drawn: Default::default(),
        digest: String::new(),
        phases: Vec::new(),
        failures: vec![failure],
        series: Vec::new(),
        distributions: Vec::new(),
        graph: Graph::default(),
        speed: Speed::default(),
    })
}
