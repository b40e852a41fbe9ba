//! The async handle to a node.

use std::fmt;
use std::net::SocketAddr;
#[cfg(feature = "net")]
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::net::{EventStream, Node, Stopped};
use rs2p_base::{Endpoint, EndpointError, RequestId, Time};
use rs2p_kad::Key;
#[cfg(feature = "net")]
use rs2p_store::{Refused, StoreError, Writer};
use thiserror::Error;
#[cfg(feature = "net")]
use tokio::sync::watch;
use tokio::time::timeout;

use crate::background;
#[cfg(feature = "net")]
use crate::background::KnownNodes;
use crate::builder::DhtNodeBuilder;
use crate::error::{GetError, PutError, ReachError};
use crate::event::{Copies, DhtEvent, Found, Got};
use crate::fetch::Sources;
use crate::machine::Dht;
use crate::packet::Contact;
#[cfg(feature = "upnp")]
use crate::port_mapping::PortMapping;
use crate::shares::Shares;
use crate::status::DhtStatus;
use crate::value::ValueId;

/// A running node of the Kademlia DHT. Clones are handles to the same node; it stops when the last
/// one is dropped.
///
/// ```
/// use rs2p_bytestag::DhtNode;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let one = DhtNode::builder().start().await?;
/// let two = DhtNode::builder().start().await?;
/// two.join([one.address()]).await?;
///
/// let (id, copies) = one.put("a value").await?;
/// assert_eq!(copies.stored, 1);
/// assert_eq!(two.get(id.key, Some(id.index)).await?.value, "a value");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct DhtNode {
    pub(crate) node: Arc<Node<Dht>>,
    pub(crate) id: Key,
    pub(crate) address: SocketAddr,
    #[cfg(feature = "net")]
    pub(crate) writer: Option<Writer>,
    pub(crate) shares: Arc<Mutex<Shares>>,
    pub(crate) sources: Arc<Sources>,
    #[cfg(feature = "upnp")]
    pub(crate) port_mapping: Option<Arc<PortMapping>>,
}

impl DhtNode {
    /// Options for a node; [`start`](DhtNodeBuilder::start) starts it.
    #[must_use]
    pub fn builder() -> DhtNodeBuilder {
        DhtNodeBuilder::default()
    }

    /// The node's id, from which its distances to keys are measured.
    #[must_use]
    pub const fn id(&self) -> Key {
        self.id
    }

