//! The connection of a tunnel, with the resources that it holds until both of its halves are closed.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::http::Api;
use crate::http::body::Reservation;
use crate::serve::Seat;

/// All that it reads counts as the body of a request.
pub(super) struct Metered<T> {
    stream: T,
    api: Api,
    reservation: Reservation,
    _place: Seat,
}

impl<T> Metered<T> {
    pub(super) const fn new(stream: T, api: Api, place: Seat) -> Self {
        Self { stream, api, reservation: None, _place: place }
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
        let reserved = this.api.bodies().reserve(&mut this.reservation, bytes);
        Poll::Ready(reserved.map_err(|problem| {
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
