//! Joins *whole maps* with maps that have entries.
//!
//! Stores of 0.1.3 and earlier hold the result of deltas as one record with a single stamp, and nodes pass such records
//! on. A whole map does not say which of its entries are new, so it is compared with the held map.

use rs2p_wire::{Element, RawValue};

use crate::context::{Cx, clock};
use crate::key::entry_key;
use crate::merge_rule::order_of_entries;
use crate::record::entry::{self, Change, Entry, entries_of, is_map};
use crate::record::{Base, Choice, Overlay, Record, Touch};
use crate::source::Source;
use crate::stamp::marks::{BASES, NO_BASE};
use crate::stamp::{Kind, Lease, Stamp};
use crate::store::{Store, Verdict};

/// For so many seconds, the author of a whole map may not have received a write.
const UNDER_WAY: u64 = 10;

/// Whether one of two records of a key is a whole map, so that they cannot simply be joined.
pub(crate) fn involves_whole_map(store: &Store, key: &[u8], new: &Record) -> bool {
    let is_whole = |record: &Record| record.base().is_some_and(Record::is_whole_map);
    store.table.get(key).is_some_and(|held| is_whole(&held) || is_whole(new))
}

/// Passes writes to the store, with entries in place of a whole map.
pub(crate) struct WholeMaps<'a> {
    pub(crate) store: &'a mut Store,
}

