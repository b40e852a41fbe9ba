//! A bounded map that keeps the highest value for each key.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Keeps the highest value for each key, for a bounded number of keys.
///
/// Use it for values that only grow, such as totals and versions. [`merge`](Self::merge) is
/// commutative and idempotent, so nodes converge regardless of order and repetition while the keys
/// fit.
///
/// ```
/// use rs2p_base::MaxMap;
///
/// let mut versions = MaxMap::new(1_000);
/// assert!(versions.merge("one", 7));
/// assert!(!versions.merge("one", 6), "that is older");
/// assert_eq!(versions.get(&"one"), Some(&7));
/// ```
#[derive(Clone, Debug)]
pub struct MaxMap<K, V> {
    values: BTreeMap<K, V>,
    max: usize,
}

impl<K: Ord, V: Ord> MaxMap<K, V> {
    /// Creates an empty map. `merge` accepts new keys while there are fewer than `max`.
    #[must_use]
    pub const fn new(max: usize) -> Self {
        Self { values: BTreeMap::new(), max }
    }

    /// Stores a value if it is higher than the current one, and returns whether the map changed. A
    /// full map ignores new keys.
    pub fn merge(&mut self, key: K, value: V) -> bool {
        if self.values.len() >= self.max && !self.values.contains_key(&key) {
            return false;
        }
        match self.values.entry(key) {
            Entry::Vacant(entry) => {
                entry.insert(value);
                true
            }
            Entry::Occupied(mut entry) => {
                let is_higher = value > *entry.get();
                if is_higher {
                    entry.insert(value);
                }
                is_higher
            }
        }
    }

    /// Returns the value of a key, and inserts the default if it is missing. It ignores the bound,
    /// so use it only for keys that this node chooses.
    pub fn local_mut(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.values.entry(key).or_default()
    }

    /// The highest value for a key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.values.get(key)
    }

    /// All keys and values, in the order of the keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator {
        self.values.iter()
    }

    /// All values, in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator {
        self.values.values()
    }
}

#[cfg(test)]
mod tests {
    use super::MaxMap;

    #[test]
    fn strangers_find_room_up_to_the_bound_and_this_node_always() {
        let mut heard = MaxMap::new(2);
        assert!(heard.merge("one", 1) && heard.merge("two", 1));
        assert!(!heard.merge("three", 1), "there are enough");
        assert!(heard.merge("two", 2), "it is known");
        *heard.local_mut("self") = 5;
        assert_eq!(heard.iter().collect::<Vec<_>>(), [(&"one", &1), (&"self", &5), (&"two", &2)]);
    }
}
