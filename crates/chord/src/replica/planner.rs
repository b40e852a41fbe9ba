//! Decides when this node claims a range, with which replicas, and whether it may do so without a
//! quorum. Apart from that last decision, a wrong one costs time but no data, as long as no
//! member runs with an old store that is not declared. Against those, it prefers to hear all replicas.
//!
//! - **Rest.** A claim takes the range out of service, so a new lease rests before its replicas
//!   change again. The clients that have waited then get their turn.
//! - **Failing voters.** A claim interrupts the claimant's own range, so it does not wait for a
//!   failing voter that this range does not need. A failing replica that has withdrawn counts as
//!   dead, until claims have lacked its vote for `STALLED` ticks.
//! - **Withdrawn replicas.** With consistency, a replica that has withdrawn stays in its group
//!   while it answers and can store, so that groups do not drift to sicker members. With
//!   availability, it stays only if too few members remain.
//! - **Failed attempts.** The next attempt avoids the voters that stalled the last one. An owner
//!   that has promised the failed epoch serves no more, so that attempt is a takeover.

use std::mem;
use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};

use super::claim::{Claim, Terms};
use super::footing::Footing;
use super::numbers::Epoch;
use super::owner::Owner;
use super::promises::Promises;
use super::proposer::Quorum;
use super::quorum::{Part, Reports, Trust};
use super::spread::spread;
use super::stand_ins::StandIns;
use crate::config::Partition;
use crate::context::Cx;
use crate::marks::Mark;
use crate::ring::{Peers, Reach};
use crate::space::{Contact, Range, distance};
use crate::timeouts::{
    AVOID_LATE, FORCE, FORCE_ALONE, FORCE_UNKNOWN, GRACE, LATE, LONGEST_OUTAGE, LONGEST_PAUSE,
    STALLED, UNREACHABLE,
};

#[derive(Debug, Default)]
pub(super) struct Planner {
    /// Nodes that answer pings but have stalled a claim or a write, and until when they are avoided.
    avoided: VecMap<NodeId, Time>,
    /// For how many ticks a part of the range has lacked a quorum.
    blocked: Option<u32>,
    /// For how many ticks its claims have failed, since this node last began one with a lease.
    unleased: u32,
    /// The groups of which no majority has reported. The node's own promises can be older.
    blocking: Vec<Vec<NodeId>>,
    /// The replicas of the claimed range that answer, but have not reported, because they cannot save a vote.
    mute: Vec<NodeId>,
    /// The voters that a claim has lost while the range was out of service, and until when they count as sick.
    lost: (Vec<NodeId>, Time),
    /// Whether replicas that have withdrawn have failed to vote when they were recalled.
    pub(super) has_recalled_in_vain: bool,
    /// Attempts since the lease last was as it should be.
    attempts: u32,
    /// Ticks until the next attempt.
    pause: u32,
    /// Ticks until a working lease has served for as long as its claim has kept it out of service, and until the
    /// clients that have waited for a takeover have tried again.
    rest: u32,
    /// Forced attempts so far.
    forced: u32,
    /// If one of these replicas returns, the forced claim is abandoned.
    missing: Vec<NodeId>,
    pub(super) footing: Footing,
    pub(super) stand_ins: StandIns,
    /// A part of this node's range that belongs to a member which only this peer can reach.
    detour: Option<(Range, NodeId)>,
    /// The owners that the last pre-vote has found.
    owners: Vec<(Range, NodeId)>,
    /// The epoch of the last claim that has failed after it had asked for promises. Owners that gave one serve no more.
    spent: Epoch,
    /// The committed epochs that earlier pre-votes have found. A group before them can still have a quorum: of old
    /// disks, or of the replicas that a forced claim has skipped.
    committed: Vec<(NodeId, Epoch)>,
}

/// A claim at the end of its pre-vote.
#[derive(Clone, Copy)]
struct Attempt {
    wanted: Range,
    /// The ticks that the pre-vote has taken.
    waited: u32,
    has_lease: bool,
    may_force: bool,
}

impl Planner {
    /// Whether the claim in progress is forced, and one of the replicas that it lacks is a sound member again.
    pub(super) fn should_yield(&self, peers: &Peers) -> bool {
        self.missing.iter().any(|id| peers.is_sound(*id))
    }

