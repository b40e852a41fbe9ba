//! Withdraws a member that does more harm than a dead one would, and lets it return.
//!
//! The ring assigns a range to every member that answers pings. One that cannot serve it becomes a client for some
//! time, if the other replicas can do without it. It keeps its records and its promises.

use std::time::Duration;

use rs2p_base::{NodeId, VecMap};

use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::replica::Replica;
use crate::ring::{Peers, RING, Reach, RingMessage};
use crate::space::Contact;
use crate::status::NotServing;

/// All times are in ticks.
#[derive(Debug, Default)]
pub(super) struct Standing {
    ticks: u64,
    /// For how long the node has been unable to store, as its peers know.
    failing: u32,
    is_overfull: bool,
    /// For how long its range has not been served, although it has a quorum.
    stuck: u32,
    /// For how long it has lacked a majority.
    blocked: u32,
    /// Replicas that only other members can reach, each with the tick at which one has last said so.
    present: VecMap<NodeId, (Contact, u64)>,
    /// While it has withdrawn: for how long it has had no reason to.
    withdrawn: Option<u32>,
    /// How long that has to last, and for how long the node has been back since.
    hold: u32,
    back: u32,
}

/// The groups from which a node needs a majority.
pub(super) struct Groups {
    /// Those of its range.
    pub(super) all: Vec<Vec<NodeId>>,
    /// Those of which it cannot reach a majority.
    pub(super) blocking: Vec<Vec<NodeId>>,
}

impl Standing {
    pub(super) fn has_withdrawn(&self) -> bool {
        self.withdrawn.is_some()
    }

    /// Why the node cannot do its job, whether or not it has withdrawn.
    pub(super) fn problem(&self, replica: &Replica) -> Option<NotServing> {
        let lag = replica.disk_lag();
        if lag >= HUNG || self.has_withdrawn() && lag >= SLOW {
            Some(NotServing::Unsaved)
        } else if self.is_overfull && self.has_withdrawn() {
            Some(NotServing::Overfull)
        } else {
            let missing = || self.present.keys().copied().collect();
            self.withdrawn.map(|_| NotServing::Withdrawn { missing: missing() })
        }
    }

    pub(super) fn on_connected(&self, cx: &mut Cx<'_>, peers: &Peers, peer: NodeId) {
        if self.failing > 0 {
            peers.announce_failing(cx, peer, true);
        }
    }

    pub(super) fn on_present(&mut self, peers: &Peers, members: Vec<Contact>) {
        let is_wanted = self.blocked > 0 || self.has_withdrawn();
        for contact in members.into_iter().filter(|it| peers.reach(it.id) != Reach::Live) {
            if is_wanted
                && (self.present.len() < MAX_PRESENT || self.present.contains_key(&contact.id))
            {
                self.present.insert(contact.id, (contact, self.ticks));
            }
        }
    }

    pub(super) fn flush(&self, cx: &mut Cx<'_>, replica: &Replica) {
        let is_unwell =
            self.failing > 0 || self.blocked > 0 || self.stuck > 0 || self.has_withdrawn();
        if is_unwell
            || replica.is_working()
            || replica.awaits_disk()
            || replica.store().is_overfull(cx)
        {
            cx.wake(Timer::Standing, TICK);
        }
    }

