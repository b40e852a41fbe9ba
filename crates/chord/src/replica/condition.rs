//! Whether this node can do its part as an owner and as a replica.
//!
//! A member that cannot serve its range withdraws:
//!
//! | cause | it withdraws | it returns |
//! | --- | --- | --- |
//! | a write to its disk fails, or it holds twice its limits | after 0.5 s | when its disk has been prompt, and it has had room, for 7 s |
//! | its disk is slow: a reply has waited for 1 s | when it has to claim a range, its rounds stall, it lacks a replica that a witness reaches, or after 5 s | likewise |
//! | it lacks a majority, but a witness reaches the missing replicas | with that answer, but 0.25 s after a new lease at the earliest | 1.5 s after it reaches them, or no witness does; after 2.5 s if nobody obtains a range of which it reaches a majority |
//! | no round or claim completes despite a quorum, or two timers in a row are 750 ms late | after 2.5 s, or at once; not while one of its replicas is failing | when its probes have passed for 5 s |
//! | it would have to copy a large range that no member serves, and that another one has | at once, and once for each lease | after 5 s |
//! | a peer finds its line far slower than another | at once | when its bandwidth probes have passed for 5 s |
//!
//! A member stays if the other replicas could not serve without it, and returns at once if too few
//! members remain. Beside a failing disk, replicas that were only cut off count among those, and one
//! member is enough if the failing one is in no group. If it withdraws again within a minute, its
//! absence doubles, up to 20 s. After a restart, it joins or creates a ring when its disk has saved
//! something.
//!
//! A slow disk delays a write if the majority needs that disk. Otherwise only an available ring
//! waits for it, up to 0.5 s. The member counts as missing from a wait of 1 s until a write takes
//! less than 0.5 s, and meanwhile helps with no takeover.
//! An owner whose writes wait 2.5 s for disks is not ready.

use std::mem;
use std::time::Duration;

use rs2p_base::NodeId;

use super::availability::history::Branch;
use super::owner::Owner;
use super::{DiskState, Epoch, History, Replica};
use crate::config::ChordConfig;
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::Range;
use crate::storage::Growth;

impl Replica {
    /// See [`ChordStatus::lacks_records`](crate::admin::ChordStatus::lacks_records).
    pub(crate) fn lacks_records(&self) -> bool {
        self.lacks_records
            && self
                .owner
                .as_ref()
                .is_some_and(|owner| owner.lease.range.from == owner.lease.range.to)
    }

    /// That of this node's lease.
    pub(crate) fn history(&self) -> Option<&History> {
        self.owner.as_ref().map(|owner| &owner.group.history)
    }

    /// See [`ChordStatus::has_unknown_keys`](crate::admin::ChordStatus::has_unknown_keys).
    pub(crate) fn has_unknown_keys(&self) -> bool {
        let Some((history, lease)) = self.history().zip(self.lease()) else { return false };
        history.within(lease.range).any(|branch| branch.is_unknown)
    }

    /// Whether a range that this node knows of waits for stores that are away.
    pub(crate) fn awaits_stores(&self) -> bool {
        self.acceptor.promises.report(Range::WHOLE).iter().any(|(range, promise)| {
            let mut branches =
                promise.committed.iter().flat_map(|group| group.history.within(*range));
            branches.any(Branch::awaits_stores)
        })
    }

    /// See [`Chord::is_copying`](crate::Chord::is_copying).
    pub(crate) fn is_copying(&self) -> bool {
        self.claimant.planner.fills.as_ref().is_some_and(|fills| fills.age() > 0)
    }

    /// The replicas that lack records, each with the time for which its copy is delayed.
    pub(crate) fn delayed_copies(&self) -> impl Iterator<Item = (NodeId, Duration)> {
        let behind = self.owner.iter().flat_map(Owner::behind);
        behind.map(|id| (id, self.claimant.planner.stand_ins.delay(id).unwrap_or_default()))
    }

    /// Whether the ring assigns a range to this node.
    pub(crate) fn is_assigned(&self) -> bool {
        self.assigned.is_some()
    }

    /// Whether the assigned range lacks a quorum, and a node is one of its known replicas.
    pub(crate) fn may_need(&self, id: NodeId) -> bool {
        self.claimant.planner.is_blocked()
            && self.assigned.is_some_and(|range| self.known_groups(range).concat().contains(&id))
    }

    /// Whether the assigned range lacks a quorum, and replicas of it run with failing disks.
    pub(crate) fn lacks_disks(&self) -> bool {
        self.claimant.planner.waits_for_disks()
    }

    /// Whether this node refuses writes that need more room.
    pub(crate) fn is_full(&self, config: &ChordConfig) -> bool {
        self.is_full_after(config, Growth::default())
    }

    /// As [`is_full`](Self::is_full), if its own store had grown. It does not know how near the other replicas are to
    /// their limits.
    pub(crate) fn is_full_after(&self, config: &ChordConfig, growth: Growth) -> bool {
        let is_full = self.store.fill_after(config, growth) >= 1.0;
        self.owner.as_ref().is_some_and(|owner| owner.lacks_room(is_full))
    }

    /// Its time advances with [`tick_disk`](Self::tick_disk).
    pub(crate) fn disk(&self) -> DiskState {
        self.acceptor.disk.state()
    }

    /// Whether the node has no disk, or has saved something in this run.
    pub(crate) fn has_saved(&self) -> bool {
        self.acceptor.disk.has_saved()
    }

    /// If it `probes`, an idle disk gets something to write.
    pub(crate) fn tick_disk(&mut self, cx: &mut Cx<'_>, probes: bool) {
        self.acceptor.disk.on_tick(cx, &mut self.store, probes);
    }

