//! Numbers decide: a broadcast whose number has arrived is a copy, and a number that exists and does not arrive is
//! missed. A node learns that a number exists from a later broadcast of its series, or from a peer's [`Head`].
//!
//! Heads are unverified, so a date can refute one. Dates also order the series when some have to be forgotten.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rs2p_base::Time;

use super::number::{Mark, Number, Series, mix};

/// A gap is missed when nothing has arrived of it for so long.
const PATIENCE: Duration = Duration::from_secs(4);
/// A gap that is younger is more often a broadcast that was overtaken.
const OVERTAKEN: Duration = Duration::from_millis(500);
/// The patience while peers offer broadcasts that this node lacks.
const PATIENCE_WHILE_FETCHING: Duration = Duration::from_secs(10);
/// A broadcast is current if its date differs from the network time by no more.
const CURRENT: Duration = Duration::from_secs(60);
/// Beyond so many series, the quarter with the oldest last broadcasts is forgotten.
pub(super) const MAX_SERIES: usize = 16_384;
/// Beyond so many gaps, a new one is missed at once.
const MAX_GAPS: usize = 65_536;
/// A summary has one hash for so many series.
pub(super) const SERIES_PER_HASH: usize = 16;
/// The summary of an empty ledger.
pub(super) const NOTHING: [u64; 1] = [0];

/// What a node knows of all series.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    series: BTreeMap<Series, Known>,
    /// The numbers that are expected and lacking: from the key's up to, but without, the value.
    gaps: BTreeMap<(Series, u64), u64>,
    /// For each series with gaps: the numbers below this one have been awaited since this time.
    awaited: BTreeMap<Series, (u64, Time)>,
    /// Broadcasts that are given up, and not reported yet.
    missed: u64,
    /// Counts the changes of `series`.
    version: u64,
    /// Series that ended before this time may have been forgotten.
    forgotten: Time,
}

/// The first and the last broadcast of a series that a node knows of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) series: Series,
    pub(super) first: Mark,
    pub(super) last: Mark,
}

#[derive(Debug, Default)]
struct Known {
    /// Only nodes of 0.1.3 read it.
    first: Mark,
    last: Mark,
    /// The latest arrival. Numbers up to it are copies unless they are in a gap.
    taken: Mark,
    /// From the first arrival on: see [`Number::author`].
    author: Option<u64>,
    has_met_a_lie: bool,
    /// That of the ledger when `last` changed.
    version: u64,
}

impl Known {
    /// Whether a broadcast is newer than the last one although its number is not higher.
    fn is_refuted_by(&self, mark: Mark, network: Time) -> bool {
        let is_current = mark.written + CURRENT >= network && mark.written <= network + CURRENT;
        let is_newer =
            mark.written > self.last.written || is_current && self.last.written > network + CURRENT;
        is_newer && mark.number <= self.last.number && mark.written > self.taken.written
    }
}

/// The time of the node's clock, and the network time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) now: Time,
    pub(super) network: Time,
}

impl Ledger {
    /// Whether a broadcast has arrived, was given up, or is not expected. `None` if its number cannot tell.
    pub(super) fn is_copy(&self, times: Times, number: Number) -> Option<bool> {
        let Number { series, mark, author, .. } = number;
        let Some(known) = self.series.get(&series) else {
            return (mark.written >= self.forgotten).then_some(false);
        };
        let is_new = mark.number > known.taken.number
            || self.last_gap(series, &(mark.number..mark.number + 1)).is_some()
            || known.is_refuted_by(mark, times.network);
        known.author.is_none_or(|known| known == author).then_some(!is_new)
    }

    /// A broadcast that is not a copy has arrived, or was sent by this node.
    pub(super) fn on_arrived(&mut self, times: Times, Number { series, mark, author, .. }: Number) {
        match self.series.get_mut(&series) {
            Some(known) if known.last.number + 1 == mark.number => {
                self.version += 1;
                (known.last, known.version) = (mark, self.version);
            }
            Some(known) if known.is_refuted_by(mark, times.network) => {
                known.taken.number = known.taken.number.min(mark.number.saturating_sub(1));
                (known.last, known.has_met_a_lie) = (known.taken, true);
                self.give_up(series, ALL);
                self.learn(times, series, mark);
            }
            _ => self.learn(times, series, mark),
        }
        if self.close(series, mark.number..mark.number + 1) > 0
            && let Some((below, since)) = self.awaited.get_mut(&series)
            && mark.number < *below
        {
            *since = times.now;
        }
        if let Some(known) = self.series.get_mut(&series) {
            known.author = Some(author);
            if mark.number > known.taken.number {
                known.taken = mark;
            }
        }
    }

    /// Takes a peer's word.
    pub(super) fn on_head(&mut self, times: Times, Head { series, first, last }: Head) {
        // A lie would return from each peer that still believes it.
        let is_credible = match self.series.get(&series) {
            Some(known) if known.has_met_a_lie && last.written > times.network + CURRENT => false,
            Some(known) => last.written >= known.last.written,
            None => last.written >= self.forgotten,
        };
        if is_credible && first.number <= last.number {
            self.learn(times, series, last);
            self.learn(times, series, first);
        }
    }

    /// The numbers of a series up to this one precede the node's start.
    pub(super) fn expect_above(&mut self, series: Series, number: u64) {
        self.close(series, 0..number + 1);
        if let Some(known) = self.series.get_mut(&series) {
            known.taken.number = known.taken.number.max(number.min(known.last.number));
        }
    }

