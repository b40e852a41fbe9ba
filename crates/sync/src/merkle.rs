//! A Merkle tree over all records, by which two nodes find out where their replicas differ.
//!
//! The tree depends only on the records in it: nodes with the same records have the same root hash, whatever
//! happened before. Hashes have 128 bits of SHA-256, so nobody can construct two different replicas that look
//! equal. They are computed when they are asked for.

use std::cmp::Ordering;

use rs2p_wire::Sha256;

use crate::key::Key;

/// The first 128 bits of a SHA-256. Zeros stand for a part without records.
pub(crate) type Hash = [u8; 16];

/// Parts into which a part is split.
pub(crate) const FAN_OUT: usize = 16;
/// Bits of a position that choose one of them.
const BITS: u32 = 4;
/// A part is split when it has more records.
const LEAF: usize = 32;

/// A part of all positions: those that begin with the same digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    /// The first position.
    pub(crate) start: u64,
    /// The number of hexadecimal digits that all positions have in common.
    pub(crate) depth: u8,
}

impl Part {
    /// All positions.
    pub(crate) const ALL: Self = Self { start: 0, depth: 0 };
    /// The depth of a part with a single position.
    pub(crate) const DEEPEST: u8 = 16;

    /// The part with a single position.
    pub(crate) fn at(position: u64) -> Self {
        Self { start: position, depth: Self::DEEPEST }
    }

    /// `None`: there is no such part.
    pub(crate) fn new(start: u64, depth: u8) -> Option<Self> {
        let part = Self { start, depth };
        (depth <= Self::DEEPEST && start & part.rest() == 0).then_some(part)
    }

    /// The bits that differ between its positions.
    fn rest(self) -> u64 {
        u64::MAX.checked_shr(BITS * u32::from(self.depth)).unwrap_or(0)
    }

    fn contains(self, position: u64) -> bool {
        position & !self.rest() == self.start
    }

    /// The parts of this part; none if it has a single position.
    pub(crate) fn split(self) -> impl Iterator<Item = Self> {
        let depth = self.depth + 1;
        let count = if self.depth < Self::DEEPEST { FAN_OUT as u64 } else { 0 };
        (0..count).map(move |digit| {
            let start = self.start | digit << (u64::BITS - BITS * u32::from(depth));
            Self { start, depth }
        })
    }
}

/// All records by their position and key.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    root: Node,
}

/// The records of a part.
#[derive(Debug, Default)]
struct Node {
    count: usize,
    /// Nothing if it has to be computed again.
    hash: Option<Hash>,
    records: Records,
}

#[derive(Debug)]
enum Records {
    /// In order.
    Few(Vec<Item>),
    Many(Box<[Node; FAN_OUT]>),
}

impl Default for Records {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

/// A record in the tree.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(crate) position: u64,
    pub(crate) key: Key,
    /// The digest of the record.
    pub(crate) hash: Hash,
}

impl Item {
    fn cmp_to(&self, position: u64, key: &[u8]) -> Ordering {
        self.position.cmp(&position).then_with(|| self.key[..].cmp(key))
    }
}

impl Tree {
    /// Adds a record, or replaces the one with the same key.
    pub(crate) fn insert(&mut self, item: Item) {
        self.root.insert(item, 0);
    }

    pub(crate) fn remove(&mut self, position: u64, key: &[u8]) {
        self.root.remove(position, key, 0);
    }

    /// How many records a part has.
    pub(crate) fn count(&self, part: Part) -> usize {
        match self.root.find(part) {
            Found::Node(node) => node.count,
            Found::Within(items) => items.len(),
        }
    }

    /// The hash of all records of a part.
    pub(crate) fn hash(&mut self, part: Part) -> Hash {
        let mut node = &mut self.root;
        for depth in 0..part.depth {
            let digit = digit(part.start, depth);
            match &mut node.records {
                Records::Many(_) => {}
                Records::Few(items) => return hash_of_few(within(items, part)),
            }
            // Asked once more, because the borrow above would last too long.
            let Records::Many(nodes) = &mut node.records else { return Hash::default() };
            node = &mut nodes[digit];
        }
        node.hash()
    }

    /// The first record of a part that comes after a position and key.
    pub(crate) fn next(&self, part: Part, after: Option<&(u64, Key)>) -> Option<&Item> {
        let item = match after {
            Some((position, key)) => self.root.after(*position, key, 0),
            None => self.root.from(part.start, 0),
        };
        item.filter(|item| part.contains(item.position))
    }

