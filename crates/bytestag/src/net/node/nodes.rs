//! The operations that ask one chosen node, or report on single nodes.

use std::net::SocketAddr;

use bytes::Bytes;
use rs2p_base::{Error, Time};
use rs2p_kad::Key;
use rs2p_net::Stopped;

use super::DhtNode;
use crate::codec::packet::Contact;
use crate::codec::value::ValueId;
use crate::event::{DhtEvent, Located, Placement, Response};
use crate::status::Download;

impl DhtNode {
    /// As [`ping`](Self::ping), with the [round-trip time](Response::round_trip). Cancel safe.
    ///
    /// # Errors
    /// Fails if no node responds.
    pub async fn ping_timed(&self, address: SocketAddr) -> Result<Response, Error> {
        response(self.request(|dht, now| dht.ping(now, address)).await?)
    }

    /// Asks `node`, and no other, for its contacts closest to `key`. Cancel safe.
    ///
    /// # Errors
    /// Fails if the node does not respond, or its response is invalid.
    pub async fn find_at(&self, node: Contact, key: Key) -> Result<Response, Error> {
        response(self.request(|dht, now| dht.find_at(now, node, key)).await?)
    }

    /// Asks `node`, and no other, which values it has under `key`: see
    /// [`Dht::find_value_at`](crate::Dht::find_value_at). Cancel safe.
    ///
    /// # Errors
    /// As [`find_at`](Self::find_at). An absent value is no error.
    pub async fn find_value_at(
        &self,
        node: Contact,
        key: Key,
        index: Option<Key>,
    ) -> Result<Response, Error> {
        response(self.request(|dht, now| dht.find_value_at(now, node, key, index)).await?)
    }

    /// Downloads a value from `node`, and no other, from byte `offset` to its end. Dropping the
    /// future does not cancel the transfer.
    ///
    /// With offset 0, the bytes are verified against the index. Otherwise only their number is
    /// certain to be checked: join them with the beginning, and call [`ValueId::fits`].
    /// [`Dht::read_at`](crate::Dht::read_at) describes reads from legacy peers under a file's key.
    ///
    /// ```
    /// use rs2p_bytestag::{DhtNode, ValueId};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let (one, two) = (DhtNode::builder().start().await?, DhtNode::builder().start().await?);
    /// let peer = one.ping(two.address()).await?;
    /// one.store_at(peer, None, "a value", None).await?;
    /// assert_eq!(one.read_at(peer, ValueId::of(b"a value"), 2).await?, "value");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the node does not respond, lacks the value or sends wrong bytes, or if `offset`
    /// exceeds the size of the value.
    pub async fn read_at(&self, node: Contact, id: ValueId, offset: u64) -> Result<Bytes, Error> {
        match self.request(|dht, now| dht.read_at(now, node, id, offset)).await? {
            DhtEvent::Read { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Stores a value on `node`, and no other: see [`Dht::store_at`](crate::Dht::store_at). Returns
    /// `false` if the node already had it. Dropping the future does not cancel the transfer.
    ///
    /// # Errors
    /// Fails if the value exceeds [`MAX_VALUE`](crate::MAX_VALUE), or the node does not respond,
    /// rejects the value or loses it.
    pub async fn store_at(
        &self,
        node: Contact,
        key: Option<Key>,
        value: impl Into<Bytes>,
        stamp: Option<Time>,
    ) -> Result<bool, Error> {
        let value = value.into();
        match self.request(|dht, now| dht.store_at(now, node, key, value, stamp)).await? {
            DhtEvent::Offered { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// As [`find_value`](Self::find_value), but reports which nodes have the values. Cancel safe.
    ///
    /// # Errors
    /// Fails if no node responds. An absent value is no error.
    pub async fn locate(&self, key: Key, index: Option<Key>) -> Result<Located, Error> {
        match self.request(|dht, now| dht.locate(now, key, index)).await? {
            DhtEvent::Located { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Stores a value that this node has on the nodes closest to its key: see
    /// [`Dht::republish`](crate::Dht::republish). Dropping the future does not cancel the operation.
    ///
    /// # Errors
    /// Fails if this node lacks the value, or no other node has or accepts it.
    pub async fn republish(&self, id: ValueId) -> Result<Placement, Error> {
        match self.request(|dht, now| dht.republish(now, id)).await? {
            DhtEvent::Republished { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// Sets whether [`events`](Self::events) include each single store of this node: see
    /// [`Dht::report_stores`](crate::Dht::report_stores).
    ///
    /// # Errors
    /// The node has stopped.
    pub fn report_stores(&self, reports: bool) -> Result<(), Error> {
        Ok(self.node.call(|dht, _| dht.report_stores(reports))?)
    }

    /// Returns the values that this node is receiving, oldest transfer first.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn downloads(&self) -> Result<Vec<Download>, Error> {
        Ok(self.node.read(|dht| dht.downloads())?)
    }
}

fn response(event: DhtEvent) -> Result<Response, Error> {
    match event {
        DhtEvent::Answered { result, .. } => Ok(result?),
        _ => Err(Stopped.into()),
    }
}
