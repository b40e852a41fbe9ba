//! What links carry.

use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use thiserror::Error;

/// What the links of a protocol carry.
///
/// `Bytes` is the payload of protocols over byte streams, such as TCP: the network may deliver what a
/// machine sends in several pieces, and only the order of the bytes is certain. A protocol with a driver
/// that reads whole messages can define its own payload, and be simulated without encoding them.
pub trait Payload: Clone + fmt::Debug + 'static {
    /// Where a node can be dialled.
    type Address: Clone + fmt::Debug + Ord + From<SocketAddr> + 'static;
    /// What a machine receives.
    type Received: Clone + fmt::Debug;
    /// What is wrong with data that arrived, but cannot be read.
    type Error: Clone + fmt::Debug;
    /// Why a link was closed.
    type CloseReason: Clone + fmt::Debug + From<Disconnect>;
    /// Identifies a message, so that a machine can recognise a duplicate; `()` for byte streams.
    type Id;

    /// Its size in bytes, for send queues and bandwidth.
    fn size(&self) -> usize;

    /// Whether it overtakes the messages that wait for a busy link. Only a whole message can. Default `false`.
    fn is_urgent(&self) -> bool {
        false
    }

    /// A digest of its content, by which two runs of a simulator are compared.
    fn digest(&self) -> u64;

    /// The message's id, or `None` if the payload has none.
    fn id(&self) -> Option<Self::Id>;

    /// What the receiving machine gets. With `encoded`, a message is encoded and decoded as on a real
    /// link; without, it is passed on as it is, which is faster.
    ///
    /// # Errors
    /// The data breaks the framing, so the link has to be closed.
    fn arrive(self, encoded: bool) -> Result<Arrival<Self>, Self::CloseReason>;

    /// The bytes, if it is part of a byte stream: a simulated network splits and merges such parts. `None`
    /// for whole messages.
    fn as_stream(&mut self) -> Option<&mut Bytes> {
        None
    }

    /// The address as a simulator's nodes have it; `None` for others, such as host names.
    fn socket_address(address: &Self::Address) -> Option<SocketAddr>;
}

/// What the receiving machine gets, or why the data cannot be read.
pub type Arrival<P> = Result<<P as Payload>::Received, <P as Payload>::Error>;

impl Payload for Bytes {
    type Address = SocketAddr;
    type Received = Self;
    type Error = Infallible;
    type CloseReason = Disconnect;
    type Id = ();

    fn size(&self) -> usize {
        self.len()
    }

    fn digest(&self) -> u64 {
        self.iter().fold(0, |word: u64, byte| word.rotate_left(8) ^ u64::from(*byte))
    }

    fn id(&self) -> Option<()> {
        None
    }

    fn arrive(self, _encoded: bool) -> Result<Arrival<Self>, Disconnect> {
        Ok(Ok(self))
    }

    fn as_stream(&mut self) -> Option<&mut Bytes> {
        Some(self)
    }

    fn socket_address(address: &SocketAddr) -> Option<SocketAddr> {
        Some(*address)
    }
}

/// Why the network, or a driver, closed a link.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Disconnect {
    /// This node closed it.
    #[error("closed by this node")]
    Requested,
    /// The peer closed it.
    #[error("closed by the peer")]
    PeerClosed,
    /// The connection failed.
    #[error("connection lost: {0}")]
    Io(Arc<str>),
    /// The peer reads slower than this node sends, and the send queue is full.
    #[error("the peer reads too slowly: {queued} bytes wait, the limit is {limit}")]
    SlowReader {
        /// Bytes in the queue.
        queued: usize,
        /// The limit, in bytes.
        limit: usize,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_with_the_same_bytes_have_the_same_digest() {
        assert_eq!(Bytes::from("ab").digest(), Bytes::from("ab").digest());
        assert_ne!(Bytes::from("ab").digest(), Bytes::from("ba").digest());
    }
}
