//! The path of each write of another rs2p node: check it, join it with what is held, and hold the result.

use super::{Store, Verdict};
use crate::conflict::{self, Conflict};
use crate::context::{Cx, clock};
use crate::difference::DifferenceCause;
use crate::event::SyncEvent;
use crate::key::{is_reserved, to_bytes, user_key};
use crate::merge_rule::{join, order, order_of_entries};
use crate::record::entry::{self, Entry};
use crate::record::{Joined, Record};
use crate::version::{Lease, Version};

impl Store {
    /// Joins a record, and entries of its map, with what is held. Readers see all of them or none. `is_proven`: their
    /// signatures need no verification.
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        (record, mut entries): (&mut Record, Vec<Entry>),
        is_proven: bool,
    ) -> Verdict {
        self.adapt(record, &mut entries);
        if let Err(verdict) = self.check(cx, key, record, &entries) {
            return verdict;
        }
        // That can only be the case if some record is dated in the future.
        if self.dates.latest > self.latest(clock(cx)) && self.awaits_redating(cx, key, record) {
            return Verdict::Lost;
        }
        let (held, clock) = (self.credible(cx, key), clock(cx));
        if held.as_ref().is_some_and(|held| self.may_have_replaced(cx, held, record)) {
            return Verdict::Lost;
        }
        let new = (&*record, entries.clone());
        let Some(joined) = join(&self.table, key, held.as_ref(), new, clock) else {
            // The writes change nothing.
            let is_known = self.holds_any(held.as_ref(), record, &entries);
            return if is_known { Verdict::Known } else { Verdict::Lost };
        };
        // Signatures cost time. Of those that the reading task has not verified, only the winners' are.
        if !is_proven && !self.verify(cx, key, record, &entries) {
            return Verdict::FORGED;
        }
        self.take(cx, key, joined)
    }

    /// Whether a record is `held` or a part of it, or one of these entries is in the table.
    fn holds_any(&self, held: Option<&Record>, record: &Record, entries: &[Entry]) -> bool {
        let holds_record = held.is_some_and(|held| {
            order(record, held).is_eq() || held.versions().any(|version| *version == record.version)
        });
        let holds_entry = |(key, entry): &Entry| {
            self.table.get(key).is_some_and(|held| order_of_entries(entry, &held).is_eq())
        };
        holds_record || entries.iter().any(holds_entry)
    }

    /// Rejects writes that make no sense or are dated in the future.
    fn check(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &Record,
        entries: &[Entry],
    ) -> Result<(), Verdict> {
        if !self.are_well_formed(key, record, entries) {
            self.counts.malformed += 1;
            return Err(Verdict::Malformed);
        }
        if self.is_from_the_future(clock(cx), record, entries) {
            return Err(self.refuse(cx, DifferenceCause::FromTheFuture, record.source));
        }
        Ok(())
    }

    /// Whether a record belongs to a key of users, the entries belong to its map, and all make sense.
    fn are_well_formed(&self, key: &[u8], record: &Record, entries: &[Entry]) -> bool {
        let is_of_map = |(name, entry): &Entry| {
            user_key(name) == key
                && entry::is_well_formed(name, entry)
                && self.is_well_formed(entry)
        };
        !is_reserved(key) && self.is_well_formed(record) && entries.iter().all(is_of_map)
    }

    /// Whether any date or tick of some writes is further ahead than a clock may be. Such a write would beat the
    /// honest ones until its time has come.
    fn is_from_the_future(&self, clock: u64, record: &Record, entries: &[Entry]) -> bool {
        let latest = self.latest(clock);
        let is_dated_ahead = record.latest() > latest
            || entries.iter().any(|(_, entry)| entry.version.latest() > latest);
        let has_expired_early = record.is_early(latest);

        let touches = record.overlay.iter().flat_map(|overlay| overlay.touches());
        let is_expiry_chosen_ahead = touches
            .filter_map(|touch| touch.choice)
            .any(|choice| choice.tick.second() > latest || choice.since > latest);

        is_dated_ahead || has_expired_early || is_expiry_chosen_ahead
    }

    /// Whether all writes have their signatures, if the network signs. Counts them if not.
    pub(crate) fn verify(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &Record,
        entries: &[Entry],
    ) -> bool {
        if !self.signs {
            return true;
        }
        let local = cx.mesh().local();
        let mut all =
            [(key, record)].into_iter().chain(entries.iter().map(|(key, entry)| (&key[..], entry)));
        let (context, limits) = (local.protocol_text(), &local.config().limits);
        let is_proven =
            all.all(|(key, record)| self.prover.is_signed(key, record, context, limits));
        if !is_proven {
            self.counts.unsigned += 1;
        }
        is_proven
    }

    /// Holds a write of another node, if it is within the limits.
    pub(crate) fn take(&mut self, cx: &mut Cx<'_>, key: &[u8], joined: Joined) -> Verdict {
        // A tombstone that would be forgotten at once is as good as held.
        if self.would_forget(key, &joined.record) {
            return Verdict::Known;
        }
        let held = self.table.get(key);
        if let Some(limit) = self.exceeded_limit(cx, (key, held.as_ref()), &joined) {
            return self.refuse(cx, limit, joined.record.source);
        }
        // A conflict shows in the record that is about to be replaced, but its event follows that of the change.
        let conflict = held.as_ref().and_then(|held| self.conflict(key, held, &joined));
        self.put_over(cx, (key, held.as_ref()), joined);
        if let Some(event) = conflict {
            cx.emit(event);
        }
        Verdict::Taken
    }

    /// Adapts writes to whether this network signs.
    fn adapt(&self, record: &mut Record, entries: &mut [Entry]) {
        for (key, entry) in entries.iter_mut().filter(|(_, entry)| entry.is_expired()) {
            // The digest of an expired entry follows from its stamp, so the one that the peer has sent is not used.
            *entry = entry.to_lapsed(key, self.signs);
        }
        for record in entries.iter_mut().map(|(_, entry)| entry).chain([record]) {
            if !self.signs {
                // An unverified signature would count as valid once the network signs.
                record.drop_signatures();
            } else if let Some(expired) = &mut record.expired {
                expired.is_signed = true;
            }
        }
    }

    fn is_well_formed(&self, record: &Record) -> bool {
        let is_sound = |version: &Version| (version.lease != Lease::Unused) == self.config.leasing;
        let deletion = record.base().filter(|base| base.value.is_none() && !base.is_expired());
        let is_above_base = record.overlay.as_ref().is_none_or(|overlay| {
            overlay.last.version.tick() >= overlay.base_tick()
                && overlay.expiry.as_ref().is_none_or(|touch| touch.choice.is_some())
        });
        // A deletion has no value that could expire or be released.
        let is_plain_deletion = |base: &Record| base.version.ttl == 0 && !base.is_released();
        record.versions().all(is_sound) && is_above_base && deletion.is_none_or(is_plain_deletion)
    }

    /// The event for a write of this node that is about to lose.
    fn conflict(&mut self, key: &[u8], held: &Record, joined: &Joined) -> Option<SyncEvent> {
        let Conflict { winner, is_certain } =
            conflict::find(self.id?, &self.table, (key, held), joined)?;
        let key = to_bytes(key);
        self.counts.conflicts += 1;
        // Only the event has the lost value, because a log must not.
        let verb = if is_certain { "has" } else { "may have" };
        tracing::info!(?key, %winner, "a write of this node {verb} lost a conflict");
        Some(SyncEvent::Conflict { key, lost: held.value.clone(), winner, is_certain })
    }
}
