//! Withdraws a member that does more harm than a dead one would, and lets it return.
//!
//! The ring assigns a range to every member that answers pings. One that cannot serve it becomes a client for some
//! time, if the other replicas can do without it. It keeps its records and its promises.

use std::mem;

use rs2p_base::{NodeId, Time, VecMap};

use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::replica::{DiskState, Epoch, Replica};
use crate::ring::{Ballast, Peers, RING, Reach, RingMessage};
use crate::space::{Contact, Range};
use crate::status::NotServing;
use crate::timeouts::{
    FIRST_HOLD, GRACE, HEALED, INDIRECT_PROBE_LIFETIME, LATE, LONGEST_HOLD, LONGEST_OUTAGE,
    PROBE_EVERY, RELAPSE, STALLED, STUCK, SUSPECT, TICK,
};

/// Numbers are in ticks.
#[derive(Debug, Default)]
pub(super) struct Standing {
    ticks: u64,
    /// When the next one is due, and how many in a row have been late. A pause or a jump of the clock delays only one.
    due: Option<Time>,
    late: u32,
    /// The leases that the node had obtained at the last one.
    leases: u64,
    /// For how long the peers have known that the node cannot store, and for how long it has been able to again.
    failing: u32,
    healing: u32,
    /// For how long it has held twice its limits.
    overfull: u32,
    start: Start,
    /// For how long its line still counts as bad, unless trials pass.
    slow: u32,
    /// For how long its range has not been served, although it has a quorum.
    stuck: u32,
    /// For how long it has lacked a majority, and obtained no lease.
    blocked: u32,
    /// Replicas that only other members can reach, each with the tick at which one has last said so.
    present: VecMap<NodeId, (Contact, u64)>,
    /// While it has withdrawn: why, and for how long it has had no reason to.
    withdrawn: Option<(Cause, u32)>,
    /// The epoch of a range with a majority that it has given up for the sake of an inherited one, and when.
    ceded: Option<(Option<Epoch>, Time)>,
    /// The size of its groups. A small ring has fewer replicas than it is configured for.
    replicas: usize,
    /// How long that has to last, and when the node has last returned.
    hold: u32,
    returned: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Failing,
    CutOff,
    /// Its results were too late. It has to pass trials with this ballast.
    Slow(Ballast),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Start {
    #[default]
    New,
    /// It has restarted, and waits for the first write of its disk.
    TestingDisk,
    Done,
}

/// The groups from which a node needs a majority.
pub(super) struct Groups {
    /// Those of which it reaches a majority, and the others.
    pub(super) reached: Vec<Vec<NodeId>>,
    pub(super) blocked: Vec<Vec<NodeId>>,
}

impl Standing {
    pub(super) fn has_withdrawn(&self) -> bool {
        self.withdrawn.is_some()
    }

    /// Why the node cannot do its job, whether or not it has withdrawn.
    pub(super) fn problem(&self, peers: &Peers, replica: &Replica) -> Option<NotServing> {
        match self.withdrawn {
            _ if replica.disk() == DiskState::Failed => Some(NotServing::Unsaved),
            Some((Cause::Failing, _)) if self.overfull > 0 => Some(NotServing::Overfull),
            Some((Cause::Failing, _)) if self.failing > 0 => Some(NotServing::Unsaved),
            Some((Cause::Slow(Ballast::Large), _)) => Some(NotServing::SlowLine),
            Some((Cause::CutOff, _)) => {
                Some(NotServing::Withdrawn { missing: self.present.keys().copied().collect() })
            }
            Some(_) => Some(NotServing::Withdrawn { missing: Vec::new() }),
            // Its trials may have stopped its connections.
            None if self.slow > 0 && peers.members().next().is_none() => Some(NotServing::SlowLine),
            None => None,
        }
    }

    pub(super) fn is_slow(&self, replica: &Replica) -> bool {
        self.failing > 0 && replica.disk() >= DiskState::Late
    }

    /// Whether the node has held twice its limits so briefly that it may still withdraw for that.
    pub(super) fn may_withdraw(&self, peers: &Peers) -> bool {
        self.overfull < STUCK && peers.members().any(|id| peers.is_sound(id))
    }

