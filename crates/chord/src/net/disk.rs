//! Connects a running node to its file.

use bytes::Bytes;
use rs2p_mesh::{
    AnyEvent, Handle, KnownPeer, MeshBuilder, MeshEvent, NodeEvent, Revocations, Stopped,
    StreamConfig,
};
use rs2p_store::{Alarm, Changes, Persistent, Purpose, Store, StoreError, Unsaved};
use sha2::{Digest as _, Sha256};

use crate::event::ChordEvent;
use crate::node::Chord;
use crate::replica::Storage;

/// The DHT of a running node.
pub(crate) struct Running(pub(crate) Handle<Chord>);

impl Persistent for Running {
    fn change_count(&self) -> Result<u64, Stopped> {
        self.0.read(Chord::change_count)
    }

    fn take_unsaved(&self, all: bool) -> Result<Unsaved, Stopped> {
        self.0.with(|chord, _| {
            let records = if all { chord.take_all() } else { chord.take_changes() };
            let count = chord.change_count();
            Unsaved { records, memory: Vec::new(), count }
        })
    }

    fn watch(&self, alarm: Alarm) -> Result<Box<dyn Send + Sync>, Stopped> {
        use ChordEvent::{Left, Unsaved};
        let on_event = move |event: &NodeEvent<AnyEvent>| {
            let is_change = match event {
                NodeEvent::Mesh(event) => matches!(event, MeshEvent::Connected(_)),
                NodeEvent::Protocol(event) if event.of::<Revocations>().is_some() => true,
                NodeEvent::Protocol(event) => {
                    matches!(event.of::<Chord>(), Some(Unsaved | Left { .. }))
                }
            };
            if is_change {
                alarm.ring();
            }
            None::<()>
        };
        let stream = self.0.mesh().node().subscribe(StreamConfig::default(), on_event, |()| 0)?;
        Ok(Box::new(stream))
    }

    fn awaits_disk(&self) -> Result<bool, Stopped> {
        self.0.read(Chord::awaits_disk)
    }

    fn on_saved(&self, count: Option<u64>) -> Result<(), Stopped> {
        self.0.with(|chord, cx| chord.on_saved(cx, count))
    }

    fn revocations(&self) -> Result<Option<Bytes>, Stopped> {
        self.0.mesh().revocations()
    }

    fn known_peers(&self) -> Result<Option<Vec<u8>>, Stopped> {
        let peers = self.0.with(|_, cx| cx.mesh().known_peers())?;
        Ok((!peers.is_empty()).then(|| KnownPeer::encode(&peers)))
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

/// What the file is for: the records of one network.
pub(crate) fn purpose(network: &str, mesh: &MeshBuilder) -> Purpose {
    Purpose::new(kind(2, network), mesh.network_key()).migrates(kind(1, network))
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
