//! Which part of a range a node may take over, given the reports of other nodes.
//!
//! For each point, it needs a quorum of the latest committed group, and of every group proposed
//! after that (Gilbert, Lynch and Shvartsman, "RAMBO", 2010). Each group that has accepted writes
//! was proposed to a quorum of the groups before it, so none is overlooked.
//!
//! A quorum is a majority of replicas that still have the disks with which they joined the group, or
//! else all of its replicas. It includes one that is not partial, and so has the records with which the group began,
//! or else the [former groups](super::former) that have those.

use rs2p_base::NodeId;

use super::availability::history::{History, closed_span};
use super::doubts::Doubts;
use super::message::Report;
use super::numbers::Epoch;
use super::promises::{Group, Incarnation, Promise};
use crate::config::Partition;
use crate::space::{Contact, Range, distance};

/// The reports that have arrived, by sender.
pub(super) struct Reports<'a>(pub(super) Vec<(NodeId, &'a Report)>);

/// Which replicas count towards a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    /// Those that have not restarted since they joined the group.
    Runs,
    /// Also those that have restarted with the same disk. That can be an old copy which was not
    /// declared, so a claimant prefers to hear the other replicas.
    Disks,
}

/// A part of a range in which all points have the same groups.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) range: Range,
    /// The groups that may have its latest writes. Empty if no report knows a committed one.
    pub(super) groups: Vec<&'a Group>,
}

impl<'a> Reports<'a> {
    /// The first member within a range that any node can reach, and that node.
    pub(super) fn occupant(&self, range: Range) -> Option<(&'a Contact, NodeId)> {
        let named = self.0.iter().filter_map(|(id, report)| Some((report.occupant.as_ref()?, *id)));
        let within =
            named.filter(|(contact, _)| contact.id != range.from && range.contains(contact.id));
        within.min_by_key(|(contact, _)| distance(range.from, contact.id))
    }

    pub(super) fn without(&self, is_missing: impl Fn(NodeId) -> bool) -> Self {
        Self(self.0.iter().copied().filter(|(id, _)| !is_missing(*id)).collect())
    }

    pub(super) fn highest_epoch(&self) -> Epoch {
        let promises = self.0.iter().flat_map(|(_, report)| &report.promises);
        promises.map(|(_, promise)| promise.epoch).max().unwrap_or(Epoch::NONE)
    }

