//! A node whose state outlives it.

use std::sync::Arc;

use bytes::Bytes;
use rs2p_base::net::Stopped;
use tokio::sync::Notify;

/// Access to a running node, or to one protocol of it, whose state is to be stored.
///
/// The state records which of its entries have changed; a [`Follower`](crate::Follower) takes them all at
/// once from time to time. It consists of records, each found by a key, and of a memory: the few bytes
/// beside them that are small enough to be written each time.
///
/// The calls lock the node, so they should be short. Their only error is that the node has stopped.
pub trait Persistent: Send + Sync + 'static {
    /// How many changes there have been since the node started. The number never falls, and each change
    /// of a record or of what counts in the memory raises it. A change is among those that
    /// [`take_unsaved`](Self::take_unsaved) returns when their count has reached what this returned just
    /// after the change.
    ///
    /// # Errors
    /// The node has stopped.
    fn change_count(&self) -> Result<u64, Stopped>;

    /// What has changed since the last call; with `all`, everything that the node knows, because the
    /// file was lost.
    ///
    /// # Errors
    /// The node has stopped.
    fn take_unsaved(&self, all: bool) -> Result<Unsaved, Stopped>;

    /// Calls [`Alarm::ring`] after changes from now on, until the result is dropped. The changes are then
    /// written at once. Others are written within two seconds.
    ///
    /// # Errors
    /// The node has stopped.
    fn watch(&self, alarm: Alarm) -> Result<Box<dyn Send + Sync>, Stopped>;

    /// Whether the node waits for [`on_saved`](Self::on_saved), as one does that acknowledges the writes
    /// of others.
    ///
    /// # Errors
    /// The node has stopped.
    fn awaits_disk(&self) -> Result<bool, Stopped> {
        Ok(false)
    }

    /// As many changes as `count` are on the disk, or `None`: nothing can be written now. Changes are
    /// kept until then, and the node is not told of them again unless it waits.
    ///
    /// # Errors
    /// The node has stopped.
    fn on_saved(&self, _count: Option<u64>) -> Result<(), Stopped> {
        Ok(())
    }

    /// The peers by which the node finds its network again after a restart, in a form of its own; `None`
    /// while there are none. A list that keeps changing is written once a minute.
    ///
    /// # Errors
    /// The node has stopped.
    fn known_peers(&self) -> Result<Option<Vec<u8>>, Stopped> {
        Ok(None)
    }

    /// The nodes that have lost access to the network, in a form of the node's own; `None` if the node does
    /// not keep track of them, which leaves the file as it is. [Ring](Self::watch) when they change.
    ///
    /// # Errors
    /// The node has stopped.
    fn revocations(&self) -> Result<Option<Bytes>, Stopped> {
        Ok(None)
    }
}

/// Wakes a [`Follower`](crate::Follower), also when it is dropped: the node has stopped then.
#[derive(Debug)]
pub struct Alarm(pub(crate) Arc<Notify>);

impl Alarm {
    /// Something has changed.
    pub fn ring(&self) {
        self.0.notify_one();
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.ring();
    }
}

/// Changes that are to be written together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsaved {
    /// Keys, each once, and their records; `None` for those of which nothing is known any more.
    pub records: Vec<(Bytes, Option<Vec<u8>>)>,
    /// What is remembered beside the records, all of it.
    pub memory: Vec<u8>,
    /// [`Persistent::change_count`] at the moment of the call.
    pub count: u64,
}
