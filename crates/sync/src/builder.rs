//! How a node of a replicated dictionary starts.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rs2p_mesh::{Context, KnownPeer, MeshBuilder, MeshSocket, StartError};
use rs2p_store::{FollowError, NodeFile, StoreError};
use thiserror::Error;

use crate::config::SyncConfig;
use crate::disk;
use crate::replica::Replica;
use crate::replica::persist::RestoreError;
use crate::socket::SyncSocket;

/// Options of a node that is about to be started.
pub struct SyncBuilder {
    mesh: MeshBuilder,
    subnet: String,
    sync: SyncConfig,
    store: Option<PathBuf>,
    adopts_store: bool,
}

impl SyncBuilder {
    pub(crate) fn new() -> Self {
        Self {
            mesh: MeshSocket::builder(),
            subnet: "sync".to_owned(),
            sync: SyncConfig::default(),
            store: None,
            adopts_store: false,
        }
    }

    rs2p_mesh::mesh_options!(self.mesh);

    /// The network's name. Default: `sync`, as the originals have it.
    #[must_use]
    pub fn subnet(mut self, subnet: impl Into<String>) -> Self {
        self.subnet = subnet.into();
        self
    }

    /// Whether a write closes its key to others for a while: see [`SyncConfig::leasing`]. Default
    /// `true`.
    #[must_use]
    pub fn leasing(mut self, leasing: bool) -> Self {
        self.sync.leasing = leasing;
        self
    }

    /// How long a write closes its key: see [`SyncConfig::lease`]. Default one hour.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.sync.lease = lease;
        self
    }

    /// All options of the dictionary at once.
    #[must_use]
    pub fn sync_config(mut self, config: SyncConfig) -> Self {
        self.sync = config;
        self
    }

    /// Keeps the dictionary in a file, which is made if it is not there. The node comes back with
    /// what it held, under the id it had, so that its leases are still its own. A write is
    /// acknowledged once it is on the disk. A file of an earlier format is migrated.
    #[must_use]
    pub fn store(mut self, path: impl Into<PathBuf>) -> Self {
        self.store = Some(path.into());
        self
    }

    /// Whether the [file](Self::store) is accepted although it was last used with another [key](Self::key). Its
    /// data then moves to this network. Default `false`: the start fails with [`StoreError::OtherKey`].
    #[must_use]
    pub fn adopt_store(mut self, adopts: bool) -> Self {
        self.adopts_store = adopts;
        self
    }

    /// Binds, and starts the node in the tokio runtime that runs this.
    ///
    /// # Errors
    /// The address is in use or not this machine's; the system gives no random numbers; the file
    /// cannot be used. A damaged file is set aside, and the error says where: starting again begins
    /// with an empty one, which peers fill.
    pub async fn start(self) -> Result<SyncSocket, SyncStartError> {
        self.bind().await
    }

    /// Boxed, so that it is compiled here, and not again in each crate that starts a node.
    fn bind(self) -> Pin<Box<dyn Future<Output = Result<SyncSocket, SyncStartError>> + Send>> {
        Box::pin(async move {
            let Self { mut mesh, subnet, sync, store, adopts_store } = self;
            let subnet = format!("{subnet}{}", u8::from(sync.leasing));
            let mut sync = Replica::new(sync);
            let mut file = match store {
                Some(path) => Some(
                    NodeFile::open_for(path, disk::purpose(&subnet, &mesh, adopts_store)).await?,
                ),
                None => None,
            };
            if let Some(file) = &mut file {
                mesh.keep_revocations(&file.revocations, adopts_store)?;
                sync.keep_changes();
                sync.restore(file.memory.as_deref(), std::mem::take(&mut file.records))?;
                file.id.take_if(|id| !mesh.keep_id(*id));
            }
            let kept = file.as_ref().and_then(|file| file.identity.clone());
            let identity = mesh.settle_identity(kept)?;
            let mesh = mesh.subnet(subnet);
            let sync = mesh.host(sync).await?;
            let follower = match file {
                Some(file) => {
                    let known = file.known_peers.as_deref().map(KnownPeer::decode);
                    let known = known.and_then(Result::ok).unwrap_or_default();
                    let remember = |_: &mut Replica, cx: &mut Context<'_, Replica>| {
                        let now = cx.now();
                        cx.mesh().remember(now, known);
                    };
                    sync.with(remember).map_err(StartError::from)?;
                    Some(file.follow(disk::Running(sync.clone()), identity).await?)
                }
                None => None,
            };
            Ok(SyncSocket { sync, follower, forces: false })
        })
    }
}

/// Why a node does not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SyncStartError {
    /// It cannot listen, or has no random numbers.
    #[error(transparent)]
    Start(#[from] StartError),
    /// Its file cannot be used, or was damaged and has been set aside.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Its file cannot be migrated, or its id cannot be written.
    #[error(transparent)]
    Id(Arc<StoreError>),
    /// The file is whole, but holds what this version does not understand.
    #[error(transparent)]
    Restore(#[from] RestoreError),
}

impl From<FollowError> for SyncStartError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Stopped(stopped) => Self::Start(stopped.into()),
            FollowError::Store(error) => Self::Id(error),
        }
    }
}
