//! The numbers of entries, in an order that only the caller can compute.
//!
//! A `BTreeSet` would need a shared pointer to each entry for that, and takes five times the memory.

/// Sorted chunks, none of which is empty. Each has a copy of its last item, so that a search reads only one of them.
#[derive(Debug, Default)]
pub(super) struct Index(Vec<(Item, Vec<Item>)>);

#[derive(Clone, Copy, Debug)]
struct Item {
    /// Rises with the order. It decides most comparisons without a look at the entry.
    hint: u32,
    id: u32,
}

/// A chunk, and a position in it. It is valid until the index changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place(usize, usize);

impl Index {
    /// The place after all lower hints, and after the entries with this hint for which `is_before` holds.
    pub(super) fn seek(&self, hint: u32, is_before: impl Fn(u32) -> bool) -> Place {
        let is_before = |item: &Item| item.hint < hint || item.hint == hint && is_before(item.id);
        let chunk = self.0.partition_point(|(last, _)| is_before(last));
        Place(chunk, self.0.get(chunk).map_or(0, |(_, items)| items.partition_point(is_before)))
    }

    /// The entry at a place, if it has this hint.
    pub(super) fn at(&self, Place(chunk, at): Place, hint: u32) -> Option<u32> {
        self.0
            .get(chunk)
            .map(|(_, items)| items[at])
            .filter(|item| item.hint == hint)
            .map(|item| item.id)
    }

    /// The place after all entries.
    pub(super) fn end(&self) -> Place {
        Place(self.0.len(), 0)
    }

    /// The number of entries from a place up to a later one.
    pub(super) fn between(&self, Place(first, from): Place, Place(last, to): Place) -> usize {
        self.0[first..last].iter().map(|(_, items)| items.len()).sum::<usize>() + to - from
    }

    pub(super) fn from(
        &self,
        Place(chunk, at): Place,
    ) -> impl Iterator<Item = u32> + Clone + use<'_> {
        self.0[chunk..].iter().flat_map(|(_, items)| items).skip(at).map(|item| item.id)
    }

    pub(super) fn insert(&mut self, Place(mut index, mut at): Place, hint: u32, id: u32) {
        let item = Item { hint, id };
        if index == self.0.len() {
            match self.0.last().filter(|(_, items)| items.len() < CHUNK) {
                Some((_, items)) => (index, at) = (index - 1, items.len()),
                None => self.0.push((item, Vec::new())),
            }
            self.0[index].0 = item;
        }
        let (last, items) = &mut self.0[index];
        if items.len() == items.capacity() {
            items.reserve_exact(items.len() / 8 + 4);
        }
        items.insert(at, item);
        if items.len() > CHUNK {
            let upper = (*last, items.split_off(CHUNK / 2));
            *last = items[items.len() - 1];
            items.shrink_to_fit();
            self.0.insert(index + 1, upper);
        }
    }

    pub(super) fn remove(&mut self, Place(index, at): Place) {
        let (last, items) = &mut self.0[index];
        items.remove(at);
        if items.len() < items.capacity() / 2 {
            items.shrink_to_fit();
        }
        match items.last() {
            Some(item) => *last = *item,
            None => drop(self.0.remove(index)),
        }
    }
}

const CHUNK: usize = 256;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        #[ignore = "heavy: cargo xtask ci heavy runs it"]
        fn it_behaves_like_a_set(runs in prop::collection::vec((0..2_000u32, 1..600u32, 1..4usize), 0..12)) {
            let (mut index, mut set) = (Index::default(), BTreeSet::new());
            for (first, count, step) in runs {
                for id in (first..first + count).step_by(step) {
                    let place = index.seek(id / 300, |other| other < id);
                    if set.remove(&id) {
                        index.remove(place);
                    } else {
                        set.insert(id);
                        index.insert(place, id / 300, id);
                    }
                }
                let place = index.seek(first / 300, |other| other < first);
                prop_assert_eq!(index.between(place, index.end()), set.range(first..).count());
                prop_assert!(index.from(place).eq(set.range(first..).copied()));
            }
        }
    }
}
