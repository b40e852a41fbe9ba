//! A large canonical map as a persistent B+ tree, whose versions share their unchanged nodes.
//!
//! The leaves are *runs* of encoded entries, all at the same height. A run has at most [`RUN`] bytes, or a single
//! entry, so an edit never copies a large neighbour. A branch has at most [`FANOUT`] children.
//!
//! One rule keeps the tree dense and shallow: no two adjacent siblings fit into one node. [`push`] enforces it. Each
//! run owns its bytes, so removed entries are freed with the last version that has them.

use std::sync::{Arc, OnceLock};

use hipstr::HipByt;
use rmpv::Value;

use crate::map_entries::{Edit, Entries, Place};
use crate::walk::depth_of;

/// One version of a map with at least one entry.
pub(crate) struct MapTree {
    root: Arc<Node>,
    /// The encoded map, once a caller has borrowed it.
    flat: OnceLock<Vec<u8>>,
}

/// A subtree with at least one entry.
struct Node {
    /// The encoded name of the first entry.
    first: HipByt<'static>,
    /// Bytes of all entries.
    len: usize,
    count: usize,
    /// Levels of arrays and maps in the deepest entry.
    depth: u16,
    /// Zero for a run.
    height: u8,
    content: Content,
}

enum Content {
    Run(HipByt<'static>),
    Branch(Box<[Arc<Node>]>),
}

impl MapTree {
    /// Copies the entries into a tree; `None` if there are none.
    pub(crate) fn new(entries: Entries<'_>) -> Option<Self> {
        let mut runs = Vec::new();
        push_runs(&mut runs, entries);
        Self::above(runs)
    }

    /// The version after these edits; `None` if it has no entries.
    pub(crate) fn edited(&self, edits: &[Edit<'_>]) -> Option<Self> {
        let mut nodes = Vec::new();
        push_edited(&mut nodes, &self.root, edits);
        Self::above(nodes)
    }

    /// The first entry at or after `place`.
    pub(crate) fn seek(&self, place: Place<'_>) -> Option<Entries<'_>> {
        self.root.seek(place)
    }

    /// The length of the encoded map.
    pub(crate) fn len(&self) -> usize {
        let head = match self.root.count {
            0..16 => 1,
            16..65_536 => 3,
            _ => 5,
        };
        head + self.root.len
    }

    pub(crate) fn count(&self) -> usize {
        self.root.count
    }

    pub(crate) fn depth(&self) -> u16 {
        self.root.depth + 1
    }

    /// The encoded map, which stays in memory as long as this version.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.flat.get_or_init(|| self.to_bytes())
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len());
        self.write_to(&mut bytes);
        bytes
    }

    /// Appends the encoded map.
    pub(crate) fn write_to(&self, bytes: &mut Vec<u8>) {
        bytes.reserve(self.len());
        let written = rmp::encode::write_map_len(bytes, self.root.count as u32);
        debug_assert!(written.is_ok());
        self.root.for_each_run(&mut |run| bytes.extend_from_slice(run.bytes));
    }

    pub(crate) fn to_value(&self) -> Value {
        let mut pairs = Vec::with_capacity(self.root.count);
        self.root.for_each_run(&mut |run| {
            pairs.extend(run.pairs().map(|(name, value)| (name.to_value(), value.to_value())));
        });
        Value::Map(pairs)
    }

    /// Whether `value` is the encoded map.
    pub(crate) fn has_bytes(&self, value: &[u8]) -> bool {
        let Some(entries) = Entries::of_map(value) else { return false };
        value.len() == self.len()
            && entries.count == self.root.count
            && have_same_bytes(Cursor::at(&self.root), Cursor { run: entries.bytes, nodes: vec![] })
    }

    /// The tree above these siblings.
    fn above(mut nodes: Vec<Arc<Node>>) -> Option<Self> {
        while nodes.len() > 1 {
            let children = std::mem::take(&mut nodes);
            push_branches(&mut nodes, children);
        }
        let mut root = nodes.pop()?;
        while let Content::Branch(children) = &root.content
            && let [only] = &children[..]
        {
            root = Arc::clone(only);
        }
        Some(Self { root, flat: OnceLock::new() })
    }
}

impl PartialEq for MapTree {
    fn eq(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.root, &other.root);
        if Arc::ptr_eq(own, theirs) {
            return true;
        }
        (own.len, own.count) == (theirs.len, theirs.count)
            && have_same_bytes(Cursor::at(own), Cursor::at(theirs))
    }
}

