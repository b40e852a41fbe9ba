//! Gives a lease a new epoch while the claim that is due waits for a copy. An import needs one for its tokens.
//!
//! A renewal keeps the range and the replicas, so it moves only the last rounds.

use rs2p_base::NodeId;

use crate::replica::claim::{Claim, Terms};
use crate::replica::owner::Owner;
use crate::replica::promises::Incarnation;
use crate::replica::proposer::Quorum;
use crate::replica::quorum::Trust;
use crate::space::Contact;

/// Lets a renewal proceed after its pre-vote. Returns `false` if it would fail, and so end the lease in vain.
pub(in crate::replica) fn plan_renewal(claim: &mut Claim, owner: &Owner) -> bool {
    let (range, all) = (claim.range(), claim.proposer.reports());
    let parts = all.parts(range);
    // A voter overlooks a new member within the range only for the owner that it knows.
    let would_grant = |id: NodeId| {
        let knows_owner = parts.iter().all(|part| {
            all.promises_at(part.range.from)
                .any(|(of, promise)| of == id && promise.is_owned_by(range.from))
        });
        all.get(id).is_some_and(|report| report.occupant.is_none() || knows_owner)
    };
    let reports = all.without(|id| !owner.group.contains(id) || !would_grant(id));
    let is_unchanged =
        range == owner.lease.range && parts.iter().all(|part| part.groups == [&owner.group]);
    if !is_unchanged || reports.obtainable(range, Trust::Runs) != Some(range) {
        return false;
    }
    let voters = Vec::from_iter(reports.senders());
    let replica = |last @ (contact, _): &(Contact, Incarnation)| {
        claim.proposer.replica(contact.id).unwrap_or_else(|| last.clone())
    };
    let replicas = owner.group.replicas.iter().map(replica).collect();
    claim.proposer.plan(range, replicas, &voters, Quorum::Of(Trust::Runs));
    claim.proceed(Terms::default());
    claim.proposer.allow_thin(&Vec::from_iter(owner.behind()))
}
