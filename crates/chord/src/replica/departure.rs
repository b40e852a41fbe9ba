//! Which records a node has passed on by voting, if it leaves the ring or a group.
//!
//! A claimant fetches what its voters had at their promises, and a majority of its group saves that before it commits.
//! Only the voters from which it has fetched receive the commit.

use rs2p_base::NodeId;

use super::copies::Copies;
use super::numbers::Epoch;
use super::promises::Promises;
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::Range;

#[derive(Debug, Default)]
pub(super) struct Departure {
    /// The claims that it has granted, and those that have committed without it as a replica.
    promised: Vec<Handover>,
    committed: Vec<Handover>,
    /// Whether records have moved for a claim. The reader resets it.
    pub(super) has_progressed: bool,
}

#[derive(Debug)]
struct Handover {
    claimed: Range,
    epoch: Epoch,
    /// The ranges that this node replicated. Its other records may be outdated, which only an offer shows.
    copies: Vec<Range>,
    head: u64,
}

impl Departure {
    pub(super) fn on_promise(&mut self, claimed: Range, epoch: Epoch, copies: &Copies, head: u64) {
        // The claimant uses the first reply.
        let mut known = self.promised.iter().chain(&self.committed);
        if known.any(|handover| handover.is_of(claimed.from, epoch)) {
            return;
        }
        self.promised.retain(|handover| handover.claimed.from != claimed.from);
        let copies = Vec::from_iter(copies.complete().filter(|copy| copy.overlaps(claimed)));
        if !copies.is_empty() {
            remember(&mut self.promised, Handover { claimed, epoch, copies, head });
        }
    }

    pub(super) fn on_commit(
        &mut self,
        cx: &Cx<'_>,
        peers: &Peers,
        promises: &Promises,
        claimant: NodeId,
        epoch: Epoch,
    ) {
        let group = promises.at(claimant).committed.as_ref().filter(|group| group.epoch == epoch);
        let index = self.promised.iter().position(|handover| handover.is_of(claimant, epoch));
        let Some((group, index)) = group.zip(index) else { return };
        let handover = self.promised.remove(index);
        // With availability, a replica whose disk fails votes without saving.
        let is_saved = !cx.config.partition.has_volatile_writes()
            || group.replicas.len() > 1 && !group.ids().any(|id| peers.is_failing(id));
        if is_saved && !group.contains(cx.id) {
            remember(&mut self.committed, handover);
        }
    }

    /// `granted`: the last epoch of the point, if a later claim may have made this node a replica again.
    pub(super) fn has_passed_on(&self, point: NodeId, change: u64, granted: Option<Epoch>) -> bool {
        self.committed.iter().any(|handover| {
            let holds = granted.is_none_or(|epoch| epoch == handover.epoch);
            let was_replicated = handover.copies.iter().any(|copy| copy.contains(point));
            holds && change <= handover.head && handover.claimed.contains(point) && was_replicated
        })
    }
}

impl Handover {
    fn is_of(&self, claimant: NodeId, epoch: Epoch) -> bool {
        (self.claimed.from, self.epoch) == (claimant, epoch)
    }
}

fn remember(handovers: &mut Vec<Handover>, new: Handover) {
    if handovers.len() == MAX_HANDOVERS {
        handovers.remove(0);
    }
    handovers.push(new);
}

const MAX_HANDOVERS: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::space::ZERO;

    #[test]
    fn a_later_claim_ends_what_a_member_has_passed_on() {
        let (claimed, copies) = (Range::WHOLE, vec![Range::WHOLE]);
        let committed = vec![Handover { claimed, epoch: Epoch::new(2), copies, head: 9 }];
        let departure = Departure { committed, ..Departure::default() };
        let passed = [Some(Epoch::new(2)), Some(Epoch::new(3)), None]
            .map(|it| departure.has_passed_on(ZERO, 9, it));
        assert_eq!(passed, [true, false, true]);
    }

    #[test]
    fn the_records_of_a_forgotten_handover_have_to_be_offered() {
        let mut departure = Departure::default();
        for epoch in (1..=MAX_HANDOVERS as u64 + 1).map(Epoch::new) {
            let (claimed, copies) = (Range::WHOLE, vec![Range::WHOLE]);
            remember(&mut departure.committed, Handover { claimed, epoch, copies, head: 9 });
        }
        let passed = [1, 2].map(|epoch| departure.has_passed_on(ZERO, 9, Some(Epoch::new(epoch))));
        assert_eq!(passed, [false, true]);
    }
}
