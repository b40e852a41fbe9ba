//! What is written into the file of a node, and what the file is for.

use bytes::Bytes;
use rs2p_mesh::{
    AnyEvent, Handle, KnownPeer, MeshBuilder, MeshEvent, NodeEvent, Revocations, Stopped,
    StreamConfig,
};
use rs2p_store::{Alarm, Persistent, Purpose, Unsaved};

use crate::event::SyncEvent;
use crate::key::position;
use crate::replica::Replica;
use crate::replica::persist::Changes;

/// The dictionary of a running node.
pub(crate) struct Running(pub(crate) Handle<Replica>);

impl Persistent for Running {
    fn change_count(&self) -> Result<u64, Stopped> {
        self.0.read(Replica::change_count)
    }

    fn take_unsaved(&self, all: bool) -> Result<Unsaved, Stopped> {
        self.0.with(|replica, _| {
            if all {
                replica.note_all();
            }
            let Changes { records, memory, count } = replica.take_changes();
            Unsaved { records, memory, count }
        })
    }

    fn watch(&self, alarm: Alarm) -> Result<Box<dyn Send + Sync>, Stopped> {
        use SyncEvent::{Delete, Released, Update};
        let on_event = move |event: &NodeEvent<AnyEvent>| {
            let is_change = match event {
                NodeEvent::Mesh(event) => matches!(event, MeshEvent::Connected(_)),
                NodeEvent::Protocol(event) if event.of::<Revocations>().is_some() => true,
                NodeEvent::Protocol(event) => {
                    matches!(
                        event.of::<Replica>(),
                        Some(Update { .. } | Delete { .. } | Released { .. })
                    )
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

    fn revocations(&self) -> Result<Option<Bytes>, Stopped> {
        self.0.mesh().revocations()
    }

    fn known_peers(&self) -> Result<Option<Vec<u8>>, Stopped> {
        let peers = self.0.with(|_, cx| cx.mesh().known_peers())?;
        Ok((!peers.is_empty()).then(|| KnownPeer::encode(&peers)))
    }
}

/// What the file is for: the dictionary of one network. In networks that sign, all records are signed. A file
/// without signatures can join such a network. The reverse needs a key or `adopts`: the file may be from before stores
/// recorded their key, and its data would be sent in plain text.
pub(crate) fn purpose(network: &str, mesh: &MeshBuilder, adopts: bool) -> Purpose {
    /// Names in full up to here; longer ones by their digest.
    const LONGEST: usize = 200;
    let kind = |format: &str| {
        if network.len() <= LONGEST {
            return format!("rs2p-sync {format}: {network}");
        }
        format!("rs2p-sync {format}: network {:016x}", position(network.as_bytes()))
    };
    let (plain, signed) = (kind("2"), kind("2 signed"));
    let key = mesh.network_key();
    let purpose = match (mesh.signs(), adopts || key.is_some()) {
        (true, _) => Purpose::new(signed, key).migrates(plain),
        (false, true) => Purpose::new(plain, key).migrates(signed),
        (false, false) => Purpose::new(plain, key),
    };
    purpose.migrates(kind("1")).adopts(adopts)
}
