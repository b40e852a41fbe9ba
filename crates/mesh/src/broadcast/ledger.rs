//! The one rule for loss: a number that exists, and whose broadcast does not arrive, is missed.
//!
//! A node learns that a number exists from a later broadcast of its series, or from a peer's [`Head`]. It
//! expects all that were written since it has joined. Ids, not numbers, tell copies from new broadcasts for as
//! long as the node remembers them, so a lie about a number only causes a false report.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rs2p_base::Time;

use super::number::{Mark, Number, Series, mix};

/// A gap is missed when nothing has arrived of it for so long.
const PATIENCE: Duration = Duration::from_secs(4);
/// The patience while peers offer broadcasts that this node lacks.
const PATIENCE_WHILE_FETCHING: Duration = Duration::from_secs(10);
/// A peer's word about a later time does not count, so that a lie soon yields to the truth.
const AHEAD: Duration = Duration::from_secs(60);
/// Beyond so many series, the quarter with the oldest last broadcasts is forgotten.
pub(super) const MAX_SERIES: usize = 16_384;
/// Beyond so many gaps, a new one is missed at once.
const MAX_GAPS: usize = 65_536;
/// A summary has one hash for so many series.
pub(super) const SERIES_PER_HASH: usize = 16;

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

#[derive(Debug)]
struct Known {
    first: Mark,
    last: Mark,
    /// That of the ledger when `last` changed.
    version: u64,
}

/// The times by which a node judges a number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// By the node's clock.
    pub(super) now: Time,
    /// The network time.
    pub(super) network: Time,
    /// The network time at which the node had its first peer.
    pub(super) joined: Time,
}

impl Ledger {
    /// A broadcast has arrived for the first time, or was sent by this node.
    pub(super) fn on_arrived(&mut self, times: Times, number: Number) {
        let Number { series, mark, .. } = number;
        if let Some(known) = self.series.get_mut(&series)
            && known.last.number + 1 == mark.number
        {
            self.version += 1;
            (known.last, known.version) = (mark, self.version);
            return;
        }
        self.on_dropped(times, number);
        if self.close(series, mark.number..mark.number + 1) > 0
            && let Some((below, since)) = self.awaited.get_mut(&series)
            && mark.number < *below
        {
            *since = times.now;
        }
    }

    /// A broadcast exists, but this node has not taken it.
    pub(super) fn on_dropped(&mut self, times: Times, number: Number) {
        let Number { series, mark, .. } = number;
        let is_future = |mark: Mark| mark.written > times.network + AHEAD;
        let is_refuted = |last: Mark| {
            mark.number <= last.number
                && (mark.written > last.written || is_future(last) && !is_future(mark))
        };
        if self.series.get(&series).is_some_and(|known| is_refuted(known.last)) {
            self.forget(series);
        }
        for mark in number.previous().into_iter().chain([mark]) {
            self.learn(times, series, mark);
        }
    }

    /// Takes a peer's word. Returns whether it is news that no broadcast or report of this node will pass on.
    pub(super) fn on_head(&mut self, times: Times, Head { series, first, last }: Head) -> bool {
        let order = |mark: Mark| (mark.written, mark.number);
        let is_news = match self.series.get(&series).map(|known| known.last) {
            _ if last.written > times.network + AHEAD || first.number > last.number => {
                return false;
            }
            None if last.written < self.forgotten => return false,
            None => true,
            Some(known) if order(last) <= order(known) => false,
            Some(known) if last.number > known.number => true,
            // A later broadcast with no higher number: what this node has believed was a lie.
            Some(_) => {
                self.forget(series);
                true
            }
        };
        if is_news {
            self.learn(times, series, last);
        }
        if self.series.get(&series).is_some_and(|known| first.number < known.first.number) {
            self.learn(times, series, first);
        }
        is_news && last.written < times.joined
    }

    /// Whether a broadcast has certainly not arrived.
    pub(super) fn lacks(&self, Number { series, mark, .. }: Number) -> bool {
        self.series.get(&series).is_some_and(|known| mark.number > known.last.number)
            || self.last_gap(series, &(mark.number..mark.number + 1)).is_some()
    }

    /// Whether a broadcast has arrived, or was given up.
    pub(super) fn has_had(&self, number: Number) -> bool {
        let Mark { number: place, written } = number.mark;
        let covers = |it: &Known| it.first.number <= place && written <= it.last.written;
        self.series.get(&number.series).is_some_and(covers) && !self.lacks(number)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// Whether anything is awaited, or has to be reported.
    pub(super) fn has_gaps(&self) -> bool {
        !self.gaps.is_empty() || self.missed > 0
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
    fn learn(&mut self, times: Times, series: Series, mark: Mark) {
        let since = times.joined.max(self.forgotten);
        let is_expected = mark.written >= since;
        self.version += 1;
        let added = match self.series.get_mut(&series) {
            Some(known) if mark.number > known.last.number => {
                known.version = self.version;
                std::mem::replace(&mut known.last, mark).number + 1..mark.number + 1
            }
            // Between an unexpected broadcast and an expected one, it is open which ones to expect.
            Some(known)
                if mark.number < known.first.number
                    && (is_expected || known.first.written < since) =>
            {
                mark.number..std::mem::replace(&mut known.first, mark).number
            }
            Some(_) => 0..0,
            None => {
                self.make_room(times);
                let known = Known { first: mark, last: mark, version: self.version };
                self.series.insert(series, known);
                mark.number..mark.number + 1
            }
        };
        if !is_expected {
            self.close(series, 0..mark.number + 1);
        } else if !added.is_empty() {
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

    fn forget(&mut self, series: Series) {
        self.give_up(series, ALL);
        self.series.remove(&series);
    }

    fn make_room(&mut self, times: Times) {
        if self.series.len() < MAX_SERIES {
            return;
        }
        // Series from the future go first, and say nothing about the past.
        let end = |it: &Known| Some(it.last.written).filter(|at| *at <= times.network + AHEAD);
        let mut ends = Vec::from_iter(self.series.iter().map(|(series, it)| (end(it), *series)));
        ends.sort_unstable();
        for (end, series) in ends.into_iter().take(MAX_SERIES / 4) {
            self.forgotten = self.forgotten.max(end.unwrap_or_default() + Duration::from_millis(1));
            self.forget(series);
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
