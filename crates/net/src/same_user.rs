//! Keeps the other users of a machine away from a node that has no network key.

#[cfg(target_os = "linux")]
mod owner;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use rs2p_base::{Endpoint, Identity};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::transport::{Connection, Incoming, Listener, Transport};

/// Restricts the loopback connections of another transport to sockets of this user and of root.
///
/// It applies to accepted and dialled connections of [`Tcp`](super::Tcp), below any number of
/// wrappers, before a byte is read or written. Connections with other machines are not restricted.
///
/// Only Linux reports the owner of a TCP socket. On other systems, this wrapper has no effect.
#[derive(Clone)]
pub struct SameUser(Arc<dyn Transport>);

impl SameUser {
    /// Restricts the streams of `transport`.
    #[must_use]
    pub fn new(transport: impl Transport) -> Self {
        Self(Arc::new(transport))
    }
}

tokio::task_local! {
    /// Set while a restricted stream opens. Only `Tcp` has the socket, and the wrappers between it
    /// and `SameUser` can be those of an application, which would not pass on an option.
    static RESTRICTED: ();
}

#[async_trait]
impl Transport for SameUser {
    fn encryption(&self) -> &'static str {
        self.0.encryption()
    }

    async fn start(&self, identity: &Identity) -> io::Result<()> {
        self.0.start(identity).await
    }

    fn is_shareable(&self) -> bool {
        self.0.is_shareable()
    }

    fn is_exposed(&self, address: SocketAddr) -> bool {
        self.0.is_exposed(address)
    }

    fn advertised(&self) -> Option<Endpoint> {
        self.0.advertised()
    }

    async fn watch_relay(&self, report: &(dyn Fn(Option<String>) + Sync)) {
        self.0.watch_relay(report).await;
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(SameUserListener(self.0.listen(address).await?)))
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        RESTRICTED.scope((), self.0.dial(to, deadline)).await
    }

    async fn accept(&self, connection: Connection) -> io::Result<Connection> {
        self.0.accept(connection).await
    }
}

struct SameUserListener(Box<dyn Listener>);

#[async_trait]
impl Listener for SameUserListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn accept(&mut self) -> io::Result<Incoming> {
        let Incoming { remote, opening } = RESTRICTED.scope((), self.0.accept()).await?;
        Ok(Incoming { remote, opening: Box::pin(RESTRICTED.scope((), opening)) })
    }
}

/// Which end of a stream this node is.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Dialling,
    Accepting,
}

/// What may be done with a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Use,
    /// The peer has closed its socket, which then has no owner. Its bytes must not be read.
    Discard,
}

/// Checks the other end of a stream, if a [`SameUser`] is opening it.
///
/// # Errors
/// [`PermissionDenied`](io::ErrorKind::PermissionDenied): the socket belongs to another user, or the
/// system does not report its owner.
pub(super) fn admit(stream: &TcpStream, end: End) -> io::Result<Admission> {
    if RESTRICTED.try_with(|()| ()).is_err() {
        return Ok(Admission::Use);
    }
    let [local, remote] = [stream.local_addr()?, stream.peer_addr()?]
        .map(|address| SocketAddr::new(address.ip().to_canonical(), address.port()));
    // A local program can connect to a loopback address from any address of the machine.
    if !local.ip().is_loopback() && !remote.ip().is_loopback() {
        return Ok(Admission::Use);
    }
    check_owner(local, remote, end)
}

#[cfg(target_os = "linux")]
fn check_owner(local: SocketAddr, remote: SocketAddr, end: End) -> io::Result<Admission> {
    use super::problems::NetFault;

    let refuse = |reason: String| {
        let text = format!(
            "{reason}. Without a network key, only nodes of one user connect: give both nodes a \
             key, or use `MeshBuilder::insecure`"
        );
        Err(io::Error::new(io::ErrorKind::PermissionDenied, text))
    };
    match owner::of_peer(local, remote, end) {
        Ok(Some(user)) if user.is_root() || user == nix::unistd::geteuid() => Ok(Admission::Use),
        Ok(Some(user)) => refuse(format!("the peer belongs to another user (uid {user})")),
        Ok(None) => Ok(Admission::Discard),
        Err(error) if NetFault::of(&error).is_some() => Err(error),
        Err(error) => refuse(format!("the system does not report the user of the peer: {error}")),
    }
}

#[cfg(not(target_os = "linux"))]
const fn check_owner(_: SocketAddr, _: SocketAddr, _: End) -> io::Result<Admission> {
    Ok(Admission::Use)
}