    /// Whether a node that has restarted does not know yet that its disk works. Gives the disk something to write.
    pub(super) fn awaits_disk(&mut self, cx: &mut Cx<'_>, replica: &mut Replica) -> bool {
        if self.start == Start::New && replica.has_history() {
            self.start = Start::TestingDisk;
            replica.tick_disk(cx, true);
        }
        if self.start == Start::New || replica.has_saved() || self.failing >= STUCK {
            self.start = Start::Done;
        }
        self.start == Start::TestingDisk
    }

    /// A peer has found this node's line far slower than another. Returns whether that is news.
    pub(super) fn on_slow(&mut self) -> bool {
        if let Some((Cause::Slow(_) | Cause::CutOff, _)) = self.withdrawn {
            self.withdrawn = Some((Cause::Slow(Ballast::Large), 0));
        }
        mem::replace(&mut self.slow, LONGEST_OUTAGE) == 0
    }

    pub(super) fn on_connected(&self, cx: &mut Cx<'_>, peers: &Peers, peer: NodeId) {
        if self.failing > 0 {
            peers.announce_failing(cx, peer, true);
        }
    }

    /// Returns whether the node has waited for this answer to withdraw.
    pub(super) fn on_present(&mut self, peers: &Peers, members: Vec<Contact>) -> bool {
        let has_waited = self.blocked > 0 && self.present.is_empty();
        for contact in members.into_iter().filter(|it| peers.reach(it.id) != Reach::Live) {
            let has_room =
                self.present.len() < MAX_PRESENT || self.present.contains_key(&contact.id);
            if self.is_unwell() && has_room {
                self.present.insert(contact.id, (contact, self.ticks));
            }
        }
        has_waited && !self.present.is_empty()
    }

    pub(super) fn flush(&mut self, cx: &mut Cx<'_>, replica: &Replica) {
        let is_busy = replica.is_working() || replica.awaits_disk() || has_unsaved(replica);
        if self.is_unwell() || is_busy || replica.store().is_overfull(cx) {
            self.due.get_or_insert(cx.now + TICK);
            cx.wake(Timer::Standing, TICK);
        }
    }

    /// Whether the next tick is late. In an overloaded node, it can wait behind any number of messages.
    pub(super) fn is_late(&self, now: Time) -> bool {
        self.due.is_some_and(|due| now.since(due) >= TICK * GRACE)
    }

