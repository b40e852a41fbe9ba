//! Decides when this node claims a range, with which replicas, and whether it may do so without a
//! quorum. Apart from that last decision, a wrong one costs time but no data.

use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};

use super::claim::Claim;
use super::owner::Owner;
use super::quorum::Reports;
use crate::config::Partition;
use crate::context::Cx;
use crate::ring::{Peers, Reach};
use crate::space::{Contact, Range, distance};

#[derive(Debug, Default)]
pub(super) struct Planner {
    /// Nodes that answer pings but have stalled a claim or a write, and since when.
    avoided: VecMap<NodeId, Time>,
    /// For how many ticks a part of the range has lacked a quorum.
    blocked: Option<u32>,
    /// Attempts since the lease last was as it should be, and the ticks until the next one.
    attempts: u32,
    pause: u32,
    /// Since when this node has waited for a second replica.
    alone: Option<Time>,
    /// A part of this node's range that belongs to a member which only this peer can reach.
    detour: Option<(Range, NodeId)>,
    /// The owners that the last probe has found.
    owners: Vec<(Range, NodeId)>,
}

impl Planner {
    pub(super) fn is_pausing(&self) -> bool {
        self.pause > 0
    }

    pub(super) fn detour(&self, point: NodeId) -> Option<NodeId> {
        self.detour.filter(|(range, _)| range.contains(point)).map(|(_, peer)| peer)
    }

    pub(super) fn owner_of(&self, point: NodeId) -> Option<NodeId> {
        self.owners.iter().find(|(range, _)| range.contains(point)).map(|(_, owner)| *owner)
    }

    pub(super) fn avoid(&mut self, cx: &Cx<'_>, node: NodeId) {
        if node != cx.id {
            self.avoided.insert(node, cx.now);
        }
    }

    pub(super) fn on_tick(&mut self) {
        self.pause = self.pause.saturating_sub(1);
        self.blocked = self.blocked.map(|ticks| ticks.saturating_add(1));
    }

    /// An attempt has ended without a lease.
    pub(super) fn on_failed(&mut self) {
        self.pause = (1 + self.attempts / 16).min(MAX_PAUSE);
    }

    /// Starts a claim, unless the lease already has the range and the replicas that it should have.
    pub(super) fn start(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        range: Range,
        predecessor: Option<&Contact>,
        owner: Option<&Owner>,
    ) -> Option<Claim> {
        self.avoided.retain(|_, since| cx.now.since(*since) < AVOIDED_FOR);
        let current =
            || owner.iter().flat_map(|owner| &owner.group.replicas).map(|(contact, _)| contact);
        // A replica whose link was reset stays while it is dialled again.
        let dialled: Vec<_> =
            current().filter(|it| peers.want(cx, it) == Reach::Pending).map(|it| it.id).collect();
        let nearest = peers.members_before(cx.id).take(cx.config.replicas() + self.avoided.len());
        let replicas = self.choose(cx, nearest.chain(dialled));
        if owner.is_some_and(|owner| self.is_sufficient(owner, range, &replicas)) {
            *self = Self { avoided: std::mem::take(&mut self.avoided), ..Self::default() };
            return None;
        }
        if self.is_pausing() {
            return None;
        }
        self.attempts = self.attempts.saturating_add(1);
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
        // The predecessor of a joining node has the records, whatever other nodes report.
        let known = current().chain(predecessor.filter(|_| owner.is_none()));
        let nodes: Vec<_> = cx.contact().into_iter().chain(others).chain(known.cloned()).collect();
        Some(Claim::new(cx, range, nodes))
    }