    /// The parts of a range, clockwise.
    pub(super) fn parts(&self, range: Range) -> Vec<Part<'a>> {
        self.parts_with(range, [])
    }

    pub(super) fn parts_with(
        &self,
        range: Range,
        cuts: impl IntoIterator<Item = NodeId>,
    ) -> Vec<Part<'a>> {
        let segments = self.0.iter().flat_map(|(_, report)| &report.promises);
        let bounds = segments.flat_map(|(segment, _)| [segment.from, segment.to]);
        let bounds = bounds.chain([range.from]).chain(cuts);
        let mut starts: Vec<NodeId> = bounds.filter(|point| range.contains(*point)).collect();
        starts.sort_unstable_by_key(|point| (*point < range.from, *point));
        starts.dedup();
        let ends = starts.iter().skip(1).chain([&range.to]);
        let part = |(&from, &to)| Part { range: Range { from, to }, groups: self.groups_at(from) };
        starts.iter().zip(ends).map(part).collect()
    }

    /// The beginning of a range for which there are quorums.
    pub(super) fn obtainable(&self, range: Range, trust: Trust) -> Option<Range> {
        let blocked = self.parts(range).into_iter().find(|part| !self.has_quorums(part, trust));
        blocked.map_or(Some(range), |part| range.before(part.range.from))
    }

    /// Whether every owner that may have a lease for a part has reported.
    pub(super) fn has_owners(&self, part: &Part<'_>) -> bool {
        part.all(|group| {
            group.replicas.first().is_some_and(|owner| self.of(owner, Trust::Runs).is_some())
        })
    }

    /// Whether these owners also serve it. One that `is_gone` from the ring does so only while it hands over on purpose.
    pub(super) fn is_served(&self, part: &Part<'_>, is_gone: impl Fn(NodeId) -> bool) -> bool {
        let serves = |id| !is_gone(id) || self.has_left(id);
        self.has_owners(part) && part.all(|group| group.ids().take(1).all(serves))
    }

    /// Whether such an owner reports that its lease ends before the part, or that it has left without one.
    pub(super) fn is_beyond_lease(&self, part: &Part<'_>) -> bool {
        let mut owners = part.groups.iter().filter_map(|group| self.get(group.ids().next()?));
        owners.any(|report| match report.leased {
            Some(leased) => !leased.range.contains(part.range.from),
            // A member is about to claim its range again.
            None => report.has_left,
        })
    }

    /// Whether the claim would also end a lease for many records after its range.
    pub(super) fn would_cut_large_lease(&self) -> bool {
        self.0.iter().filter_map(|(_, report)| report.leased).any(|leased| leased.has_large_rest)
    }

    /// Whether a group from before an epoch has a replica that has promised a later one than the group's. That ends the
    /// owner's lease for a part: at once if the replica is the owner, and otherwise with its next round.
    pub(super) fn has_yielded(&self, part: &Part<'_>, epoch: Epoch) -> bool {
        part.all(|group| {
            let reports = group.ids().filter_map(|id| self.get(id));
            let mut promises = reports.flat_map(|report| &report.promises);
            group.epoch < epoch
                && promises.any(|(range, promise)| {
                    range.contains(part.range.from) && promise.epoch > group.epoch
                })
        })
    }

    /// Whether a node is a replica of a part other than its owner, and has reported in the run in which it became one.
    pub(super) fn is_intact_replica(&self, part: &Part<'_>, id: NodeId) -> bool {
        let mut replicas = part.groups.iter().flat_map(|group| group.replicas.iter().skip(1));
        replicas.any(|replica| replica.0.id == id && self.of(replica, Trust::Runs).is_some())
    }

    /// Whether a replica has reported that should have the records of a part.
    pub(super) fn has_survivors(&self, part: &Part<'_>) -> bool {
        part.all(|group| {
            group
                .replicas
                .iter()
                .filter_map(|replica| self.of(replica, Trust::Runs))
                .any(|report| !report.is_partial)
        })
    }

    /// Whether a node should have the records of a part on its disk.
    pub(super) fn has_records(&self, part: &Part<'_>, id: NodeId) -> bool {
        let replicas = part.groups.iter().flat_map(|group| &group.replicas);
        let mut reports = replicas
            .filter(|(contact, _)| contact.id == id)
            .filter_map(|replica| self.of(replica, Trust::Disks));
        reports.any(|report| !report.is_partial)
    }

    /// Whether a node has followed the rounds of the last lease of a part. Two such nodes differ only by the last ones.
    pub(super) fn is_current(&self, part: &Part<'_>, id: NodeId) -> bool {
        let point = part.range.from;
        let mut checkpoints = self.get(id).into_iter().flat_map(|report| &report.current).flatten();
        self.committed(point)
            .is_some_and(|epoch| checkpoints.any(|checkpoint| checkpoint.covers(point, epoch)))
    }

    /// The spans of epochs of which these reports have every acknowledged write, once they have granted `epoch`.
    pub(super) fn closed(
        &self,
        range: Range,
        epoch: Epoch,
        partition: Partition,
    ) -> Vec<(Range, (Epoch, Epoch))> {
        // Every majority has to include one of them. Of two replicas, one is enough.
        let has_disks = |group: &Group| {
            let others =
                group.replicas.iter().filter(|replica| self.vote(replica, Trust::Disks).is_none());
            others.count() < group.majority() && !self.are_all_partial(group, Trust::Disks)
        };
        let span = |group: &Group| {
            if partition.has_branches() {
                closed_span(group.epoch, epoch)
            } else {
                (Epoch::FIRST, epoch)
            }
        };
        let parts = self.parts(range).into_iter().filter(|part| part.all(has_disks));
        parts
            .flat_map(|part| part.groups.into_iter().map(move |group| (part.range, span(group))))
            .collect()
    }

    /// What the replicas that have not reported may hide. Any node may have writes up to an `unknown` epoch.
    pub(super) fn doubts(&self, range: Range, unknown: Option<Epoch>) -> Doubts {
        let mut doubts = Doubts::default();
        let is_heard = |(id, disk)| {
            self.get(id).is_some_and(|Report { incarnation, .. }| {
                [incarnation.disk(), incarnation.as_partial().disk()].contains(&disk)
            })
        };
        if let Some(epoch) = unknown {
            doubts.inherit(range, (epoch, None), [].into_iter(), is_heard);
        }
        for part in self.parts(range) {
            for group in part.groups {
                let replicas =
                    group.replicas.iter().map(|(contact, joined)| (contact.id, joined.disk()));
                doubts.inherit(
                    part.range,
                    (group.epoch, group.doubts.as_ref()),
                    replicas,
                    is_heard,
                );
            }
        }
        doubts.settle(range);
        doubts
    }

    /// The epoch of the latest committed group of a point.
    pub(super) fn committed(&self, point: NodeId) -> Option<Epoch> {
        self.promises_at(point)
            .filter_map(|(_, promise)| Some(promise.committed.as_ref()?.epoch))
            .max()
    }

    /// Whether a report names the group of a point that was committed in this epoch, or a later committed one.
    pub(super) fn know_of(&self, point: NodeId, epoch: Epoch) -> bool {
        self.committed(point) >= Some(epoch)
            || self
                .promises_at(point)
                .any(|(_, promise)| promise.proposed.iter().any(|group| group.epoch == epoch))
    }

    pub(super) fn senders(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().map(|(id, _)| *id)
    }

    pub(super) fn has_majority(&self, replicas: &[NodeId]) -> bool {
        replicas.iter().filter(|id| self.contains(**id)).count() > replicas.len() / 2
    }

    /// Whether a node has reported that it has left the ring on purpose.
    pub(super) fn has_left(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(|report| report.has_left)
    }

    /// Whether any node reports that one has left the ring on purpose. That one need not run any more.
    pub(super) fn know_departure(&self, id: NodeId) -> bool {
        self.has_left(id) || self.0.iter().any(|(_, report)| report.departed.contains(&id))
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.get(id).is_some()
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&'a Report> {
        self.0.iter().find(|(sender, _)| *sender == id).map(|(_, report)| *report)
    }

    pub(super) fn has_quorums(&self, part: &Part<'_>, trust: Trust) -> bool {
        let promises = self.promises_at(part.range.from);
        part.all(|group| {
            let is_committed =
                promises.clone().any(|(_, promise)| promise.committed.as_ref() == Some(group));
            let has_group =
                |promise: &Promise| promise.groups().any(|known| known.epoch >= group.epoch);
            let remembers = |id| {
                !is_committed
                    || promises.clone().any(|(of, promise)| of == id && has_group(promise))
            };
            // A replica that lacks the group was absent when it was proposed. But if it has forgotten
            // the group, it may have forgotten the later ones as well.
            let (mut count, mut has_records, mut is_orphaned) = (0, false, false);
            for replica in &group.replicas {
                let (id, Some(report)) = (replica.0.id, self.vote(replica, trust)) else {
                    continue;
                };
                if remembers(id) || report.forgotten < group.epoch {
                    count += 1;
                    has_records |= self.of(replica, trust).is_some();
                } else {
                    // It keeps its promise when it learns that the group is orphaned.
                    is_orphaned |= promises.clone().any(|(of, _)| of == id);
                }
            }
            let have_former_records = |trust| self.have_former_records(group, part, trust);
            count >= group.majority() && (has_records || have_former_records(trust))
                || group.ids().all(|id| self.contains(id))
                    && group.ids().any(remembers)
                    && !is_orphaned
                    && (!self.are_all_partial(group, Trust::Disks)
                        || have_former_records(Trust::Disks))
        })
    }

    pub(super) fn promises_at(
        &self,
        point: NodeId,
    ) -> impl Iterator<Item = (NodeId, &'a Promise)> + Clone {
        self.0.iter().filter_map(move |(id, report)| {
            Some((*id, &report.promises.iter().find(|(range, _)| range.contains(point))?.1))
        })
    }

    /// The report of a replica, if it counts and is not partial.
    pub(super) fn of(
        &self,
        (contact, joined): &(Contact, Incarnation),
        trust: Trust,
    ) -> Option<&'a Report> {
        self.get(contact.id).filter(|report| trust.accepts(report.incarnation, *joined))
    }

    /// The report of a replica, if it counts.
    pub(super) fn vote(
        &self,
        replica: &(Contact, Incarnation),
        trust: Trust,
    ) -> Option<&'a Report> {
        let (contact, joined) = replica;
        let is_marked = |report: &&Report| trust.accepts(report.incarnation.as_partial(), *joined);
        self.of(replica, trust).or_else(|| self.get(contact.id).filter(is_marked))
    }

    /// Whether one of these replicas counts, and is not partial.
    pub(super) fn has_complete(&self, replicas: &[(Contact, Incarnation)], trust: Trust) -> bool {
        replicas.iter().any(|replica| self.of(replica, trust).is_some())
    }

    /// Whether replicas of a group count, and all of them are partial.
    fn are_all_partial(&self, group: &Group, trust: Trust) -> bool {
        group.replicas.iter().any(|replica| self.vote(replica, trust).is_some())
            && !self.has_complete(&group.replicas, trust)
    }

    fn groups_at(&self, point: NodeId) -> Vec<&'a Group> {
        let promises = self.promises_at(point).map(|(_, promise)| promise);
        let latest = self.committed(point);
        let mut groups: Vec<&Group> = Vec::new();
        let all = promises.flat_map(|promise| promise.groups());
        for group in all.filter(|group| latest.is_some_and(|latest| group.epoch >= latest)) {
            match groups.iter_mut().find(|known| **known == group) {
                // A replica of an earlier release may have passed on records that it had not saved.
                Some(known) if known.doubts.is_some() && group.doubts.is_none() => *known = group,
                Some(known) if group.history != History::default() => *known = group,
                Some(known) if known.doubts.is_some() && !group.former.is_empty() => *known = group,
                Some(_) => {}
                None => groups.push(group),
            }
        }
        groups
    }
}

