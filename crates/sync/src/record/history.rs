//! Maps that deltas have changed: the last `set` or deletion, and the latest delta of each entry since then.
//!
//! Each part keeps its author's stamp and signature, so every node can prove the whole, and none signs a merge.

use std::sync::{Arc, OnceLock};

use rpds::RedBlackTreeMapSync;
use rs2p_wire::{RawValue, Sha256};

use crate::record::{Hash, Name, Patch, Record, first};
use crate::source::Source;
use crate::stamp::Stamp;

/// The writes that make up a map. Clones share their memory, so a delta costs the same however many there are.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The last `set` or deletion. All patches have higher terms.
    base: Option<Record>,
    /// In their order, each with the number of entries that it decides. Only the last can decide none: it has the lease.
    patches: RedBlackTreeMapSync<Arc<Patch>, usize>,
    /// The patch that decides each entry, including those that are removed.
    writers: RedBlackTreeMapSync<Name, Arc<Patch>>,
    size: usize,
    latest: u64,
    digest: OnceLock<Hash>,
}

impl History {
    /// A base without patches. It has no history of its own.
    pub(crate) fn on(base: Option<Record>) -> Self {
        let size = base.as_ref().map_or(0, |base| base.size(&[]) + AROUND_BASE);
        let latest = base.as_ref().map_or(0, |base| base.stamp.time);
        Self { base, size, latest, ..Self::default() }
    }

    pub(crate) fn base(&self) -> Option<&Record> {
        self.base.as_ref()
    }

    /// From the lowest to the highest.
    pub(crate) fn patches(&self) -> impl DoubleEndedIterator<Item = &Arc<Patch>> {
        self.patches.iter().map(|(patch, _)| patch)
    }

    pub(crate) fn last(&self) -> Option<&Arc<Patch>> {
        Some(self.patches.last()?.0)
    }

    pub(crate) fn contains(&self, patch: &Patch) -> bool {
        self.patches.contains_key(patch)
    }

    /// The patch that decides an entry; `None` if the base does.
    pub(crate) fn writer(&self, name: &Name) -> Option<&Arc<Patch>> {
        self.writers.get(name)
    }

    /// Its bytes in a message, at most.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// No part is dated after this second.
    pub(crate) fn latest(&self) -> u64 {
        self.latest
    }

    /// Adds a patch, unless others beat it in each of its entries and for the lease. Returns whether it did.
    pub(crate) fn add(&mut self, patch: &Arc<Patch>) -> bool {
        let wins = |name: &Name| self.writer(name).is_none_or(|held| patch > held);
        let (won, last) = (Vec::from_iter(patch.names().filter(wins)), self.last().cloned());
        if won.is_empty() && last.as_ref() >= Some(patch) {
            return false;
        }
        self.patches.insert_mut(patch.clone(), won.len());
        self.size += patch.size();
        self.latest = self.latest.max(patch.stamp.time);
        self.digest.take();
        for name in won {
            if let Some(beaten) = self.writer(&name).cloned() {
                self.take_from(&beaten, 1);
            }
            self.writers.insert_mut(name, patch.clone());
        }
        if let Some(last) = last {
            self.take_from(&last, 0);
        }
        true
    }

    /// Takes some entries from a patch, and drops it if it decides nothing any more.
    fn take_from(&mut self, patch: &Arc<Patch>, entries: usize) {
        let Some(decided) = self.patches.get_mut(patch) else { return };
        *decided -= entries;
        if *decided == 0 && self.last() != Some(patch) {
            self.patches.remove_mut(patch);
            self.size -= patch.size();
        }
    }

    /// The record of these writes; `None` if there are none.
    pub(crate) fn into_record(self, source: Source) -> Option<Record> {
        let value = self.base().and_then(Record::live).cloned();
        let patches = Vec::from_iter(self.patches().cloned());
        self.into_record_from(value.as_ref(), &patches, source)
    }

