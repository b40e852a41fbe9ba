//! The connection of a tunnel, whose command counts as a body while it arrives.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::api::Api;
use crate::body::Reservation;
use crate::reply::Problem;

pub(super) struct Metered<T> {
    stream: T,
    meter: Meter,
}

/// Clones count together.
#[derive(Clone)]
pub(super) struct Meter {
    api: Api,
    /// Nothing once the meter has stopped.
    command: Arc<Mutex<Option<Reservation>>>,
}

impl Meter {
    pub(super) fn new(api: Api) -> Self {
        Self { api, command: Arc::new(Mutex::new(Some(None))) }
    }

    /// For a connection with calls, each of which reserves its own memory.
    pub(super) fn stop(&self) {
        *self.command.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    fn count(&self, bytes: usize) -> Result<(), Problem> {
        let mut command = self.command.lock().unwrap_or_else(PoisonError::into_inner);
        command.as_mut().map_or(Ok(()), |held| self.api.bodies().reserve(held, bytes))
    }
}

impl<T> Metered<T> {
    pub(super) const fn new(stream: T, meter: Meter) -> Self {
        Self { stream, meter }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Metered<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buffer.filled().len());
        ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
        let bytes = buffer.filled().len() - before;
        Poll::Ready(this.meter.count(bytes).map_err(|problem| {
            buffer.set_filled(before);
            io::Error::other(problem.text())
        }))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Metered<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
