//! The tasks that accept peers and receive datagrams until the node stops.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rs2p_machine::Origin;
use tracing::{debug, info};

use super::driver::Driver;
use super::problems::NetFault;
use super::transport::{Incoming, Listener};
use super::udp::{Received, Udp};
use super::{limits, observe};

/// Accepts peers at one listener until the node stops.
pub(super) async fn accept(driver: Arc<Driver>, mut listener: Box<dyn Listener>) {
    let mut failures = Failures::default();
    loop {
        let accepted = tokio::select! {
            biased;
            () = driver.stop.cancelled() => return,
            accepted = listener.accept() => accepted,
            // Nobody waits to be accepted, and the system does not complain any more.
            () = ready(()), if failures.any() => {
                failures.end(&driver);
                continue;
            }
        };
        match accepted {
            Ok(incoming) => {
                failures.end(&driver);
                open(&driver, incoming);
            }
            Err(error) => failures.note(&driver, &error).await,
        }
    }
}

/// Lists a problem while peers cannot arrive through the transport's relay.
pub(super) async fn watch_relay(driver: Arc<Driver>) {
    let report = |error| driver.problems.set(NetFault::Relay, error);
    driver.stop.run_until_cancelled(driver.transport.watch_relay(&report)).await;
}

/// Admits a peer, and starts a task that completes the handshake of the transport, such as Noise or
/// TLS. If that succeeds, the connection becomes a link.
pub(super) fn open(driver: &Arc<Driver>, incoming: Incoming) {
    let slot = match driver.admit(incoming.remote) {
        Ok(slot) => slot,
        Err(refused) => {
            observe::link_refused(refused);
            driver.limited(refused.limit(), incoming.remote);
            return debug!(remote = %incoming.remote, ?refused, "the limit of links is reached");
        }
    };
    if let Some((limit, displaced)) = slot.replaces {
        driver.limited(limit, displaced);
    }
    let driver = driver.clone();
    driver.clone().spawn(async move {
        let opening = tokio::time::timeout(driver.config.dial_timeout, incoming.opening);
        let opened = tokio::select! {
            biased;
            opened = driver.stop.run_until_cancelled(opening) => opened,
            () = slot.displaced() => None,
        };
        // The node has stopped, or needs the slot for another peer.
        let Some(in_time) = opened else { return };
        match in_time {
            Ok(Ok(connection)) => {
                // Only Noise proves the network key: iroh also authenticates its peers, but admits
                // any.
                if connection.peer.is_some() && driver.transport.encryption() == "noise" {
                    slot.prove_member();
                }
                driver.open(Origin::Accepted, connection, Some(slot));
            }
            Ok(Err(error)) => report_rejection(&driver, incoming.remote, &error),
            Err(_elapsed) => driver.limited(&limits::HANDSHAKE_TIMEOUT, incoming.remote),
        }
    });
}

/// Reports a peer that has failed the handshake of the transport.
fn report_rejection(driver: &Arc<Driver>, remote: SocketAddr, error: &io::Error) {
    if let Some(fault) = NetFault::of_rejection(error) {
        // The start of the problem is the one warning, however many web pages are refused after it.
        observe::link_rejected(driver.transport.encryption());
        info!(%remote, %error, "rejected a connection");
        driver.failed(fault, error);
    } else if let Some(limit) = limits::of_rejection(error) {
        observe::link_rejected(driver.transport.encryption());
        driver.limited(limit, remote);
    } else {
        driver.rejected(&remote.into(), error);
    }
}

/// Passes the datagrams of one socket to the machine until the node stops.
pub(super) async fn receive(driver: Arc<Driver>, socket: Arc<Udp>) {
    let mut buffer = vec![0; 1 << 16];
    let mut failures = Failures::default();
    loop {
        let received = tokio::select! {
            biased;
            () = driver.stop.cancelled() => return,
            received = socket.receive(&mut buffer) => received,
        };
        match received {
            Ok(Received { from, length, segment }) => {
                failures.end(&driver);
                observe::datagrams_received(length.div_ceil(segment.max(1)));
                let data = Bytes::copy_from_slice(&buffer[..length]);
                driver.datagrams(from, data, segment);
            }
            Err(error) => failures.note(&driver, &error).await,
        }
    }
}

/// The exponential backoff of a socket that keeps failing.
#[derive(Default)]
struct Failures {
    /// How long to wait after the next one; zero when the last attempt worked.
    backoff: Duration,
}

impl Failures {
    const FIRST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_secs(1);

    fn any(&self) -> bool {
        !self.backoff.is_zero()
    }

    /// Waits, unless the failure is that of a single peer.
    async fn note(&mut self, driver: &Arc<Driver>, error: &io::Error) {
        debug!(%error, "a socket reports an error");
        let Some(fault) = NetFault::of_socket(error) else { return };
        driver.failed(fault, error);
        self.backoff = (self.backoff * 2).clamp(Self::FIRST, Self::LONGEST);
        let wait = tokio::time::sleep(self.backoff);
        driver.stop.run_until_cancelled(wait).await;
    }

    fn end(&mut self, driver: &Driver) {
        if self.any() {
            self.backoff = Duration::ZERO;
            driver.problems.works(&[NetFault::NoDescriptors, NetFault::Socket]);
        }
    }
}