impl WholeMaps<'_> {
    /// As [`Store::adopt_with`], for records that [involve a whole map](involves_whole_map).
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        (new, entries): (Record, Vec<Entry>),
        is_proven: bool,
    ) -> Verdict {
        let (new, entries) = match self.store.check(cx, key, (new, entries), is_proven) {
            Ok(checked) => checked,
            Err(verdict) => return verdict,
        };
        let Some(held) = self.store.table.get(key) else { return Verdict::Lost };
        let sums_up = |whole: &Record, other: &Record| {
            whole.is_whole_map() && other.overlay.is_some() && whole.stamp.term > other.base_term()
        };
        if sums_up(&held, &new) {
            return self.replace_whole_map(cx, key, held, (new, entries));
        }
        if sums_up(&new, &held) {
            return self.translate(cx, key, &new);
        }
        let verdict = self.store.adopt_with(cx, key, (new.clone(), entries), true);
        if verdict != Verdict::Refused && self.unite(cx, key, &held, &new) == Verdict::Taken {
            return Verdict::Taken;
        }
        verdict
    }

    /// This node had a map only as a whole, and now gets the writes that it results from.
    fn replace_whole_map(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        whole: Record,
        writes: (Record, Vec<Entry>),
    ) -> Verdict {
        self.store.table.remove(key);
        self.store.journal.note(&key.into());
        let verdict = self.store.adopt_with(cx, key, writes, true);
        if verdict == Verdict::Taken {
            self.translate(cx, key, &whole);
        } else {
            self.store.table.insert(key.into(), whole);
        }
        verdict
    }

    /// Takes the changes from a whole map that is higher than the base of the held one.
    fn translate(&mut self, cx: &mut Cx<'_>, key: &[u8], whole: &Record) -> Verdict {
        let Some(held) = self.store.table.get(key) else { return Verdict::Lost };
        let is_later = whole.stamp.moment() > held.stamp.moment();
        let Some(map) = whole.live() else {
            return match is_later {
                true => self.store.adopt(cx, key, whole.clone(), true),
                false => Verdict::Lost,
            };
        };
        // A sibling has lost no entry, so one that it lacks is one that its author has not seen.
        let is_sibling = [NO_BASE, name_of(held.to_base(key).as_ref())].map(Some);
        let is_sibling = is_sibling.contains(&whole.stamp.base());
        let clock = clock(cx);
        let takes_from_base = match whole.stamp.is_borrowed() {
            _ if is_sibling => true,
            // A borrowed map has no write of its own.
            true => is_later,
            false => !held.base().is_some_and(|base| is_under_way(&base.stamp, clock)),
        };
        // A sibling has never seen the other entries, so their absence removes none.
        let replaced = if is_sibling { None } else { held.live() };
        let gone = replaced.into_iter().flat_map(entries_of);
        let gone: Vec<_> = gone.filter(|(name, _)| self.value_in(whole, name).is_none()).collect();
        let present = entries_of(map).map(|(name, value)| (name, Some(value)));
        let mut changes = Vec::new();
        for (name, value) in present.chain(gone.into_iter().map(|(name, _)| (name, None))) {
            let known = self.value_in(&held, &name);
            if known == value.as_ref().map(RawValue::canonical) {
                continue;
            }
            let counts = match self.store.table.get(&entry_key(key, &name)) {
                Some(entry) => {
                    // The author of the map has seen the entries that came from whole maps, unless it lacks one.
                    let can_cross = !entry.stamp.is_borrowed()
                        || (value.is_none() && !whole.stamp.is_borrowed());
                    is_later && !(can_cross && is_under_way(&entry.stamp, clock))
                }
                None => takes_from_base,
            };
            if counts {
                changes.push((name, value));
            }
        }
        if changes.is_empty() && !self.is_restamped(&held, whole) {
            return Verdict::Known;
        }
        let choice = self.choice_of(&held, whole);
        self.write(cx, key, whole, changes, choice)
    }

    /// If two bases are whole maps from concurrent deltas, the winner gets the entries that only the other one has.
    fn unite(&mut self, cx: &mut Cx<'_>, key: &[u8], held: &Record, new: &Record) -> Verdict {
        let (Some(own), Some(theirs)) = (held.to_base(key), new.to_base(key)) else {
            return Verdict::Lost;
        };
        let (one, two) = (&own.record, &theirs.record);
        // The date of a record that is ahead does not show that the other one cannot have replaced it.
        let needs_date = one.stamp.base() != two.stamp.base() && two.stamp.base() != Some(NO_BASE);
        let are_siblings = one.stamp.is_sibling(&two.stamp)
            && !(needs_date && self.store.is_ahead(held, clock(cx)))
            && one.live().zip(two.live()).is_some()
            && own.content() != theirs.content();
        if !are_siblings {
            return Verdict::Lost;
        }
        let winner = self.store.table.get(key).filter(|held| held.live().is_some_and(is_map));
        let Some(winner) = winner else { return Verdict::Lost };
        let has_won = winner.to_base(key).is_some_and(|base| base.content() == own.content());
        let loser = if has_won { two } else { held };
        let mut changes = Vec::new();
        for (name, value) in loser.live().into_iter().flat_map(entries_of) {
            let is_new = self.value_in(&winner, &name).is_none()
                && self.store.table.get(&entry_key(key, &name)).is_none();
            if is_new {
                changes.push((name, Some(value)));
            }
        }
        if changes.is_empty() {
            return Verdict::Lost;
        }
        self.write(cx, key, loser, changes, None)
    }

    /// Whether a whole map has a later write or lease than the held one. A map that its owner has signed starts lower by one.
    fn is_restamped(&self, held: &Record, whole: &Record) -> bool {
        let (own, theirs, signs) = (&held.stamp, &whole.stamp, self.store.signs);
        let is_taken_over = theirs.start.saturating_add(signs.into()) < own.start;
        let is_released = whole.is_released() && !held.is_released() && !signs;
        theirs.moment() > own.moment()
            || (theirs.term == own.term && (is_taken_over || is_released))
    }

    /// The expiry that a whole map has chosen or restarted, if any.
    fn choice_of(&self, held: &Record, whole: &Record) -> Option<Choice> {
        let stamp = &whole.stamp;
        let is_unaware = stamp.base() == Some(NO_BASE) && stamp.ttl == 0;
        if !self.is_restamped(held, whole) || stamp.expiry() == held.expiry() || is_unaware {
            return None;
        }
        let Choice { term, since } = Choice::over(held, stamp.time);
        // What has expired only here has lived on elsewhere.
        Some(Choice { term, since: if stamp.time < since { 0 } else { since } })
    }

    fn value_in(&mut self, record: &Record, name: &Element<'_>) -> Option<RawValue> {
        let (_, value) = self.store.table.editor.get(record.live()?, name)?;
        Some(RawValue::canonical(&value))
    }

    /// Holds changes as a delta with the stamp of a whole map. They beat the entries that are held.
    fn write(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        whole: &Record,
        changes: Vec<Change<'_>>,
        choice: Option<Choice>,
    ) -> Verdict {
        let Some(held) = self.store.table.get(key) else { return Verdict::Lost };
        let (stamp, source) = (self.borrowed(cx, &whole.stamp), whole.source);
        let entries = changes.into_iter().map(|change| entry::new(key, change, &stamp, source));
        let mut entries: Vec<_> = entries.collect();
        let is_last = choice.is_some() || whole.stamp.cmp(&held.stamp).is_gt();
        let mut last = if is_last { stamp } else { self.borrowed(cx, &held.stamp) };
        for (key, entry) in &mut entries {
            entry.stamp.term = entry.stamp.term.max(held.base_term().saturating_add(1));
            let rival =
                self.store.table.get(key).filter(|held| order_of_entries(held, entry).is_gt());
            if let Some(rival) = rival.filter(|rival| rival.value != entry.value) {
                entry.stamp.term = rival.stamp.term.saturating_add(1);
            }
            last.term = last.term.max(entry.stamp.term);
            self.store.sign(cx, key, entry);
        }
        let record = if is_last || last.term > held.stamp.term {
            let touch = Touch::new(last, Some(held.base_term()), choice);
            Overlay::of(self.store.sign_touch(cx, key, touch)).into_record(None, Source::OWN)
        } else {
            held
        };
        let verdict = self.store.adopt_with(cx, key, (Record { source, ..record }, entries), true);
        self.store.has_unsent |= verdict == Verdict::Taken;
        verdict
    }

    /// The stamp of a write that this node only repeats.
    fn borrowed(&mut self, cx: &mut Cx<'_>, stamp: &Stamp) -> Stamp {
        let stamp =
            if self.store.signs { in_own_name(cx, self.store, stamp) } else { stamp.clone() };
        stamp.with_kind(Kind::Borrowed)
    }
}

/// Whether the author of a whole map may not have seen a write yet.
fn is_under_way(write: &Stamp, clock: u64) -> bool {
    clock <= write.time.saturating_add(UNDER_WAY)
}

/// How a whole map names the record that its first delta has changed. A new lease does not change that. The deltas
/// behind whole maps removed nothing, so two maps with the same name are united.
fn name_of(base: Option<&Base>) -> u32 {
    let Some(base) = base else { return NO_BASE };
    let inherited = if base.record.live().is_some() { base.record.stamp.base() } else { None };
    inherited.unwrap_or(((base.content() >> 32) as u32 % BASES).max(NO_BASE + 1))
}

/// A stamp as this node can sign it. The true owner may go on writing, so its lease does not pass to this node.
fn in_own_name(cx: &mut Cx<'_>, store: &mut Store, stamp: &Stamp) -> Stamp {
    let owner = store.me(cx);
    let lease = match stamp.to_lease() {
        Lease::Seconds(_) if owner != stamp.owner => Lease::Released,
        lease => lease,
    };
    Stamp { owner, ..stamp.clone() }.with_lease(lease)
}