    /// Where it receives datagrams, with the port that it got.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Asks which node is at an address. Cancel safe.
    ///
    /// # Errors
    /// No node answers.
    pub async fn ping(&self, address: SocketAddr) -> Result<Contact, DhtError> {
        match self.request(|dht, now| dht.ping(now, address)).await? {
            DhtEvent::Pinged { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Joins the network by these nodes, of which one at least has to answer, and returns how many
    /// nodes are known then. They are tried once: [`add_seed`](Self::add_seed) tries for ever.
    /// Dropping the future does not stop it.
    ///
    /// # Errors
    /// No node answers, or the names cannot be resolved.
    pub async fn join<T>(&self, addresses: impl IntoIterator<Item = T>) -> Result<usize, DhtError>
    where
        T: TryInto<Endpoint, Error: Into<EndpointError>>,
    {
        let names = addresses.into_iter().map(|it| it.try_into().map_err(Into::into));
        let names = names.collect::<Result<Vec<Endpoint>, _>>()?;
        let addresses = background::resolve(names.iter().cloned()).await;
        if addresses.is_empty() && !names.is_empty() {
            return Err(ReachError::Unresolved(names).into());
        }
        match self.request(|dht, now| dht.join(now, addresses)).await? {
            DhtEvent::Joined { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Adds a node to join by, as [`DhtNodeBuilder::seeds`] does.
    ///
    /// # Errors
    /// The node has stopped, or the text is no endpoint.
    pub fn add_seed<T>(&self, seed: T) -> Result<(), DhtError>
    where
        T: TryInto<Endpoint, Error: Into<EndpointError>>,
    {
        let seed = seed.try_into().map_err(Into::into)?;
        Ok(self.node.call(|dht, now| dht.add_seed(now, seed))?)
    }

    /// Waits until another node is known, for up to 10 s. The node goes on trying after that, and this
    /// can be called again. Cancel safe.
    ///
    /// # Errors
    /// No node has been reached, and why. The node has stopped.
    pub async fn joined(&self) -> Result<(), DhtError> {
        let is_known = |dht: &mut Dht, _| (!dht.table().is_empty()).then_some(());
        if let Ok(joined) = timeout(JOINING, self.node.wait_for(is_known)).await {
            return Ok(joined?);
        }
        let own = self.address;
        Err(self.node.call(|dht, _| dht.unreached(&own))?.into())
    }

    /// The nodes nearest to a key. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn find(&self, key: Key) -> Result<Found, DhtError> {
        self.found(self.request(|dht, now| dht.find(now, key)).await?)
    }

    /// Who has values under a key, of this index or any, and which: see [`Found::values`]. Cancel
    /// safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn find_value(&self, key: Key, index: Option<Key>) -> Result<Found, DhtError> {
        self.found(self.request(|dht, now| dht.find_value(now, key, index)).await?)
    }

    fn found(&self, event: DhtEvent) -> Result<Found, DhtError> {
        match event {
            DhtEvent::Found { found, .. } => Ok(found),
            _ => Err(Stopped.into()),
        }
    }

    /// The value of this index under a key, or any of that key: its bytes have the SHA-1 that its
    /// index says. Give the index where it is known; asking without one can hang an old node that
    /// shares a file of that key. Dropping the future does not stop the search.
    ///
    /// # Errors
    /// Nobody is known, nobody has it, or nobody sends it whole.
    pub async fn get(&self, key: Key, index: Option<Key>) -> Result<Got, DhtError> {
        self.get_from(key, index, []).await
    }

    /// As [`get`](Self::get), but asks these nodes first: those that had another part of the same
    /// file, for instance.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn get_from(
        &self,
        key: Key,
        index: Option<Key>,
        from: impl IntoIterator<Item = Contact>,
    ) -> Result<Got, DhtError> {
        let from: Vec<_> = from.into_iter().collect();
        match self.request(|dht, now| dht.get(now, key, index, from)).await? {
            DhtEvent::Got { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Publishes a value under its SHA-1, keeps it and publishes it again every day. Dropping the
    /// future does not stop it.
    ///
    /// # Errors
    /// It is longer than [`MAX_VALUE`](crate::MAX_VALUE), cannot be kept here, or no node accepted it:
    /// then it is tried again in the background.
    pub async fn put(&self, value: impl Into<Bytes>) -> Result<(ValueId, Copies), DhtError> {
        self.put_under(None, value).await
    }

    /// As [`put`](Self::put), but under a key of its own. Nodes take it if the value describes the
    /// file with that key; any other is refused.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn put_under(
        &self,
        key: Option<Key>,
        value: impl Into<Bytes>,
    ) -> Result<(ValueId, Copies), DhtError> {
        let value = value.into();
        let mut id = None;
        let begun = self.node.request(|dht, now| {
            let (request, named) = dht.put(now, key, value)?;
            id = Some(named);
            Ok::<_, PutError>(request)
        })?;
        let (DhtEvent::Published { result, .. }, Some(id)) = (begun?.await?, id) else {
            return Err(Stopped.into());
        };
        // A value that other nodes have can wait for the disk.
        #[cfg(feature = "net")]
        if let Some(writer) = &self.writer
            && let (Err(PutError::Nowhere { .. }), Err(problem)) = (&result, writer.flush().await)
        {
            return Err(DhtError::Unsaved(problem));
        }
        Ok((id, result?))
    }

    /// Stops publishing a value, and keeps it no longer. Whether it was there.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn withdraw(&self, id: ValueId) -> Result<bool, DhtError> {
        Ok(self.node.call(|dht, _| dht.withdraw(&id))?)
    }

    /// Waits until each own value, shared ones included, has been published at least once. Cancel
    /// safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn published(&self) -> Result<(), DhtError> {
        let is_done = |dht: &mut Dht, _| (dht.status().unpublished == 0).then_some(());
        Ok(self.node.wait_for(is_done).await?)
    }

    /// The nodes it knows, by bucket: those of bucket n share the first n bits of its id.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn table(&self) -> Result<Vec<Vec<Contact>>, DhtError> {
        let nodes = |dht: &mut Dht, _| {
            let buckets = dht.table().buckets().iter();
            buckets.map(|bucket| bucket.nodes().copied().collect()).collect()
        };
        Ok(self.node.call(nodes)?)
    }

    /// The contacts that have another version of the protocol: see [`Dht::other_versions`].
    ///
    /// # Errors
    /// The node has stopped.
    pub fn other_versions(&self) -> Result<Vec<(Contact, u64)>, DhtError> {
        Ok(self.node.call(|dht, _| dht.other_versions())?)
    }

    /// Why the node's file cannot be written at the moment; `None` while all is well, and for a node
    /// without a file. What this node publishes and shares is kept meanwhile, and written as soon as
    /// possible; values of other nodes are refused.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn store_problems(&self) -> watch::Receiver<Option<Arc<StoreError>>> {
        match &self.writer {
            Some(writer) => writer.problems(),
            None => watch::channel(None).1,
        }
    }

    /// The size of the node's file in bytes; `None` for a node without one.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn store_size(&self) -> Option<u64> {
        self.writer.as_ref()?.file_size()
    }