    /// Whether a part of the range lacks a quorum.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocked.is_some()
    }

    pub(super) fn blocking(&self) -> &[Vec<NodeId>] {
        &self.blocking
    }

    /// Whether the range lacks a quorum, and replicas of it run with failing disks.
    pub(super) fn waits_for_disks(&self) -> bool {
        !self.blocking.is_empty() && !self.mute.is_empty()
    }

    pub(super) fn needs_ticks(&self) -> bool {
        self.pause > 0 || self.rest > 0 || self.footing.is_waiting()
    }

    pub(super) fn detour(&self, point: NodeId) -> Option<NodeId> {
        self.detour.filter(|(range, _)| range.contains(point)).map(|(_, peer)| peer)
    }

    pub(super) fn owner_of(&self, point: NodeId) -> Option<NodeId> {
        self.owners.iter().find(|(range, _)| range.contains(point)).map(|(_, owner)| *owner)
    }

    /// Chooses other replicas than these for some time.
    pub(super) fn avoid(&mut self, cx: &Cx<'_>, nodes: &[NodeId], time: Duration) {
        for node in nodes.iter().filter(|node| **node != cx.id) {
            self.avoided.insert(*node, cx.now + time);
        }
    }

    pub(super) fn on_tick(&mut self) {
        self.pause = self.pause.saturating_sub(1);
        self.rest = self.rest.saturating_sub(1);
        self.footing.on_tick();
        self.blocked = self.blocked.map(|ticks| ticks.saturating_add(1));
        self.unleased = self.unleased.saturating_add(1);
    }

    pub(super) fn on_obtained(&mut self, cx: &Cx<'_>, claim: &Claim) {
        let replicas = claim.proposer.group().replicas.len();
        // With a single replica, every takeover is forced, and every owner is alone.
        if cx.config.replicas() > 1 || !self.footing.has_quorum() {
            self.footing.on_obtained(replicas, claim.is_forced());
        }
        // The next claim would wait for them as well.
        self.avoid(cx, &claim.late, AVOID_LATE);
        let outage = if claim.outage >= LATE { claim.outage.min(LONGEST_PAUSE) } else { 0 };
        self.rest = if claim.terms.is_urgent { outage.max(GRACE) } else { outage };
        self.committed.clear();
    }

    /// The ring has assigned another range, of which the last failure says nothing. If several members withdraw in
    /// turn, the pauses of their heirs would add up.
    pub(super) fn on_assigned(&mut self) {
        self.pause = 0;
    }

    pub(super) fn on_withdrawn(&mut self) {
        self.stand_ins.end();
        let stand_ins = mem::take(&mut self.stand_ins);
        *self = Self { footing: self.footing.after_withdrawal(), stand_ins, ..Self::default() };
    }

    /// A claim has failed without these voters, and the range is out of service. The part that does not depend on them
    /// serves for some seconds before another claim counts on them.
    pub(super) fn on_lost(&mut self, cx: &Cx<'_>, voters: &[NodeId]) {
        self.lost = (voters.to_vec(), cx.now + AVOID_LATE);
    }

    /// A claim has failed, or is given up.
    pub(super) fn on_abandoned(&mut self, claim: &Claim) {
        if claim.has_claimed() {
            self.spent = claim.proposer.group().epoch;
            self.owners.clear();
        }
    }

    /// An attempt has ended without a lease.
    pub(super) fn on_failed(&mut self) {
        self.pause = (1 + self.attempts / 16).min(LONGEST_PAUSE);
    }

    /// Starts a claim, unless the lease already has the range and the replicas that it should have.
    pub(super) fn start(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        range: Range,
        predecessor: Option<&Contact>,
        owner: Option<&Owner>,
        is_recovering: bool,
    ) -> Option<Claim> {
        self.avoided.retain(|_, until| cx.now < *until);
        self.stand_ins.review(peers);
        // If most disks are slow, there are no better ones.
        let sound = || peers.members().filter(|id| peers.is_sound(*id)).count();
        let failing = Vec::from_iter(peers.failing());
        if !failing.is_empty() && failing.len() <= sound() {
            self.avoid(cx, &failing, AVOID_LATE);
        }
        let current =
            || owner.iter().flat_map(|owner| &owner.group.replicas).map(|(contact, _)| contact);
        // A replica whose link was reset stays while it is dialled again.
        let dialled: Vec<_> =
            current().filter(|it| peers.want(cx, it) == Reach::Pending).map(|it| it.id).collect();
        let mut width = cx.config.replicas() + self.avoided.len();
        if peers.is_crowded(peers.members_before(cx.id).take(width)) {
            width += ZONE_CANDIDATES;
        }
        let mut replicas =
            self.choose(cx, peers, peers.members_before(cx.id).take(width).chain(dialled));
        let is_live = |id| peers.reach(id) == Reach::Live;
        if cx.config.partition == Partition::Consistency {
            // Only its report shows whether a replica that is no member has left, or has restarted.
            let stays = |id: &NodeId| !is_live(*id) || !peers.is_gone(*id);
            fill(cx, &mut replicas, current().map(|it| it.id).filter(stays));
        }
        if !is_recovering
            && let Some(owner) = owner
            && self.is_sufficient(owner, range, &replicas, is_live)
        {
            self.footing.set_merging(false);
            let (avoided, footing) = (mem::take(&mut self.avoided), mem::take(&mut self.footing));
            self.stand_ins.on_settled(cx, peers, &owner.group);
            let stand_ins = mem::take(&mut self.stand_ins);
            *self = Self { avoided, footing, stand_ins, rest: self.rest, ..Self::default() };
            return None;
        }
        let was_alone = owner.is_some_and(|it| it.group.replicas.len() == 1);
        let lacks =
            self.footing.skipped().iter().filter(|it| peers.want(cx, it) != Reach::Live).count()
                > 0;
        self.footing.set_merging(was_alone && lacks && peers.members().next().is_some());
        let serves = |it: &Owner| !was_alone && !it.is_stalled() && !range.exceeds(it.lease.range);
        if self.pause > 0 || self.footing.is_waiting() || self.rest > 0 && owner.is_some_and(serves)
        {
            return None;
        }
        self.attempts = self.attempts.saturating_add(1);
        self.missing.clear();
        if owner.is_some() {
            self.unleased = 0;
        }
        let width = if self.blocked.is_some() { WIDE_PROBE } else { 0 };
        let mut further: Vec<_> = peers.members_before(cx.id).take(width).collect();
        if self.blocked.is_some() && cx.config.replicas() == 1 {
            // A leaving owner can be the only node that knows its group.
            further.extend(owner.map(|owner| owner.lease.range.to));
            further.extend(peers.former_members().filter(|id| range.contains(*id)).take(width));
        }
        // The successor knows whether there is a member before it.
        let others = replicas
            .into_iter()
            .chain(further)
            .chain([range.to])
            .filter_map(|id| peers.contact(id));
        let mut nodes =
            Vec::from_iter(cx.contact().into_iter().chain(others).chain(current().cloned()));
        if owner.is_none() {
            // The predecessor of a joining node has the records, whatever other nodes report.
            nodes.extend(predecessor.cloned());
        } else if was_alone {
            nodes.extend_from_slice(self.footing.skipped());
        }
        let mut claim = Claim::new(cx, range, nodes);
        // Each replica decides alone to withdraw, so a majority can do it at once. With availability, a forced claim
        // would leave that majority unaware that it is replaced, so it is asked first.
        let has_withdrawn = |group: &Vec<NodeId>| {
            let is_failing = |id: &&NodeId| peers.is_failing(**id) && peers.answers(**id);
            group.iter().filter(is_failing).count() > group.len() / 2
        };
        let asks_at_once = match cx.config.partition {
            Partition::Availability => {
                !self.has_recalled_in_vain && self.blocking.iter().any(has_withdrawn)
            }
            // A sick voter can delay a claim, but this one takes no range out of service.
            Partition::Consistency => owner.is_none() && self.owners.is_empty(),
        };
        if asks_at_once || self.blocked >= Some(STALLED) {
            claim.recalled = self.blocking.concat();
        }
        Some(claim)
    }

    /// Lets a claim proceed after its pre-vote. Returns `false` if there is nothing to gain now.
    pub(super) fn decide(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        claim: &mut Claim,
        owner: Option<&Owner>,
        is_recovering: bool,
    ) -> bool {
        let (mut all, mut wanted) = (claim.proposer.reports(), claim.range());
        // An occupant that only former members reach serves nobody.
        let mut others = Reports(all.0.clone());
        others.0.retain(|(id, it)| it.occupant.is_none() || !peers.is_gone(*id));
        if let (Some((occupant, _)), None) = (all.occupant(wanted), others.occupant(wanted))
            && let Some(range) = others.obtainable(wanted, Trust::Runs)
            && range.contains(occupant.id)
        {
            all = others;
            wanted = range;
        }
        self.detour = None;
        if let Some((occupant, peer)) = all.occupant(wanted) {
            peers.want(cx, occupant);
            self.detour = Some((Range { from: occupant.id, ..wanted }, peer));
            wanted.to = occupant.id;
        }
        let parts = all.parts(wanted);
        let is_gone = |id| peers.is_gone(id);
        let served = parts
            .iter()
            .filter(|it| all.is_served(it, is_gone) && !all.has_yielded(it, self.spent));
        let owners = served.filter_map(|it| Some((it.range, it.groups.first()?.ids().next()?)));
        self.owners = owners.filter(|(_, id)| *id != cx.id).collect();

        let may_force = is_recovering || cx.config.partition == Partition::Availability;
        // A claim ends the whole lease, so a range with a sound quorum would wait for the sick voters of another.
        let (lost, until) = &self.lost;
        let sound = all.without(|id| {
            peers.is_failing(id) && self.blocked < Some(STALLED)
                || lost.contains(&id) && cx.now < *until
        });
        if let Some(own) = sound.obtainable(wanted, Trust::Runs)
            && all.obtainable(wanted, Trust::Disks).is_some_and(|range| range.exceeds(own))
        {
            all = sound;
        }
        let attempt =
            Attempt { wanted, waited: claim.waited(), has_lease: owner.is_some(), may_force };
        let Some((range, quorum)) = self.reach(cx, peers, &all, attempt) else { return false };

        let parts = all.parts(range);
        // A replica that is only cut off from other nodes is as good as the member that would replace it. With
        // availability, it only keeps the group from shrinking.
        let has_made_way = |id: &NodeId| {
            let is_intact = parts.iter().any(|part| all.is_intact_replica(part, *id));
            let stays = all.get(*id).is_some_and(|report| !report.has_left) && !is_recovering;
            is_intact && stays && !peers.is_failing(*id) && peers.answers(*id)
        };
        let reported = || all.0.iter().map(|(id, _)| *id).filter(|id| *id != cx.id);
        let is_candidate = |id: &NodeId| !is_gone(*id) || !may_force && has_made_way(id);
        let mut members = self.choose(cx, peers, reported().filter(is_candidate));
        let mut replicas = members.clone();
        if may_force {
            fill(cx, &mut replicas, reported().filter(|id| is_gone(*id)).filter(has_made_way));
        } else {
            replicas = keep(cx, &all, &parts, &members);
        }
        let is_sound = |id: &NodeId| peers.is_sound(*id) && !self.avoided.contains_key(id);
        let are_sound = !is_recovering && replicas.iter().skip(1).all(is_sound);
        self.stand_ins.plan(cx, peers, (&all, &parts), &replicas, are_sound);
        let has_reported = |id| all.contains(id);
        let ends_recovery = is_recovering && range == wanted;
        if !ends_recovery
            && owner.is_some_and(|it| self.is_sufficient(it, range, &replicas, has_reported))
        {
            return false;
        }

        // An owner that has withdrawn would list its whole range, which nobody serves meanwhile.
        let vacated = parts.iter().filter(|it| all.has_owners(it) && !all.is_served(it, is_gone));
        let owners = vacated.flat_map(|part| &part.groups).filter_map(|it| it.ids().next());
        let withdrawn = Vec::from_iter(owners.filter(|id| is_gone(*id)));
        let mut voters = all.without(|id| withdrawn.contains(&id));
        voters.0.retain(|(id, report)| {
            let is_replica =
                parts.iter().flat_map(|part| &part.groups).any(|group| group.contains(*id));
            members.contains(id)
                || (is_replica || report.head > 0 || replicas.contains(id))
                    && !self.avoided.contains_key(id)
        });
        let suffice = voters.obtainable(range, Trust::Runs) == Some(range)
            && has_majority(&voters, &replicas);
        let voters = if suffice { &voters } else { &all };
        let voters: Vec<NodeId> = voters.0.iter().map(|(id, _)| *id).collect();
        if quorum == Quorum::Forced {
            tracing::warn!("taking over a range without a majority of its replicas");
            cx.counts.forced += 1;
            let own = parts.first().into_iter().flat_map(|it| &it.groups);
            for (contact, _) in own.flat_map(|it| &it.replicas).filter(|it| !all.contains(it.0.id))
            {
                self.footing.skip(contact);
            }
            self.forced = self.forced.saturating_add(1);
            // A replica that comes and goes must not keep the range out of service.
            if self.forced <= YIELDING_CLAIMS {
                let former = parts.iter().flat_map(|part| &part.groups).flat_map(|it| it.ids());
                let is_missing =
                    |id: &NodeId| !all.contains(*id) && peers.reach(*id) != Reach::Live;
                self.missing = former.filter(is_missing).collect();
            }
        }
        let is_served = |part| {
            all.is_served(part, is_gone)
                && (owner.is_some() || self.owner_of(part.range.from).is_some())
        };
        let is_urgent = !parts.iter().all(is_served);
        let absent = |id| {
            let groups = parts.iter().flat_map(|part| &part.groups).filter(|it| it.contains(id));
            groups.max_by_key(|it| it.epoch)?.replicas.iter().find(|it| it.0.id == id).cloned()
        };
        let replicas =
            replicas.iter().filter_map(|id| claim.proposer.replica(*id).or_else(|| absent(*id)));
        let replicas = replicas.collect();
        let owners = parts.iter().flat_map(|part| &part.groups).filter_map(|it| it.ids().next());
        let is_available = cx.config.partition == Partition::Availability;
        let silent_owners =
            owners.filter(|id| is_available && !all.contains(*id) && !peers.answers(*id)).collect();
        claim.proposer.plan(range, replicas, &voters, quorum);
        members.retain(|id| !is_gone(*id));
        let stand_ins = self.stand_ins.ids().to_vec();
        claim.proceed(Terms { members, stand_ins, silent_owners, is_urgent, ends_recovery });
        true
    }

    /// How much of a range this node may claim, and with which quorums.
    fn reach(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        all: &Reports<'_>,
        Attempt { wanted, waited, has_lease, may_force }: Attempt,
    ) -> Option<(Range, Quorum)> {
        // An old disk can be from the time when this node was alone. A lease in this run has shown that it is not
        // old, but with availability the others may have forced a claim since.
        let is_proven = cx.counts.leases > 0 && cx.config.partition == Partition::Consistency;
        let may_be_outdated =
            !has_lease && !is_proven && all.0.len() == 1 && cx.mesh.expects_peers();
        self.committed.retain(|(point, epoch)| !all.know_of(*point, *epoch));
        let missed = self.committed.iter().map(|(point, _)| *point);
        let outdated = Vec::from_iter(missed.filter(|point| wanted.contains(*point)));
        if !outdated.is_empty() && all.obtainable(wanted, Trust::Disks).is_some() {
            cx.counts.marks.hit(Mark::OldQuorum);
        }
        // The next attempt can be for a larger range.
        let ring = Range { to: wanted.from, ..wanted };
        let starts = all.parts(ring).into_iter().map(|part| part.range.from);
        self.committed.extend(starts.filter_map(|it| Some((it, all.committed(it)?))));
        self.committed.truncate(Promises::MAX_SEGMENTS);
        let is_current =
            |range: &Range| !may_be_outdated && !outdated.iter().any(|it| range.contains(*it));
        let obtainable = |trust| {
            all.obtainable(wanted, trust).filter(is_current).map(|it| (it, Quorum::Of(trust)))
        };
        let is_whole = |it: &(Range, _)| it.0 == wanted;
        let certain = obtainable(Trust::Runs);
        // The delay of a forced claim begins only when the missing replicas are known to have failed.
        let since = self.blocked.unwrap_or(if may_force { 0 } else { waited });
        self.blocked = certain.filter(is_whole).is_none().then_some(since);
        self.blocking.clear();
        let Some(ticks) = self.blocked else { return certain };
        let parts = all.parts(wanted);
        let groups = parts.iter().flat_map(|part| &part.groups).map(|it| Vec::from_iter(it.ids()));
        self.blocking.extend(groups.filter(|it| !has_majority(all, it)).take(WIDE_PROBE));
        let mut replicas = parts.iter().flat_map(|part| &part.groups).flat_map(|it| it.ids());
        // The less this node knows, the longer it waits.
        let is_slow = replicas
            .any(|id| !all.contains(id) && peers.reach(id) != Reach::Dead && !peers.is_failing(id));
        let force_after = if is_slow {
            LONGEST_OUTAGE
        } else if !has_lease && parts.iter().any(|part| part.groups.is_empty()) {
            // The predecessors may still be joining themselves.
            FORCE_UNKNOWN
        } else if all.0.len() == 1 {
            // This node may be the one that is cut off.
            FORCE_ALONE
        } else {
            FORCE
        };
        let replicas = parts.iter().flat_map(|part| &part.groups).flat_map(|it| it.ids());
        let running =
            Vec::from_iter(replicas.filter(|id| !all.contains(*id) && peers.answers(*id)));
        // An operator gives up only unreachable members. A running one still has its writes.
        let may_force =
            may_force && (cx.config.partition == Partition::Availability || running.is_empty());
        self.mute = running.into_iter().filter(|id| peers.is_failing(*id)).collect();
        // Earlier claims have waited for the same replicas.
        let outage = if has_lease { ticks } else { ticks.max(self.unleased) };
        if may_force && ticks >= force_after {
            obtainable(Trust::Disks).filter(is_whole).or(Some((wanted, Quorum::Forced)))
        } else if outage >= if is_slow { LONGEST_OUTAGE } else { UNREACHABLE } {
            obtainable(Trust::Disks)
        } else {
            certain
        }
    }

    /// This node, and the nearest candidates before it that the zones permit: they inherit the range if it fails.
    fn choose(
        &self,
        cx: &Cx<'_>,
        peers: &Peers,
        candidates: impl Iterator<Item = NodeId>,
    ) -> Vec<NodeId> {
        let mut replicas: Vec<NodeId> = candidates.chain([cx.id]).collect();
        replicas.sort_by_cached_key(|id| (self.avoided.contains_key(id), distance(*id, cx.id)));
        let preferred = replicas.iter().filter(|id| !self.avoided.contains_key(id)).count();
        // A slow second replica is better than none.
        replicas.truncate(preferred.max(2));
        spread(&replicas, cx.config.replicas(), |id| peers.zone(cx.id, id))
    }

    /// `answers`: whether a replica that is behind can be filled.
    fn is_sufficient(
        &self,
        owner: &Owner,
        range: Range,
        replicas: &[NodeId],
        answers: impl Fn(NodeId) -> bool,
    ) -> bool {
        let can_wait = |id| self.avoided.contains_key(&id) || self.stand_ins.ids().contains(&id);
        !owner.is_outdated
            && !range.exceeds(owner.lease.range)
            && owner.group.replicas.len() == replicas.len()
            && replicas.iter().all(|id| owner.group.contains(*id))
            && !owner.behind().any(|id| answers(id) && !can_wait(id))
    }
}

