//! The part of a replica in the commands that create and recover a ring. Each is saved before it is reported.

use super::claim::Claim;
use super::{Recovered, Replica};
use crate::context::Cx;
use crate::marks::Mark;
use crate::space::{Range, RingId};

impl Replica {
    /// Makes this node the only replica of a new ring. Returns the change of the store that has the group.
    pub(crate) fn found(&mut self, cx: &mut Cx<'_>, ring: RingId) -> u64 {
        self.acceptor.create(cx, &self.store, ring);
        self.acceptor.disk.probe(cx, &mut self.store);
        self.store.head()
    }

    /// Serves the ring that this node has [founded](Self::found).
    pub(crate) fn begin_first_lease(&mut self, cx: &mut Cx<'_>) {
        let Some(group) = self.acceptor.promises.at(cx.id).committed.clone() else { return };
        let (range, head) = (Range { from: cx.id, to: cx.id }, self.store.head());
        self.acceptor.copies.begin(range, group.epoch, Some(head));
        self.acceptor.copies.confirm(cx.id, group.epoch);
        self.begin_lease(cx, range, group, [], head);
    }

    /// Gives up the members that are unreachable.
    pub(crate) fn recover(&mut self, cx: &mut Cx<'_>) {
        self.claimant.recovery.begin(cx);
        self.claimant.on_recovery(&mut self.outbox);
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.claimant.recovery.is_active()
    }

    pub(crate) fn recovered(&self) -> Option<Recovered> {
        self.claimant.recovery.result()
    }

    /// This node has made its claim of a recovery, which continues with the member after its range.
    pub(super) fn pass_recovery_on(&mut self, cx: &mut Cx<'_>, claim: &Claim) {
        let (range, epoch) = (claim.range(), claim.proposer.group().epoch);
        let history = claim.proposer.reports().history(range, epoch, true);
        let is_emptied = history.within(range).any(|branch| branch.is_unknown);
        cx.counts.marks.hit(Mark::Recovered);
        // Until the commit is saved, a restart needs the lost members again.
        self.acceptor.on_commit(cx, &mut self.store, range, epoch);
        for message in self.claimant.recovery.on_obtained(claim.is_forced(), is_emptied) {
            self.reply_when_saved(cx, range.to, message);
        }
    }
}