impl Node {
    fn run(entries: Entries<'_>, depth: u16) -> Arc<Self> {
        let bytes = HipByt::from(entries.bytes);
        Arc::new(Self {
            first: bytes.slice(..Place::of(entries.bytes).encoded.len()),
            len: bytes.len(),
            count: entries.count,
            depth,
            height: 0,
            content: Content::Run(bytes),
        })
    }

    /// There has to be a child.
    fn branch(children: Vec<Arc<Self>>) -> Arc<Self> {
        let (mut len, mut count, mut depth) = (0, 0, 0);
        for child in &children {
            len += child.len;
            count += child.count;
            depth = depth.max(child.depth);
        }
        let (first, height) = (children[0].first.clone(), children[0].height + 1);
        let content = Content::Branch(children.into());
        Arc::new(Self { first, len, count, depth, height, content })
    }

    fn place(&self) -> Place<'_> {
        Place::of(&self.first)
    }

    fn seek(&self, place: Place<'_>) -> Option<Entries<'_>> {
        match &self.content {
            Content::Run(bytes) => Entries { bytes, count: self.count }.seek(place),
            // If the child ends before the place, the next child begins with the entry.
            Content::Branch(children) => {
                children[child_for(children, place)..].iter().find_map(|child| child.seek(place))
            }
        }
    }

    fn for_each_run(&self, visit: &mut impl FnMut(Entries<'_>)) {
        match &self.content {
            Content::Run(bytes) => visit(Entries { bytes, count: self.count }),
            Content::Branch(children) => {
                for child in children {
                    child.for_each_run(visit);
                }
            }
        }
    }

    /// One node for this one and its next sibling, if they fit into one.
    fn merged(&self, next: &Self) -> Option<Arc<Self>> {
        match (&self.content, &next.content) {
            (Content::Run(left), Content::Run(right)) if self.len + next.len <= RUN => {
                let bytes = [left.as_slice(), right.as_slice()].concat();
                let entries = Entries { bytes: &bytes, count: self.count + next.count };
                Some(Self::run(entries, self.depth.max(next.depth)))
            }
            (Content::Branch(left), Content::Branch(right))
                if left.len() + right.len() <= FANOUT =>
            {
                let mut children = left.to_vec();
                push_all(&mut children, right);
                Some(Self::branch(children))
            }
            _ => None,
        }
    }
}

/// The index of the child that `place` belongs to.
fn child_for(children: &[Arc<Node>], place: Place<'_>) -> usize {
    children[1..].partition_point(|child| child.place() <= place)
}

/// Appends the nodes that replace `node` after the edits: none, one or many of its height.
fn push_edited(siblings: &mut Vec<Arc<Node>>, node: &Arc<Node>, mut edits: &[Edit<'_>]) {
    let mut rest = match &node.content {
        Content::Run(bytes) => return push_edited_run(siblings, node, bytes, edits),
        Content::Branch(children) => &children[..],
    };
    let mut children = Vec::with_capacity(rest.len());
    while let Some(edit) = edits.first() {
        let index = child_for(rest, edit.place());
        let own = match rest.get(index + 1) {
            Some(next) => edits.partition_point(|edit| edit.place() < next.place()),
            None => edits.len(),
        };
        push_all(&mut children, &rest[..index]);
        push_edited(&mut children, &rest[index], &edits[..own]);
        (rest, edits) = (&rest[index + 1..], &edits[own..]);
    }
    push_all(&mut children, rest);
    push_branches(siblings, children);
}

fn push_edited_run(
    siblings: &mut Vec<Arc<Node>>,
    run: &Arc<Node>,
    bytes: &[u8],
    edits: &[Edit<'_>],
) {
    if run.len > RUN {
        // The run is one large entry, which stays shared unless an edit names it.
        let (before, after) = match edits.binary_search_by(|edit| edit.place().cmp(&run.place())) {
            Ok(_) => return push_added(siblings, edits),
            Err(index) => edits.split_at(index),
        };
        push_added(siblings, before);
        push(siblings, Arc::clone(run));
        return push_added(siblings, after);
    }
    let Some((bytes, count)) = (Entries { bytes, count: run.count }).edited(edits) else {
        return push(siblings, Arc::clone(run));
    };
    let entries = Entries { bytes: &bytes, count };
    let depth = edits.iter().map(|edit| edit.depth).max().unwrap_or(0);
    if count > 0 && bytes.len() <= RUN && depth >= run.depth {
        // The usual case needs no walk to find the ends of runs, or their depth.
        push(siblings, Node::run(entries, depth));
    } else {
        push_runs(siblings, entries);
    }
}

/// Appends the entries that the edits add, as runs.
fn push_added(siblings: &mut Vec<Arc<Node>>, edits: &[Edit<'_>]) {
    if let Some((bytes, count)) = Entries::default().edited(edits) {
        push_runs(siblings, Entries { bytes: &bytes, count });
    }
}

/// Appends the entries as runs that are as full as possible.
fn push_runs(siblings: &mut Vec<Arc<Node>>, mut entries: Entries<'_>) {
    let mut finish = |run: Entries<'_>| {
        push(siblings, Node::run(run, depth_of(run.bytes, 2 * run.count as u32)));
    };
    let (mut ahead, mut length, mut count) = (entries, 0, 0);
    while let Some(entry) = ahead.take_first() {
        if count > 0 && length + entry.bytes.len() > RUN {
            finish(entries.take(length, count));
            (length, count) = (0, 0);
        }
        length += entry.bytes.len();
        count += 1;
    }
    if count > 0 {
        finish(entries);
    }
}

/// Appends branches for these children.
fn push_branches(siblings: &mut Vec<Arc<Node>>, children: Vec<Arc<Node>>) {
    match children.len() {
        0 => {}
        1..=FANOUT => push(siblings, Node::branch(children)),
        _ => {
            for chunk in children.chunks(FANOUT) {
                push(siblings, Node::branch(chunk.to_vec()));
            }
        }
    }
}

/// Appends nodes that were adjacent siblings before, so that only the first can fit into its predecessor.
fn push_all(siblings: &mut Vec<Arc<Node>>, nodes: &[Arc<Node>]) {
    if let Some((first, others)) = nodes.split_first() {
        push(siblings, Arc::clone(first));
        siblings.extend_from_slice(others);
    }
}

/// Appends a node, or merges it into the last one. A merged node is at least as full as each part, so it fits into
/// no neighbour of theirs.
fn push(siblings: &mut Vec<Arc<Node>>, node: Arc<Node>) {
    if let Some(last) = siblings.last_mut()
        && let Some(merged) = last.merged(&node)
    {
        *last = merged;
    } else {
        siblings.push(node);
    }
}

/// The bytes that a comparison has not reached yet.
struct Cursor<'a> {
    run: &'a [u8],
    /// The subtrees after `run`; the next one is the last.
    nodes: Vec<&'a Node>,
}

impl<'a> Cursor<'a> {
    fn at(root: &'a Node) -> Self {
        let mut nodes = Vec::with_capacity(1 + FANOUT * usize::from(root.height));
        nodes.push(root);
        Self { run: &[], nodes }
    }

    /// The subtree that begins exactly here.
    fn subtree(&self) -> Option<&'a Node> {
        if self.run.is_empty() { self.nodes.last().copied() } else { None }
    }

    /// Replaces the next subtree by its content.
    fn descend(&mut self) {
        match self.nodes.pop().map(|node| &node.content) {
            Some(Content::Run(bytes)) => self.run = bytes,
            Some(Content::Branch(children)) => {
                self.nodes.extend(children.iter().rev().map(Arc::as_ref));
            }
            None => {}
        }
    }
}

/// Compares the bytes, and skips each subtree that both sides have at the same offset.
fn have_same_bytes<'a>(mut one: Cursor<'a>, mut other: Cursor<'a>) -> bool {
    loop {
        match (one.subtree(), other.subtree()) {
            (Some(own), Some(theirs)) if std::ptr::eq(own, theirs) => {
                one.nodes.pop();
                other.nodes.pop();
            }
            // The higher subtree can begin with the lower one.
            (Some(own), Some(theirs)) if own.height < theirs.height => other.descend(),
            (Some(_), _) => one.descend(),
            (None, Some(_)) => other.descend(),
            (None, None) => {
                let length = one.run.len().min(other.run.len());
                if length == 0 {
                    return one.run.is_empty() && other.run.is_empty();
                }
                if one.run[..length] != other.run[..length] {
                    return false;
                }
                (one.run, other.run) = (&one.run[length..], &other.run[length..]);
            }
        }
    }
}

/// Maps with fewer bytes stay flat.
pub(crate) const LARGE: usize = 2 * RUN;
/// The most bytes in a run of several entries. An edit walks and copies one run.
const RUN: usize = if cfg!(test) { 16 } else { 512 };
/// The most children of a branch. An edit copies one branch at each height.
const FANOUT: usize = if cfg!(test) { 4 } else { 16 };

#[cfg(test)]
mod tests;
