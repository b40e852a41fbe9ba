//! Turns the deltas and the whole maps of older releases into entries.
//!
//! A delta names its entries. A whole map does not say which of them are new, so it is compared with the held one.

use rs2p_base::Authentication;
use rs2p_mesh::Received;
use rs2p_wire::{Element, MainFlag, RawValue};

use super::{in_own_name, name_of};
use crate::context::{Cx, clock, limits};
use crate::fit;
use crate::key::entry_key;
use crate::merge_rule::{order, order_of_entries};
use crate::messages::Trailer;
use crate::record::entry::{self, Change, Entry, entries_of, is_map};
use crate::record::{Choice, Overlay, Record, Touch, content};
use crate::source::Source;
use crate::stamp::marks::NO_BASE;
use crate::stamp::{Kind, Stamp};
use crate::store::{Store, Verdict};
use crate::table::needs_mirror;

/// For so many seconds, the author of a whole map may not have received a write.
const UNDER_WAY: u64 = 10;

/// Whether one of two records of a key stems from an older release, so that they cannot simply be joined.
pub(crate) fn needs_translation(store: &Store, key: &[u8], new: &Record) -> bool {
    let is_whole = |record: &Record| record.base().is_some_and(Record::is_whole_map);
    store.table.get(key).is_some_and(|held| {
        is_whole(&held) || is_whole(new) || (needs_mirror(&held) && store.is_older(new.source))
    })
}

/// Passes writes to the store in the form of this release.
pub(crate) struct Older<'a> {
    pub(crate) store: &'a mut Store,
}

