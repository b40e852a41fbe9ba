//! When a node creates a ring, joins one, and has left it.

use std::time::Duration;

use rs2p_base::{RequestId, Time};

use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::event::ChordEvent;
use crate::legacy::Legacy;
use crate::replica::Replica;
use crate::ring::{Member, Peers};
use crate::status::Membership;

#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    /// Whether the node creates a ring if no peer has one.
    pub(super) may_create: bool,
    /// The number of seeds, until the node has met a member. Legacy peers have no ring to join, so
    /// the node also creates one when it has dialled so many of those.
    pub(super) seeds: Option<usize>,
    /// Whether the user wants the node to be a member.
    wants_to_join: bool,
    leaving: Option<Leaving>,
}

#[derive(Debug)]
struct Leaving {
    requests: Vec<RequestId>,
    deadline: Time,
}

impl Lifecycle {
    pub(super) fn membership(&self, member: &Member, replica: &Replica) -> Membership {
        match member.ring() {
            _ if self.leaving.is_some() => Membership::Leaving,
            Some(_) if replica.lease().is_some() => Membership::Joined,
            Some(_) => Membership::Syncing,
            None if self.wants_to_join => Membership::Joining,
            None => Membership::Leeching,
        }
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    /// Whether neither this node nor a peer is a member, or about to become one.
    pub(super) fn is_lone_client(&self, peers: &Peers) -> bool {
        !self.wants_to_join && !self.is_leaving() && is_alone(peers)
    }

    pub(super) fn join(&mut self) {
        self.wants_to_join = true;
    }

    /// Leaves the ring at once, but keeps serving and voting until other nodes have taken over.
    pub(super) fn leave(&mut self, cx: &mut Cx<'_>, member: &mut Member) -> RequestId {
        let request = cx.mesh.request_id();
        self.wants_to_join = false;
        if member.ring().is_some() {
            tracing::info!("leaving the ring: handing over all records");
            self.leaving = Some(Leaving { requests: Vec::new(), deadline: cx.now + LEAVE_TIMEOUT });
        }
        member.leave(cx);
        match &mut self.leaving {
            Some(leaving) => leaving.requests.push(request),
            None => cx.events.push(ChordEvent::Left { request: Some(request), lost: 0 }),
        }
        request
    }

    pub(super) fn review(
        &mut self,
        cx: &mut Cx<'_>,
        member: &mut Member,
        peers: &Peers,
        replica: &mut Replica,
        legacy: &mut Legacy,
    ) {
        let is_alone = || is_alone(peers);
        self.seeds.take_if(|_| peers.members().next().is_some());
        let handed_over =
            if self.is_leaving() && is_alone() { legacy.hand_over_all() } else { None };
        if handed_over == Some(true) {
            replica.clear();
        }
        if let Some(left) = self.leaving.take_if(|it| {
            replica.is_dispensable(cx.now) || handed_over.is_some() || cx.now >= it.deadline
        }) {
            let lost = replica.store().len();
            tracing::info!(not_handed_over = lost, "left the ring");
            replica.resign();
            cx.events.extend(
                left.requests.into_iter().map(|it| ChordEvent::Left { request: Some(it), lost }),
            );
        }
        if self.leaving.is_some() {
            return cx.wake(Timer::Leave, HAND_OFF_EVERY);
        }
        if !self.wants_to_join || member.ring().is_some() {
            return;
        }
        // A former member first tries to reach its ring, and to join it like any other node.
        let has_no_ring =
            !peers.is_empty() || !cx.mesh.expects_peers() || cx.config.creates == Some(true);
        // Records without groups come from a migrated store. Its members may all have seeds, and no ring yet.
        let brings_records =
            replica.store().len() > 0 && cx.config.partition == Partition::Availability;
        if replica.has_history() && has_no_ring && is_alone() {
            // All members may have restarted. Their rings merge, and leases come from the saved groups.
            member.create(cx);
        } else if !replica.has_history()
            && (self.may_create
                || (brings_records && has_no_ring)
                || self.seeds.is_some_and(|it| legacy.dialled_peers() >= it))
            && is_alone()
        {
            member.create(cx);
            replica.create(cx);
        } else if !member.is_joining() {
            member.join();
            cx.wake(Timer::Locate, Duration::ZERO);
        }
    }
}

fn is_alone(peers: &Peers) -> bool {
    peers.members().next().is_none() && !peers.has_strangers()
}

const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);
const HAND_OFF_EVERY: Duration = Duration::from_millis(200);
