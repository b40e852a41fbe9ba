//! A value for each point of the ring.

use rs2p_base::NodeId;

use super::range::{Range, ZERO};

/// Divides the ring into segments. Each lasts from its point to that of the next one, which has another value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segments<T>(Vec<(NodeId, T)>);

impl<T: Clone + PartialEq> Segments<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn at(&self, point: NodeId) -> &T {
        &self.0[self.index_of(point)].1
    }

    /// The first point of each segment.
    pub(crate) fn bounds(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().map(|(start, _)| *start)
    }

    /// All segments, clockwise from the one that contains a point.
    pub(crate) fn from(&self, point: NodeId) -> impl Iterator<Item = (Range, &T)> {
        let (first, count) = (self.index_of(point), self.0.len());
        (first..first + count).map(move |index| {
            let (from, value) = &self.0[index % count];
            (Range { from: *from, to: self.0[(index + 1) % count].0 }, value)
        })
    }

    pub(crate) fn overlapping(&self, range: Range) -> impl Iterator<Item = (Range, &T)> {
        self.from(range.from).take_while(move |(segment, _)| segment.overlaps(range))
    }

    pub(crate) fn update(&mut self, range: Range, mut change: impl FnMut(&mut T)) {
        for point in [range.from, range.to] {
            if let Err(index) = self.0.binary_search_by_key(&point, |(start, _)| *start) {
                self.0.insert(index, (point, self.at(point).clone()));
            }
        }
        for (_, value) in self.0.iter_mut().filter(|(start, _)| range.contains(*start)) {
            change(value);
        }
        self.0.dedup_by(|(_, later), (_, earlier)| later == earlier);
        if matches!(&self.0[..], [(_, first), .., (_, last)] if first == last) {
            self.0.remove(0);
        }
    }

    fn index_of(&self, point: NodeId) -> usize {
        (self.0.partition_point(|(start, _)| *start <= point) + self.0.len() - 1) % self.0.len()
    }
}

impl<T: Default> Default for Segments<T> {
    fn default() -> Self {
        Self(vec![(ZERO, T::default())])
    }
}
