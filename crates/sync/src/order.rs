//! Ids of records in an order, at about six bytes each.

use std::cmp::Ordering;

use crate::slots::Id;

/// A sorted set that holds no sort keys. Each call gets a function instead, which compares a member to the target.
#[derive(Debug, Default)]
pub(crate) struct Order {
    /// None is empty.
    runs: Vec<Vec<Id>>,
    len: usize,
}

impl Order {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn first(&self) -> Option<Id> {
        self.runs.first()?.first().copied()
    }

    /// All members from the first one on that is not before the target.
    pub(crate) fn starting_at(&self, cmp: impl Fn(Id) -> Ordering) -> impl Iterator<Item = Id> {
        let (run, Ok(at) | Err(at)) = self.search(cmp);
        self.runs[run..].iter().flatten().skip(at).copied()
    }

    /// Adds the target, unless it is a member.
    pub(crate) fn insert(&mut self, id: Id, cmp: impl Fn(Id) -> Ordering) {
        let (run, Err(at)) = self.search(cmp) else { return };
        if self.runs.is_empty() {
            self.runs.push(Vec::new());
        }
        self.len += 1;
        let ids = &mut self.runs[run];
        ids.insert(at, id);
        if ids.len() == RUN {
            let upper = ids.split_off(RUN / 2);
            ids.shrink_to_fit();
            self.runs.insert(run + 1, upper);
        }
    }

    /// Removes the target, if it is a member.
    pub(crate) fn remove(&mut self, cmp: impl Fn(Id) -> Ordering) {
        if let (run, Ok(at)) = self.search(cmp) {
            self.remove_at(run, at);
        }
    }

    pub(crate) fn pop_first(&mut self) -> Option<Id> {
        (self.len > 0).then(|| self.remove_at(0, 0))
    }

    fn remove_at(&mut self, run: usize, at: usize) -> Id {
        self.len -= 1;
        let ids = &mut self.runs[run];
        let id = ids.remove(at);
        if ids.is_empty() {
            self.runs.remove(run);
        } else if ids.len() < ids.capacity() / 4 {
            ids.shrink_to_fit();
        }
        id
    }

    /// The run of the target, and where it is or belongs there.
    fn search(&self, cmp: impl Fn(Id) -> Ordering) -> (usize, Result<usize, usize>) {
        let Some((last, others)) = self.runs.split_last() else { return (0, Err(0)) };
        let is_before = |run: &Vec<Id>| run.last().is_some_and(|id| cmp(*id).is_lt());
        // Files and clocks yield ascending targets.
        if is_before(last) {
            return (others.len(), Err(last.len()));
        }
        let run = others.partition_point(is_before);
        (run, self.runs[run].binary_search_by(|id| cmp(*id)))
    }
}

/// A run of this length is split.
const RUN: usize = if cfg!(test) { 8 } else { 512 };
