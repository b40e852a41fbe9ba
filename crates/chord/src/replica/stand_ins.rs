//! Delays the copy for a replica that replaces an absent one, in a consistent ring with stores.
//!
//! The group changes at once, so that it keeps its votes. But the new replica is only a *stand-in*: the claim leaves it
//! behind, so it stores new writes and no old records. If the absent member returns in time, nothing was copied.
//! A group has at most one stand-in. The number of absent members does not matter: when a zone fails, an heir misses
//! one member for each range that it has, and still lacks only one copy of each record.
//!
//! Safety does not depend on this file. A stand-in stays behind only while a majority has the records.
//!
//! The copy begins at once after a member has left or was removed, for a failing disk, for a member
//! that has joined since the absent one was last heard, if another member has its address, and if a
//! record lacks two of its copies. Until it begins, `health` counts one failure less.

use std::time::Duration;

use rs2p_base::NodeId;

use super::promises::Group;
use super::quorum::{Part, Reports, groups_of};
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::Contact;

#[derive(Debug, Default)]
pub(super) struct StandIns {
    /// Whether this node has a store. It assumes that the others have one too, and so return with their records.
    pub(super) has_store: bool,
    /// The members that were seen while the group was whole. One that has joined since is meant to replace the absent one.
    known: Vec<NodeId>,
    wait: Option<Wait>,
}

#[derive(Debug, Default)]
struct Wait {
    absent: Vec<Contact>,
    stand_ins: Vec<NodeId>,
    /// Heartbeats count it down, so a clock that jumps does not change it.
    left: Duration,
}

impl StandIns {
    pub(super) fn ids(&self) -> &[NodeId] {
        self.wait.as_ref().map_or(&[], |wait| &wait.stand_ins)
    }

    /// The time until a replica gets the records, if it is a stand-in.
    pub(super) fn delay(&self, id: NodeId) -> Option<Duration> {
        self.wait.as_ref().filter(|wait| wait.stand_ins.contains(&id)).map(|wait| wait.left)
    }

    /// The lease needs no claim.
    pub(super) fn on_settled(&mut self, cx: &Cx<'_>, peers: &Peers, group: &Group) {
        let may_delay = self.has_store
            && !cx.config.partition.forces_claims()
            && !cx.config.replace_after.is_zero();
        if may_delay
            && self.wait.is_none()
            && group.ids().skip(1).all(|id| peers.is_live_member(id))
        {
            // A machine that has vanished keeps its link for some seconds, in which its replacement can join.
            let was_whole = |id: &NodeId| {
                group.ids().skip(1).all(|replica| peers.was_heard_since_arrival(replica, *id))
            };
            let present = peers.members_before(cx.id).filter(was_whole);
            let present = Vec::from_iter(present.take(MAX_KNOWN));
            self.known.retain(|id| !present.contains(id));
            self.known.splice(..0, present);
            self.known.truncate(MAX_KNOWN);
        }
    }

    /// A claim of these parts has chosen its replicas. Unless they `are_sound`, each needs the records.
    pub(super) fn plan(
        &mut self,
        cx: &Cx<'_>,
        peers: &Peers,
        (reports, parts): (&Reports<'_>, &[Part<'_>]),
        replicas: &[NodeId],
        are_sound: bool,
    ) {
        let is_dropped = |id: &NodeId| !replicas.contains(id) && !peers.is_sound(*id);
        let dropped = Vec::from_iter(groups_of(parts).flat_map(Group::ids).filter(is_dropped));
        let may_return = |id: &NodeId| !peers.is_failing(*id) && !reports.know_departure(*id);
        if !are_sound || !dropped.iter().all(may_return) {
            return self.end();
        }
        if self.wait.is_none() && !dropped.is_empty() && !self.known.is_empty() {
            self.wait = Some(Wait { left: cx.config.replace_after, ..Wait::default() });
        }
        let Some(wait) = &mut self.wait else { return };
        for (contact, _) in groups_of(parts).flat_map(|group| &group.replicas) {
            // The pre-vote can miss a member before its link fails.
            let is_absent = dropped.contains(&contact.id) || !reports.contains(contact.id);
            if is_absent && !wait.absent.iter().any(|absent| absent.id == contact.id) {
                wait.absent.push(contact.clone());
            }
        }
        for id in replicas {
            let is_new = groups_of(parts).any(|group| !group.contains(*id));
            if is_new && self.known.contains(id) && !wait.stand_ins.contains(id) {
                wait.stand_ins.push(*id);
            }
        }
        if replicas.iter().filter(|id| wait.stand_ins.contains(id)).count() > 1 {
            self.end();
        }
    }

    /// Ends the wait if its time is up, all absent members have returned, or one has left the ring or has been replaced.
    pub(super) fn review(&mut self, peers: &Peers) {
        let Some(wait) = &self.wait else { return };
        let have_returned = wait.absent.iter().all(|absent| peers.is_live_member(absent.id));
        let has_one_left =
            wait.absent.iter().any(|absent| peers.has_left(absent.id) || peers.is_replaced(absent));
        if wait.left.is_zero() || have_returned || has_one_left {
            self.end();
        }
    }

    pub(super) fn on_heartbeat(&mut self, cx: &Cx<'_>) {
        if let Some(wait) = &mut self.wait {
            wait.left = wait.left.saturating_sub(cx.config.stabilise());
        }
    }

    /// No further wait begins until the group is whole again.
    pub(super) fn end(&mut self) {
        self.wait = None;
        self.known.clear();
    }
}

const MAX_KNOWN: usize = 32;