    /// Returns whether the node has to withdraw now.
    pub(super) fn on_tick(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        replica: &mut Replica,
        groups: Option<Groups>,
    ) -> bool {
        self.ticks += 1;
        self.check_storage(cx, peers, replica);
        let Some(groups) = groups else {
            (self.withdrawn, self.stuck, self.blocked) = (None, 0, 0);
            return false;
        };
        self.ask_witnesses(cx, peers, &groups);
        let needed = |replicas: usize| match cx.config.partition {
            Partition::Consistency => replicas / 2 + 1,
            Partition::Availability => 1,
        };
        let is_sound = |id: &NodeId| peers.is_sound(*id) || self.present.contains_key(id);
        let others = peers.members().chain(self.present.keys().copied()).filter(is_sound).count();
        let replicas = cx.config.replicas();
        let has_others = others.min(replicas - 1) >= needed(replicas);
        if let Some(well) = self.withdrawn {
            let well = if self.failing == 0 && self.present.is_empty() { well + 1 } else { 0 };
            self.withdrawn = (has_others && well < self.hold).then_some(well);
            return false;
        }
        self.back = self.back.saturating_add(1);
        self.stuck =
            if replica.is_stuck() && groups.blocking.is_empty() { self.stuck + 1 } else { 0 };
        let suffices = |group: &Vec<NodeId>| {
            group.iter().filter(|id| is_sound(id)).count() >= needed(group.len())
        };
        // The peers hear of a failure first, so that not all members withdraw at once.
        let is_failing = self.failing > ANNOUNCED
            && (self.is_overfull || replica.disk_lag() >= HUNG || self.stuck > ANNOUNCED);
        let is_cut_off = self.blocked > ANNOUNCED && !self.present.is_empty();
        let withdraws = (is_failing || is_cut_off || self.stuck >= STUCK)
            && has_others
            && groups.all.iter().all(suffices);
        if withdraws {
            let last = if self.back < RELAPSE { self.hold } else { 0 };
            self.hold = (2 * last).clamp(FIRST_HOLD, LONGEST_HOLD);
            (self.withdrawn, self.back, self.stuck, self.blocked) = (Some(0), 0, 0, 0);
        }
        withdraws
    }

    fn check_storage(&mut self, cx: &mut Cx<'_>, peers: &Peers, replica: &mut Replica) {
        let is_due = self.ticks.is_multiple_of(PROBE_EVERY);
        replica.tick_disk(cx, is_due && (self.failing > 0 || self.has_withdrawn()));
        self.is_overfull = replica.store().is_overfull(cx);
        let is_failing = self.is_overfull || replica.disk_lag() >= SLOW;
        // A message can be lost with its link.
        if is_failing != (self.failing > 0) || is_failing && self.ticks.is_multiple_of(STUCK.into())
        {
            peers.ids().for_each(|id| peers.announce_failing(cx, id, is_failing));
        }
        self.failing = if is_failing { self.failing.saturating_add(1) } else { 0 };
    }

    /// Finds out whether missing replicas are dead, or only cut off from this node. With availability, it makes no
    /// difference.
    fn ask_witnesses(&mut self, cx: &mut Cx<'_>, peers: &mut Peers, groups: &Groups) {
        let is_blocked =
            !groups.blocking.is_empty() && cx.config.partition == Partition::Consistency;
        self.blocked = if is_blocked { self.blocked.saturating_add(1) } else { 0 };
        let (ticks, is_wanted) = (self.ticks, is_blocked || self.has_withdrawn());
        self.present.retain(|_, (contact, since)| {
            is_wanted && ticks - *since < TESTIMONY && peers.want(cx, contact) != Reach::Live
        });
        let mut ids: Vec<_> = self.present.keys().copied().collect();
        for id in groups.blocking.iter().flatten().filter(|_| is_blocked) {
            if *id != cx.id && peers.reach(*id) != Reach::Live && !ids.contains(id) {
                ids.push(*id);
            }
        }
        if !ids.is_empty()
            && (self.blocked.wrapping_sub(1) < STUCK || ticks.is_multiple_of(ASK_EVERY))
        {
            let message = RingMessage::Missing { ids };
            peers.witnesses(cx.id).for_each(|id| cx.send(id, RING, &message));
        }
    }
}

const TICK: Duration = Duration::from_millis(250);
/// How long a reply waits for a disk that is slow, and for one that counts as failed.
const SLOW: u64 = 6;
const HUNG: u64 = 20;
const PROBE_EVERY: u64 = 4;
const ANNOUNCED: u32 = 1;
const STUCK: u32 = 12;
const ASK_EVERY: u64 = 3;
/// For how long the word of a witness holds.
const TESTIMONY: u64 = 12;
const FIRST_HOLD: u32 = 20;
const LONGEST_HOLD: u32 = 100;
/// A node that withdraws again within this time stays away for longer.
const RELAPSE: u32 = 240;
const MAX_PRESENT: usize = 16;
