//! Which writes a record already contains, so that a repeated request takes effect once.
//!
//! A client has one write per key in progress, and numbers its writes. It is therefore enough to
//! remember the last number of each client (D. Ongaro, "Consensus: bridging theory and practice",
//! 2014, section 6.3). This memory is part of the record, so it moves to a new owner with the value.
//!
//! A record remembers its first writers for ever. Others can be displaced, so they first obtain the
//! counter of the record: their request is valid as long as all writers since then are remembered.

use rs2p_wire::{Element, MessageWriter};
use smallvec::SmallVec;

use super::record::Version;
use super::wire::{Wire, wire_struct};

/// Identifies a write in all its attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WriteId {
    /// The incarnation of the client.
    pub(crate) writer: u64,
    pub(crate) number: u64,
    /// A counter that the record had before the write, once the owner has asked for one.
    pub(crate) after: Option<u64>,
}

/// The first writers of a record, followed by the latest, from the least recent on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Writers(SmallVec<[Execution; 1]>);

/// The last write of a writer, and its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Execution {
    writer: u64,
    number: u64,
    counter: u64,
    /// Whether its condition held.
    pub(crate) is_applied: bool,
    epoch: u64,
    /// Whether its answer has the value that the record had afterwards.
    pub(crate) returns_value: bool,
    /// If its condition has failed: the number of its writer's last write that was applied, or 0.
    applied_before: u64,
}

impl Execution {
    pub(crate) fn new(
        id: WriteId,
        version: Version,
        is_applied: bool,
        returns_value: bool,
    ) -> Self {
        let (WriteId { writer, number, .. }, Version { epoch, counter }) = (id, version);
        Self { writer, number, counter, is_applied, epoch, returns_value, applied_before: 0 }
    }

    fn last_applied(&self) -> u64 {
        if self.is_applied { self.number } else { self.applied_before }
    }

    /// The version that it gave the record.
    pub(crate) fn version(&self) -> Version {
        Version { epoch: self.epoch, counter: self.counter }
    }
}

/// What a record remembers of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The write has not been executed.
    New,
    Executed(Execution),
    /// Its writer has continued with a later write.
    Outdated,
    /// It needs a more recent [`WriteId::after`].
    Unknown,
}

impl Writers {
    const PERMANENT: usize = 4;
    const MAX: usize = Self::PERMANENT + 16;

