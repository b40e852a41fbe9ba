//! Simulated TCP.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use rs2p_net::{Connection, Incoming, Listener};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, Sleep, sleep_until};

use super::network::{HostId, Port};
use super::process::Process;
use super::world::World;

pub(super) fn listen(process: &Process, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
    process.check_alive()?;
    let (address, incoming) = process.world.network().listeners.bind(process.host, address)?;
    Ok(Box::new(Listening { address, incoming }))
}

pub(super) async fn connect(process: Arc<Process>, to: SocketAddr) -> io::Result<Connection> {
    if to.is_ipv6() {
        return Err(ErrorKind::NetworkUnreachable.into());
    }
    let (world, host) = (&process.world, process.host);
    let Some(peer) = world.network().host_at(host, to) else { return pending().await };
    let out = Line { world: world.clone(), from: host, to: peer };
    let back = Line { world: world.clone(), from: peer, to: host };
    out.travel().await;
    back.travel().await;
    process.check_alive()?;
    let queue = world
        .network()
        .listeners
        .find(host, to)
        .filter(|port| port.host == peer)
        .and_then(Port::queue);
    let queue = queue.ok_or(ErrorKind::ConnectionRefused)?;
    let remote = SocketAddr::new(host.source(to), world.network().listeners.pick());
    let (outgoing, incoming) = (Arc::default(), Arc::default());
    let (their_reader, writer) = out.open(&outgoing, &incoming);
    let (reader, their_writer) = back.open(&incoming, &outgoing);
    let theirs = Connection::new(their_reader, their_writer, remote);
    let incoming = Incoming { remote, opening: Box::pin(async { Ok(theirs) }) };
    queue.try_send(incoming).map_err(|_| ErrorKind::ConnectionRefused)?;
    Ok(Connection::new(reader, writer, to))
}

struct Listening {
    address: SocketAddr,
    incoming: Receiver<Incoming>,
}

#[async_trait]
impl Listener for Listening {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    async fn accept(&mut self) -> io::Result<Incoming> {
        Ok(self.incoming.recv().await.ok_or(ErrorKind::BrokenPipe)?)
    }
}

/// One direction between two hosts.
#[derive(Clone)]
struct Line {
    world: Arc<World>,
    from: HostId,
    to: HostId,
}

impl Line {
    fn open(self, pipe: &Arc<Mutex<Pipe>>, reverse: &Arc<Mutex<Pipe>>) -> (Reader, Writer) {
        let reader = Reader {
            line: self.clone(),
            pipe: pipe.clone(),
            delay: Box::pin(self.sleep_until(self.world.now())),
            power_cuts: self.power_cuts(),
            reverse: reverse.clone(),
            reset: None,
        };
        (reader, Writer { line: self, pipe: pipe.clone() })
    }

    fn power_cuts(&self) -> u64 {
        self.world.network().power_cuts(self.from, self.to)
    }

    /// Waits for one packet to arrive.
    async fn travel(&self) {
        self.sleep_until(self.transmit(&[])).await;
        poll_fn(|cx| self.poll_unblocked(cx)).await;
    }

    /// The timer is on the shared runtime, because a line outlives the process that has opened it.
    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let _entered = self.world.runtime.enter();
        sleep_until(deadline)
    }

    fn transmit(&self, bytes: &[u8]) -> Instant {
        self.world.network().transmit(self.from, self.to, bytes)
    }

    fn poll_unblocked(&self, cx: &Context<'_>) -> Poll<()> {
        if self.world.network().stalls(self.from, self.to, cx.waker()) {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }
}

#[derive(Default)]
struct Pipe {
    /// Each write with its earliest arrival. An empty one ends the stream.
    writes: VecDeque<(Instant, Bytes)>,
    unread: usize,
    is_shut_down: bool,
    is_reader_gone: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn push(&mut self, line: &Line, bytes: &[u8]) {
        self.writes.push_back((line.transmit(bytes), Bytes::copy_from_slice(bytes)));
        self.unread += bytes.len();
        wake(&mut self.reader);
    }
}

struct Reader {
    line: Line,
    pipe: Arc<Mutex<Pipe>>,
    delay: Pin<Box<Sleep>>,
    /// Those of the line before this stream.
    power_cuts: u64,
    /// The other direction of the stream.
    reverse: Arc<Mutex<Pipe>>,
    /// When the reset arrives, after a power cut of the writer's host.
    reset: Option<Instant>,
}

impl Reader {
    /// A host that has lost power sends nothing more. It resets the stream when a packet of that reaches it, and TCP
    /// repeats a lost packet with growing pauses.
    fn poll_reset(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let reset = match self.reset {
            Some(reset) => reset,
            None => {
                let mut reverse = self.reverse.lock();
                let Some((first, _)) = reverse.writes.front() else {
                    // The reader of that direction has ended with its host.
                    reverse.reader = Some(cx.waker().clone());
                    return Poll::Pending;
                };
                let (mut arrival, mut pause) = (*first, FIRST_RETRANSMISSION);
                let now = self.line.world.now();
                while arrival < now {
                    arrival += pause;
                    pause = LAST_RETRANSMISSION.min(2 * pause);
                }
                *self.reset.insert(self.line.transmit(&[]) + (arrival - now))
            }
        };
        self.delay.as_mut().reset(reset);
        self.delay.as_mut().poll(cx)
    }
}

impl AsyncRead for Reader {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let reader = self.get_mut();
        if reader.line.power_cuts() > reader.power_cuts {
            ready!(reader.line.poll_unblocked(cx));
            ready!(reader.poll_reset(cx));
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        let Self { line, pipe, delay, .. } = reader;
        let mut pipe = pipe.lock();
        let Some((arrival, bytes)) = pipe.writes.front_mut() else {
            pipe.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        if *arrival > Instant::now() {
            delay.as_mut().reset(*arrival);
            ready!(delay.as_mut().poll(cx));
        }
        ready!(line.poll_unblocked(cx));
        let length = bytes.len().min(buffer.remaining());
        buffer.put_slice(&bytes.split_to(length));
        if length > 0 && bytes.is_empty() {
            pipe.writes.pop_front();
        }
        pipe.unread -= length;
        wake(&mut pipe.writer);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let mut pipe = self.pipe.lock();
        pipe.is_reader_gone = true;
        wake(&mut pipe.writer);
    }
}

struct Writer {
    line: Line,
    pipe: Arc<Mutex<Pipe>>,
}

impl Writer {
    fn shut_down(&self) {
        let mut pipe = self.pipe.lock();
        if !std::mem::replace(&mut pipe.is_shut_down, true) {
            pipe.push(&self.line, &[]);
        }
    }
}

impl AsyncWrite for Writer {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut pipe = self.pipe.lock();
        let room = WINDOW - pipe.unread;
        if pipe.is_shut_down {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        if room == 0 && pipe.is_reader_gone {
            return self.line.poll_unblocked(cx).map(|()| Err(ErrorKind::ConnectionReset.into()));
        }
        if room == 0 {
            pipe.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let length = bytes.len().min(room);
        if length > 0 {
            pipe.push(&self.line, &bytes[..length]);
        }
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.shut_down();
        Poll::Ready(Ok(()))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shut_down();
    }
}

fn wake(task: &mut Option<Waker>) {
    if let Some(task) = task.take() {
        task.wake();
    }
}

/// Bytes that a stream holds between writer and reader.
const WINDOW: usize = 256 << 10;
/// The shortest and the longest pause before TCP repeats a packet, as on Linux.
const FIRST_RETRANSMISSION: Duration = Duration::from_millis(200);
const LAST_RETRANSMISSION: Duration = Duration::from_secs(120);
