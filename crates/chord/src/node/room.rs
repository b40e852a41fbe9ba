//! Finds out before a bulk write whether the ring would refuse one of its keys for lack of room.
//!
//! A member knows that for its own range, and for all keys if the ring is so small that each member stores them.

use std::collections::BTreeMap;

use rs2p_mesh::Context;

use super::Node;
use super::chord::Chord;
use crate::config::ChordConfig;
use crate::error::{Refusal, WriteError};
use crate::space::{Slot, Table};
use crate::storage::Growth;

/// What a key takes in a store that lacks it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

impl Chord {
    /// Fails if this node knows that one of these writes would be refused, after those before it.
    pub(crate) fn check_room(
        &mut self,
        cx: &mut Context<'_, Self>,
        writes: &[(&[u8], Cost)],
    ) -> Result<(), WriteError> {
        if self.enter(cx, |node, cx| node.lacks_room(cx.config, writes)) {
            return Err(Refusal::Full.into());
        }
        Ok(())
    }
}

impl Node {
    fn lacks_room(&self, config: &ChordConfig, writes: &[(&[u8], Cost)]) -> bool {
        let Self { replica, peers, .. } = self;
        let Some(lease) = replica.lease() else { return false };
        // Usually there is room even if all keys are new, so none has to be looked up.
        let most = Growth {
            records: writes.iter().map(|(_, cost)| cost.records).sum(),
            bytes: writes.iter().map(|(_, cost)| cost.bytes.cast_signed()).sum(),
        };
        if !replica.is_full_after(config, most) {
            return false;
        }

        let stores_all_keys = peers.members().count() < replica.replicas().len();
        let (mut growth, mut written) = (Growth::default(), BTreeMap::new());
        for (key, cost) in writes {
            let slot = Slot::of(Table::HOME, key);
            if !stores_all_keys && !lease.range.contains(slot.point()) {
                continue;
            }
            let held = replica.store().get(slot).filter(|held| !held.is_tombstone());
            let before = written.insert(slot, cost.bytes).or(held.map(|held| held.size()));
            let grows = before.is_none_or(|bytes| bytes < cost.bytes);
            if grows && replica.is_full_after(config, growth) {
                return true;
            }
            if before.is_none() {
                growth.records += cost.records;
            }
            growth.bytes += cost.bytes.cast_signed() - before.unwrap_or(0).cast_signed();
        }
        false
    }
}
