//! What remains of the tombstones that a node has purged.
//!
//! An epoch is *closed* for a point once a claim has ended it, whose voters no majority could do without. A node that has the records of that
//! claim has the outcome of every write of the epoch. If it has no record in a slot, a copy from that epoch was
//! deleted, or never acknowledged. So one horizon for a range replaces any number of tombstones, for ever.

use rs2p_base::NodeId;

use super::range::{Range, ZERO};
use super::segments::Segments;
use super::wire::wire_struct;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Horizon {
    /// Ascending spans of closed epochs, each without its end. Another side of a partition may have used those between.
    closed: Vec<(u64, u64)>,
    /// The last epoch in which tombstones were purged. They are older than its lease.
    purged: u64,
    /// The [floor](super::Writers) of the purged tombstones.
    floor: u64,
}

/// The horizons within a range, clockwise. Each lasts from its point to the next one.
pub(crate) type HorizonList = Vec<(NodeId, Horizon)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Horizons(Segments<Horizon>);

impl Horizon {
    fn close(&mut self, span: (u64, u64)) {
        if span.0 < span.1 {
            self.closed.push(span);
        }
        self.closed.sort_unstable();
        self.closed.dedup_by(|later, earlier| {
            let touches = later.0 <= earlier.1;
            if touches {
                earlier.1 = earlier.1.max(later.1);
            }
            touches
        });
        if self.closed.len() > MAX_SPANS {
            // To join two spans would declare the epochs between them closed, and their records deleted.
            self.closed.remove(0);
        }
    }

    fn unite(&mut self, other: &Self) {
        for span in other.closed.iter().take(MAX_SPANS) {
            self.close(*span);
        }
        self.purged = self.purged.max(other.purged);
        self.floor = self.floor.max(other.floor);
    }

    /// Only the epochs that it covers.
    fn in_effect(&self) -> Self {
        let spans = self.closed.iter().map(|(from, to)| (*from, self.purged.min(*to)));
        Self {
            closed: spans.filter(|(from, to)| from < to).collect(),
            purged: self.purged,
            floor: 0,
        }
    }
}

impl Horizons {
    /// Takes back a [`list`](Self::list), as far as it lies within a range.
    pub(crate) fn of(range: Range, list: &HorizonList) -> Self {
        let mut horizons = Self::default();
        for (from, horizon) in
            list.iter().take(MAX_SEGMENTS + 1).filter(|entry| range.contains(entry.0))
        {
            horizons.0.update(Range { from: *from, ..range }, |segment| {
                *segment = Horizon::default();
                segment.unite(horizon);
            });
        }
        horizons
    }

    pub(crate) fn list(&self, range: Range) -> HorizonList {
        let mut starts: Vec<_> = self.0.bounds().filter(|bound| range.contains(*bound)).collect();
        starts.push(range.from);
        starts.sort_unstable_by_key(|point| (*point < range.from, *point));
        starts.dedup();
        starts.into_iter().map(|start| (start, self.0.at(start).clone())).collect()
    }

    /// Whether a node with these horizons would have a record of this epoch, unless it was deleted.
    pub(crate) fn cover(&self, point: NodeId, epoch: u64) -> bool {
        // Records of the epoch 0 come from legacy peers and from migrated stores, at any time.
        (1..self.0.at(point).purged).contains(&epoch) && self.have_closed(point, epoch)
    }

    pub(crate) fn have_closed(&self, point: NodeId, epoch: u64) -> bool {
        self.0.at(point).closed.iter().any(|(from, to)| (*from..*to).contains(&epoch))
    }

    /// Whether these come from a later purge. With consistency, they then overrule the others, which may have reached
    /// only a minority: a later owner can have adopted an incomplete write that those take for deleted.
    pub(crate) fn are_later(&self, others: &Self, point: NodeId) -> bool {
        self.0.at(point).purged > others.0.at(point).purged
    }

    /// The [floor](super::Writers) with which a new record begins.
    pub(crate) fn floor(&self, point: NodeId) -> u64 {
        self.0.at(point).floor
    }

    /// Follows [`on_purged`](Self::on_purged). All ranges with a purge share the floor, so it adds no segment.
    pub(crate) fn raise_floor(&mut self, floor: u64) {
        self.update(Range::WHOLE, |horizon| {
            if horizon.purged > 0 {
                horizon.floor = horizon.floor.max(floor);
            }
        });
    }

