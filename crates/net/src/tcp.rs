//! Plain TCP, the protocol's `Plaintext`.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use rs2p_base::Endpoint;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::Instant;

use super::race;
use super::resolve::resolve;
use super::same_user::{self, Admission, End};
use super::simulated;
use super::transport::{Connection, Incoming, Listener, Transport};

/// TCP with `TCP_NODELAY`, so that small frames are sent immediately.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

#[async_trait]
impl Transport for Tcp {
    fn encryption(&self) -> &'static str {
        "Plaintext"
    }

    fn is_shareable(&self) -> bool {
        true
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        /// Peers that may wait to be accepted.
        const BACKLOG: u32 = 1_024;
        if let Some(host) = simulated::current() {
            return host.listen(address);
        }
        let socket = if address.is_ipv6() {
            let socket = TcpSocket::new_v6()?;
            // Some systems accept peers over IPv4 there as well, and then `0.0.0.0` is in use.
            SockRef::from(&socket).set_only_v6(true)?;
            socket
        } else {
            TcpSocket::new_v4()?
        };
        // A node that is started again gets its port at once. On Windows, the option would let
        // others take a port in use.
        #[cfg(not(windows))]
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Box::new(socket.listen(BACKLOG)?))
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        let addresses = resolve(to).await?;
        if let Some(host) = simulated::current() {
            return race::connect(addresses, deadline, |to| host.clone().connect(to)).await;
        }
        connection(race::connect(addresses, deadline, TcpStream::connect).await?, End::Dialling)
    }
}

#[async_trait]
impl Listener for TcpListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Self::local_addr(self)
    }

    async fn accept(&mut self) -> io::Result<Incoming> {
        let (stream, remote) = Self::accept(self).await?;
        Ok(Incoming {
            remote,
            opening: Box::pin(async move { connection(stream, End::Accepting) }),
        })
    }
}

/// How long a connection can be idle before the system tests it.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);
/// After how long without an answer the system gives a connection up.
const DEAD_AFTER: Duration = Duration::from_secs(60);

/// Lets the system notice peers that vanish. Legacy peers answer no pings, and can be silent for
/// hours.
fn detect_dead_peers(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER);
    #[cfg(any(target_os = "android", target_os = "linux", target_os = "macos", windows))]
    let keepalive = keepalive.with_interval(DEAD_AFTER / 4).with_retries(4);
    // A system without these options notices later.
    let _ = socket.set_tcp_keepalive(&keepalive);
    // Unanswered data puts the tests off, otherwise for a quarter of an hour.
    #[cfg(any(target_os = "android", target_os = "linux"))]
    let _ = socket.set_tcp_user_timeout(Some(DEAD_AFTER));
}

fn connection(stream: TcpStream, end: End) -> io::Result<Connection> {
    stream.set_nodelay(true)?;
    // An urgent frame overtakes only what the system has not accepted yet, and that would accept
    // megabytes. The bytes in flight do not count, so a long line still fills.
    #[cfg(any(target_os = "android", target_os = "linux"))]
    let _ = SockRef::from(&stream).set_tcp_notsent_lowat(32 << 10);
    detect_dead_peers(&stream);
    let remote = stream.peer_addr()?;
    if same_user::admit(&stream, end)? == Admission::Discard {
        // The link ends at once, as with any peer that closes before its handshake.
        return Ok(Connection::new(tokio::io::empty(), tokio::io::sink(), remote));
    }
    let (reader, writer) = stream.into_split();
    Ok(Connection::new(reader, writer, remote))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_system_tests_idle_connections() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        detect_dead_peers(&stream);
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), KEEPALIVE_AFTER);
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(DEAD_AFTER));
    }
}
