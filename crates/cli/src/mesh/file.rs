//! What a mesh node keeps on disk: its secret key, the peers that it knew, and revocations.

use std::path::PathBuf;

use bytes::Bytes;
use rs2p_mesh::{
    AnyEvent, KnownPeer, MeshBuilder, MeshEvent, MeshSocket, NodeEvent, Revocations, Stopped,
    StreamConfig,
};
use rs2p_store::{Alarm, Follower, NodeFile, Persistent, Purpose, Unsaved};

use super::start::start_failure;
use super::store_errors::store_failure;
use crate::failure::Failure;
use crate::settings::MeshOptions;

/// Starts a node with the identity and the peers that its file has, and lets the file follow it.
pub(super) async fn start(
    mut builder: MeshBuilder,
    options: &MeshOptions,
    path: PathBuf,
) -> Result<(MeshSocket, Follower), Failure> {
    let purpose = Purpose::new(format!("rs2p-mesh 1: {}", options.subnet), builder.network_key());
    let file = NodeFile::open_for(path, purpose.adopts(options.adopt_store)).await;
    let file = file.map_err(|error| store_failure(&error))?;
    let identity = builder.settle_identity(file.identity.clone()).map_err(Failure::failed)?;
    builder.keep_revocations(&file.revocations, options.adopt_store).map_err(Failure::failed)?;
    let socket = builder.start().await.map_err(|error| start_failure(&error))?;
    // A list of another version is of no use.
    let known = file.known_peers.as_deref().and_then(|known| KnownPeer::decode(known).ok());
    socket.remember(known.unwrap_or_default()).map_err(Failure::failed)?;
    let follower = file.follow(Running(socket.clone()), identity).await;
    Ok((socket, follower.map_err(Failure::failed)?))
}

/// A running node, which has no records.
struct Running(MeshSocket);

impl Persistent for Running {
    fn change_count(&self) -> Result<u64, Stopped> {
        Ok(0)
    }

    fn take_unsaved(&self, _all: bool) -> Result<Unsaved, Stopped> {
        Ok(Unsaved::default())
    }

    fn watch(&self, alarm: Alarm) -> Result<Box<dyn Send + Sync>, Stopped> {
        let on_event = move |event: &NodeEvent<AnyEvent>| {
            let is_change = match event {
                NodeEvent::Mesh(event) => matches!(event, MeshEvent::Connected(_)),
                NodeEvent::Protocol(event) => event.of::<Revocations>().is_some(),
            };
            if is_change {
                alarm.ring();
            }
            None::<()>
        };
        Ok(Box::new(self.0.node().subscribe(StreamConfig::default(), on_event, |()| 0)?))
    }

    fn revocations(&self) -> Result<Option<Bytes>, Stopped> {
        self.0.revocations()
    }

    fn known_peers(&self) -> Result<Option<Vec<u8>>, Stopped> {
        let peers = self.0.node().call(|node, _| node.mesh().known_peers())?;
        Ok((!peers.is_empty()).then(|| KnownPeer::encode(&peers)))
    }
}
