//! Figures in words, with their units.

use super::number::{humane, percent, plain};
use crate::scenario::catalog::LayerEntry;
use crate::scenario::figure_info;
use crate::scenario::outcome::{Outcome, Series};

/// The descriptions of the figures of one layer.
#[derive(Clone, Copy)]
pub(super) struct Glossary<'a>(Option<&'a LayerEntry>);

/// The name and the unit of a figure.
#[derive(Clone, Copy)]
pub(super) struct Term<'a> {
    pub(super) words: &'a str,
    unit: &'a str,
}

impl<'a> Glossary<'a> {
    /// The glossary for a run. Without its layer, it has the figures that all layers share.
    pub(super) fn of(layers: &'a [LayerEntry], outcome: &Outcome) -> Self {
        Self(layers.iter().find(|layer| layer.name == outcome.layer))
    }

    /// A figure without a description has the text of the vocabulary, and the unit of its suffix.
    pub(super) fn term(self, key: &'a str) -> Term<'a> {
        let described = self.0.map_or_else(|| figure_info::common(key), |layer| layer.figure(key));
        if let Some(info) = described {
            return Term { words: info.words, unit: info.unit };
        }
        let mut vocabulary = self.0.into_iter().flat_map(|layer| layer.vocabulary.figures);
        let words = vocabulary.find(|(name, _)| *name == key).map_or(key, |(_, words)| words);
        let suffix = key.rsplit_once('_').map(|(_, suffix)| suffix);
        Term { words, unit: suffix.filter(|it| ["s", "ms", "bytes"].contains(it)).unwrap_or("") }
    }

    /// The series of a run, with words for their names. Those that describe the protocol come first.
    pub(super) fn charts(self, outcome: &'a Outcome) -> Vec<Series> {
        let own = self.0.map_or(&[][..], |layer| layer.figures);
        let rank = |series: &&Series| match series.name.as_str() {
            "components" => own.len() + 1,
            name if figure_info::common(name).is_some() => own.len() + 2,
            name => own.iter().position(|it| it.key == name).unwrap_or(own.len()),
        };
        let mut all: Vec<&Series> = outcome.series.iter().collect();
        all.sort_by_key(rank);
        let worded = all.into_iter().map(|series| {
            let Term { words, unit } = self.term(&series.name);
            let unit = match series.unit.as_str() {
                "" => unit.to_owned(),
                "/s" => format!("{unit}/s"),
                other => other.to_owned(),
            };
            Series { name: words.to_owned(), unit, points: series.points.clone() }
        });
        worded.collect()
    }
}

impl Term<'_> {
    /// A value with the unit: `99.9 %`, `1.2 s`, `3 keys`.
    pub(super) fn write(self, value: f64) -> String {
        match self.unit {
            "" => plain(value),
            "share" => percent(value),
            "s" | "ms" | "B" | "B/s" | "bytes" => humane(value, self.unit),
            unit => {
                let number = plain(value);
                let singular = unit.strip_suffix('s').filter(|_| number == "1");
                let unit = singular.filter(|_| !unit.contains('/')).unwrap_or(unit);
                format!("{number}\u{a0}{unit}")
            }
        }
    }

    /// The condition of a bound such as `heard >= 0.999`: `at least 99.9 %`.
    pub(super) fn condition(self, bound: &str) -> Option<String> {
        let mut words = bound.split(' ').skip(1);
        let relation = match words.next()? {
            ">=" => "at least ",
            "<=" => "at most ",
            _ => "",
        };
        Some(format!("{relation}{}", self.write(words.next()?.parse().ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_bounds_have_units() {
        let term = |key| Glossary(None).term(key);
        let texts = [
            term("largest").write(0.9995),
            term("components").write(1.0),
            term("components").write(2.0),
            term("unknown_ms").write(1500.0),
            term("unknown").write(0.5),
            term("one_again_s").condition("one_again_s <= 120").unwrap(),
        ];
        let texts = texts.map(|text| text.replace('\u{a0}', " "));
        assert_eq!(texts, ["99.95 %", "1 part", "2 parts", "1.5 s", "0.5", "at most 120 s"]);
    }
}
