//! What the creation and the forced claims of an available ring have left behind. Each group passes it on to the next.

use rs2p_base::NodeId;

use super::numbers::Epoch;
use crate::config::ChordConfig;
use crate::space::{Range, RingId, wire_struct};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// Clockwise. Other points have no known past, as in a ring that an earlier release has created.
    branches: Vec<(Range, Branch)>,
    /// The highest fencing token before this group. The record of its lock may be purged.
    pub(crate) token: u64,
}

/// The past of one point.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Branch {
    /// The epoch of its last forced claim: see [`Stamp`](crate::space::Stamp).
    pub(crate) epoch: Epoch,
    /// Whether all stores were away at a forced claim, and none has returned. A key without a record may have a value.
    pub(crate) is_unknown: bool,
    /// The majority that a forced claim has skipped, as far as it has not voted since. It may have any older value.
    pub(super) skipped: Vec<NodeId>,
    /// A part of the id with which its ring was created, or 0. Rings that began separately have the same epochs.
    pub(super) origin: u64,
}

impl Branch {
    /// What the stamps of its writes call it. The epoch of a forced claim is far above any origin.
    pub(crate) fn name(&self) -> u64 {
        if self.epoch == Epoch::NONE { self.origin } else { self.epoch.get() }
    }

    /// Whether stores may return with records that it lacks. Until then, it needs all its tombstones.
    pub(crate) fn awaits_stores(&self) -> bool {
        self.is_unknown || !self.skipped.is_empty()
    }

    pub(super) fn unite(&mut self, other: &Self) {
        self.epoch = self.epoch.max(other.epoch);
        self.origin = self.origin.max(other.origin);
        self.is_unknown |= other.is_unknown;
        self.skip(&other.skipped);
    }

    pub(super) fn skip(&mut self, replicas: &[NodeId]) {
        self.skipped.extend(replicas);
        self.skipped.sort_unstable();
        self.skipped.dedup();
        self.skipped.truncate(ChordConfig::MAX_REPLICAS);
    }
}

impl History {
    /// That of a new ring.
    pub(super) fn created(range: Range, ring: RingId) -> Self {
        let mut history = Self::default();
        history.push(range, Branch { origin: ring.0 >> 32, ..Branch::default() });
        history
    }

    pub(crate) fn at(&self, point: NodeId) -> &Branch {
        static TRUNK: Branch =
            Branch { epoch: Epoch::NONE, is_unknown: false, skipped: Vec::new(), origin: 0 };
        let found = self.branches.iter().find(|(range, _)| range.contains(point));
        found.map_or(&TRUNK, |(_, branch)| branch)
    }

    pub(crate) fn within(&self, range: Range) -> impl Iterator<Item = &Branch> {
        let overlapping = self.branches.iter().filter(move |(part, _)| part.overlaps(range));
        overlapping.map(|(_, branch)| branch)
    }

    /// The end of a range, or the beginning of the first unknown part within it.
    pub(super) fn end_of_known(&self, range: Range) -> NodeId {
        let unknown = self.branches.iter().filter(|(_, branch)| branch.is_unknown);
        unknown.fold(range, |known, (part, _)| known.before(part.from).unwrap_or(known)).to
    }

    pub(super) fn bounds(&self) -> impl Iterator<Item = NodeId> {
        self.branches.iter().flat_map(|(range, _)| [range.from, range.to])
    }

    /// Adds the next range. Beyond the limit, the last one grows, and more keys count as unknown than are.
    pub(super) fn push(&mut self, range: Range, branch: Branch) {
        if branch == Branch::default() {
            return;
        }
        let is_full = self.branches.len() == MAX_BRANCHES;
        match self.branches.last_mut() {
            Some((before, last)) if is_full || before.to == range.from && *last == branch => {
                before.to = range.to;
                last.unite(&branch);
            }
            _ => self.branches.push((range, branch)),
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.branches.len() <= MAX_BRANCHES
            && self.branches.iter().all(|(_, it)| it.skipped.len() <= ChordConfig::MAX_REPLICAS)
    }
}

wire_struct!(History { branches, token });
wire_struct!(Branch { epoch, is_unknown, skipped; origin });

const MAX_BRANCHES: usize = 16;
