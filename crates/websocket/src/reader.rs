//! The receiving half of a connection. It also answers pings and violations.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::decoder::Decoder;
use crate::frame::Violation;
use crate::writer::Writer;

/// Reads the payloads of data frames, up to a close frame. An end within a frame or a message is an error.
pub struct Reader<R, W> {
    reader: R,
    decoder: Decoder,
    writer: Writer<W>,
    /// Whether a pong or a close frame has not been written completely.
    owes_answer: bool,
    /// Returned after the payloads that came before it.
    error: Option<io::Error>,
}

impl<R, W> Reader<R, W> {
    pub(crate) fn new(reader: R, decoder: Decoder, writer: Writer<W>) -> Self {
        Self { reader, decoder, writer, owes_answer: false, error: None }
    }
}

impl<R, W: AsyncWrite + Unpin> Reader<R, W> {
    /// Sends what is due, as far as that is possible without waiting.
    fn answer(&mut self, cx: &mut Context<'_>) {
        let ping = self.decoder.ping.take();
        if ping.is_some() || self.owes_answer {
            self.owes_answer = self.writer.poll_answer(cx, ping).is_pending();
        }
    }

    /// The result of a read after the peer's last byte.
    fn end(&self) -> io::Result<()> {
        if self.decoder.is_incomplete() {
            let text = "the WebSocket has ended within a message";
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
        }
        Ok(())
    }

    fn on_violation(&mut self, Violation { what, status }: Violation) {
        let text = format!("the WebSocket has received {what}");
        self.error = Some(io::Error::new(io::ErrorKind::InvalidData, text));
        self.decoder.is_closed = true;
        self.owes_answer = self.writer.close(status).is_ok();
    }
}

impl<R: AsyncRead + Unpin, W: AsyncWrite + Unpin> AsyncRead for Reader<R, W> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let start = out.filled().len();
        this.answer(cx);
        while out.filled().len() == start {
            if let Some(error) = this.error.take() {
                return Poll::Ready(Err(error));
            }
            if this.decoder.is_closed {
                return Poll::Ready(this.end());
            }
            ready!(Pin::new(&mut this.reader).poll_read(cx, out))?;
            if out.filled().len() == start {
                // Many peers leave without a close frame.
                return Poll::Ready(this.end());
            }
            let mut length = 0;
            let decoded = this.decoder.decode(&mut out.filled_mut()[start..], &mut length);
            if let Err(violation) = decoded {
                this.on_violation(violation);
            }
            out.set_filled(start + length);
            this.answer(cx);
        }
        Poll::Ready(Ok(()))
    }
}

impl<R, W> std::fmt::Debug for Reader<R, W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}