    pub(crate) fn lookup(&self, id: WriteId) -> Lookup {
        let index = self.index_of(id.writer);
        let is_remembered_since =
            |after| self.0.len() < Self::MAX || self.0[Self::PERMANENT].counter <= after;
        match (self.0.get(index), id.after) {
            (Some(last), _) if id.number == last.number => Lookup::Executed(*last),
            (Some(last), _) if id.number < last.number => Lookup::Outdated,
            _ if index < Self::PERMANENT => Lookup::New,
            (Some(_), Some(_)) => Lookup::New,
            (None, Some(after)) if is_remembered_since(after) => Lookup::New,
            _ => Lookup::Unknown,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last write of each writer.
    pub(crate) fn ids(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.iter().map(|last| (last.writer, last.number))
    }

    /// The write that gave the record this counter.
    pub(crate) fn latest(&self, counter: u64) -> Option<Execution> {
        self.0.iter().find(|last| last.counter == counter).copied()
    }

    /// Whether these have each applied write of the others, or a later one of its writer, and the others lack one of
    /// these. Their record is then the later one, whatever the clocks of its owners have said.
    pub(crate) fn follow(&self, others: &Self) -> bool {
        let includes = |all: &Self, write: &Execution| {
            let known = all.0.get(all.index_of(write.writer)).map_or(0, Execution::last_applied);
            known >= write.last_applied()
        };
        // What an owner writes for a lock has no number.
        others.0.iter().all(|it| it.number > 0 && includes(self, it))
            && !self.0.iter().all(|it| includes(others, it))
    }

    pub(crate) fn insert(&mut self, mut last: Execution) {
        let index = self.index_of(last.writer);
        if !last.is_applied {
            last.applied_before = self.0.get(index).map_or(0, Execution::last_applied);
        }
        if index < self.0.len().min(Self::PERMANENT) {
            self.0[index] = last;
            return;
        }
        if index < self.0.len() {
            self.0.remove(index);
        } else if index == Self::MAX {
            self.0.remove(Self::PERMANENT);
        }
        self.0.reserve_exact(1);
        self.0.push(last);
    }

    /// Whether they can belong to a record with this counter. Otherwise no `after` would be enough.
    pub(crate) fn is_within(&self, counter: u64) -> bool {
        self.0.iter().all(|last| last.counter <= counter)
    }

    /// Whether the tie of a record is that of one of its writers.
    pub(crate) fn has_set_tie(&self, tie: u64) -> bool {
        self.0.iter().any(|last| last.writer >> 32 == tie)
    }

    /// Whether the write that gave the record this counter was applied.
    pub(crate) fn has_applied(&self, counter: u64) -> bool {
        self.0.iter().any(|last| last.counter == counter && last.is_applied)
    }

    pub(crate) fn to_numbers(&self) -> impl Iterator<Item = [u64; 6]> {
        self.0.iter().map(|it| {
            let flags = u64::from(it.is_applied) | u64::from(it.returns_value) << 1;
            [it.writer, it.number, it.counter, it.epoch, flags, it.applied_before]
        })
    }

    pub(crate) fn from_numbers(numbers: impl Iterator<Item = [u64; 6]>) -> Self {
        let execution = |[writer, number, counter, epoch, flags, applied_before]: [u64; 6]| {
            let (is_applied, returns_value) = (flags & 1 != 0, flags & 2 != 0);
            Execution { writer, number, counter, is_applied, epoch, returns_value, applied_before }
        };
        Self(numbers.map(execution).collect())
    }

    fn index_of(&self, writer: u64) -> usize {
        self.0.iter().position(|last| last.writer == writer).unwrap_or(self.0.len())
    }
}

impl Wire for Writers {
    fn write(&self, writer: &mut MessageWriter) {
        writer.array(self.0.len(), |writer| self.0.iter().for_each(|last| last.write(writer)));
    }

    fn read(element: Element<'_>) -> Option<Self> {
        let items = element.as_array().filter(|items| items.len() <= Self::MAX)?;
        let mut writers = SmallVec::with_capacity(items.len());
        for item in items {
            writers.push(Execution::read(item)?);
        }
        Some(Self(writers))
    }
}

wire_struct!(WriteId { writer, number, after });

/// The last field is left out if it is 0. Earlier releases lack the two before it as well.
impl Wire for Execution {
    fn write(&self, writer: &mut MessageWriter) {
        let applied_before = Some(self.applied_before).filter(|it| *it > 0);
        writer.array(6 + applied_before.iter().len(), |writer| {
            [self.writer, self.number, self.counter].iter().for_each(|it| it.write(writer));
            self.is_applied.write(writer);
            self.epoch.write(writer);
            self.returns_value.write(writer);
            applied_before.iter().for_each(|it| it.write(writer));
        });
    }

    fn read(element: Element<'_>) -> Option<Self> {
        let mut fields = element.as_array()?;
        Some(Self {
            writer: Wire::read(fields.next()?)?,
            number: Wire::read(fields.next()?)?,
            counter: Wire::read(fields.next()?)?,
            is_applied: Wire::read(fields.next()?)?,
            epoch: fields.next().map_or(Some(0), Wire::read)?,
            returns_value: fields.next().map_or(Some(false), Wire::read)?,
            applied_before: fields.next().map_or(Some(0), Wire::read)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Each write is its writer, its number, and whether it is applied.
    fn after(writes: &[(u64, u64, bool)]) -> Writers {
        let mut writers = Writers::default();
        for &(writer, number, is_applied) in writes {
            let id = WriteId { writer, number, after: None };
            writers.insert(Execution::new(id, Version::default(), is_applied, false));
        }
        writers
    }

    #[test]
    fn a_record_follows_another_only_by_applied_writes_that_include_all_of_it() {
        let old = after(&[(1, 5, true), (2, 3, true)]);
        for (writes, follows) in [
            (&[(1, 5, true), (2, 4, true)][..], true),
            (&[(1, 5, true), (1, 6, false), (1, 7, false), (2, 3, true), (3, 1, true)], true),
            (&[(1, 5, true), (2, 3, true)], false),
            (&[(1, 5, true), (2, 3, true), (3, 1, false)], false),
            (&[(1, 4, true), (1, 6, false), (2, 4, true)], false),
            (&[(2, 4, true)], false),
        ] {
            assert_eq!(after(writes).follow(&old), follows, "{writes:?}");
        }
        let lock = after(&[(1, 0, true)]);
        assert!(!after(&[(1, 0, true), (2, 1, true)]).follow(&lock));
    }

    proptest! {
        #[test]
        fn no_attempt_of_an_executed_write_is_ever_new_again(
            clients in prop::collection::vec(0..40u64, 0..120),
        ) {
            let (mut writers, mut attempts) = (Writers::default(), Vec::new());
            for (counter, writer) in (0..).zip(clients) {
                let mut id = WriteId { writer, number: counter, after: None };
                attempts.push(id);
                if writers.lookup(id) == Lookup::Unknown {
                    id.after = Some(counter);
                    attempts.push(id);
                }
                prop_assert_eq!(writers.lookup(id), Lookup::New);
                let version = Version { epoch: 1, counter: counter + 1 };
                writers.insert(Execution::new(id, version, true, false));
                prop_assert!(writers.0.len() <= Writers::MAX);
                prop_assert!(attempts.iter().all(|id| writers.lookup(*id) != Lookup::New));
            }
        }
    }
}
