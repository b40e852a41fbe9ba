//! The [`History`] that a claim continues, given the reports of its voters.

use super::history::{Branch, History};
use crate::replica::numbers::Epoch;
use crate::replica::quorum::{Part, Reports, Trust};
use crate::space::Range;

impl Reports<'_> {
    /// Whether a group of a range waits for stores that are away.
    pub(crate) fn await_stores(&self, range: Range) -> bool {
        self.parts(range).iter().any(|part| {
            part.groups
                .iter()
                .flat_map(|group| group.history.within(part.range))
                .any(Branch::awaits_stores)
        })
    }

    /// The history that a group of this epoch continues. Unless it `awaits_stores`, what the voters lack counts as lost.
    pub(crate) fn history(&self, range: Range, epoch: Epoch, awaits_stores: bool) -> History {
        let promises = self.0.iter().flat_map(|(_, report)| &report.promises);
        let earlier = Vec::from_iter(
            promises.flat_map(|(_, promise)| promise.groups()).map(|group| &group.history),
        );
        let mut history = History::default();
        history.token = earlier.iter().map(|history| history.token).max().unwrap_or(0);
        for part in self.parts_with(range, earlier.iter().flat_map(|history| history.bounds())) {
            let mut branch = self.branch(&part, epoch, awaits_stores);
            branch.skipped.retain(|id| !self.contains(*id));
            history.push(part.range, branch);
        }
        history
    }

    fn branch(&self, part: &Part<'_>, epoch: Epoch, awaits_stores: bool) -> Branch {
        let (point, mut branch) = (part.range.from, Branch::default());
        for group in &part.groups {
            branch.unite(group.history.at(point));
        }
        let is_forced = !self.has_quorums(part, Trust::Disks);
        if is_forced {
            branch.epoch = epoch;
        }
        if !awaits_stores {
            return Branch { is_unknown: false, skipped: Vec::new(), ..branch };
        }
        for group in &part.groups {
            let missing = Vec::from_iter(group.ids().filter(|id| !self.contains(*id)));
            if missing.len() >= group.majority() {
                branch.skip(&missing);
            }
        }
        // A store that returns is in an earlier group than the latest.
        let has_store = self.promises_at(point).any(|(voter, promise)| {
            let is_behind =
                !branch.is_unknown && self.get(voter).is_some_and(|report| report.is_partial);
            let mut known = promise.groups().filter(|group| !group.history.at(point).is_unknown);
            known.any(|group| {
                group.ids().next() == Some(voter) || group.contains(voter) && !is_behind
            })
        });
        branch.is_unknown = (branch.is_unknown || is_forced) && !has_store;
        branch
    }
}