    /// Lets a claim proceed after its probe. Returns `false` if there is nothing to gain now.
    pub(super) fn decide(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        claim: &mut Claim,
        owner: Option<&Owner>,
    ) -> bool {
        let all = claim.reports();
        let mut wanted = claim.range;
        self.detour = None;
        if let Some((occupant, peer)) = all.occupant(wanted) {
            peers.want(cx, occupant);
            self.detour = Some((Range { from: occupant.id, ..wanted }, peer));
            wanted.to = occupant.id;
        }
        let parts = all.parts(wanted);
        let owners =
            parts.iter().filter_map(|part| Some((part.range, part.groups.first()?.ids().next()?)));
        self.owners = owners.filter(|(_, id)| *id != cx.id && all.contains(*id)).collect();

        // An old disk can be from the time when this node was alone.
        let may_be_outdated = owner.is_none() && all.0.len() == 1 && cx.mesh.expects_peers();
        let obtainable = all.obtainable(wanted).filter(|_| !may_be_outdated);
        self.blocked = (obtainable != Some(wanted)).then_some(self.blocked.unwrap_or(0));
        let is_forced = cx.config.partition == Partition::Availability
            && self
                .blocked
                .is_some_and(|ticks| ticks >= force_after(peers, &all, wanted, owner.is_some()));
        let Some(range) = (if is_forced { Some(wanted) } else { obtainable }) else { return false };

        let reported = all.0.iter().map(|(id, _)| *id);
        let replicas = self.choose(cx, reported.filter(|id| *id != cx.id && !peers.is_gone(*id)));
        if owner.is_some_and(|owner| self.is_sufficient(owner, range, &replicas)) {
            return false;
        }
        // A restarted replica is no member until it has joined again. Without it, one disk would have the range.
        if cx.config.partition == Partition::Consistency
            && replicas.len() < cx.config.replicas().min(2)
            && parts.iter().any(|part| all.has_restarted(part, cx.id))
            && cx.now.since(*self.alone.get_or_insert(cx.now)) < REJOIN_TIMEOUT
        {
            return false;
        }
        let mut voters = Reports(all.0.clone());
        voters.0.retain(|(id, report)| {
            let is_replica =
                parts.iter().flat_map(|part| &part.groups).any(|group| group.contains(*id));
            (is_replica || report.head > 0 || replicas.contains(id))
                && !self.avoided.contains_key(id)
        });
        let voters = if voters.obtainable(range) == Some(range) { voters } else { all };
        let voters: Vec<NodeId> = voters.0.iter().map(|(id, _)| *id).collect();
        if is_forced {
            tracing::warn!("taking over a range without a majority of its replicas");
            cx.counts.forced += 1;
        }
        claim.proceed(range, &replicas, &voters, is_forced);
        true
    }

    /// This node, and the nearest candidates before it: they inherit the range if it fails.
    fn choose(&self, cx: &Cx<'_>, candidates: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let mut replicas: Vec<NodeId> = candidates.chain([cx.id]).collect();
        replicas.sort_by_cached_key(|id| (self.avoided.contains_key(id), distance(*id, cx.id)));
        let preferred = replicas.iter().filter(|id| !self.avoided.contains_key(id)).count();
        // A slow second replica is better than none.
        replicas.truncate(cx.config.replicas().min(preferred.max(2)));
        replicas
    }

    fn is_sufficient(&self, owner: &Owner, range: Range, replicas: &[NodeId]) -> bool {
        !owner.is_outdated
            && !range.exceeds(owner.lease.range)
            && owner.group.ids().eq(replicas.iter().copied())
    }
}

/// For how many ticks a node waits for a quorum. The less it knows, the longer.
fn force_after(peers: &Peers, reports: &Reports<'_>, range: Range, has_lease: bool) -> u32 {
    let parts = reports.parts(range);
    let mut replicas = parts.iter().flat_map(|part| &part.groups).flat_map(|group| group.ids());
    if replicas.any(|id| !reports.contains(id) && peers.reach(id) != Reach::Dead) {
        // A replica is slow, but not dead.
        120
    } else if !has_lease && parts.iter().any(|part| part.groups.is_empty()) {
        // The predecessors may still be joining themselves.
        40
    } else if reports.0.len() == 1 {
        // This node may be the one that is cut off.
        16
    } else {
        4
    }
}

const REJOIN_TIMEOUT: Duration = Duration::from_secs(30);
const AVOIDED_FOR: Duration = Duration::from_secs(30);
/// In ticks.
const MAX_PAUSE: u32 = 8;
/// Peers that are asked when the nearest ones yield no quorum.
const WIDE_PROBE: usize = 8;
