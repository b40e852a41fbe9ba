//! One chart for each run, at the top of the page.

use std::fmt::{self, Display};

use super::escape::Escaped;
use super::number::grouped;
use super::overview::Verdict;
use super::page::Entry;
use super::series::Line;
use super::timeline::Timeline;
use crate::scenario::outcome::Series;

/// A card for each run that has a section.
pub(super) struct Gallery<'a>(pub(super) &'a [Entry<'a>]);

impl Display for Gallery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "<p class=\"note\">Charts show virtual time. Shaded bands are phases, and numbered \
             bars are faults. Each name links to all charts and figures of the run.</p>\n\
             <div class=\"plots gallery\">\n",
        )?;
        self.0.iter().try_for_each(|entry| card(f, entry))?;
        f.write_str("</div>\n")
    }
}

fn card(f: &mut fmt::Formatter<'_>, entry: &Entry<'_>) -> fmt::Result {
    let Entry { outcome, glossary, section: Some(section) } = entry else { return Ok(()) };
    writeln!(
        f,
        "<article>\n<h2><a href=\"#{section}\">{}</a> {}</h2>\n\
         <p class=\"note\">{} nodes, seed {}. {}</p>",
        Escaped(&outcome.scenario),
        Verdict(outcome.passed()),
        grouped(f64::from(outcome.nodes)),
        outcome.seed,
        Escaped(&outcome.about),
    )?;
    if let Some(failure) = outcome.failures.first() {
        writeln!(f, "<p class=\"why\">{}: {}</p>", Escaped(&failure.rule), Escaped(&failure.seen))?;
    }
    let charts = glossary.charts(outcome);
    // The start of a run changes every series: what follows shows the effect of the faults.
    let since = outcome.phases.iter().flat_map(|phase| &phase.faults).map(|fault| fault.from);
    let since = since.reduce(f64::min).unwrap_or(0.0);
    if let Some(series) = charts.iter().find(|it| changes(it, since)).or(charts.first()) {
        let (timeline, id) = (Timeline::of(outcome), format!("{section}-lead"));
        write!(f, "{}", Line { series, timeline: &timeline, id: &id })?;
    }
    f.write_str("</article>\n")
}

fn changes(series: &Series, since: f64) -> bool {
    let mut steps = series.points.windows(2);
    steps.any(|step| step[1].0 >= since && step[0].1.total_cmp(&step[1].1).is_ne())
}