/// With consistency, a replica stays in its group until it leaves, or a member replaces it.
fn keep(cx: &Cx<'_>, all: &Reports<'_>, parts: &[Part<'_>], members: &[NodeId]) -> Vec<NodeId> {
    let mut former: Vec<_> =
        parts.iter().flat_map(|part| &part.groups).flat_map(|group| group.ids()).collect();
    former.sort_by_cached_key(|id| (!all.contains(*id), distance(*id, cx.id)));
    let mut replicas = members.to_vec();
    let stays = |id: &NodeId| all.get(*id).is_none_or(|report| !report.has_left);
    fill(cx, &mut replicas, former.iter().copied().filter(stays));
    // A leaving replica cannot go while the others need it for a majority.
    if !has_majority(all, &replicas) {
        replicas = members.to_vec();
        fill(cx, &mut replicas, former.into_iter());
    }
    // The groups of several parts can have more absent replicas than any one of them.
    while !has_majority(all, &replicas) && replicas.pop().is_some() {}
    replicas
}

fn fill(cx: &Cx<'_>, replicas: &mut Vec<NodeId>, others: impl Iterator<Item = NodeId>) {
    for id in others {
        if replicas.len() < cx.config.replicas() && !replicas.contains(&id) {
            replicas.push(id);
        }
    }
}

fn has_majority(reports: &Reports<'_>, replicas: &[NodeId]) -> bool {
    replicas.iter().filter(|id| reports.contains(**id)).count() > replicas.len() / 2
}

/// Forced claims in a row that a returning replica can end.
const YIELDING_CLAIMS: u32 = 3;
/// Peers that are asked when the nearest ones yield no quorum.
const WIDE_PROBE: usize = 8;
/// Further peers among which a group looks for other zones.
const ZONE_CANDIDATES: usize = 64;
