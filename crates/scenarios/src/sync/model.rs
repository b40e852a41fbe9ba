//! What users expect of one key. It shares no code with the dictionary, and knows nothing of terms or records.
//!
//! - A change beats everything that its author had seen.
//! - A change beats those of earlier seconds, as far as clocks agree.
//! - Nothing else counts: neither the order of arrival, nor which nodes still run.
//! - Each entry of a map is its own conflict. A `set` and a deletion concern all entries, a delta only its own.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The number of a change. Each entry that it writes has that number as its value.
pub(crate) type Id = u32;
/// The value of the key. An absent key has no entries.
pub(crate) type Map = BTreeMap<String, Id>;

/// A change that a node has acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Change {
    /// Whether it is a `set` or a deletion.
    pub(crate) is_whole: bool,
    pub(crate) writes: BTreeSet<String>,
    pub(crate) removes: BTreeSet<String>,
    /// The changes that its author had seen.
    pub(crate) seen: BTreeSet<Id>,
    /// The first second in which the value of a `set` can expire.
    pub(crate) expiry: Option<u64>,
}

/// All changes of a key, each with the first and the last second that clocks showed when it was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Model(BTreeMap<Id, (Change, u64, u64)>);

impl Model {
    pub(crate) fn note(&mut self, id: Id, mut change: Change, clocks: RangeInclusive<u64>) {
        for (earlier, ..) in change.seen.clone().iter().filter_map(|it| self.0.get(it)) {
            change.seen.extend(&earlier.seen);
        }
        self.0.insert(id, (change, *clocks.start(), *clocks.end()));
    }

    /// Judges the value on which all nodes agree. `now` is the latest second that a clock has shown.
    ///
    /// A change need not count unless it `is_kept`, because no design restores one whose copies are all destroyed.
    pub(crate) fn judge(
        &self,
        value: &Map,
        now: u64,
        is_kept: impl Fn(Id) -> bool,
    ) -> Result<(), String> {
        let names = self.0.values().flat_map(|(change, ..)| &change.writes).chain(value.keys());
        let expired = BTreeSet::from_iter(self.ids().filter(|id| self.may_have_expired(*id, now)));
        // An expired `set` still beats what it has replaced. Of a delta nothing remains, or expiry would free no room.
        let counts = |id: &Id| is_kept(*id) && (self.change(*id).is_whole || !expired.contains(id));
        for name in BTreeSet::from_iter(names) {
            let rivals = Vec::from_iter(self.ids().filter(|id| self.change(*id).concerns(name)));
            let counting = Vec::from_iter(rivals.iter().copied().filter(counts));
            let mut allowed = BTreeSet::from_iter(counting.is_empty().then_some(None));
            for id in rivals {
                if !counting.iter().rev().any(|other| self.beats(*other, id)) {
                    allowed.insert(self.change(id).writes.contains(name).then_some(id));
                    allowed.extend(expired.contains(&id).then_some(None));
                }
            }
            let found = value.get(name).copied();
            if !allowed.contains(&found) {
                return Err(format!("the entry {name:?} is {found:?}, and not one of {allowed:?}"));
            }
        }
        Ok(())
    }

    fn beats(&self, one: Id, other: Id) -> bool {
        let ((change, first, _), (_, _, last)) = (&self.0[&one], &self.0[&other]);
        change.seen.contains(&other) || first > last
    }

    /// A delta expires with each value that it can have changed.
    fn may_have_expired(&self, id: Id, now: u64) -> bool {
        let is_due = |id: &Id| self.change(*id).expiry.is_some_and(|expiry| expiry <= now);
        let change = self.change(id);
        if change.is_whole {
            return is_due(&id);
        }
        let is_whole = |id: &&Id| self.0.get(id).is_some_and(|(it, ..)| it.is_whole);
        let was_replaced = |set| change.seen.iter().filter(is_whole).any(|it| self.beats(*it, set));
        self.ids().filter(is_due).any(|set| !self.beats(set, id) && !was_replaced(set))
    }

    fn ids(&self) -> impl Iterator<Item = Id> {
        self.0.keys().copied()
    }

    fn change(&self, id: Id) -> &Change {
        &self.0[&id].0
    }
}

impl Change {
    fn concerns(&self, name: &str) -> bool {
        self.is_whole || self.writes.contains(name) || self.removes.contains(name)
    }
}