    #[cfg(test)]
    pub(crate) fn drop_floor(&mut self) {
        self.update(Range::WHOLE, |horizon| horizon.floor = 0);
    }

    pub(crate) fn has_purged(&self, range: Range) -> bool {
        self.0.overlapping(range).any(|(_, horizon)| horizon.purged > 0)
    }

    /// Whether the others know of purges that these do not.
    pub(crate) fn lack(&self, others: &Self) -> bool {
        self.0.bounds().chain(others.0.bounds()).any(|point| {
            let (ours, mut both) = (self.0.at(point), others.0.at(point).in_effect());
            both.unite(&ours.in_effect());
            both != ours.in_effect()
        })
    }

    pub(crate) fn close(&mut self, range: Range, span: (u64, u64)) {
        self.update(range, |horizon| horizon.close(span));
    }

    pub(crate) fn on_purged(&mut self, range: Range, epoch: u64) {
        self.update(range, |horizon| horizon.purged = horizon.purged.max(epoch));
    }

    pub(crate) fn unite(&mut self, others: &Self) {
        for (range, other) in others.0.from(ZERO) {
            self.update(range, |horizon| horizon.unite(other));
        }
    }

    /// The node no longer has all records of a range.
    pub(crate) fn clear(&mut self, range: Range) {
        self.update(range, |horizon| *horizon = Horizon::default());
    }

    fn update(&mut self, range: Range, change: impl FnMut(&mut Horizon)) {
        self.0.update(range, change);
        while self.0.len() > MAX_SEGMENTS {
            let known = self.0.from(ZERO).filter(|(_, horizon)| **horizon != Horizon::default());
            let Some((oldest, _)) = known.min_by_key(|(_, horizon)| horizon.closed.last()) else {
                return;
            };
            self.0.update(oldest, |horizon| *horizon = Horizon::default());
        }
    }
}

wire_struct!(Horizon { closed, purged; floor });

const MAX_SPANS: usize = 8;
const MAX_SEGMENTS: usize = 128;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn point(number: u64) -> NodeId {
        NodeId::from_words([number, 0, 0, 0, 0, 0])
    }

    #[test]
    fn too_many_spans_close_no_epoch_between_them() {
        let mut horizons = Horizons::default();
        for first in (10..200).step_by(10) {
            horizons.close(Range::WHOLE, (first, first + 1));
        }
        let closed = Vec::from_iter((0..200).filter(|epoch| horizons.have_closed(ZERO, *epoch)));
        assert_eq!(closed, [120, 130, 140, 150, 160, 170, 180, 190]);
    }

    proptest! {
        #[test]
        fn a_list_has_the_horizons_of_its_range_and_no_others(
            purges in prop::collection::vec((0..8u64, 0..8u64, 1..12u64, 1..12u64), 0..6),
            (from, to) in (0..8u64, 0..8u64),
        ) {
            let range = |from, to| Range { from: point(from), to: point(to) };
            let mut all = Horizons::default();
            for (from, to, closed, purged) in purges {
                all.close(range(from, to), (closed, closed + 2));
                all.on_purged(range(from, to), purged);
            }
            let part = Horizons::of(range(from, to), &all.list(range(from, to)));
            for (at, epoch) in (0..8).flat_map(|at| (0..14).map(move |epoch| (point(at), epoch))) {
                let expected = range(from, to).contains(at) && all.cover(at, epoch);
                prop_assert_eq!(part.cover(at, epoch), expected);
            }
            prop_assert!(!all.lack(&part));
            prop_assert_eq!(Horizons::default().lack(&part), all.has_purged(range(from, to)));
        }
    }

    #[test]
    fn too_many_ranges_drop_the_oldest_horizons() {
        let (mut horizons, count) = (Horizons::default(), 2 * MAX_SEGMENTS as u64);
        for number in 1..=count {
            horizons.close(Range { from: point(number), to: point(number + 1) }, (1, number + 1));
        }
        assert!(horizons.0.len() <= MAX_SEGMENTS);
        assert_eq!([1, count].map(|number| horizons.have_closed(point(number), 1)), [false, true]);
    }
}
