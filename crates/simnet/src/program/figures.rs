//! The figures in the table, and the format of figures.

use std::collections::BTreeSet;

use super::numbers;
use crate::scenario::outcome::Outcome;

/// A column of the table.
#[derive(Clone, Copy)]
pub(super) enum Column<'a> {
    Common(&'static Common),
    /// A figure of a layer, by its name.
    Own(&'a str),
}

/// A column that tables of several layers have.
pub(super) struct Common {
    heading: &'static str,
    of: fn(&Outcome) -> Option<f64>,
    write: fn(f64) -> String,
}

impl Column<'_> {
    pub(super) fn heading(&self) -> &str {
        match self {
            Self::Common(common) => common.heading,
            Self::Own(name) => name,
        }
    }

    pub(super) fn of(&self, run: &Outcome) -> Option<f64> {
        match self {
            Self::Common(common) => (common.of)(run),
            Self::Own(name) => run.figure(name),
        }
    }

    pub(super) fn write(&self, figure: f64) -> String {
        match self {
            Self::Common(common) => (common.write)(figure),
            Self::Own(name) => write(name, figure),
        }
    }
}

/// The columns for these runs: figures that the bounds of the scenarios name, unless there are too many, and
/// then the common ones. Columns without values are left out.
pub(super) fn columns<'a>(runs: &[&'a Outcome]) -> Vec<Column<'a>> {
    let bounds = runs.iter().flat_map(|run| &run.phases).flat_map(|phase| &phase.bounds);
    let names = bounds.filter_map(|bound| bound.bound.split(' ').next());
    let own: BTreeSet<&str> = names.filter(|name| !COMMON_FIGURES.contains(name)).collect();
    let own = own.iter().filter(|_| own.len() <= MOST_OWN).map(|name| Column::Own(name));
    let all = own.chain(COLUMNS.iter().map(Column::Common));
    all.filter(|column| runs.iter().any(|run| column.of(run).is_some())).collect()
}

/// More figures of layers would make the table too wide.
const MOST_OWN: usize = 3;

/// The figures in [`COLUMNS`].
const COMMON_FIGURES: &[&str] =
    &["heard", "p50_ms", "p99_ms", "copies", "hops", "components", "links"];

/// In the order of the table.
const COLUMNS: &[Common] = &[
    column("heard", |run| run.figure("heard"), numbers::share),
    column("p50", |run| run.figure("p50_ms"), millis),
    column("p99", |run| run.figure("p99_ms"), millis),
    column("copies", |run| run.figure("copies"), numbers::plain),
    column("hops", |run| run.figure("hops"), numbers::plain),
    column("parts", |run| run.figure("components"), numbers::plain),
    column("links", |run| run.figure("links"), numbers::plain),
    column("events/s", events_per_second, |rate| numbers::with_unit(rate, "")),
    column("memory/node", |run| run.speed.bytes_per_node.map(|bytes| bytes as f64), bytes),
];

const fn column(
    heading: &'static str,
    of: fn(&Outcome) -> Option<f64>,
    write: fn(f64) -> String,
) -> Common {
    Common { heading, of, write }
}

/// Formats a figure with the unit at the end of its name.
pub(super) fn write(name: &str, figure: f64) -> String {
    match name.rsplit('_').next() {
        Some(unit @ ("s" | "ms" | "bytes")) => numbers::with_unit(figure, unit),
        _ => numbers::with_unit(figure, ""),
    }
}

fn millis(figure: f64) -> String {
    numbers::with_unit(figure, "ms")
}

fn bytes(figure: f64) -> String {
    numbers::with_unit(figure, "bytes")
}

fn events_per_second(run: &Outcome) -> Option<f64> {
    let rate = run.speed.deliveries_per_second();
    (rate > 0.0).then_some(rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_is_written_with_the_unit_of_its_name() {
        let texts = [
            write("one_again_s", 75.0),
            write("p99_ms", 75.0),
            write("queue_bytes", 2048.0),
            write("heard", 0.9995),
            write("links", 7.456),
        ];
        assert_eq!(texts, ["75 s", "75 ms", "2 KiB", "0.9995", "7.456"]);
    }
}
