//! The outcomes of any number of runs.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::Job;
use crate::scenario::outcome::{Graph, Outcome};

/// Outcomes by scenario and seed.
///
/// Only the first [`WHOLE`] runs of each scenario that pass, and the first that fail, keep their
/// plots and graphs, which take most of the memory. These runs do not depend on the order in which
/// runs end, nor on the distribution of the seeds over machines.
#[derive(Default)]
pub(super) struct Results {
    outcomes: BTreeMap<(usize, u64), Outcome>,
    /// Seeds of the runs that keep their plots, by scenario, and whether they passed.
    whole: BTreeMap<(usize, bool), BTreeSet<u64>>,
}

impl Results {
    pub(super) fn add(&mut self, job: &Job, mut outcome: Outcome) {
        keep_numbers(&mut outcome);
        let whole = self.whole.entry((job.place, outcome.passed())).or_default();
        whole.insert(job.seed);
        let over = if whole.len() > WHOLE { whole.pop_last() } else { None };
        self.outcomes.insert((job.place, job.seed), outcome);
        if let Some(seed) = over
            && let Some(outcome) = self.outcomes.get_mut(&(job.place, seed))
        {
            outcome.series = Vec::new();
            outcome.distributions = Vec::new();
            outcome.graph = Graph::default();
        }
    }

    pub(super) fn outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.outcomes.values()
    }

    /// Outcomes by the index of their scenario in the plan.
    pub(super) fn by_scenario(&self) -> BTreeMap<usize, Vec<&Outcome>> {
        let mut scenarios: BTreeMap<usize, Vec<&Outcome>> = BTreeMap::new();
        for ((place, _), outcome) in &self.outcomes {
            scenarios.entry(*place).or_default().push(outcome);
        }
        scenarios
    }

    /// The outcomes in the report: those with plots.
    pub(super) fn for_report(&self) -> Vec<Outcome> {
        let is_whole = |place, seed| {
            [true, false].iter().any(|&passed| {
                self.whole.get(&(place, passed)).is_some_and(|whole| whole.contains(&seed))
            })
        };
        let outcomes = self.outcomes.iter();
        outcomes
            .filter(|((place, seed), _)| is_whole(*place, *seed))
            .map(|(_, outcome)| outcome.clone())
            .collect()
    }

    pub(super) fn len(&self) -> usize {
        self.outcomes.len()
    }

    pub(super) fn failed(&self) -> usize {
        self.outcomes().filter(|outcome| !outcome.passed()).count()
    }

    pub(super) fn passed(&self) -> bool {
        self.failed() == 0
    }
}

/// JSON cannot represent infinity: removes figures that were divided by zero.
fn keep_numbers(outcome: &mut Outcome) {
    let is_number = |(x, y): &(f64, f64)| x.is_finite() && y.is_finite();
    for phase in &mut outcome.phases {
        phase.figures.retain(|_, figure| figure.is_finite());
        for bound in &mut phase.bounds {
            bound.measured = bound.measured.filter(|measured| measured.is_finite());
        }
    }
    outcome.series.iter_mut().for_each(|series| series.points.retain(is_number));
    outcome.distributions.iter_mut().for_each(|distribution| distribution.points.retain(is_number));
}

/// Runs of a scenario that keep their plots: this many that pass, and this many that fail.
const WHOLE: usize = 10;

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::scenario::outcome::{BoundOutcome, Failure, PhaseOutcome, Series, Speed};

    /// A run with one phase, these figures, and one bound.
    pub(crate) fn outcome(
        seed: u64,
        figures: &[(&str, f64)],
        bound: &str,
        measured: Option<f64>,
        held: bool,
    ) -> Outcome {
        let failure = || Failure {
            rule: bound.to_owned(),
            seen: "it is not so".to_owned(),
            at: 1.0,
            node: None,
            ..Failure::default()
        };
        Outcome {
            scenario: "mesh/flood".to_owned(),
            about: String::new(),
            layer: "mesh".to_owned(),
            seed,
            nodes: 1000,
            bug: None,
            reproduce: Some(format!("simnet a --seed {seed}")),
            source: String::new(),
            drawn: BTreeMap::new(),
            digest: format!("{seed:04x}"),
            phases: vec![PhaseOutcome {
                name: "steady".to_owned(),
                from: 0.0,
                to: 1.0,
                figures: figures.iter().map(|&(name, it)| (name.to_owned(), it)).collect(),
                bounds: vec![BoundOutcome { bound: bound.to_owned(), measured, held }],
                faults: Vec::new(),
            }],
            failures: (!held).then(failure).into_iter().collect(),
            series: vec![Series {
                name: "messages".to_owned(),
                unit: String::new(),
                points: vec![(0.0, 1.0), (1.0, f64::NAN)],
            }],
            distributions: Vec::new(),
            graph: Graph::default(),
            speed: Speed::default(),
        }
    }

    pub(crate) fn results(outcomes: impl IntoIterator<Item = Outcome>) -> Results {
        let mut results = Results::default();
        for outcome in outcomes {
            let job = Job { place: 0, seed: outcome.seed, weight: 1 };
            results.add(&job, outcome);
        }
        results
    }

    #[test]
    fn the_runs_that_keep_their_plots_do_not_depend_on_the_order() {
        let run = |seed: u64| outcome(seed, &[], "heard >= 1", None, !seed.is_multiple_of(3));
        let rising = results((0..60).map(run));
        let falling = results((0..60).rev().map(run));
        let all = |results: &Results| results.outcomes().cloned().collect::<Vec<_>>();
        assert_eq!(all(&rising), all(&falling));
        assert_eq!(rising.for_report(), falling.for_report());
        assert_eq!((rising.len(), rising.failed(), rising.for_report().len()), (60, 20, 20));
        let whole = |outcome: &&Outcome| !outcome.series.is_empty();
        assert_eq!(rising.outcomes().filter(whole).count(), 20);
    }

    #[test]
    fn numbers_that_json_cannot_represent_are_removed() {
        let figures = [("heard", f64::NAN), ("hops", 2.0)];
        let results = results([outcome(1, &figures, "heard >= 1", Some(f64::INFINITY), false)]);
        let text = serde_json::to_string(&results.for_report()).unwrap();
        let read: Vec<Outcome> = serde_json::from_str(&text).unwrap();
        assert_eq!(read, results.for_report());
        assert_eq!(read[0].figure("hops"), Some(2.0));
    }
}
