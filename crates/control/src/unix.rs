//! A Unix socket that waits for room only once it has lacked some.
//!
//! tokio always asks the system for both directions. Linux then wakes each side whenever the other has read
//! a line, which doubles the wake-ups with one call at a time.
#![expect(
    deprecated,
    reason = "`AsyncFd::register` is unsafe. A `UnixStream` owns its descriptor, so `new` is sound"
)]

use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};

pub(crate) struct Socket {
    /// Nothing if it could not be registered again.
    stream: Option<AsyncFd<UnixStream>>,
    awaits_room: bool,
    /// A new registration does not know who waits to read.
    reader: Waker,
    /// A buffer has to be zeroed before each read, so its size follows the last reads.
    read_size: usize,
}

impl Socket {
    /// Takes a stream socket that does not block.
    pub(crate) fn new(socket: OwnedFd) -> io::Result<Self> {
        let stream = Some(AsyncFd::with_interest(socket.into(), Interest::READABLE)?);
        Ok(Self {
            stream,
            awaits_room: false,
            reader: Waker::noop().clone(),
            read_size: SMALLEST_READ,
        })
    }

    fn stream(&self) -> io::Result<&AsyncFd<UnixStream>> {
        self.stream.as_ref().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    fn await_room(&mut self) -> io::Result<()> {
        self.awaits_room = true;
        self.reader.wake_by_ref();
        self.stream = self.stream.take().map(|it| AsyncFd::new(it.into_inner())).transpose()?;
        Ok(())
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.reader.clone_from(cx.waker());
        loop {
            let mut readiness = ready!(self.stream()?.poll_read_ready(cx))?;
            let room = buffer.initialize_unfilled_to(buffer.remaining().min(self.read_size));
            let Ok(count) = readiness.try_io(|it| it.get_ref().read(room)) else { continue };
            let count = count?;
            // The socket is empty, so another read would be in vain. tokio's own sockets rely on that, too.
            if (1..room.len()).contains(&count) {
                readiness.clear_ready();
            }
            buffer.advance(count);
            self.read_size = (4 * count).max(self.read_size / 2).clamp(SMALLEST_READ, LARGEST_READ);
            return Poll::Ready(Ok(()));
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.awaits_room {
            match self.stream()?.get_ref().write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.await_room()?,
                result => return Poll::Ready(result),
            }
        }
        loop {
            let mut readiness = ready!(self.stream()?.poll_write_ready(cx))?;
            if let Ok(result) = readiness.try_io(|it| it.get_ref().write(bytes)) {
                return Poll::Ready(result);
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Clients wait for the end of the connection, which comes when it is dropped.
        Poll::Ready(Ok(()))
    }
}

const SMALLEST_READ: usize = 2 << 10;
const LARGEST_READ: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn a_waiting_reader_goes_on_after_a_write_has_lacked_room() {
        let (ours, mut theirs) = tokio::net::UnixStream::pair().unwrap();
        let (mut reader, mut writer) =
            tokio::io::split(Socket::new(ours.into_std().unwrap().into()).unwrap());
        let reading = tokio::spawn(async move {
            let mut text = String::new();
            reader.read_to_string(&mut text).await.map(|_| text)
        });
        tokio::task::yield_now().await;
        let sent = Vec::from_iter((0..4_000_000_u32).map(|it| (it % 251) as u8));
        let exchange = async {
            let mut received = vec![0; sent.len()];
            tokio::try_join!(writer.write_all(&sent), theirs.read_exact(&mut received)).unwrap();
            assert!(received == sent);
            theirs.write_all(b"the end").await.unwrap();
            drop(theirs);
            assert_eq!(reading.await.unwrap().unwrap(), "the end");
        };
        tokio::time::timeout(Duration::from_secs(60), exchange).await.unwrap();
    }
}
