//! The report: one self-contained HTML file.
//!
//! Each part of the page is a type that displays itself as HTML, so that only [`Escaped`] text and
//! numbers ever stand between its tags.
//!
//! [`Escaped`]: escape::Escaped

mod axis;
mod cdf;
mod escape;
mod faults;
mod figure;
mod gallery;
mod glossary;
mod graph;
pub(crate) mod number;
mod overview;
mod page;
mod phases;
mod run;
mod series;
#[cfg(test)]
mod tests;
mod thin;
mod timeline;

use crate::scenario::catalog::LayerEntry;
use crate::scenario::outcome::Outcome;

/// Renders a report of runs: charts, bounds, figures, and the final network of each.
///
/// The page has no scripts and no external links, and equal outcomes give equal pages. Of more than
/// twelve runs, it details only those that failed and the first of each scenario.
///
/// A layer's own figures appear by their keys. The report of a catalog
/// names them in words.
#[must_use]
pub fn html(outcomes: &[Outcome]) -> String {
    html_with(&[], outcomes)
}

pub(crate) fn html_with(layers: &[LayerEntry], outcomes: &[Outcome]) -> String {
    page::Page::of(layers, outcomes).to_string()
}
