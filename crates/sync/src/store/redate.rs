//! Gives the writes of an overlay and its entries that are dated in the future today's date.

use super::Store;
use super::arrivals::Origin;
use crate::context::{Cx, clock};
use crate::merge_rule::{outlasts, resolve};
use crate::record::entry::Entry;
use crate::record::{Choice, Record, Touch};
use crate::source::Source;
use crate::stamp::{Lease, Stamp, Write, ceiling};

/// What becomes of the rank of misdated writes of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    /// They still beat what they have replaced.
    Kept,
    /// Every other write replaces them. Dropping them would lose the entries that they have taken out of the base.
    Lowest,
}

impl Store {
    /// Notes the dates of the writes that are new in a record, and of its changed entries. Any can prove misdated.
    pub(super) fn note_arrivals<'a>(
        &mut self,
        cx: &Cx<'_>,
        held: Option<&Record>,
        record: &'a Record,
        entries: impl Iterator<Item = &'a Record>,
    ) {
        let is_new =
            |stamp: &&Stamp| held.is_none_or(|held| held.stamps().all(|old| old != *stamp));
        for stamp in record.stamps().filter(is_new).chain(entries.map(|entry| &entry.stamp)) {
            self.arrivals.note(stamp.time, cx.now().as_secs());
        }
    }

    /// The second in whose terms a misdated write ranks. `None`: it need not beat any write.
    fn second_of_rank(&self, stamp: &Stamp, clock: u64) -> Option<u64> {
        let credible = self.latest(clock);
        let restored = self.dates.latest_restored(credible);
        // The node's file can be a backup, so the write may have been redated before, and replaced since. It must
        // not beat its successors then. So it only beats what its author had seen.
        if self.dates.is_restored(stamp.time) {
            return Some(restored?.saturating_add(1).min(clock));
        }
        // Another node with a wrong clock can have replaced the write, and redates its own one in turn. The two stay
        // in order if both rank in the second in which they were really made.
        let Some(Origin { age, seen }) = self.arrivals.origin(stamp.time, credible) else {
            return Some(clock);
        };
        let seen = seen.max(restored.unwrap_or(0));
        Some(clock.saturating_sub(age).max(seen.saturating_add(1)).min(clock))
    }

    /// The highest term that a misdated write keeps.
    pub(crate) fn highest_kept(&self, stamp: &Stamp, clock: u64) -> u64 {
        let leasing = self.config.leasing;
        match self.second_of_rank(stamp, clock) {
            Some(second) => ceiling(second, leasing),
            None => self.forgotten.min(ceiling(clock, leasing)) + 1,
        }
    }

    /// The stamp of a misdated write, as a write of this node with at most this term.
    pub(crate) fn redated(&mut self, cx: &mut Cx<'_>, stamp: &Stamp, highest: u64) -> Stamp {
        let me = self.me(cx);
        let is_leased = stamp.owner == me && stamp.to_lease() != Lease::Released;
        let lease = if is_leased { stamp.lease } else { stamp.lease.min(1) };
        Write { owner: &me, time: clock(cx), lease, ttl: stamp.ttl }.redated(stamp, highest)
    }

    pub(crate) fn redate_overlay(&mut self, cx: &mut Cx<'_>, key: &[u8], rank: Rank) {
        let Some(held) = self.table.get(key) else { return };
        let Some(before) = held.overlay.clone() else { return };
        let time = clock(cx);
        let is_lost =
            |(_, entry): Entry| entry.is_expired() && self.is_stamp_ahead(&entry.stamp, time);
        if held.live().is_none() && rank == Rank::Kept && self.table.entries_of(key).any(is_lost) {
            // The map has expired after these entries were set. A new date would bring it back without them.
            let stamp = self.redated(cx, &held.stamp, self.highest_kept(&held.stamp, time));
            let term = stamp.term.max(held.base_term().min(ceiling(time, self.config.leasing)) + 1);
            let mut deletion = Record::new(None, Stamp { term, ttl: 0, ..stamp }, Source::OWN);
            self.sign(cx, key, &mut deletion);
            self.has_unsent = true;
            return self.put(cx, key, deletion);
        }
        let highest = |store: &Self, stamp: &Stamp| match rank {
            Rank::Lowest if !store.is_own(stamp) => 0,
            _ => store.highest_kept(stamp, time),
        };
        let mut base = before.base.clone();
        if let Some(base) = &mut base
            && self.is_stamp_ahead(&base.record.stamp, time)
        {
            let Record { value, stamp, .. } = &base.record;
            let stamp = self.redated(cx, stamp, highest(self, stamp));
            let ttl = if value.is_some() { stamp.ttl } else { 0 };
            base.record = Record::new(value.clone(), Stamp { ttl, ..stamp }, Source::OWN);
            if base.original.is_none() {
                self.sign(cx, key, &mut base.record);
            }
        }
        let base_term = base.as_ref().map_or(0, |base| base.record.stamp.term);

        let mut entries = Vec::from_iter(self.table.entries_of(key));
        let mut top = base_term;
        entries.retain_mut(|(key, entry)| {
            let is_ahead = self.is_stamp_ahead(&entry.stamp, time);
            if is_ahead {
                let highest = highest(self, &entry.stamp).max(base_term) + 1;
                let stamp = self.redated(cx, &entry.stamp, highest);
                *entry = Record::new(entry.value.take(), stamp, Source::OWN);
                self.sign(cx, key, entry);
            }
            top = top.max(entry.stamp.term);
            is_ahead
        });

        let mut overlay = before.with_touches(|touch| {
            let is_rebased = touch.follows == Some(before.base_term());
            let follows = if is_rebased { Some(base_term) } else { touch.follows };
            if follows == touch.follows && !self.is_stamp_ahead(&touch.stamp, time) {
                return touch.clone();
            }
            let own_term = highest(self, &touch.stamp).max(base_term) + 1;
            // The last write may not rank below an entry.
            let highest = if before.has_deltas() { top.max(own_term) } else { base_term };
            let second = self.second_of_rank(&touch.stamp, time).unwrap_or(0);
            let choice = touch.choice.map(|Choice { term, since }| Choice {
                term: term.min(Choice::first_term(second + 1)),
                // Only the wrong clock has ended those entries.
                since: if since > time { 0 } else { since },
            });
            let mut stamp = self.redated(cx, &touch.stamp, highest);
            if stamp.term > own_term {
                // It shares this term with a later delta, and the higher start makes it lose against that.
                stamp.start = stamp.time;
            }
            self.sign_touch(cx, key, Touch::new(stamp, follows, choice))
        });
        if let Some(base) = base.as_ref().filter(|base| !outlasts(&overlay.last, &base.record)) {
            // The value had expired, and is a deletion now, which has neither a lease nor an expiry.
            self.has_unsent = true;
            return self.put(cx, key, base.record.clone());
        }
        overlay.base = base;
        // They would beat their new forms.
        for (key, _) in entries.iter() {
            self.remove(key);
        }
        let joined = resolve(&mut self.table, key, None, (overlay, entries), time, Source::OWN);
        self.has_unsent = true;
        self.put(cx, key, joined);
    }
}
