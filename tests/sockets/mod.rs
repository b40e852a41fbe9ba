//! What the handles of all protocols promise alike.

mod closures;
mod locks;
mod ordinary_code;
mod outside_tokio;
mod stopping;
mod time_limits;
mod typed;

use std::net::SocketAddr;
use std::time::Duration;

use rs2p::base::net::{Listener, Tcp, Transport as _};
use rs2p::chord::ChordSocket;
use rs2p::sync::SyncSocket;

const LEASE: Duration = Duration::from_secs(60);

/// Fails a wait that would never end.
async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap()
}

async fn dictionary() -> SyncSocket {
    SyncSocket::builder().start().await.unwrap()
}

async fn dictionaries() -> (SyncSocket, SyncSocket) {
    let (one, two) = (dictionary().await, dictionary().await);
    two.connect(one.address().unwrap()).await.unwrap();
    soon(one.mesh().joined(1)).await.unwrap();
    soon(async { (one.ready().await.unwrap(), two.ready().await.unwrap()) }).await;
    (one, two)
}

async fn ring() -> ChordSocket {
    ChordSocket::builder().start().await.unwrap()
}

/// An address at which connections open, and nothing answers.
async fn silent() -> (Box<dyn Listener>, SocketAddr) {
    let listener = Tcp.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Whether a future panics.
async fn panics<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> bool {
    soon(tokio::spawn(future)).await.is_err_and(|error| error.is_panic())
}
