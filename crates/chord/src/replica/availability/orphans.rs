//! Finds groups that no longer serve, although no claim has replaced them.
//!
//! A forced claim gives a range a second group. When the rings merge, one of the two hands off its
//! records, but its promises remain: a claimant that asked only this *orphaned* group would obtain the
//! range without the records. Each of its replicas therefore asks the actual owner to
//! [supersede](Op::Supersede) the group, and then forgets it. The request gives its sender no vote.

use rand::seq::SliceRandom as _;
use rs2p_base::NodeId;

use crate::context::Cx;
use crate::replica::numbers::Epoch;
use crate::replica::promises::{Group, Promises};
use crate::ring::Peers;
use crate::route::{Answer, Caller, Calls, Completed, Op, Reply};
use crate::space::Range;
use crate::timeouts::{LONG_DELAY, TICK};

/// Compares the groups that include this node with those that should.
pub(crate) struct Orphans<'a> {
    pub(crate) promises: &'a Promises,
    /// The range of this node, and those that it replicates for others.
    pub(crate) served: Vec<Range>,
}

impl Orphans<'_> {
    /// Sends a request for each orphaned part, and for each known member within one.
    pub(crate) fn report(&self, cx: &mut Cx<'_>, peers: &Peers, calls: &mut Calls) {
        let is_orphaned = |point: &NodeId| self.group_at(cx, *point).is_some();
        let bounds = self.promises.bounds().chain(self.served.iter().map(|range| range.to));
        let mut points: Vec<_> = bounds.filter(is_orphaned).collect();
        if points.is_empty() || peers.members().next().is_none() {
            return;
        }
        points.extend(peers.members().filter(is_orphaned));
        points.sort_unstable();
        points.dedup();
        points.shuffle(cx.rng);
        for point in points.into_iter().take(MAX_REQUESTS) {
            self.report_at(cx, calls, point);
        }
    }

    /// Sends a request for a point, if its group is orphaned.
    pub(crate) fn report_at(&self, cx: &Cx<'_>, calls: &mut Calls, point: NodeId) {
        if let Some(group) = self.group_at(cx, point) {
            let op = Op::Supersede { point, epoch: epoch_to_exceed(cx, group).get() };
            calls.start(cx, Caller::Replica, op, TICK * REQUEST_TIMEOUT);
        }
    }

    /// The range in which an answer lets this node forget the group of an epoch. Whatever the answer
    /// says, it contains no point that this node serves.
    pub(crate) fn superseded(&self, cx: &Cx<'_>, call: &Completed) -> Option<(Range, Epoch)> {
        let (
            &Op::Supersede { point, epoch },
            &Ok(Reply { answer: Answer::Superseded { end }, .. }),
        ) = (&call.op, &call.result)
        else {
            return None;
        };
        let group =
            self.group_at(cx, point).filter(|group| epoch_to_exceed(cx, group).get() == epoch)?;
        let mut starts = self.served.iter().map(|range| range.from);
        Some((starts.try_fold(Range { from: point, to: end }, Range::before)?, group.epoch))
    }

    /// The group at a point, if it is orphaned.
    fn group_at(&self, cx: &Cx<'_>, point: NodeId) -> Option<&Group> {
        let group = self.promises.at(point).committed.as_ref()?;
        (group.contains(cx.id) && !self.served.iter().any(|range| range.contains(point)))
            .then_some(group)
    }
}

/// The other voters of a group keep reporting it, so the owner needs a higher epoch. But a node that was
/// isolated had none, and its return must not make every owner of the ring claim again.
fn epoch_to_exceed(cx: &Cx<'_>, group: &Group) -> Epoch {
    if group.replicas.len() == 1 && cx.config.replicas() > 1 { Epoch::NONE } else { group.epoch }
}

/// In ticks.
const REQUEST_TIMEOUT: u32 = LONG_DELAY;
/// Per heartbeat.
const MAX_REQUESTS: usize = 16;