    /// As [`next`](Self::next), with the records that follow in the same leaf.
    pub(crate) fn next_run(&self, part: Part, after: Option<&(u64, Key)>) -> &[Item] {
        let Some(first) = self.next(part, after) else { return &[] };
        let items = within(self.root.leaf(first.position, 0), part);
        &items[items.partition_point(|it| it.cmp_to(first.position, &first.key).is_lt())..]
    }
}

/// Where the records of a part are.
enum Found<'a> {
    Node(&'a Node),
    Within(&'a [Item]),
}

impl Node {
    fn insert(&mut self, item: Item, depth: u8) {
        self.hash = None;
        match &mut self.records {
            Records::Few(items) => {
                let at = items.binary_search_by(|it| it.cmp_to(item.position, &item.key));
                match at {
                    Ok(at) => items[at] = item,
                    Err(at) => items.insert(at, item),
                }
                self.count = items.len();
                if self.count > LEAF && depth < Part::DEEPEST {
                    let mut nodes: Box<[Self; FAN_OUT]> = Box::default();
                    for item in std::mem::take(items) {
                        nodes[digit(item.position, depth)].insert(item, depth + 1);
                    }
                    self.records = Records::Many(nodes);
                }
            }
            Records::Many(nodes) => {
                let node = &mut nodes[digit(item.position, depth)];
                self.count -= node.count;
                node.insert(item, depth + 1);
                self.count += node.count;
            }
        }
    }

    fn remove(&mut self, position: u64, key: &[u8], depth: u8) {
        match &mut self.records {
            Records::Few(items) => {
                if let Ok(at) = items.binary_search_by(|it| it.cmp_to(position, key)) {
                    items.remove(at);
                    self.hash = None;
                }
                self.count = items.len();
            }
            Records::Many(nodes) => {
                let node = &mut nodes[digit(position, depth)];
                self.count -= node.count;
                node.remove(position, key, depth + 1);
                self.count += node.count;
                self.hash = None;
                if self.count <= LEAF {
                    let mut items = Vec::with_capacity(self.count);
                    nodes.iter_mut().for_each(|node| node.take_all(&mut items));
                    self.records = Records::Few(items);
                }
            }
        }
    }

    fn take_all(&mut self, into: &mut Vec<Item>) {
        match &mut self.records {
            Records::Few(items) => into.append(items),
            Records::Many(nodes) => nodes.iter_mut().for_each(|node| node.take_all(into)),
        }
    }

    fn hash(&mut self) -> Hash {
        if let Some(hash) = self.hash {
            return hash;
        }
        let hash = match &mut self.records {
            Records::Few(items) => hash_of_few(items),
            Records::Many(nodes) => {
                let mut hash = Sha256::new_with_prefix([1]);
                nodes.iter_mut().for_each(|node| hash.update(node.hash()));
                first(&hash.finalize())
            }
        };
        self.hash = Some(hash);
        hash
    }

    fn find(&self, part: Part) -> Found<'_> {
        let mut node = self;
        for depth in 0..part.depth {
            match &node.records {
                Records::Few(items) => return Found::Within(within(items, part)),
                Records::Many(nodes) => node = &nodes[digit(part.start, depth)],
            }
        }
        Found::Node(node)
    }

    fn leaf(&self, position: u64, depth: u8) -> &[Item] {
        match &self.records {
            Records::Few(items) => items,
            Records::Many(nodes) => nodes[digit(position, depth)].leaf(position, depth + 1),
        }
    }

    /// The first record from a position on.
    fn from(&self, position: u64, depth: u8) -> Option<&Item> {
        match &self.records {
            Records::Few(items) => items.get(items.partition_point(|it| it.position < position)),
            Records::Many(nodes) => {
                let digit = digit(position, depth);
                let first = nodes[digit].from(position, depth + 1);
                first.or_else(|| nodes[digit + 1..].iter().find_map(Self::first))
            }
        }
    }

    /// The first record after a position and key.
    fn after(&self, position: u64, key: &[u8], depth: u8) -> Option<&Item> {
        match &self.records {
            Records::Few(items) => {
                let is_told = |it: &Item| it.cmp_to(position, key) != Ordering::Greater;
                items.get(items.partition_point(is_told))
            }
            Records::Many(nodes) => {
                let digit = digit(position, depth);
                let next = nodes[digit].after(position, key, depth + 1);
                next.or_else(|| nodes[digit + 1..].iter().find_map(Self::first))
            }
        }
    }

    fn first(&self) -> Option<&Item> {
        match &self.records {
            Records::Few(items) => items.first(),
            Records::Many(nodes) => nodes.iter().find_map(Self::first),
        }
    }
}

