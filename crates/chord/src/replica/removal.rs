//! The ways in which records leave this node.

use rs2p_base::{NodeId, Time};

use super::Replica;
use crate::context::Cx;
use crate::marks::Mark;
use crate::space::{Range, Slot, Version, distance};
use crate::storage::Held;

impl Replica {
    /// This node leaves the ring on purpose, so its groups need not keep it.
    pub(crate) fn note_leaving(&mut self) {
        self.acceptor.has_left = true;
    }

    /// Whether no range depends on this node's vote.
    pub(crate) fn is_in_no_group(&self, now: Time) -> bool {
        self.kept().is_empty() && !self.acceptor.expects_proposal(now)
    }

    /// Whether the last groups at this node's own point have other replicas beside it.
    pub(crate) fn shares_its_range(&self, me: NodeId) -> bool {
        self.acceptor
            .promises
            .at(me)
            .groups()
            .any(|group| group.contains(me) && group.replicas.len() > 1)
    }

    /// The ranges whose last groups include this node, unless it leaves. After a restart, it is about to replicate them again.
    pub(crate) fn remembered(&self, me: NodeId) -> Vec<Range> {
        let mut promises = self.acceptor.promises.report(Range::WHOLE);
        promises.retain(|(_, promise)| {
            !self.acceptor.has_left
                && promise.committed.as_ref().is_some_and(|group| group.contains(me))
        });
        promises.into_iter().map(|(range, _)| range).collect()
    }

    /// Whether a record has reached a new group with a claim, so that this node need not offer it.
    pub(crate) fn has_passed_on(&self, slot: Slot, held: Held<'_>) -> bool {
        let granted = (!self.acceptor.has_left).then(|| self.granted_epoch(slot.point()));
        self.departure.has_passed_on(slot.point(), held.change(), granted)
    }

    /// Whether records have moved for another node's claim since the last call.
    pub(crate) fn take_others_progress(&mut self) -> bool {
        std::mem::take(&mut self.departure.has_progressed)
    }

    /// Drops all records, because legacy peers have taken them over.
    pub(crate) fn clear(&mut self) {
        let slots: Vec<_> = self.store.iter(Range::WHOLE, None).map(|(slot, _)| slot).collect();
        for slot in slots {
            self.store.remove(slot);
        }
        self.store.change_horizons(|horizons| horizons.clear(Range::WHOLE));
    }

    /// Drops a record that is [spare](crate::space::Record::is_spare), or that its `owner` has accepted.
    pub(crate) fn discard(&mut self, slot: Slot, owner: Option<NodeId>) {
        if slot.is_home() {
            let (kept, point) = (self.kept(), slot.point());
            debug_assert!(
                !kept.iter().any(|range| range.contains(point)),
                "a replica drops a record"
            );
            // Only its own range loses the horizons. After a restart, this node still votes for others that it does
            // not know to keep. Its promises can predate a split, so an owner vouches only for the way to the point.
            let next = distance(NodeId::from_words([u64::MAX; 6]), point);
            let owned = owner.map(|from| Range { from, to: next });
            let bounds = kept.iter().chain(&owned).flat_map(|range| [range.from, range.to]);
            let bounds = Vec::from_iter(bounds.chain(self.acceptor.promises.bounds()));
            let from = bounds.iter().copied().min_by_key(|bound| distance(*bound, point));
            let to = bounds
                .into_iter()
                .filter(|bound| *bound != point)
                .min_by_key(|bound| distance(point, *bound));
            let gap = from.zip(to).map_or(Range::WHOLE, |(from, to)| Range { from, to });
            self.store.change_horizons(|horizons| horizons.clear(gap));
        }
        self.store.remove(slot);
        if self.acceptor.has_left && self.store.len() == 0 && self.kept().is_empty() {
            self.store.change_horizons(|horizons| horizons.clear(Range::WHOLE));
        }
    }

    /// A transfer has taken a step. With the last one, it retires the records that are outdated.
    pub(super) fn on_transferred(&mut self, cx: &mut Cx<'_>, from: NodeId) {
        for range in self.acceptor.transfers.settle(cx, &mut self.store) {
            cx.counts.marks.hit(Mark::Stale);
            self.acceptor.copies.on_mixed(range);
            // No round removes the records from its replicas, or tells its watchers.
            if let Some(owner) = &mut self.owner {
                owner.is_outdated |= owner.lease.range.overlaps(range);
            }
        }
        self.acceptor.accept(cx, &mut self.outbox, &mut self.store, from);
        self.claimant.is_due = true;
    }

    /// The last change from before the lease, if this node may purge tombstones now. A horizon only replaces those up
    /// to there.
    pub(crate) fn purgeable(&self) -> Option<u64> {
        let owner = self.owner.as_ref().filter(|owner| !owner.is_busy() && !owner.is_outdated)?;
        // Legacy peers know no horizons, so a replica that has missed a deletion would bring the key back.
        let is_safe = owner.is_complete() || !self.intake.has_legacy_peers;
        // The former groups of a thin one may lack a tombstone.
        (is_safe && owner.group.former.is_empty()).then_some(owner.first_change)
    }

    /// Removes tombstones from all replicas. With `needs_epoch`, later ones follow after the next claim.
    pub(crate) fn purge(&mut self, tombstones: Vec<(Slot, Version)>, needs_epoch: bool) {
        if let Some(owner) = &mut self.owner {
            // No later round may have a record that the horizon of this one covers.
            if tombstones.iter().any(|(slot, _)| slot.is_home()) {
                self.store.change_horizons(|horizons| {
                    horizons.on_purged(owner.lease.range, owner.lease.epoch)
                });
            }
            owner.purge(tombstones);
            // Each new epoch would make a running copy compare the whole range again.
            owner.is_outdated |= needs_epoch && self.claimant.planner.fills.is_none();
        }
    }

    /// Removes those old tombstones of other owners that a horizon replaces. A restart can undo their purge, and
    /// the owner, which no longer has them, does not repeat it.
    pub(crate) fn repeat_purges(&mut self, mut tombstones: Vec<(Slot, Version)>) {
        if self.intake.has_legacy_peers {
            return;
        }
        let horizons = self.store.horizons();
        tombstones.retain(|(slot, version)| {
            slot.is_home() && horizons.cover(slot.point(), version.epoch)
        });
        self.store.purge(tombstones);
    }
}

#[cfg(test)]
mod tests;