    /// A node that was alone serves no request until it has merged with the ring that it has just met. A request
    /// `via` a peer can arrive before the peer has proven that it hears this node.
    pub(crate) fn is_merging(&self, peers: &Peers, via: Option<NodeId>) -> bool {
        // Its first new neighbour takes a part of the whole ring away at once.
        let was_cut_off = !self.claimant.planner.footing.has_quorum();
        let is_alone = |owner: &Owner| {
            owner.lease.range.from == owner.lease.range.to
                || was_cut_off && owner.group.replicas.len() == 1
        };
        self.owner.as_ref().is_some_and(is_alone)
            && (peers.has_strangers() || via.is_some_and(|id| peers.is_strange_member(id)))
    }

    /// The former replicas that this node needs, if it has served alone and has just met a ring.
    pub(crate) fn skipped(&self, peers: &Peers) -> Vec<NodeId> {
        if !self.is_merging(peers, None) || peers.members().next().is_none() {
            return Vec::new();
        }
        self.claimant.planner.footing.skipped().iter().map(|contact| contact.id).collect()
    }

    /// The groups whose majority the last pre-vote has lacked.
    pub(crate) fn lacked_groups(&self) -> &[Vec<NodeId>] {
        self.claimant.planner.blocking()
    }

    /// The replicas without whose reports the claims of a consistent ring have long lacked a quorum.
    pub(crate) fn awaited_replicas(&self) -> &[NodeId] {
        self.claimant.planner.awaited()
    }

    /// Whether a pre-vote since the last call has found this node's range in service.
    pub(crate) fn take_found_served(&mut self) -> bool {
        mem::take(&mut self.claimant.planner.has_found_served)
    }

    /// A peer is moving records. If it is a new successor, this node keeps its part in service meanwhile.
    pub(super) fn on_working(&mut self, peer: NodeId) {
        if self.assigned.is_some_and(|range| range.to == peer)
            && let Some(fills) = &mut self.claimant.planner.fills
        {
            fills.postpone();
        }
    }

    /// The epoch of the last lease for a point of which this node knows.
    pub(crate) fn committed_epoch(&self, point: NodeId) -> Option<Epoch> {
        self.acceptor.promises.at(point).committed.as_ref().map(|group| group.epoch)
    }

    /// The replicas of that lease.
    pub(crate) fn committed_replicas(&self, point: NodeId) -> Vec<NodeId> {
        let group = self.acceptor.promises.at(point).committed.as_ref();
        group.map(|group| group.ids().collect()).unwrap_or_default()
    }

    /// Whether this node still has to claim a part of the assigned range.
    pub(crate) fn lacks_lease(&self) -> bool {
        let lacks_end =
            |range: Range, owned: Range| range.exceeds(owned) && self.detour(owned.to).is_none();
        self.assigned
            .is_some_and(|range| self.lease().is_none_or(|lease| lacks_end(range, lease.range)))
    }

    /// Whether a pre-vote has found, since the last call, that another member could serve the range much sooner.
    pub(crate) fn take_should_make_way(&mut self) -> bool {
        mem::take(&mut self.claimant.planner.should_make_way)
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.owner.as_ref().is_some_and(Owner::is_stalled)
    }

    /// Whether neither its rounds nor its claims find a majority. A replica that has restarted answers, but does not count.
    pub(crate) fn lacks_votes(&self) -> bool {
        self.is_stalled() && self.claimant.planner.is_blocked()
    }

    /// Whether writes are too slow, and the disk of a replica still explains that.
    pub(crate) fn waits_for_disks(&self, peers: &Peers) -> bool {
        self.owner.as_ref().filter(|owner| owner.writes_slowly()).is_some_and(|owner| {
            self.disk() >= DiskState::Slow || owner.group.ids().any(|id| peers.is_failing(id))
        })
    }

    /// See [`Owner::is_busy`].
    pub(crate) fn is_busy(&self) -> bool {
        self.owner.as_ref().is_some_and(Owner::is_busy)
    }

    /// See [`Owner::writes_promptly`].
    pub(crate) fn writes_promptly(&self) -> bool {
        self.owner.as_ref().is_some_and(Owner::writes_promptly)
    }

    /// See [`Owner::is_overdue`].
    pub(crate) fn is_overdue(&self) -> bool {
        self.owner.as_ref().is_some_and(Owner::is_overdue)
    }

    /// Whether a round or a claim is in progress.
    pub(crate) fn is_working(&self) -> bool {
        self.claimant.needs_ticks() || self.owner.as_ref().is_some_and(Owner::has_sent_rounds)
    }

    /// Whether no node serves the range of this member, although it has a quorum, and no records have moved since
    /// the last call.
    pub(crate) fn is_stuck(&mut self) -> bool {
        let claim = self.claimant.claim.as_mut();
        let has_claimed = claim.as_ref().is_some_and(|claim| claim.has_claimed());
        let mut has_progressed = claim.is_some_and(|claim| mem::take(&mut claim.has_progressed));
        if let Some(fills) = &mut self.claimant.planner.fills {
            has_progressed |= mem::take(&mut fills.has_progressed);
        }
        let planner = &self.claimant.planner;
        let is_served = match (&self.owner, self.assigned) {
            (Some(owner), _) => !owner.is_stalled(),
            (None, Some(range)) => !has_claimed && planner.owner_of(range.from).is_some(),
            (None, None) => true,
        };
        !is_served && !has_progressed && (has_claimed || !planner.is_blocked())
    }
}
