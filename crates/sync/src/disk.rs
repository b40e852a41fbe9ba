//! What is written into the file of a node, and what the file is for.

use rs2p_mesh::{AnyEvent, Handle, KnownPeer, MeshEvent, NodeEvent, Stopped, StreamConfig};
use rs2p_store::{Alarm, Persistent, Unsaved};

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

    fn known_peers(&self) -> Result<Option<Vec<u8>>, Stopped> {
        let peers = self.0.with(|_, cx| cx.mesh().known_peers())?;
        Ok((!peers.is_empty()).then(|| KnownPeer::encode(&peers)))
    }
}

/// What the file is for: the dictionary of one network, in this form. With the name of another one
/// the node would carry its keys there. In networks that sign, all records are signed.
pub(crate) fn kind(network: &str, signs: bool) -> String {
    /// Names in full up to here; longer ones by their digest.
    const LONGEST: usize = 200;
    let signs = if signs { " signed" } else { "" };
    if network.len() <= LONGEST {
        return format!("rs2p-sync 2{signs}: {network}");
    }
    format!("rs2p-sync 2{signs}: network {:016x}", position(network.as_bytes()))
}