    pub(super) fn knows(&self, series: Series) -> bool {
        self.series.contains_key(&series)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// Whether anything is awaited, or has to be reported.
    pub(super) fn has_gaps(&self) -> bool {
        !self.gaps.is_empty() || self.missed > 0
    }

    pub(super) fn has_lasting_gap(&self, now: Time) -> bool {
        self.awaited.values().any(|(_, since)| now.since(*since) >= OVERTAKEN)
    }

    /// Gives up the gaps that have been awaited in vain, and returns how many broadcasts are missed.
    pub(super) fn take_missed(&mut self, now: Time, is_fetching: bool) -> u64 {
        let patience = if is_fetching { PATIENCE_WHILE_FETCHING } else { PATIENCE };
        let due = self.awaited.iter().filter(|(_, (_, since))| now.since(*since) >= patience);
        for (series, below) in Vec::from_iter(due.map(|(series, (below, _))| (*series, *below))) {
            self.give_up(series, 0..below);
            if let Some(rest) = self.last_gap(series, &ALL) {
                self.awaited.insert(series, (rest.end, now));
            }
        }
        std::mem::take(&mut self.missed)
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// The series that have grown since the ledger had this version.
    pub(super) fn heads_since(&self, version: u64) -> impl Iterator<Item = Head> {
        let newer = self.series.iter().filter(move |(_, known)| known.version > version);
        newer.map(|(series, known)| Head { series: *series, first: known.first, last: known.last })
    }

    /// Hashes of the last numbers, from which a peer finds the heads that can differ. There is at least one.
    pub(super) fn summary(&self) -> Vec<u64> {
        self.hashes(self.series.len().div_ceil(SERIES_PER_HASH).max(1))
    }

    /// The heads that the sender of a summary may lack.
    pub(super) fn heads_unlike(&self, summary: &[u64]) -> Vec<Head> {
        let own = self.hashes(summary.len());
        let differs = |head: &Head| {
            let place = place(head.series, own.len());
            own[place] != summary[place]
        };
        self.heads_since(0).filter(differs).collect()
    }

    fn hashes(&self, count: usize) -> Vec<u64> {
        let mut hashes = vec![0; count];
        for (series, known) in &self.series {
            hashes[place(*series, count)] ^= mix(mix(series.0, known.last.number), series.0);
        }
        hashes
    }

    /// Extends a series to a broadcast that exists, and expects what that adds.
    pub(super) fn learn(&mut self, times: Times, series: Series, mark: Mark) {
        if !self.knows(series) {
            self.make_room(times);
        }
        let known = self.series.entry(series).or_insert(Known { first: mark, ..Known::default() });
        if mark.number < known.first.number {
            known.first = mark;
        }
        if mark.number > known.last.number {
            let added = known.last.number + 1..mark.number + 1;
            self.version += 1;
            (known.last, known.version) = (mark, self.version);
            self.awaited.entry(series).or_insert((added.end, times.now));
            self.open(series, added);
        }
    }

    fn open(&mut self, series: Series, gap: Range<u64>) {
        if self.gaps.len() < MAX_GAPS {
            self.gaps.insert((series, gap.start), gap.end);
        } else {
            self.missed = self.missed.saturating_add(gap.end - gap.start);
        }
    }

    /// No longer awaits these numbers. Returns how many of them were lacking.
    fn close(&mut self, series: Series, numbers: Range<u64>) -> u64 {
        let mut count = 0;
        while let Some(gap) = self.last_gap(series, &numbers) {
            self.gaps.remove(&(series, gap.start));
            count += gap.end.min(numbers.end) - gap.start.max(numbers.start);
            let rests = [gap.start..numbers.start, numbers.end..gap.end];
            rests.into_iter().filter(|it| !it.is_empty()).for_each(|it| self.open(series, it));
        }
        if self.last_gap(series, &ALL).is_none() {
            self.awaited.remove(&series);
        }
        count
    }

    /// The last gap that contains any of these numbers.
    fn last_gap(&self, series: Series, numbers: &Range<u64>) -> Option<Range<u64>> {
        let ((_, start), end) = self.gaps.range((series, 0)..(series, numbers.end)).next_back()?;
        (*end > numbers.start).then_some(*start..*end)
    }

    fn give_up(&mut self, series: Series, numbers: Range<u64>) {
        let count = self.close(series, numbers);
        self.missed = self.missed.saturating_add(count);
    }

    fn make_room(&mut self, times: Times) {
        if self.series.len() < MAX_SERIES {
            return;
        }
        // Series from the future go first, and say nothing about the past.
        let end = |it: &Known| Some(it.last.written).filter(|at| *at <= times.network + CURRENT);
        let mut ends = Vec::from_iter(self.series.iter().map(|(series, it)| (end(it), *series)));
        ends.sort_unstable();
        for (end, series) in ends.into_iter().take(MAX_SERIES / 4) {
            self.forgotten = self.forgotten.max(end.unwrap_or_default() + Duration::from_millis(1));
            self.give_up(series, ALL);
            self.series.remove(&series);
        }
    }
}

const ALL: Range<u64> = 0..u64::MAX;

/// Which of so many hashes covers a series.
fn place(series: Series, count: usize) -> usize {
    (series.0 % count as u64) as usize
}

#[cfg(test)]
mod tests;