    /// `groups` is `None` for a client. Returns whether the node has to withdraw now.
    pub(super) fn on_tick(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        replica: &mut Replica,
        groups: Option<Groups>,
    ) -> bool {
        let is_late = self.is_late(cx.now);
        self.due = None;
        self.late = if is_late { self.late.saturating_add(1) } else { 0 };
        self.ticks += 1;
        self.slow = self.slow.saturating_sub(1);
        self.check_storage(cx, peers, replica);
        let Some(groups) = groups else {
            self.withdrawn = None;
            self.stuck = 0;
            self.blocked = 0;
            return false;
        };
        let is_blocked = !groups.blocked.is_empty();
        let has_lease = mem::replace(&mut self.leases, cx.counts.leases) != cx.counts.leases;
        // A new lease lasts until the clients that wait for it have tried again.
        let serves_soon = has_lease || replica.awaits_acceptance();
        self.blocked = if is_blocked && !serves_soon { self.blocked.saturating_add(1) } else { 0 };
        let is_stuck = replica.is_stuck() && !is_blocked && !has_lease;
        self.stuck = if is_stuck { self.stuck.saturating_add(1) } else { 0 };
        self.probe_indirectly(cx, peers, &groups);
        let is_well = match self.withdrawn {
            None => true,
            Some((Cause::Failing, _)) => self.failing == 0,
            Some((Cause::CutOff, _)) => self.present.is_empty(),
            Some((Cause::Slow(ballast), _)) => peers.try_own_line(cx, ballast) && !is_late,
        };

        // On a thin line, this node suspects peers that are sound.
        let is_thin = self.slow > 0;
        let is_sound = |id: &NodeId| {
            peers.is_sound(*id)
                || self.present.contains_key(id)
                || is_thin && peers.may_be_sound(*id)
        };
        let strangers = self.present.keys().copied().filter(|id| !peers.contains(*id));
        let sound = peers.ids().chain(strangers).filter(is_sound).count();
        let needed = |cause, replicas: usize| match (cx.config.partition, cause) {
            (Partition::Consistency, _) | (_, Cause::CutOff) => replicas / 2 + 1,
            (Partition::Availability, _) => 1,
        };
        if self.withdrawn.is_none() {
            let largest = groups.reached.iter().chain(&groups.blocked).map(Vec::len).max();
            // With availability, a group shrinks when replicas fail.
            self.replicas = largest.unwrap_or(0).max(3).min(cx.config.replicas());
        }
        // A node that is only cut off stays a replica of its heir, and knows few of the members.
        let has_made_way = |id: &NodeId| {
            let votes = !is_sound(id) && peers.answers(*id) && !peers.is_failing(*id);
            votes && replica.known_groups(Range::WHOLE).iter().any(|group| group.contains(id))
        };
        // No majority counts on a node that is in no group, so a single sound member can take its range.
        let is_outsider = || !replica.known_groups(Range::WHOLE).concat().contains(&cx.id);
        let has_others = |cause| {
            let withdrawn = match cause {
                Cause::CutOff => 1,
                Cause::Failing if sound > 0 => peers.ids().filter(has_made_way).count(),
                Cause::Failing | Cause::Slow(_) => 0,
            };
            (sound + withdrawn).min(self.replicas - 1) >= needed(cause, self.replicas)
                || cause == Cause::Failing && sound > 0 && is_outsider()
        };
        if let Some((cause, well)) = self.withdrawn {
            let well = if is_well { well + 1 } else { 0 };
            let is_in_vain = self.ceded.is_some_and(|(epoch, at)| {
                cx.now.since(at) >= TICK * STUCK && replica.committed_epoch(cx.id) == epoch
            });
            let stays_away = has_others(cause) && well < self.hold && !is_in_vain;
            self.withdrawn = stays_away.then_some((cause, well));
            self.ceded = self.ceded.filter(|_| stays_away || is_in_vain);
            if cause == Cause::Slow(Ballast::Large) {
                self.slow = if well < self.hold { LONGEST_OUTAGE } else { 0 };
            }
            self.returned = Some(cx.now);
            return false;
        }
        let suffice = |cause: &Cause| {
            // Nodes that are only cut off still vote for an heir that reaches them.
            let is_voter =
                |id: NodeId| id == cx.id || peers.reach(id) == Reach::Live && !peers.is_failing(id);
            let votes = |id: &&NodeId| is_sound(id) || *cause == Cause::CutOff && is_voter(**id);
            let suffices = |group: &Vec<NodeId>| {
                group.iter().filter(votes).count() >= needed(*cause, group.len())
            };
            // A node without a lease serves nothing, and the claims of others would wait for it.
            let is_useless = *cause == Cause::Failing && replica.lease().is_none();
            let stalls = *cause == Cause::Failing && (replica.is_stalled() || self.overfull > 0);
            let helps = !is_blocked || stalls || groups.blocked.iter().any(suffices);
            has_others(*cause) && (is_useless || helps && groups.reached.iter().all(suffices))
        };
        let Some(cause) = self.cause(cx.now, peers, replica, &groups).filter(suffice) else {
            return false;
        };
        let has_relapsed = self.returned.is_some_and(|at| cx.now.since(at) < RELAPSE);
        // A node that was only cut off is sound, and the others may need it now.
        let first = if cause == Cause::CutOff { SUSPECT } else { FIRST_HOLD };
        self.hold = if has_relapsed { (2 * self.hold).clamp(first, LONGEST_HOLD) } else { first };
        self.withdrawn = Some((cause, 0));
        let could_serve = cause == Cause::CutOff && !groups.reached.is_empty();
        self.ceded = could_serve.then(|| (replica.committed_epoch(cx.id), cx.now));
        self.stuck = 0;
        self.blocked = 0;
        self.check_storage(cx, peers, replica);
        true
    }

