//! What a DHT keeps in the file of its node.

use std::error::Error;

use bytes::Bytes;
use rs2p_mesh::{Changeset, Context, Durable, Placement, Stored};
use rs2p_store::{Changes, Store, StoreError};
use sha2::{Digest as _, Sha256};

use crate::event::ChordEvent;
use crate::node::Chord;
use crate::replica::{GROUPS, Storage};

impl Durable for Chord {
    const FORMAT: u8 = 2;

    fn load(&mut self, mut stored: Stored) -> Result<(), Box<dyn Error + Send + Sync>> {
        if stored.has_lost_id {
            // They name nodes by ids that no longer exist, and would never have a majority again.
            stored.records.retain(|(name, _)| name != GROUPS);
        }
        self.restore(stored.records)?;
        self.acknowledge_saved();
        Ok(())
    }

    fn collect(&mut self, changes: &mut Changeset) {
        changes.records = if changes.wants_all() { self.take_all() } else { self.take_changes() };
    }

    fn signals_change(event: &ChordEvent) -> bool {
        matches!(event, ChordEvent::Unsaved | ChordEvent::Left { .. })
    }

    fn changes(&self) -> u64 {
        self.change_count()
    }

    fn awaits_write(&self) -> bool {
        self.awaits_disk()
    }

    fn on_written(&mut self, cx: &mut Context<'_, Self>, count: Option<u64>) {
        self.on_saved(cx, count);
    }

    fn kinds(placement: &Placement) -> Vec<String> {
        vec![kind(2, &placement.subnet), kind(1, &placement.subnet)]
    }
}

impl Storage for Store {
    type Error = StoreError;

    fn records(&self) -> Result<Vec<(Bytes, Vec<u8>)>, StoreError> {
        let mut records = Vec::new();
        self.entries(|name, record| {
            records.push((Bytes::copy_from_slice(name), record.to_vec()));
        })?;
        Ok(records)
    }

    fn write(&mut self, changes: Vec<(Bytes, Option<Vec<u8>>)>) -> Result<(), StoreError> {
        let mut all = Changes::new();
        for (name, record) in changes {
            match record {
                Some(record) => all.put(name, record),
                None => all.remove(name),
            };
        }
        Self::write(self, &all)
    }
}

/// The label of the file: the version of its format, and the network.
fn kind(format: u8, network: &str) -> String {
    /// Longer names are replaced by their digest.
    const LONGEST: usize = 200;
    if network.len() <= LONGEST {
        return format!("rs2p-chord {format}: {network}");
    }
    let digest: String =
        Sha256::digest(network).iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    format!("rs2p-chord {format}: network {digest}")
}
