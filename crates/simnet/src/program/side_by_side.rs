//! Two outcomes of the same scenario next to each other.

use super::figures;
use super::table::{Cell, aligned, left, right};
use crate::scenario::bound::Bound;
use crate::scenario::outcome::{Outcome, PhaseOutcome};

/// A table with the figures and bounds of two outcomes of one scenario, each with a heading: those that
/// have bounds first, then those that both outcomes have. For the output of a
/// [`Runner`](super::Runner).
#[must_use]
pub fn side_by_side(one: (&str, &Outcome), other: (&str, &Outcome)) -> String {
    let mut heading = Vec::from(["phase", "figure"].map(left));
    heading.extend([one.0, other.0].map(right));
    heading.extend(["bound", one.0, other.0].map(left));
    let mut table = vec![heading];
    let phases = one.1.phases.len().max(other.1.phases.len());
    for number in 0..phases {
        table.extend(rows(one.1.phases.get(number), other.1.phases.get(number)));
    }
    aligned(&table)
}

fn rows(one: Option<&PhaseOutcome>, other: Option<&PhaseOutcome>) -> Vec<Vec<Cell>> {
    let Some(any) = one.or(other) else { return Vec::new() };
    let figure = |phase: Option<&PhaseOutcome>, name: &str| {
        let figure = phase.and_then(|phase| phase.figures.get(name));
        figure.map_or_else(|| "-".to_owned(), |figure| figures::write(name, *figure))
    };
    let result = |phase: Option<&PhaseOutcome>, bound: &str| {
        let Some(phase) = phase else { return "" };
        match phase.bounds.iter().find(|it| it.bound == bound) {
            Some(bound) if bound.held => "holds",
            Some(_) => "VIOLATED",
            None => "not measured",
        }
    };
    let row = |name: &str, bound: &str, results: [&str; 2]| {
        vec![
            left(&any.name),
            left(name),
            right(&figure(one, name)),
            right(&figure(other, name)),
            left(bound),
            left(results[0]),
            left(results[1]),
        ]
    };
    let bounds = any.bounds.iter().filter_map(|bound| {
        let Bound { figure, .. } = bound.bound.parse().ok()?;
        Some((figure, &bound.bound))
    });
    let bounds: Vec<_> = bounds.collect();
    let mut rows: Vec<_> = bounds
        .iter()
        .map(|(figure, bound)| row(figure, bound, [one, other].map(|it| result(it, bound))))
        .collect();
    let in_both = any.figures.keys().filter(|name| {
        let has = |phase: Option<&PhaseOutcome>| {
            phase.is_some_and(|phase| phase.figures.contains_key(*name))
        };
        has(one) && has(other) && !bounds.iter().any(|(figure, _)| figure == *name)
    });
    rows.extend(in_both.map(|name| row(name, "", ["", ""])));
    rows
}

#[cfg(test)]
mod tests {
    use super::super::results::tests::outcome;
    use super::*;

    #[test]
    fn figures_and_bounds_are_next_to_each_other() {
        let bound = "heard >= 0.99";
        let figures = [("heard", 1.0), ("links", 8.0), ("hops", 3.0)];
        let simulated = outcome(1, &figures, bound, Some(1.0), true);
        let real = outcome(1, &[("heard", 0.5), ("links", 7.5)], bound, Some(0.5), false);
        assert_eq!(
            side_by_side(("simulated", &simulated), ("real", &real)),
            "phase   figure  simulated  real  bound          simulated  real\n\
             steady  heard           1   0.5  heard >= 0.99  holds      VIOLATED\n\
             steady  links           8   7.5\n"
        );
    }

    #[test]
    fn a_bound_that_only_one_outcome_has_was_not_measured() {
        let bound = "dials_nowhere == 0";
        let simulated = outcome(1, &[("dials_nowhere", 0.0)], bound, Some(0.0), true);
        let mut real = outcome(1, &[], bound, None, true);
        real.phases[0].bounds.clear();
        let text = side_by_side(("simulated", &simulated), ("real", &real));
        assert!(text.contains("dials_nowhere == 0  holds      not measured"), "{text}");
    }
}
