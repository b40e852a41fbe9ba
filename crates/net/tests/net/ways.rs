//! Every transport over which a limit has to hold, and a peer that is driven by hand.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rs2p_net::{Connection, Noise, Tcp, Transport};
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;

use super::talk::identity;

/// A stack of transports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Way {
    pub(crate) tls: bool,
    pub(crate) websocket: bool,
    pub(crate) key: bool,
}

impl Way {
    /// TCP, TLS, `ws` and `wss`, TLS only with its feature, each without and with a key. A test that fails
    /// has printed its way last.
    #[expect(clippy::print_stdout, reason = "only the output of a failed test is shown")]
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..8)
            .map(|bits| Self { key: bits & 1 != 0, tls: bits & 2 != 0, websocket: bits & 4 != 0 })
            .filter(|way| !way.tls || cfg!(feature = "tls"))
            .inspect(|way| println!("{way:?}"))
    }

    /// The transport of the node with this number.
    pub(crate) fn transport(self, number: u8) -> Arc<dyn Transport> {
        self.over(Tcp, number)
    }

    /// The same over something else than TCP.
    pub(crate) fn over(self, lowest: impl Transport, number: u8) -> Arc<dyn Transport> {
        let mut transport: Arc<dyn Transport> = Arc::new(lowest);
        #[cfg(feature = "tls")]
        if self.tls {
            transport = Arc::new(rs2p_net::Tls::unverified(transport).unwrap());
        }
        if self.websocket {
            transport = Arc::new(rs2p_net::WebSocket::new(transport));
        }
        if self.key {
            let key = "7".repeat(64).parse().unwrap();
            transport = Arc::new(Noise::new(transport, key, identity(number)));
        }
        transport
    }

    /// Opens a stream as node 9.
    pub(crate) async fn dial(self, to: SocketAddr) -> io::Result<Peer> {
        Peer::dial(&*self.transport(9), to).await
    }
}

/// A stream on which the handshakes of all transports are complete.
pub(crate) struct Peer(pub(crate) Connection);

impl Peer {
    pub(crate) async fn dial(transport: &dyn Transport, to: SocketAddr) -> io::Result<Self> {
        let deadline = Instant::now() + Duration::from_secs(20);
        let dialled = tokio::time::timeout_at(deadline, transport.dial(&to.into(), deadline)).await;
        dialled.unwrap().map(Self)
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.writer.write_all(bytes).await?;
        self.0.writer.flush().await
    }
}