/// The digit of a position that follows the first `depth` ones.
fn digit(position: u64, depth: u8) -> usize {
    let shift = u64::BITS - BITS * (u32::from(depth) + 1);
    (position >> shift) as usize % FAN_OUT
}

/// The records of a part among those of a larger one.
fn within(items: &[Item], part: Part) -> &[Item] {
    let from = items.partition_point(|it| it.position < part.start);
    let count = items[from..].partition_point(|it| part.contains(it.position));
    &items[from..from + count]
}

fn hash_of_few(items: &[Item]) -> Hash {
    if items.is_empty() {
        return Hash::default();
    }
    let mut hash = Sha256::new_with_prefix([0]);
    items.iter().for_each(|item| hash.update(item.hash));
    first(&hash.finalize())
}

fn first(digest: &[u8]) -> Hash {
    digest.first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Positions that often have many digits in common.
    fn item() -> impl Strategy<Value = Item> {
        let position = prop_oneof![any::<u64>(), (0..40_u64), (0..40_u64).prop_map(|it| it << 32)];
        (position, 0..2_u8).prop_map(|(position, key)| Item {
            position,
            key: vec![key].into(),
            hash: [(position as u8).wrapping_add(key); 16],
        })
    }

    fn tree(items: &[Item]) -> Tree {
        let mut tree = Tree::default();
        items.iter().for_each(|item| tree.insert(item.clone()));
        tree
    }

    fn all(tree: &Tree, part: Part) -> Vec<(u64, Key)> {
        let mut items = Vec::new();
        while let Some(item) = tree.next(part, items.last()) {
            items.push((item.position, item.key.clone()));
        }
        items
    }

    proptest! {
        #[test]
        fn the_hashes_depend_on_the_records_alone(
            items in vec(item(), 0..200),
            others in vec(item(), 0..200),
            seed in any::<u64>(),
        ) {
            let mut straight = tree(&items);
            // With others that come and go, in another order, and hashed in between.
            let mut detour = tree(&others);
            detour.hash(Part::ALL);
            items.iter().for_each(|item| detour.insert(item.clone()));
            detour.hash(Part::ALL);
            for other in &others {
                if !items.iter().any(|it| (it.position, &it.key) == (other.position, &other.key)) {
                    detour.remove(other.position, &other.key);
                }
            }
            let mut parts = vec![Part::ALL];
            for depth in 0..3 {
                let part = parts[depth];
                let children: Vec<Part> = part.split().collect();
                for child in &children {
                    prop_assert_eq!(straight.hash(*child), detour.hash(*child));
                    prop_assert_eq!(straight.count(*child), all(&straight, *child).len());
                }
                let counts = children.iter().map(|it| straight.count(*it));
                prop_assert_eq!(counts.sum::<usize>(), straight.count(part));
                parts.push(children[(seed >> (4 * depth)) as usize % FAN_OUT]);
            }
            prop_assert_eq!(straight.hash(Part::ALL), detour.hash(Part::ALL));
            let mut sorted: Vec<_> = items.iter().map(|it| (it.position, it.key.clone())).collect();
            sorted.sort();
            sorted.dedup();
            prop_assert_eq!(all(&detour, Part::ALL), sorted);
        }

        #[test]
        fn any_change_of_a_record_changes_the_hashes_above_it(
            items in vec(item(), 1..200),
            at in any::<prop::sample::Index>(),
        ) {
            let mut tree = tree(&items);
            let root = tree.hash(Part::ALL);
            let mut changed = at.get(&items).clone();
            changed.hash[0] ^= 1;
            tree.insert(changed.clone());
            prop_assert_ne!(tree.hash(Part::ALL), root);
            tree.remove(changed.position, &changed.key);
            prop_assert_ne!(tree.hash(Part::ALL), root);
        }
    }

    #[test]
    fn a_part_begins_where_its_digits_end() {
        assert!(Part::new(1 << 60, 1).is_some() && Part::new(1 << 56, 1).is_none());
        assert!(Part::new(5, 16).is_some() && Part::new(0, 17).is_none());
        assert!(Part::new(0, 0).is_some() && Part::new(1, 0).is_none());
        assert_eq!(Part::at(7).split().count(), 0);
        assert_eq!(Part::ALL.split().last(), Part::new(0xf << 60, 1));
    }
}
