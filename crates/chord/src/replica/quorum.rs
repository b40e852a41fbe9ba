//! Which part of a range a node may take over, given the reports of other nodes.
//!
//! For each point, it needs a quorum of the latest committed group, and of every group proposed
//! after that (Gilbert, Lynch and Shvartsman, "RAMBO", 2010). Each group that has accepted writes
//! was proposed to a quorum of the groups before it, so none is overlooked.
//!
//! A quorum is a majority of replicas that have not restarted. A node cannot know whether its disk
//! is an old copy, so restarted replicas only count if *all* replicas of the group report.

use rs2p_base::NodeId;

use super::message::Report;
use super::promises::{Group, Promise};
use crate::space::{Contact, Range, distance};

/// The reports that have arrived, by sender.
pub(super) struct Reports<'a>(pub(super) Vec<(NodeId, &'a Report)>);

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
        let within = named.filter(|(it, _)| it.id != range.from && range.contains(it.id));
        within.min_by_key(|(it, _)| distance(range.from, it.id))
    }

    pub(super) fn highest_epoch(&self) -> u64 {
        let promises = self.0.iter().flat_map(|(_, report)| &report.promises);
        promises.map(|(_, promise)| promise.epoch).max().unwrap_or(0)
    }

    /// The parts of a range, clockwise.
    pub(super) fn parts(&self, range: Range) -> Vec<Part<'a>> {
        let segments = self.0.iter().flat_map(|(_, report)| &report.promises);
        let bounds =
            segments.flat_map(|(segment, _)| [segment.from, segment.to]).chain([range.from]);
        let mut starts: Vec<NodeId> = bounds.filter(|point| range.contains(*point)).collect();
        starts.sort_unstable_by_key(|point| (*point < range.from, *point));
        starts.dedup();
        let ends = starts.iter().skip(1).chain([&range.to]);
        let part = |(&from, &to)| Part { range: Range { from, to }, groups: self.groups_at(from) };
        starts.iter().zip(ends).map(part).collect()
    }

    /// The beginning of a range for which there are quorums.
    pub(super) fn obtainable(&self, range: Range) -> Option<Range> {
        let blocked = self.parts(range).into_iter().find(|part| !self.has_quorums(part));
        blocked.map_or(Some(range), |part| range.before(part.range.from))
    }

    /// Whether every owner that may have a lease for a part has reported.
    pub(super) fn has_owners(&self, part: &Part<'_>) -> bool {
        part.all(|group| group.replicas.first().is_some_and(|owner| self.is_intact(owner)))
    }

    /// Whether a replica has reported that should have the records of a part.
    pub(super) fn has_survivors(&self, part: &Part<'_>) -> bool {
        part.all(|group| group.replicas.iter().any(|it| self.is_intact(it)))
    }

    /// Whether another node than `me` has reported that was a replica of a part before it restarted.
    pub(super) fn has_restarted(&self, part: &Part<'_>, me: NodeId) -> bool {
        let mut replicas = part.groups.iter().flat_map(|group| &group.replicas);
        replicas.any(|it| it.0.id != me && self.contains(it.0.id) && !self.is_intact(it))
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.0.iter().any(|(sender, _)| *sender == id)
    }

    fn has_quorums(&self, part: &Part<'_>) -> bool {
        let promises = self.promises_at(part.range.from);
        part.all(|group| {
            // All replicas have saved a group before it is committed. One that lacks it has forgotten
            // it, and perhaps the groups after it as well.
            let is_committed = promises.clone().any(|(_, it)| it.committed.as_ref() == Some(group));
            let has_group = |promise: &Promise| promise.groups().any(|it| it.epoch >= group.epoch);
            let remembers =
                |id| !is_committed || promises.clone().any(|(of, it)| of == id && has_group(it));
            let intact =
                group.replicas.iter().filter(|it| self.is_intact(it) && remembers(it.0.id));
            // A replica that still has a promise, but not the group, has learnt that it is orphaned.
            let has_dropped = |replica: &(Contact, u64)| {
                let id = replica.0.id;
                self.is_intact(replica)
                    && !remembers(id)
                    && promises.clone().any(|(of, _)| of == id)
            };
            intact.count() >= group.majority()
                || group.ids().all(|id| self.contains(id))
                    && group.ids().any(remembers)
                    && !group.replicas.iter().any(has_dropped)
        })
    }

    fn promises_at(&self, point: NodeId) -> impl Iterator<Item = (NodeId, &'a Promise)> + Clone {
        self.0.iter().filter_map(move |(id, report)| {
            Some((*id, &report.promises.iter().find(|(range, _)| range.contains(point))?.1))
        })
    }

    fn is_intact(&self, (contact, incarnation): &(Contact, u64)) -> bool {
        self.0.iter().any(|(id, report)| *id == contact.id && report.incarnation == *incarnation)
    }

    fn groups_at(&self, point: NodeId) -> Vec<&'a Group> {
        let promises = self.promises_at(point).map(|(_, promise)| promise);
        let latest = promises.clone().filter_map(|it| Some(it.committed.as_ref()?.epoch)).max();
        let mut groups = Vec::new();
        for group in promises.flat_map(|promise| promise.groups()) {
            if latest.is_some_and(|latest| group.epoch >= latest) && !groups.contains(&group) {
                groups.push(group);
            }
        }
        groups
    }
}