impl Trust {
    fn accepts(self, reported: Incarnation, joined: Incarnation) -> bool {
        match self {
            Self::Runs => reported == joined,
            Self::Disks => reported.disk() == joined.disk(),
        }
    }
}

impl Part<'_> {
    fn all(&self, holds: impl Fn(&Group) -> bool) -> bool {
        !self.groups.is_empty() && self.groups.iter().all(|group| holds(group))
    }
}

/// The groups of all these parts. A group of several parts appears for each.
pub(super) fn groups_of<'a>(parts: &[Part<'a>]) -> impl Iterator<Item = &'a Group> + Clone {
    parts.iter().flat_map(|part| &part.groups).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::availability::leases::ticks_left;

    fn id(number: u64) -> NodeId {
        NodeId::from_words([number, 0, 0, 0, 0, 0])
    }

    fn group<const N: usize>(epoch: u64, nodes: [u64; N]) -> Group {
        let contact = |node| Contact { id: id(node), address: "[::1]:1".parse().unwrap() };
        let replicas = nodes.map(|node| (contact(node), Incarnation::new(0, 0)));
        Group::new(Epoch::new(epoch), replicas.into())
    }

    /// What has happened to a node since it joined the group of the nodes 1, 2 and 3.
    #[derive(Clone, Copy)]
    enum Fate {
        Intact,
        Restarted,
        NewDisk,
        /// It has never received the group.
        Absent,
        Forgot,
        /// It has forgotten the group, but not its promise.
        Orphaned,
    }
    use Fate::{Absent, Forgot, Intact, NewDisk, Orphaned, Restarted};

    /// Whether 10..20 is obtainable if only runs are trusted, and if disks are.
    fn obtainable(proposed: &[Group], nodes: &[(u64, Fate)]) -> [bool; 2] {
        let range = Range { from: id(10), to: id(20) };
        let promise = Promise {
            epoch: Epoch::new(9),
            committed: Some(group(5, [1, 2, 3])),
            proposed: proposed.into(),
        };
        let report = |fate| Report {
            incarnation: Incarnation::new(
                matches!(fate, NewDisk).into(),
                matches!(fate, Restarted).into(),
            ),
            promises: match fate {
                Absent | Forgot => Vec::new(),
                Orphaned => vec![(range, Promise { epoch: Epoch::new(9), ..Promise::default() })],
                _ => vec![(range, promise.clone())],
            },
            forgotten: Epoch::new(if matches!(fate, Forgot | Orphaned) { 5 } else { 4 }),
            ..Report::default()
        };
        let reports: Vec<_> = nodes.iter().map(|(node, fate)| (id(*node), report(*fate))).collect();
        let reports = Reports(reports.iter().map(|(id, report)| (*id, report)).collect());
        [Trust::Runs, Trust::Disks].map(|trust| {
            let obtainable = reports.obtainable(Range { to: id(30), ..range }, trust);
            assert!(obtainable.is_none_or(|it| it == range), "no report knows the rest");
            obtainable.is_some()
        })
    }

    #[test]
    fn a_replica_that_reports_its_group_without_doubts_puts_older_records_in_doubt() {
        let range = Range { from: id(10), to: id(20) };
        let report = |doubts| {
            let committed = Some(Group { doubts, ..group(5, [1, 2, 3]) });
            Report {
                promises: vec![(
                    range,
                    Promise { epoch: Epoch::new(6), committed, proposed: Vec::new() },
                )],
                ..Report::default()
            }
        };
        let (new, old) = (report(Some(Doubts::default())), report(None));
        for (second, is_in_doubt) in [(&new, false), (&old, true)] {
            let reports = Reports(vec![(id(1), &new), (id(2), second), (id(3), &new)]);
            assert_eq!(reports.doubts(range, None).cover(id(10), Epoch::new(4)), is_in_doubt);
        }
    }

    #[test]
    fn an_owner_has_yielded_if_a_replica_has_promised_more_and_a_claim_has_followed_its_group() {
        let range = Range { from: id(10), to: id(20) };
        let has_yielded = |voter, promised, claimed| {
            let committed = Some(group(5, [1, 2, 3]));
            let promise = Promise { epoch: Epoch::new(promised), committed, proposed: vec![] };
            let report = Report { promises: vec![(range, promise)], ..Report::default() };
            let reports = Reports(vec![(id(voter), &report)]);
            reports.has_yielded(&reports.parts(range)[0], Epoch::new(claimed))
        };
        assert!(has_yielded(1, 6, 6));
        assert!(has_yielded(1, 6, 7), "a later claim has not reached it");
        assert!(!has_yielded(1, 5, 6), "no claim has reached it");
        assert!(!has_yielded(1, 6, 4), "it may be changing its own replicas");
        assert!(has_yielded(2, 6, 6), "a replica has promised, and ends the lease in a round");
    }

    /// The wait for the lease of node 1, given each voter with its disk, and the ticks that its last round has left.
    fn lease_ticks(voters: &[(u64, u64, u32)]) -> u32 {
        let (range, committed) = (Range { from: id(1), to: id(2) }, group(5, [1, 2, 3, 4, 5]));
        let promise =
            Promise { epoch: Epoch::new(6), committed: Some(committed), proposed: vec![] };
        let reports = Vec::from_iter(voters.iter().map(|(_, disk, _)| Report {
            incarnation: Incarnation::new(*disk, 7),
            promises: vec![(range, promise.clone())],
            ..Report::default()
        }));
        let left = |voter| voters.iter().find(|it| id(it.0) == voter).unwrap().2;
        let reports = Reports(voters.iter().map(|it| id(it.0)).zip(&reports).collect());
        assert_eq!(reports.lease_ticks(range, left, |_| true), 0, "the owner has resigned");
        reports.lease_ticks(range, left, |_| false)
    }

    #[test]
    fn a_lease_lasts_as_long_as_a_majority_may_have_renewed_it() {
        assert_eq!(lease_ticks(&[(2, 0, 1), (3, 0, 5), (4, 0, 0), (5, 0, 3)]), 3);
        assert_eq!(lease_ticks(&[(2, 0, 1), (3, 0, 5), (4, 0, 0)]), 5);
        assert_eq!(lease_ticks(&[(2, 0, 1), (4, 0, 0)]), 1, "a forced claim");
        assert_eq!(lease_ticks(&[(9, 0, 0)]), ticks_left(0), "no replica has reported");
        assert_eq!(lease_ticks(&[(1, 0, 0), (2, 0, 5), (3, 0, 5)]), 0, "the owner has promised");
    }

    #[test]
    fn a_replica_with_another_disk_does_not_know_its_last_round() {
        assert_eq!(lease_ticks(&[(2, 1, 0), (3, 0, 0), (4, 0, 0)]), ticks_left(0));
        assert_eq!(lease_ticks(&[(1, 1, 0), (2, 0, 4), (3, 0, 0), (4, 0, 0)]), 4);
    }

    #[test]
    fn a_majority_yields_the_part_that_it_knows() {
        assert_eq!(obtainable(&[], &[(1, Intact), (3, Intact)]), [true; 2]);
        assert_eq!(obtainable(&[], &[(1, Intact), (4, Intact), (5, Intact)]), [false; 2]);
    }

    #[test]
    fn a_replica_without_the_group_counts_unless_it_may_have_forgotten_it() {
        assert_eq!(obtainable(&[], &[(1, Intact), (2, Absent)]), [true; 2]);
        assert_eq!(obtainable(&[], &[(1, Intact), (2, Forgot)]), [false; 2]);
        let forgetful = [(1, Forgot), (2, Forgot), (3, Forgot), (4, Intact)];
        assert_eq!(obtainable(&[], &forgetful), [false; 2]);
    }

    #[test]
    fn an_old_disk_does_not_revive_an_orphaned_group() {
        for fate in [Restarted, NewDisk] {
            assert_eq!(obtainable(&[], &[(1, Orphaned), (2, Orphaned), (3, fate)]), [false; 2]);
        }
    }

    #[test]
    fn restarted_replicas_count_if_disks_are_trusted_or_all_report() {
        assert_eq!(obtainable(&[], &[(1, Intact), (2, Restarted)]), [false, true]);
        assert_eq!(obtainable(&[], &[(1, Restarted), (2, Restarted)]), [false, true]);
        assert_eq!(obtainable(&[], &[(1, Restarted), (2, Restarted), (3, Restarted)]), [true; 2]);
    }

    #[test]
    fn replicas_with_other_disks_count_only_if_all_report() {
        assert_eq!(obtainable(&[], &[(1, Intact), (2, NewDisk)]), [false; 2]);
        assert_eq!(obtainable(&[], &[(1, NewDisk), (2, NewDisk), (3, NewDisk)]), [true; 2]);
    }

    #[test]
    fn partial_replicas_count_only_beside_one_that_has_kept_the_records() {
        let range = Range { from: id(10), to: id(20) };
        let mut thin = group(5, [1, 2, 3]);
        for (_, incarnation) in &mut thin.replicas[1..] {
            *incarnation = incarnation.as_partial();
        }
        let promise = Promise { epoch: thin.epoch, committed: Some(thin), proposed: Vec::new() };
        let kept = Report { promises: vec![(range, promise)], ..Report::default() };
        let lost = Report { incarnation: Incarnation::new(1, 1), ..Report::default() };
        for (reports, is_quorum) in [
            (vec![(id(1), &kept), (id(3), &kept)], true),
            (vec![(id(1), &kept)], false),
            (vec![(id(2), &kept), (id(3), &kept)], false),
            (vec![(id(1), &lost), (id(2), &kept), (id(3), &kept)], false),
        ] {
            let reports = Reports(reports);
            assert_eq!(reports.obtainable(range, Trust::Disks).is_some(), is_quorum);
            let closed = reports.closed(range, Epoch::new(6), Partition::Consistency);
            assert_eq!(!closed.is_empty(), is_quorum);
        }
    }

    #[test]
    fn a_later_proposal_needs_its_own_quorum_and_an_earlier_one_does_not() {
        let with = |epoch, nodes: &[u64]| {
            let nodes: Vec<_> = nodes.iter().map(|node| (*node, Intact)).collect();
            obtainable(&[group(epoch, [3, 4, 5])], &nodes)
        };
        assert_eq!([with(6, &[1, 3]), with(6, &[4, 3])], [[false; 2]; 2]);
        assert_eq!([with(6, &[1, 3, 4]), with(4, &[1, 3])], [[true; 2]; 2]);
    }
}
