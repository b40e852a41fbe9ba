//! Gives the writes of an overlay and its entries that are dated in the future today's date.

use super::Store;
use super::arrivals::Origin;
use crate::context::{Cx, clock, now};
use crate::merge_rule::{outlasts, resolve};
use crate::record::entry::Entry;
use crate::record::{Choice, Record, Touch};
use crate::source::Source;
use crate::stamp::Tick;
use crate::version::{Kind, Lease, Version, Write};

/// What becomes of the rank of misdated writes of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    /// They still beat what they have replaced.
    Kept,
    /// Every other write replaces them. Dropping them would lose the entries that they have taken out of the base.
    Lowest,
}

/// By how many seconds two nodes can disagree on when a misdated write was made. They know the age and the time of the
/// network only in whole seconds.
const UNCERTAINTY: u64 = 3;

/// The tick of a write that beats this one by as little as possible.
fn above(tick: Tick) -> Tick {
    tick.of_next_write(Tick::ZERO)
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
            |version: &&Version| held.is_none_or(|held| held.versions().all(|old| old != *version));
        for version in record.versions().filter(is_new).chain(entries.map(|entry| &entry.version)) {
            self.arrivals.note(version.time, cx.now().as_secs());
        }
    }

    /// The second in whose ticks a misdated write ranks. `None`: it need not beat any write.
    fn second_of_rank(&self, version: &Version, clock: u64) -> Option<u64> {
        let credible = self.latest(clock);
        let restored = self.dates.latest_restored(credible);
        let origin = self.arrivals.origin(version.time, credible);
        // The node's file can be a backup, so the write may have been redated before, and replaced since. It must
        // not beat its successors then. So it only beats what its author had seen.
        if self.dates.is_restored(version.time, origin.is_some()) {
            return Some(restored?.saturating_add(1).min(clock));
        }
        // Another node with a wrong clock can have replaced the write, and redates its own one in turn. The two stay
        // in order if both rank in the second in which they were really made.
        let Some(Origin { age, seen }) = origin else { return Some(clock) };
        // What it has replaced can be credible, and still ahead of the clock.
        let latest = if seen < credible { seen.max(clock) } else { clock };
        let seen = seen.max(restored.unwrap_or(0));
        let made = clock.saturating_sub(age).max(seen.saturating_add(1)).min(latest);
        let follows_misdated = version.seen.is_some_and(|seen| seen.tick.second() > credible);
        Some(if follows_misdated { made + UNCERTAINTY } else { made })
    }

    /// The highest tick that a misdated write keeps.
    pub(crate) fn highest_kept(&self, version: &Version, clock: u64) -> Tick {
        match self.second_of_rank(version, clock) {
            Some(second) => Tick::at_second(second + 1),
            None => above(self.forgotten.min(Tick::at_second(clock + 1))),
        }
    }

    /// The stamp of a misdated write, as a write of this node with at most this tick.
    pub(crate) fn redated(&mut self, cx: &mut Cx<'_>, version: &Version, highest: Tick) -> Version {
        let me = self.me(cx);
        let is_leased = version.owner == me && version.lease != Lease::Released;
        let lease = if is_leased { version.lease } else { version.lease.shortest() };
        Write { owner: me, now: now(cx), time: clock(cx), lease }.redated(version, highest)
    }

    pub(crate) fn redate_overlay(&mut self, cx: &mut Cx<'_>, key: &[u8], rank: Rank) {
        let Some(held) = self.table.get(key) else { return };
        let Some(before) = held.overlay.clone() else { return };
        let time = clock(cx);
        let is_lost =
            |(_, entry): Entry| entry.is_expired() && self.is_version_ahead(&entry.version, time);
        if held.live().is_none() && rank == Rank::Kept && self.table.entries_of(key).any(is_lost) {
            // The map has expired after these entries were set. A new date would bring it back without them.
            let mut version =
                self.redated(cx, &held.version, self.highest_kept(&held.version, time));
            version.stamp.tick =
                version.tick().max(above(held.base_tick().min(Tick::at_second(time + 1))));
            let mut deletion = Record::new(None, Version { ttl: 0, ..version }, Source::OWN);
            self.sign(cx, key, &mut deletion);
            self.has_unsent = true;
            return self.put(cx, key, deletion);
        }
        let highest = |store: &Self, version: &Version| match rank {
            Rank::Lowest if !store.is_own(version) => Tick::ZERO,
            _ => store.highest_kept(version, time),
        };
        let mut base = before.base.clone();
        if let Some(base) = &mut base
            && self.is_version_ahead(&base.record.version, time)
        {
            let Record { value, version, .. } = &base.record;
            let version = self.redated(cx, version, highest(self, version));
            let ttl = if value.is_some() { version.ttl } else { 0 };
            base.record = Record::new(value.clone(), Version { ttl, ..version }, Source::OWN);
            if !base.is_shrunk {
                self.sign(cx, key, &mut base.record);
            }
        }
        let base_tick = base.as_ref().map_or(Tick::ZERO, |base| base.record.version.tick());

        let mut entries = Vec::from_iter(self.table.entries_of(key));
        let mut top = base_tick;
        entries.retain_mut(|(key, entry)| {
            let is_ahead = self.is_version_ahead(&entry.version, time);
            if is_ahead {
                let highest = above(highest(self, &entry.version).max(base_tick));
                let version = self.redated(cx, &entry.version, highest);
                *entry = Record::new(entry.value.take(), version, Source::OWN);
                self.sign(cx, key, entry);
            }
            top = top.max(entry.version.tick());
            is_ahead
        });

        let mut overlay = before.with_touches(|touch| {
            let is_rebased = touch.follows == Some(before.base_tick());
            let follows = if is_rebased { Some(base_tick) } else { touch.follows };
            if follows == touch.follows && !self.is_version_ahead(&touch.version, time) {
                return touch.clone();
            }
            let own_tick = above(highest(self, &touch.version).max(base_tick));
            // The last write may not rank below an entry.
            let highest = if before.has_deltas() { top.max(own_tick) } else { base_tick };
            let second = self.second_of_rank(&touch.version, time).unwrap_or(0);
            let choice = touch.choice.map(|Choice { tick, since }| Choice {
                tick: tick.min(Tick::at_second(second + 1)),
                // Only the wrong clock has ended those entries.
                since: if since > time { 0 } else { since },
            });
            let mut version = self.redated(cx, &touch.version, highest);
            if version.tick() > own_tick {
                // It shares this tick with a later delta, and has to lose against that.
                version.kind = Kind::Lifted;
            }
            self.sign_touch(cx, key, Touch::new(version, follows, choice))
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
        let joined = resolve(&self.table, key, None, (overlay, entries), time, Source::OWN);
        self.has_unsent = true;
        self.put(cx, key, joined);
    }
}
