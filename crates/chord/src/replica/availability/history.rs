//! What the creation and the forced claims of an available ring have left behind. Each group passes it on to the next.

use rs2p_base::NodeId;

use crate::config::ChordConfig;
use crate::replica::numbers::Epoch;
use crate::space::{FORCED_EPOCHS, Range, RingId, wire_struct};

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
    pub(crate) skipped: Vec<NodeId>,
    /// A part of the id with which its ring was created, or 0. Rings that began separately have the same epochs.
    pub(crate) origin: u64,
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

    pub(crate) fn unite(&mut self, other: &Self) {
        self.epoch = self.epoch.max(other.epoch);
        self.origin = self.origin.max(other.origin);
        self.is_unknown |= other.is_unknown;
        self.skip(&other.skipped);
    }

    pub(crate) fn skip(&mut self, replicas: &[NodeId]) {
        self.skipped.extend(replicas);
        self.skipped.sort_unstable();
        self.skipped.dedup();
        self.skipped.truncate(ChordConfig::MAX_REPLICAS);
    }
}

impl History {
    /// That of a new ring.
    pub(crate) fn created(range: Range, ring: RingId) -> Self {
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
    pub(crate) fn end_of_known(&self, range: Range) -> NodeId {
        let unknown = self.branches.iter().filter(|(_, branch)| branch.is_unknown);
        unknown.fold(range, |known, (part, _)| known.before(part.from).unwrap_or(known)).to
    }

    pub(crate) fn bounds(&self) -> impl Iterator<Item = NodeId> {
        self.branches.iter().flat_map(|(range, _)| [range.from, range.to])
    }

    /// Adds the next range. Beyond the limit, the last one grows, and more keys count as unknown than are.
    pub(crate) fn push(&mut self, range: Range, branch: Branch) {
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

    pub(crate) fn is_valid(&self) -> bool {
        self.branches.len() <= MAX_BRANCHES
            && self
                .branches
                .iter()
                .all(|(_, branch)| branch.skipped.len() <= ChordConfig::MAX_REPLICAS)
    }
}

/// The epochs that no other branch can have used, if a claim of the `next` one follows a group of the `last` one.
pub(crate) fn closed_span(last: Epoch, next: Epoch) -> (Epoch, Epoch) {
    if last.get() < FORCED_EPOCHS {
        // The other side of a partition can have any epoch that is further away.
        (Epoch::FIRST, next.min(last + FORCED_EPOCHS))
    } else if next > last + NEAR {
        // Two sides that force their claims in the same second are close to each other.
        (last, last.next())
    } else {
        (last, next)
    }
}

wire_struct!(History { branches, token });
wire_struct!(Branch { epoch, is_unknown, skipped; origin });

/// The gap between two epochs that a horizon closes with them.
const NEAR: u64 = 16;
const MAX_BRANCHES: usize = 16;
