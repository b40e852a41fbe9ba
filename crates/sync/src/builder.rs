//! How a node of a replicated dictionary starts.

#[cfg(feature = "net")]
use std::path::PathBuf;
use std::pin::Pin;
#[cfg(feature = "net")]
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "net")]
use rs2p_mesh::{Context, KnownPeer};
use rs2p_mesh::{MeshBuilder, MeshSocket, StartError};
#[cfg(feature = "net")]
use rs2p_store::{FollowError, NodeFile, StoreError};
use thiserror::Error;

use crate::config::SyncConfig;
#[cfg(feature = "net")]
use crate::disk;
use crate::replica::Replica;
use crate::replica::persist::RestoreError;
use crate::socket::SyncSocket;

/// Starts a node with a dictionary: a shortcut for a [`MeshBuilder`] with that protocol. The order of the options
/// does not matter.
pub struct SyncBuilder {
    mesh: MeshBuilder,
    subnet: String,
    sync: SyncConfig,
    leasing: Option<bool>,
    lease: Option<Duration>,
    #[cfg(feature = "net")]
    store: Option<PathBuf>,
    #[cfg(feature = "net")]
    adopts_store: bool,
}

impl SyncBuilder {
    pub(crate) fn new() -> Self {
        Self {
            mesh: MeshSocket::builder(),
            subnet: "sync".to_owned(),
            sync: SyncConfig::default(),
            leasing: None,
            lease: None,
            #[cfg(feature = "net")]
            store: None,
            #[cfg(feature = "net")]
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
        self.leasing = Some(leasing);
        self
    }

    /// How long a write closes its key: see [`SyncConfig::lease`]. Default one hour.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(lease);
        self
    }

    /// All options of the dictionary at once. Options that have their own method take precedence.
    #[must_use]
    pub fn sync_config(mut self, config: SyncConfig) -> Self {
        self.sync = config;
        self
    }

    /// Keeps the dictionary in a file, which is made if it is not there. The node comes back with
    /// what it held, under the id it had, so that its leases are still its own. A write is
    /// acknowledged once it is on the disk. A file of an earlier format is migrated.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn store(mut self, path: impl Into<PathBuf>) -> Self {
        self.store = Some(path.into());
        self
    }

    /// Whether the [file](Self::store) is accepted although it was last used with another [key](Self::key). Its
    /// data then moves to this network. Default `false`: the start fails with [`StoreError::OtherKey`].
    #[cfg(feature = "net")]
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
    fn bind(mut self) -> Pin<Box<dyn Future<Output = Result<SyncSocket, SyncStartError>> + Send>> {
        self.mesh = self.mesh.merged();
        self.sync.leasing = self.leasing.unwrap_or(self.sync.leasing);
        self.sync.lease = self.lease.unwrap_or(self.sync.lease);
        Box::pin(async move {
            let subnet = format!("{}{}", self.subnet, u8::from(self.sync.leasing));
            let sync = Replica::new(self.sync);
            #[cfg(feature = "net")]
            if let Some(path) = self.store {
                let purpose = disk::purpose(&subnet, &self.mesh, self.adopts_store);
                let file = NodeFile::open_for(path, purpose).await?;
                return resume(self.mesh.subnet(subnet), sync, file, self.adopts_store).await;
            }
            Ok(SyncSocket::new(self.mesh.subnet(subnet).host(sync).await?))
        })
    }
}

/// Starts a node with what its file contains.
#[cfg(feature = "net")]
async fn resume(
    mut mesh: MeshBuilder,
    mut sync: Replica,
    mut file: NodeFile,
    adopts_store: bool,
) -> Result<SyncSocket, SyncStartError> {
    mesh.keep_revocations(&file.revocations, adopts_store)?;
    sync.keep_changes();
    sync.restore(file.memory.as_deref(), std::mem::take(&mut file.records))?;
    file.id.take_if(|id| !mesh.keep_id(*id));
    let identity = mesh.settle_identity(file.identity.clone())?;
    let sync = mesh.host(sync).await?;
    let known = file.known_peers.as_deref().map(KnownPeer::decode);
    let known = known.and_then(Result::ok).unwrap_or_default();
    let remember = |_: &mut Replica, cx: &mut Context<'_, Replica>| {
        let now = cx.now();
        cx.mesh().remember(now, known);
    };
    sync.with(remember).map_err(StartError::from)?;
    let follower = Some(file.follow(disk::Running(sync.clone()), identity).await?);
    Ok(SyncSocket { follower, ..SyncSocket::new(sync) })
}

/// Why a node does not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SyncStartError {
    /// It cannot listen, or has no random numbers.
    #[error(transparent)]
    Start(#[from] StartError),
    /// Its file cannot be used, or was damaged and has been set aside.
    #[cfg(feature = "net")]
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Its file cannot be migrated, or its id cannot be written.
    #[cfg(feature = "net")]
    #[error(transparent)]
    Id(Arc<StoreError>),
    /// The file is whole, but holds what this version does not understand.
    #[error(transparent)]
    Restore(#[from] RestoreError),
}

#[cfg(feature = "net")]
impl From<FollowError> for SyncStartError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Stopped(stopped) => Self::Start(stopped.into()),
            FollowError::Store(error) => Self::Id(error),
        }
    }
}