impl Part<'_> {
    fn all(&self, holds: impl Fn(&Group) -> bool) -> bool {
        !self.groups.is_empty() && self.groups.iter().all(|group| holds(group))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> NodeId {
        NodeId::from_words([number, 0, 0, 0, 0, 0])
    }

    fn group(epoch: u64, nodes: [u64; 3]) -> Group {
        let replica = |node| (Contact { id: id(node), address: "[::1]:1".parse().unwrap() }, 0);
        Group { epoch, replicas: nodes.map(replica).into() }
    }

    /// What can be obtained of 10..30, if these nodes report on 10..20. Each is intact (0), has
    /// restarted (1), has forgotten the range (2), or only its group (3).
    fn obtainable(proposed: &[Group], nodes: &[(u64, u64)]) -> Option<NodeId> {
        let promise =
            Promise { epoch: 9, committed: Some(group(5, [1, 2, 3])), proposed: proposed.into() };
        let promises = vec![(Range { from: id(10), to: id(20) }, promise)];
        let report = |incarnation| Report {
            incarnation,
            head: 0,
            occupant: None,
            promises: promises.clone(),
        };
        let dropped = vec![(promises[0].0, Promise { epoch: 9, ..Promise::default() })];
        let reports = [
            report(0),
            report(1),
            Report { promises: Vec::new(), ..report(0) },
            Report { promises: dropped, ..report(0) },
        ];
        let reports = Reports(
            nodes.iter().map(|(node, life)| (id(*node), &reports[*life as usize])).collect(),
        );
        reports.obtainable(Range { from: id(10), to: id(30) }).map(|range| range.to)
    }

    #[test]
    fn a_majority_yields_the_part_that_it_knows() {
        assert_eq!(obtainable(&[], &[(1, 0), (3, 0)]), Some(id(20)));
        assert_eq!(obtainable(&[], &[(1, 0), (4, 0), (5, 0)]), None);
    }

    #[test]
    fn replicas_that_have_forgotten_the_group_do_not_count() {
        assert_eq!(obtainable(&[], &[(1, 0), (2, 2)]), None);
        assert_eq!(obtainable(&[], &[(1, 2), (2, 2), (3, 2), (4, 0)]), None);
    }

    #[test]
    fn an_old_disk_does_not_revive_an_orphaned_group() {
        assert_eq!(obtainable(&[], &[(1, 3), (2, 3), (3, 1)]), None);
    }

    #[test]
    fn restarted_replicas_count_only_if_all_report() {
        assert_eq!(obtainable(&[], &[(1, 0), (2, 1)]), None);
        assert_eq!(obtainable(&[], &[(1, 1), (2, 1), (3, 1)]), Some(id(20)));
    }

    #[test]
    fn a_later_proposal_needs_its_own_quorum_and_an_earlier_one_does_not() {
        assert_eq!(obtainable(&[group(6, [3, 4, 5])], &[(1, 0), (3, 0)]), None);
        assert_eq!(obtainable(&[group(6, [3, 4, 5])], &[(4, 0), (3, 0)]), None);
        assert_eq!(obtainable(&[group(6, [3, 4, 5])], &[(1, 0), (3, 0), (4, 0)]), Some(id(20)));
        assert_eq!(obtainable(&[group(4, [3, 4, 5])], &[(1, 0), (3, 0)]), Some(id(20)));
    }
}