impl Older<'_> {
    /// Holds a delta that names its result. `None`: it has changed a value that this node lacks.
    pub(crate) fn on_delta(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        (key, entries): (&[u8], &RawValue),
        Trailer { stamp, content: digest, signature }: Trailer,
    ) -> Option<Verdict> {
        let (held, source) = (self.store.table.get(key), self.store.source(received));
        let map = held.as_ref().and_then(Record::live);
        let result = RawValue::with_entries(
            map,
            entries_of(entries).map(|(name, value)| (name, Some(value))),
        );
        if fit::check(&result, &limits(cx)).is_err() {
            return Some(Verdict::Lost);
        }
        let is_exact = content(&result) == digest;
        let whole = Record { signature, ..Record::new(Some(result), stamp.clone(), source) };
        let wins = held.as_ref().is_none_or(|held| held.stamp.cmp(&stamp).is_lt());
        if is_exact && wins && held.as_ref().is_none_or(|held| held.overlay.is_none()) {
            return Some(self.store.adopt(cx, key, whole, false));
        }
        let Some(held) = held.filter(|held| self.counts_beside(key, held, &stamp)) else {
            return (!wins).then_some(Verdict::Lost);
        };
        if self.store.signs && !is_signed_broadcast(cx, received) {
            self.store.counts.unsigned += 1;
            return Some(Verdict::Forged);
        }
        // The author of the base probably knew of this delta, and can have changed its entries since.
        let is_overtaken = held.base().is_some_and(|base| match base.stamp.owner == stamp.owner {
            true => base.stamp.moment() >= stamp.moment(),
            false => base.stamp.time > stamp.time.saturating_add(2),
        });
        let mut changes = Vec::new();
        for (name, value) in entries_of(entries) {
            let counts = match self.store.table.get(&entry_key(key, &name)) {
                Some(entry) => entry.stamp.term <= stamp.term,
                None => !is_overtaken || self.value_in(&held, &name).is_none(),
            };
            if counts {
                changes.push((name, Some(value)));
            }
        }
        let restart = match held.restart() {
            Some((choice, _)) if stamp.ttl > 0 => Some(choice),
            _ => None,
        };
        let verdict = self.write(cx, key, &whole, changes, restart);
        // Only a comparison proves the signature of the result.
        if is_exact && verdict == Verdict::Taken && !self.store.signs {
            self.show(key, whole.without_signatures());
        }
        Some(verdict)
    }

    /// Whether a delta has changed the map that is held, or another result of the same deltas.
    fn counts_beside(&self, key: &[u8], held: &Record, delta: &Stamp) -> bool {
        let is_related = match delta.base() {
            _ if held.overlay.is_some() && delta.term > held.base_term() => true,
            Some(name) => {
                name == name_of(held.to_base(key).as_ref())
                    || held.base().is_some_and(|base| base.stamp.is_sibling(delta))
            }
            // Nodes of release 97e3e5a name no base. What is much later than their delta has replaced it.
            None => !self.store.config.leasing && held.stamp.time <= delta.time.saturating_add(2),
        };
        is_related && held.live().is_some_and(is_map)
    }

    /// As [`Store::adopt_with`], for records that [need it](needs_translation).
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
        let verdict = if sums_up(&held, &new) {
            self.replace_whole_map(cx, key, held, (new.clone(), entries))
        } else if sums_up(&new, &held) {
            self.translate(cx, key, &new)
        } else {
            let verdict = self.store.adopt_with(cx, key, (new.clone(), entries), true);
            if verdict == Verdict::Refused {
                return verdict;
            }
            let united = self.unite(cx, key, &held, &new);
            let restamped = self.restamp(cx, key, &held, &new);
            [united, restamped].into_iter().find(|part| *part == Verdict::Taken).unwrap_or(verdict)
        };
        if verdict != Verdict::Refused && self.store.is_older(new.source) {
            self.show(key, new);
        }
        verdict
    }

    /// An older peer has this record. The mirror keeps it if it has the right value, and has to beat it otherwise.
    fn show(&mut self, key: &[u8], whole: Record) {
        let table = &mut self.store.table;
        if self.store.older_peers.is_empty()
            || !table.get(key).is_some_and(|held| needs_mirror(&held))
        {
            return;
        }
        table.open_mirror();
        if table.mirrored(key).is_none_or(|shown| order(&whole, &shown).is_gt()) {
            table.set_mirror(&key.into(), Some(whole));
            table.note_unmirrored(key);
        }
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
            // A mirror of another node has no write of its own.
            true => is_later,
            false => !held.base().is_some_and(|base| self.is_under_way(&base.stamp, clock)),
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
                    // What came from older nodes themselves, they have seen. But their deltas can cross each other.
                    let can_cross = !entry.stamp.is_borrowed()
                        || (value.is_none() && !whole.stamp.is_borrowed());
                    is_later && !(can_cross && self.is_under_way(&entry.stamp, clock))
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

    /// Whether older nodes may not have seen a write yet: it is recent, or this node has made it while it
    /// was cut off, and has only just met one of them.
    fn is_under_way(&self, write: &Stamp, clock: u64) -> bool {
        let (met, synced) = self.store.met_older;
        let is_offline = self.store.is_own(write) && !write.is_borrowed() && write.time >= synced;
        let sent = if is_offline { write.time.max(met) } else { write.time };
        clock <= sent.saturating_add(UNDER_WAY)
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

    /// Takes the lease and the expiry that an older release has given a value without deltas.
    fn restamp(&mut self, cx: &mut Cx<'_>, key: &[u8], held: &Record, new: &Record) -> Verdict {
        let is_of_value = held.overlay.is_some()
            && self.store.is_older(new.source)
            && new.stamp.term == held.base_term()
            && (new.live().is_some() || new.is_expired());
        match self.choice_of(held, new) {
            Some(choice) if is_of_value => self.write(cx, key, new, Vec::new(), Some(choice)),
            _ => Verdict::Lost,
        }
    }

    /// Whether a whole map has a later write or lease than the held one. The mirror of a signing owner starts lower by one.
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

/// Whether a message is a broadcast that its sender has signed.
fn is_signed_broadcast(cx: &mut Cx<'_>, received: &Received) -> bool {
    if received.message().is_verified() {
        return true;
    }
    let context = cx.mesh().local().protocol_text().clone();
    received.kind() == MainFlag::Broadcast
        && Authentication::new(None, Some(context)).check(received.message(), &limits(cx)).is_ok()
}
