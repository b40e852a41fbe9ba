//! Parts of the ring.

use rs2p_base::NodeId;

use super::wire::wire_struct;

/// The points from `from` clockwise up to, but not including, `to`. If both are equal, it is the
/// whole ring. A range is never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Range {
    /// The first point.
    pub from: NodeId,
    /// The first point after the range.
    pub to: NodeId,
}

impl Range {
    pub(crate) const WHOLE: Self = Self { from: ZERO, to: ZERO };

    /// Whether a point lies in the range.
    #[must_use]
    pub fn contains(self, point: NodeId) -> bool {
        if self.from < self.to {
            self.from <= point && point < self.to
        } else {
            self.from <= point || point < self.to
        }
    }

    /// Whether the two ranges have a point in common.
    #[must_use]
    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.contains(other.from) || other.contains(self.from)
    }

    /// The part before a point: all of it if the point is outside, `None` if it is the first one.
    pub(crate) fn before(self, point: NodeId) -> Option<Self> {
        let to = if self.contains(point) { point } else { self.to };
        (point != self.from).then_some(Self { to, ..self })
    }

    /// Whether it goes on beyond another range with the same first point.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        other.to != self.from && self.contains(other.to)
    }
}

wire_struct!(Range { from, to });

/// The point at which the ring wraps around.
pub(crate) const ZERO: NodeId = NodeId::from_words([0; 6]);
