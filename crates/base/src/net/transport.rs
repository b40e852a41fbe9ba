//! What a byte stream to a peer is made of.

#[cfg(feature = "websocket")]
use std::error::Error;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
#[cfg(feature = "websocket")]
use bytes::Bytes;
#[cfg(feature = "websocket")]
use futures_util::{Sink, SinkExt as _, Stream, TryStreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
#[cfg(feature = "websocket")]
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};

use crate::endpoint::Endpoint;
use crate::identity::Identity;
use crate::node_id::NodeId;

/// A way to open byte streams: TCP, the in-memory one of tests, and whatever wraps them.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// The protocol's name for it, part of the protocol id: `Plaintext`, `SSL`, `ws` or `wss`.
    fn encryption(&self) -> &'static str;

    /// Prepares the transport for the node with this identity, before anything else. Default: nothing has to be
    /// done.
    ///
    /// # Errors
    /// The transport cannot be used.
    async fn start(&self, identity: &Identity) -> io::Result<()> {
        let _ = identity;
        Ok(())
    }

    /// The address at which peers reach the node, if that is not the one at which it listens.
    fn advertised(&self) -> Option<Endpoint> {
        None
    }

    /// Listens for peers. Port 0 picks a free one.
    ///
    /// # Errors
    /// The address is in use, or not this machine's.
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>>;

    /// Opens a stream to a host, whose name is looked up each time. Dropping the future cancels the
    /// attempt.
    ///
    /// # Errors
    /// The name has no address, or none of them has answered by the deadline. The caller drops an
    /// attempt that lasts longer, and then knows no reason.
    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection>;

    /// Completes a stream that a peer has opened, but not at a [listener](Self::listen) of this transport:
    /// see [`Node::accept`](super::Node::accept). Default: nothing has to be done.
    ///
    /// # Errors
    /// The peer uses another transport, or has no access.
    async fn accept(&self, connection: Connection) -> io::Result<Connection> {
        Ok(connection)
    }
}

#[async_trait]
impl Transport for Arc<dyn Transport> {
    fn encryption(&self) -> &'static str {
        (**self).encryption()
    }

    async fn start(&self, identity: &Identity) -> io::Result<()> {
        (**self).start(identity).await
    }

    fn advertised(&self) -> Option<Endpoint> {
        (**self).advertised()
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        (**self).listen(address).await
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        (**self).dial(to, deadline).await
    }

    async fn accept(&self, connection: Connection) -> io::Result<Connection> {
        (**self).accept(connection).await
    }
}

/// Takes in streams that peers open.
#[async_trait]
pub trait Listener: Send {
    /// Where it listens; the real port where 0 was asked for.
    ///
    /// # Errors
    /// The system cannot tell.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// The next peer. Cancel safe: a peer is not lost when the future is dropped.
    ///
    /// # Errors
    /// This one could not be taken; the next may well be.
    async fn accept(&mut self) -> io::Result<Incoming>;
}

/// A peer at the door.
pub struct Incoming {
    /// Its address, for the limits of links per address. The [`Connection`] has the one to report.
    pub remote: SocketAddr,
    /// What it takes until bytes can flow: nothing for TCP, a handshake of its own for others. It
    /// runs apart from the accept loop, so a silent peer holds nobody up.
    pub opening: Pin<Box<dyn Future<Output = io::Result<Connection>> + Send>>,
}

/// An open byte stream.
pub struct Connection {
    /// What comes from the peer.
    pub reader: Box<dyn AsyncRead + Send + Unpin>,
    /// What goes to the peer. Shutting it down tells the peer that nothing more comes.
    pub writer: Box<dyn AsyncWrite + Send + Unpin>,
    /// The address at the other end.
    pub remote: Endpoint,
    /// The node at the other end, if the transport has proof of that. The link ends if the peer claims to
    /// be another one.
    pub peer: Option<NodeId>,
}

impl Connection {
    /// A stream to a peer that may be any node.
    pub fn new(
        reader: impl AsyncRead + Send + Unpin + 'static,
        writer: impl AsyncWrite + Send + Unpin + 'static,
        remote: impl Into<Endpoint>,
    ) -> Self {
        let (reader, writer) = (Box::new(reader), Box::new(writer));
        Self { reader, writer, remote: remote.into(), peer: None }
    }

    /// A stream whose bytes arrive and leave in messages, such as those of a WebSocket that a web server has
    /// accepted. Where a message begins and ends has no meaning.
    ///
    /// A message is in memory before the node sees it, and no limit of the node covers that memory. Limit the
    /// size of messages, or use [`from_websocket`](Self::from_websocket), which assembles none.
    #[cfg(feature = "websocket")]
    pub fn from_messages<E, F>(
        stream: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
        sink: impl Sink<Bytes, Error = F> + Send + 'static,
        remote: impl Into<Endpoint>,
    ) -> Self
    where
        E: Into<Box<dyn Error + Send + Sync>> + 'static,
        F: Into<Box<dyn Error + Send + Sync>> + 'static,
    {
        let reader = StreamReader::new(Box::pin(stream.map_err(to_io)));
        let sink = Box::pin(sink.sink_map_err(to_io));
        Self::new(reader, SinkWriter::new(CopyToBytes::new(sink)), remote)
    }
}

#[cfg(feature = "websocket")]
fn to_io(error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    error.into().downcast().map_or_else(io::Error::other, |error| *error)
}

/// What a node without encryption speaks.
pub(super) const PLAIN: &str = "this protocol without encryption";

/// What the other side of a stream speaks, if its first bytes tell.
pub(super) fn recognize(first: &[u8]) -> Option<&'static str> {
    match first {
        // A small frame, which begins with its length.
        [0, 0, ..] => Some(PLAIN),
        // An alert or a handshake, of any version.
        [0x15 | 0x16, 3, ..] => Some("TLS"),
        [b'G', b'E', b'T', b' ', ..] => Some("HTTP or WebSocket"),
        [b'H', b'T', b'T', b'P', ..] => Some("HTTP"),
        _ => None,
    }
}

/// The error of a handshake with somebody who does not take part in it. `who` is `node` or `peer`.
#[cfg(any(feature = "tls", feature = "websocket"))]
pub(super) fn other_transport(who: &str, wanted: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the {who} does not speak {wanted}"))
}
