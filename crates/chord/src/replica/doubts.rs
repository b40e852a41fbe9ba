//! Which records a read has to write again before it may show them.
//!
//! A write that was never completed can lie on a replica that a claim did not hear. The next owner does not know it, and
//! can leave a competing write of its own in the same way. If a read shows the first, the second can still win (D. Ongaro
//! and J. Ousterhout, "In search of an understandable consensus algorithm", 2014, figure 8).
//!
//! So each group names the replicas that were not heard, and their epochs. A record is in doubt if one of them may have
//! hidden it, and one that is still missing may hide a later one. A node passes on only records that it has saved, so
//! no other node has one that these lack.

use rs2p_base::NodeId;

use super::numbers::Epoch;
use crate::space::{Range, wire_struct};

#[derive(Clone, Debug, Default)]
pub(super) struct Doubts {
    replicas: Vec<Unheard>,
}

/// A node and its disk.
pub(super) type Holder = (NodeId, u64);

#[derive(Clone, Debug)]
struct Unheard {
    range: Range,
    /// `None` if it can be any node.
    holder: Option<Holder>,
    /// The epochs of the writes that it may have had alone.
    first: Epoch,
    last: Epoch,
    is_heard: bool,
}

impl Doubts {
    pub(super) fn cover(&self, point: NodeId, epoch: Epoch) -> bool {
        let mut here = self.replicas.iter().filter(|replica| replica.range.contains(point));
        here.clone().any(|replica| (replica.first..=replica.last).contains(&epoch))
            && here.any(|replica| !replica.is_heard && replica.last > epoch)
    }

    /// Adds a group that may have served a range. Releases without doubts leave its own unknown.
    pub(super) fn inherit(
        &mut self,
        range: Range,
        (epoch, earlier): (Epoch, Option<&Self>),
        replicas: impl Iterator<Item = Holder>,
        is_heard: impl Fn(Holder) -> bool,
    ) {
        let new = |holder, first| Unheard { range, holder, first, last: epoch, is_heard: false };
        let unknown = earlier.is_none().then(|| new(None, Epoch::FIRST));
        let earlier = earlier.into_iter().flat_map(|doubts| &doubts.replicas);
        let missing =
            replicas.filter(|holder| !is_heard(*holder)).map(|holder| new(Some(holder), epoch));
        let all = earlier.filter(|replica| replica.range.overlaps(range)).cloned().chain(unknown);
        for mut next in all.chain(missing) {
            next.is_heard |= next.holder.is_some_and(&is_heard);
            let is_same = |known: &&mut Unheard| {
                (known.range, known.holder, known.is_heard)
                    == (next.range, next.holder, next.is_heard)
            };
            match self.replicas.iter_mut().find(is_same) {
                Some(known) => {
                    known.first = known.first.min(next.first);
                    known.last = known.last.max(next.last);
                }
                None => self.replicas.push(next),
            }
        }
    }

    /// Follows the last [`inherit`](Self::inherit) of a claim.
    pub(super) fn settle(&mut self, claimed: Range) {
        let all = self.replicas.clone();
        self.replicas.retain(|replica| {
            let mut missing = all.iter().filter(|other| !other.is_heard);
            !replica.is_heard
                || missing
                    .any(|other| other.last > replica.first && other.range.overlaps(replica.range))
        });
        if !self.is_valid() {
            self.replicas.sort_by_key(|replica| std::cmp::Reverse(replica.last));
            let oldest = self.replicas.split_off(MAX_UNHEARD / 2);
            let (first, last) = (
                oldest.iter().map(|replica| replica.first).min().unwrap_or(Epoch::FIRST),
                oldest[0].last,
            );
            self.replicas.push(Unheard {
                range: claimed,
                holder: None,
                first,
                last,
                is_heard: false,
            });
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.replicas.len() <= MAX_UNHEARD
    }
}

wire_struct!(Doubts { replicas });
wire_struct!(Unheard { range, holder, first, last, is_heard });

const MAX_UNHEARD: usize = 8;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::space::ZERO;

    proptest! {
        /// A record is the list of the epochs of its writes. Each epoch misses a node, and may leave a write on one.
        #[test]
        fn a_record_without_doubt_precedes_all_that_can_replace_it(
            epochs in prop::collection::vec((0..4usize, 0..5usize), 0..12),
        ) {
            let (mut doubts, mut records) = (Doubts::default(), [vec![1], vec![1], vec![1]]);
            for (epoch, (missing, writer)) in (2..).zip(epochs) {
                let (earlier, replicas) = (std::mem::take(&mut doubts), (0..3).map(|it| (ZERO, it)));
                doubts.inherit(Range::WHOLE, (Epoch::new(epoch - 1), Some(&earlier)), replicas, |it| it.1 != missing as u64);
                doubts.settle(Range::WHOLE);
                prop_assert!(missing < 3 || doubts.replicas.is_empty());

                let heard = || (0..3).filter(|it| *it != missing);
                let shown = heard().map(|it| records[it].clone()).max_by_key(|it| it[it.len() - 1]).unwrap();
                for it in heard() {
                    records[it].clone_from(&shown);
                }
                let is_final = records.iter().all(|it| it.last() < shown.last() || it.starts_with(&shown));
                prop_assert!(is_final || doubts.cover(ZERO, Epoch::new(shown[shown.len() - 1])));
                if heard().any(|it| it == writer) {
                    records[writer].push(epoch);
                }
            }
        }
    }
}
