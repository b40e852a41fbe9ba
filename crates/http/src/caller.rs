//! What a request that lasts can learn of its client.

use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::token::{Access, Token};

/// The socket of a connection, which its requests share with the server.
#[derive(Clone)]
pub(crate) struct Socket(Arc<Mutex<TcpStream>>);

impl Socket {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self(Arc::new(stream.into()))
    }

    pub(crate) fn with<R>(&self, act: impl FnOnce(&mut TcpStream) -> R) -> R {
        act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Each request of `/v1` has it as an extension.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) socket: Socket,
    pub(crate) tokens: Arc<Token>,
    pub(crate) token: Vec<u8>,
}

impl Caller {
    /// Completes soon after the client has closed its side, but not at once: it may still read a prompt answer.
    pub(crate) async fn left(&self) {
        tokio::time::sleep(GLANCE).await;
        let mut glances = tokio::time::interval(GLANCE);
        // It also looks whenever its task wakes for another reason.
        std::future::poll_fn(|cx| {
            while glances.poll_tick(cx).is_ready() {}
            if self.has_closed() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Whether the client has closed its side. It may still read.
    pub(crate) fn has_closed(&self) -> bool {
        let ready = self.socket.with(|it| it.ready(Interest::READABLE).now_or_never());
        ready.is_some_and(|it| !it.is_ok_and(|it| !it.is_read_closed()))
    }

    /// Whether the connection is reset. That is how a client that has left answers the next bytes.
    pub(crate) fn is_gone(&self) -> bool {
        self.socket.with(|it| it.peer_addr().is_err() || !matches!(it.take_error(), Ok(None)))
    }

    /// What its token permits now.
    pub(crate) fn access(&self) -> Access {
        self.tokens.access(&self.token).unwrap_or(Access::Public)
    }

    /// Names the client for the log, without its secret.
    pub(crate) fn describe(&self) -> String {
        let address = self.socket.with(|it| it.peer_addr());
        let address = address.map_or_else(|_| "a client".to_owned(), |it| it.to_string());
        match self.tokens.find(&self.token) {
            Some((_, line)) => {
                format!("{address} (token in line {line} of {})", self.tokens.file.display())
            }
            None => address,
        }
    }

    /// Completes when the client's token has been removed.
    pub(crate) fn revoked(&self) -> impl Future<Output = ()> + use<> {
        self.tokens.clone().revoked(self.token.clone())
    }
}

const GLANCE: Duration = Duration::from_millis(250);
