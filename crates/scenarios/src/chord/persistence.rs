//! The disks of nodes, and the records that no node has any more because disks were lost.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rs2p_base::{NodeId, Time};
use rs2p_chord::{ChordNode, Record};
use rs2p_simnet::{Disk, NodeIndex};

use super::truth::Key;
use crate::harness::holders::Holders;
use crate::harness::storage::{Follower, Saved};

/// The disks of all nodes.
#[derive(Debug, Default)]
pub(super) struct Disks {
    nodes: BTreeMap<NodeIndex, Follower>,
    /// The nodes that have each record.
    holders: Holders<Bytes, Version>,
    /// Running copies of nodes. Their disks are lost when they stop.
    copies: BTreeSet<NodeIndex>,
}

/// A version of a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    key: Bytes,
    version: rs2p_chord::Version,
}

impl Version {
    /// The version of a home record with its key. Mirrors do not count: they restore a lost home only
    /// if they are reachable in the minute after the loss.
    fn of(name: &[u8], bytes: &[u8]) -> Option<Self> {
        let (_, record) = Record::from_stored(name, bytes).filter(|(slot, _)| slot.is_home())?;
        Some(Self { key: record.key?, version: record.version })
    }
}

impl Disks {
    /// A node starts with what is on its disk. Returns keys of which the latest records were destroyed by
    /// that.
    pub(super) fn start(
        &mut self,
        node: NodeIndex,
        (id, lives): (NodeId, u64),
        saved: &Saved,
    ) -> Vec<Key> {
        self.nodes.insert(node, Follower::new(id, lives));
        if lives == 0 && saved.id.is_some() {
            self.copies.insert(node);
        }
        let records = saved.records.iter();
        let versions =
            records.filter_map(|(name, record)| Some((name.clone(), Version::of(name, record)?)));
        let destroyed = self.holders.restart(node, versions);
        self.latest_among(destroyed)
    }

    /// Removes the disks of copies that have stopped. Returns keys whose latest records only they had.
    ///
    /// A copy has the identity of a member, so it can acknowledge a write in its place. No protocol can
    /// keep a write that only copies have stored. The judge excuses this only during a disturbance with
    /// availability, and never with consistency.
    pub(super) fn remove_stopped_copies(&mut self, is_up: impl Fn(NodeIndex) -> bool) -> Vec<Key> {
        let stopped = self.copies.extract_if(.., |node| !is_up(*node));
        let destroyed = stopped.flat_map(|node| self.holders.restart(node, [])).collect();
        self.latest_among(destroyed)
    }

    fn latest_among(&self, mut destroyed: Vec<Version>) -> Vec<Key> {
        let has_later = |it: &Version| self.holders.next(it).is_some_and(|next| next.key == it.key);
        destroyed.retain(|version| !has_later(version));
        destroyed.iter().filter_map(|version| Key::of(&version.key)).collect()
    }

    /// See [`Trial::persist`](rs2p_simnet::Trial::persist).
    pub(super) fn persist(
        &mut self,
        node: NodeIndex,
        chord: &mut ChordNode,
        now: Time,
        disk: &mut Disk,
    ) {
        let Some(follower) = self.nodes.get_mut(&node) else { return };
        let count = chord.change_count();
        if follower.has_news(count) {
            let changes = chord.take_changes();
            for (name, record) in &changes {
                self.holders.set(
                    node,
                    name.clone(),
                    record.as_deref().and_then(|it| Version::of(name, it)),
                );
            }
            follower.write(changes, Vec::new(), count);
        }
        let result = follower.advance(now, chord.mesh(), disk);
        if chord.awaits_disk() {
            let saved = match result {
                // It waits for the next transaction otherwise.
                Ok(()) if follower.saved() < count => return,
                Ok(()) => Some(follower.saved()),
                Err(_) => None,
            };
            chord.with(now, |chord, cx| chord.on_saved(cx, saved));
        }
    }
}