    /// Copies the node's file while the node runs, and returns the size of the copy. The copy is a
    /// [store](DhtNodeBuilder::store) with the node's id, values, contacts and list of shared files, but
    /// not with the content of these files. Cancel safe: a copy that has begun is completed.
    ///
    /// # Errors
    /// The node has no file, something exists at `path`, or the copy cannot be written.
    #[cfg(feature = "net")]
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<u64, DhtError> {
        let writer = self.writer.as_ref().ok_or(DhtError::NoStore)?;
        KnownNodes::default().save(&self.node, writer);
        writer.backup(path).await.map_err(DhtError::Backup)
    }

    /// How the node is.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn status(&self) -> Result<DhtStatus, DhtError> {
        Ok(self.node.call(|dht, _| dht.status())?)
    }

    /// All events from now on. A reader that falls behind is told how many it has missed.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn events(&self) -> Result<EventStream<DhtEvent>, DhtError> {
        Ok(self.node.events()?)
    }

    /// The running machine: for what this handle does not offer.
    #[must_use]
    pub fn machine(&self) -> &Node<Dht> {
        &self.node
    }

    /// The router's port that leads here, if [`DhtNodeBuilder::port_mapping`] asked for one.
    #[cfg(feature = "upnp")]
    #[must_use]
    pub fn port_mapping(&self) -> Option<&PortMapping> {
        self.port_mapping.as_deref()
    }

    /// Stops the node, and tells the rs2p nodes that know it. If it has a file, all that it keeps is on the disk when this returns, and the
    /// file is closed; a disk that fails gets some seconds to recover. A port of a router has been
    /// given back.
    ///
    /// # Errors
    /// [`DhtError::Unsaved`]: something could not be written, and is lost.
    pub async fn close(&self) -> Result<(), DhtError> {
        #[cfg(feature = "upnp")]
        if let Some(mapping) = &self.port_mapping {
            mapping.close().await;
        }
        #[cfg(feature = "net")]
        if let Some(writer) = &self.writer {
            KnownNodes::default().save(&self.node, writer);
        }
        let _ = self.node.call(|dht, _| dht.leave());
        self.node.shutdown().await;
        #[cfg(feature = "net")]
        if let Some(writer) = &self.writer {
            writer.close().await.map_err(DhtError::Unsaved)?;
        }
        Ok(())
    }

    async fn request(
        &self,
        start: impl FnOnce(&mut Dht, Time) -> RequestId,
    ) -> Result<DhtEvent, Stopped> {
        let begun = self.node.request(|dht, now| Ok::<_, Stopped>(start(dht, now)))?;
        begun?.await
    }
}

impl fmt::Debug for DhtNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, address, .. } = self;
        f.debug_struct("DhtNode").field("id", id).field("address", address).finish_non_exhaustive()
    }
}

/// How long a node waits for the first other one. Seeds that were lost datagrams are tried again
/// within that time.
const JOINING: Duration = Duration::from_secs(10);

/// A future whose code is compiled once, with this crate, and not again in each crate that awaits it.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Calls `act` where it may wait for the disk.
pub(crate) async fn blocking<R: Send + 'static>(act: impl FnOnce() -> R + Send + 'static) -> R {
    match tokio::task::spawn_blocking(act).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, so no task can receive the result.
            Err(_) => std::future::pending().await,
        },
    }
}

/// An operation has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DhtError {
    /// No node answers.
    #[error(transparent)]
    Reach(#[from] ReachError),
    /// An address to join by is none.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// A value cannot be had.
    #[error(transparent)]
    Get(#[from] GetError),
    /// A value cannot be published.
    #[error(transparent)]
    Put(#[from] PutError),
    /// Changes are in memory alone, and lost if the node ends before its file can be written again.
    #[cfg(feature = "net")]
    #[error("not saved: {0}")]
    Unsaved(Arc<StoreError>),
    /// Nothing more can be kept for the node's file.
    #[cfg(feature = "net")]
    #[error("not saved: {0}")]
    Refused(#[from] Refused),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// A backup was requested of a node without a file.
    #[error("the node has no store to copy: it keeps its values in memory")]
    NoStore,
    /// A backup cannot be written. The node's own file is unchanged.
    #[cfg(feature = "net")]
    #[error("no backup was made: {0}")]
    Backup(Arc<StoreError>),
}