    fn is_unwell(&self) -> bool {
        self.failing > 0
            || self.blocked > 0
            || self.stuck > 0
            || self.late > 0
            || self.slow > 0
            || self.has_withdrawn()
    }

    fn cause(&self, now: Time, peers: &Peers, replica: &Replica, groups: &Groups) -> Option<Cause> {
        // The peers hear of a failure first, so that not all members withdraw at once.
        let is_bad = self.overfull > 0
            || self.start == Start::TestingDisk
            || replica.disk() == DiskState::Failed
            || !self.present.is_empty()
            || replica.lacks_lease()
            || self.stuck.max(self.blocked) >= LATE;
        if self.failing >= LATE && self.healing == 0 && is_bad {
            Some(Cause::Failing)
        } else if self.slow > 0 {
            Some(Cause::Slow(Ballast::Large))
        } else if self.blocked >= LATE && !self.present.is_empty() {
            // If nobody has taken over the last time, its own range gets a turn first.
            self.ceded
                .is_none_or(|(_, at)| now.since(at) >= TICK * STALLED)
                .then_some(Cause::CutOff)
        } else {
            // If its replicas fail, the cause is probably not in this node.
            let mut replicas = groups.reached.iter().chain(&groups.blocked).flatten();
            let is_excused = replicas.any(|id| peers.is_failing(*id));
            let is_slow = self.stuck >= STUCK || self.late >= LATE;
            (is_slow && !is_excused).then_some(Cause::Slow(Ballast::Small))
        }
    }

    fn check_storage(&mut self, cx: &mut Cx<'_>, peers: &Peers, replica: &mut Replica) {
        let is_due = self.ticks.is_multiple_of(PROBE_EVERY);
        replica.tick_disk(
            cx,
            is_due && (self.failing > 0 || self.has_withdrawn() || has_unsaved(replica)),
        );
        let is_overfull = replica.store().is_overfull(cx);
        self.overfull = if is_overfull { self.overfull.saturating_add(1) } else { 0 };
        // A probe waits for one write, but a reply often for two.
        let bad_disk = if self.failing > 0 { DiskState::Late } else { DiskState::Slow };
        // No claim should wait for a node that was too slow for its own range.
        let is_bad = is_overfull
            || replica.disk() >= bad_disk
            || matches!(self.withdrawn, Some((Cause::Slow(_), well)) if well + HEALED < self.hold);
        self.healing = if is_bad { 0 } else { self.healing.saturating_add(1) };
        let is_failing = is_bad || self.failing > 0 && self.healing < HEALED;
        // A message can be lost with its link.
        if is_failing != (self.failing > 0)
            || is_failing && self.ticks.is_multiple_of(INDIRECT_PROBE_LIFETIME)
        {
            for id in peers.ids() {
                peers.announce_failing(cx, id, is_failing);
            }
        }
        self.failing = if is_failing { self.failing.saturating_add(1) } else { 0 };
    }

    /// Finds out whether missing replicas are dead, or only cut off from this node.
    fn probe_indirectly(&mut self, cx: &mut Cx<'_>, peers: &mut Peers, groups: &Groups) {
        if !self.is_unwell() {
            self.present = VecMap::new();
            return;
        }
        let ticks = self.ticks;
        self.present.retain(|_, (contact, since)| {
            ticks - *since < INDIRECT_PROBE_LIFETIME && peers.want(cx, contact) != Reach::Live
        });
        let mut ids: Vec<_> = self.present.keys().copied().collect();
        for id in groups.reached.iter().chain(&groups.blocked).flatten() {
            if *id != cx.id && peers.is_missing(*id) && !ids.contains(id) {
                ids.push(*id);
            }
        }
        let is_due = (1..STUCK).contains(&self.blocked) || ticks.is_multiple_of(PROBE_EVERY);
        if is_due && !ids.is_empty() {
            let message = RingMessage::Missing { ids };
            for id in peers.witnesses(cx.id) {
                cx.send(id, RING, &message);
            }
        }
    }
}

/// No reply waits for the value of a mirror, so only a probe shows that the disk hangs.
fn has_unsaved(replica: &Replica) -> bool {
    replica.store().unsaved_bytes() > 0
}

const MAX_PRESENT: usize = 16;