    /// As [`into_record`](Self::into_record), from the value that the map had before some patches were `added`.
    pub(crate) fn into_record_from(
        self,
        value: Option<&RawValue>,
        added: &[Arc<Patch>],
        source: Source,
    ) -> Option<Record> {
        let Some(last) = self.last() else { return self.base };
        let entries = added.iter().flat_map(|patch| patch.changes().map(move |it| (patch, it)));
        let entries =
            entries.filter(|(patch, (name, _))| self.writer(&Name::of(name)) == Some(patch));
        let value = RawValue::with_entries(value, entries.map(|(_, entry)| entry));
        let stamp = Stamp { ttl: self.ttl_after(last), ..last.stamp.clone() };
        let is_merged = self.base().is_some_and(|base| base.is_merged);
        let history = Some(Arc::new(self));
        Some(Record { history, is_merged, ..Record::new(Some(value), stamp, source) })
    }

    /// The last patch restarts the time to live. If its author has not seen the base, that of the base counts.
    fn ttl_after(&self, last: &Patch) -> u32 {
        match self.base().filter(|base| !base.is_placeholder()) {
            Some(base) if last.follows != Some(base.stamp.term) => {
                base.live().map_or(0, |_| base.stamp.ttl)
            }
            _ => last.stamp.ttl,
        }
    }

    pub(crate) fn digest(&self, key: &[u8]) -> Hash {
        *self.digest.get_or_init(|| {
            let mut hash = Sha256::new_with_prefix([u8::MAX; 8]);
            hash.update(self.base().map(|base| base.digest(key)).unwrap_or_default());
            self.patches().for_each(|patch| hash.update(patch.digest()));
            first(&hash.finalize())
        })
    }
}

impl Record {
    /// The last `set` or deletion.
    pub(crate) fn base(&self) -> Option<&Self> {
        self.history.as_deref().map_or(Some(self), History::base)
    }

    /// The term of the base; 0 if there is none.
    pub(crate) fn base_term(&self) -> u64 {
        self.base().map_or(0, |base| base.stamp.term)
    }

    pub(crate) fn patches(&self) -> impl DoubleEndedIterator<Item = &Arc<Patch>> {
        self.history.iter().flat_map(|history| history.patches())
    }

    /// The stamps of the base and of all patches, in their order.
    pub(crate) fn stamps(&self) -> impl DoubleEndedIterator<Item = &Stamp> {
        let base = self.base().map(|base| &base.stamp);
        base.into_iter().chain(self.patches().map(|patch| &patch.stamp))
    }

    /// The oldest write that has a share in the value.
    pub(crate) fn origin(&self) -> &Stamp {
        let base = self.base().filter(|base| base.live().is_some()).map(|base| &base.stamp);
        base.or_else(|| Some(&self.patches().next()?.stamp)).unwrap_or(&self.stamp)
    }

    /// No part of it is dated after this second.
    pub(crate) fn latest(&self) -> u64 {
        self.history.as_deref().map_or(self.stamp.time, History::latest)
    }

    /// A record that consists of these writes.
    pub(crate) fn of_parts(
        base: Option<Self>,
        patches: impl IntoIterator<Item = Arc<Patch>>,
        source: Source,
    ) -> Option<Self> {
        let mut history = History::on(base);
        for patch in patches {
            history.add(&patch);
        }
        history.into_record(source)
    }

    /// This record as a network without signatures holds it.
    pub(crate) fn without_signatures(mut self) -> Self {
        self.signature = None;
        let is_signed = self.base().is_some_and(|base| !base.is_unsigned())
            || self.patches().any(|patch| patch.signature.is_some());
        if self.history.is_none() || !is_signed {
            self.expired.iter_mut().for_each(|it| it.is_signed = false);
            return Self { is_merged: false, ..self };
        }
        let patches = self.patches().map(|patch| Arc::new(Patch::clone(patch).signed(None)));
        let base = self.base().cloned().map(Self::without_signatures);
        Self::of_parts(base, patches, self.source).unwrap_or(self)
    }
}

/// The owner, stamp and signature of a base.
const AROUND_BASE: usize = 320;
