//! The memory of a node under attack, over every transport. A test binary of its own, which starts itself as
//! the node.
#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "net/talk.rs"]
#[expect(dead_code, reason = "other tests use the rest")]
mod talk;
#[path = "net/ways.rs"]
mod ways;

use std::io::{self, BufRead as _, BufReader, Lines, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rs2p_base::{DialId, Endpoint, Input, LinkConfig, LinkId, Machine as _, Origin, Output, Time};
use rs2p_net::{Connection, Listener, NetConfig, NodeBuilder, Tcp, Transport};
use rs2p_wire::{Compression, Message};
use talk::Talk;
use tokio::io::AsyncWrite;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use ways::{Peer, Way};

/// In MiB.
const LIMIT: u64 = 128;

fn talk(number: u8) -> Talk {
    Talk::new("net", number, LinkConfig::default())
}

fn message(number: u64, text: &str) -> Message {
    talk(9).message(Time::from_secs(number), text)
}

fn handshake() -> bytes::Bytes {
    let mut peer = talk(9);
    let origin = Origin::Dialled(DialId(0));
    let remote = SocketAddr::from((Ipv4Addr::LOCALHOST, 1)).into();
    peer.handle_input(Time::from_secs(1), Input::Opened { link: LinkId(0), origin, remote });
    match peer.poll_output() {
        Some(Output::Send { frame, .. }) => frame.bytes().clone(),
        _ => Default::default(),
    }
}

/// TCP whose streams lose all that is written beyond an allowance. So a record of TLS or Noise, or a
/// frame of a WebSocket, can remain unfinished.
struct Cut(Arc<AtomicUsize>);

struct CutWriter(Box<dyn AsyncWrite + Send + Unpin>, Arc<AtomicUsize>);

#[async_trait::async_trait]
impl Transport for Cut {
    fn encryption(&self) -> &'static str {
        Tcp.encryption()
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Tcp.listen(address).await
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        let Connection { reader, writer, remote, .. } = Tcp.dial(to, deadline).await?;
        Ok(Connection::new(reader, CutWriter(writer, self.0.clone()), remote))
    }
}

impl AsyncWrite for CutWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let allowed = &bytes[..bytes.len().min(self.1.load(Ordering::Relaxed))];
        if allowed.is_empty() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let written = ready!(Pin::new(&mut self.0).poll_write(cx, allowed))?;
        self.1.fetch_sub(written, Ordering::Relaxed);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// A peer that has sent its handshake, and of whose later bytes only so many leave.
async fn member(way: Way, to: SocketAddr, allowance: usize) -> Peer {
    let allowed = Arc::new(AtomicUsize::new(usize::MAX));
    let mut peer = Peer::dial(&*way.over(Cut(allowed.clone()), 9), to).await.unwrap();
    peer.send(&handshake()).await.unwrap();
    allowed.store(allowance, Ordering::Relaxed);
    peer
}

/// Writes as much as the node reads: it may close the link, or let it wait. Returns whether it has read
/// everything.
async fn send(peer: &mut Peer, bytes: &[u8]) -> bool {
    matches!(timeout(Duration::from_millis(100), peer.send(bytes)).await, Ok(Ok(())))
}

/// A node in a process of its own, so that the memory of its peers does not count.
struct Target {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    address: SocketAddr,
}

impl Target {
    /// The variable that makes this test the node, and names its way.
    const WAY: &str = "RS2P_TEST_WAY";

    fn start(way: Way) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--include-ignored", "--nocapture"]).env(Self::WAY, format!("{way:?}"));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let address = Self::answer(&mut lines).parse().unwrap();
        Self { process, lines, address }
    }

    fn answer(lines: &mut Lines<BufReader<ChildStdout>>) -> String {
        lines.find_map(|line| Some(line.unwrap().split_once("node: ")?.1.to_owned())).unwrap()
    }

    /// Runs the node until its input ends, and answers each line with the number of its links.
    #[expect(clippy::print_stdout, reason = "the test reads it")]
    async fn run(way: Way) {
        // On a busy machine, the first links would time out before the last ones are open.
        let net = NetConfig { frame_timeout: Duration::from_secs(3_600), ..NetConfig::default() };
        let link = LinkConfig { keepalive_interval: None, ..LinkConfig::default() };
        let mut builder = NodeBuilder::new(way.transport(1)).config(net);
        let address = builder.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).await;
        let node = builder.start(Talk::new("net", 1, link));
        node.call(|talk, _| talk.known.insert(message(1, "known").id())).unwrap();
        let _unread = node.events().unwrap();
        println!("node: {}", address.unwrap());
        for _ in io::stdin().lines() {
            println!("node: {}", node.call(|talk, _| talk.links().len()).unwrap());
        }
    }

    fn links(&mut self) -> usize {
        writeln!(self.process.stdin.as_mut().unwrap()).unwrap();
        Self::answer(&mut self.lines).parse().unwrap()
    }

    /// Returns the number of links. A dial ends before the node has accepted and opened the link.
    async fn wait_for_links(&mut self, wanted: usize) -> usize {
        let deadline = Instant::now() + Duration::from_secs(20);
        while self.links() < wanted && Instant::now() < deadline {
            sleep(Duration::from_millis(20)).await;
        }
        self.links()
    }

    /// The most memory that the node has used, in MiB.
    fn peak(&self) -> u64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1_024
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Frames of all sizes that never end, and then short ones on so many more links.
async fn unfinished_frames(way: Way, node: &mut Target, links: usize) -> Vec<Peer> {
    const BATCH: usize = 32;
    static PIECE: [u8; 1 << 20] = [0; 1 << 20];
    let address = node.address;
    let mut large = JoinSet::new();
    for number in 0..40 {
        let mut peer = member(way, address, usize::MAX).await;
        large.spawn(async move {
            send(&mut peer, &((16u32 << 20) >> (number % 11)).to_be_bytes()).await;
            let mut pieces = 15u32 >> (number % 11);
            while pieces > 0 && send(&mut peer, &PIECE).await {
                pieces -= 1;
            }
            send(&mut peer, &PIECE[..10_000]).await;
            peer
        });
    }
    let mut peers = large.join_all().await;
    // Below a frame that needs no reservation, the longest record of the transport is unfinished, too.
    let record = if way.key { 65_000 } else { 300 };
    for batches in 1..=links / BATCH {
        let batch = (0..BATCH).map(|_| async move {
            let mut peer = member(way, address, 16_000 + record).await;
            send(&mut peer, &[&[0, 0, 0x3f, 0xf0][..], &PIECE[..16_000]].concat()).await;
            send(&mut peer, &PIECE[..record + 500]).await;
            peer
        });
        peers.extend(batch.collect::<JoinSet<_>>().join_all().await);
        // The node limits the links whose handshake it has not read, so the peers must not outrun it.
        if node.wait_for_links(batches * BATCH).await < batches * BATCH {
            break;
        }
    }
    peers
}

/// Small messages that wait for a slow reader, each of which is read together with much else.
async fn small_messages(way: Way, address: SocketAddr) -> Peer {
    let mut filler = vec![0; 30_000];
    filler[..4].copy_from_slice(&(30_000u32 - 4).to_be_bytes());
    filler[4..36].copy_from_slice(message(1, "known").id().as_bytes());
    let mut loud = member(way, address, usize::MAX).await;
    let sender = talk(9);
    for number in 0..8_000 {
        let small = sender.message(Time::from_secs(number), "small");
        loud.send(small.frame().plain()).await.unwrap();
        loud.send(&filler).await.unwrap();
    }
    loud
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_node_under_attack_stays_small() {
    if let Ok(name) = std::env::var(Target::WAY) {
        return Target::run(Way::all().find(|way| format!("{way:?}") == name).unwrap()).await;
    }
    let zeros = message(1, &"0".repeat(15 << 20));
    let bombs = Compression::AVAILABLE.iter().map(|method| zeros.frame().compressed(*method));
    let bombs: Vec<_> = bombs.collect();
    for way in Way::all() {
        let mut node = Target::start(way);
        for bomb in &bombs {
            let burst = bomb[..bomb.len().min(100_000)].repeat(10);
            send(&mut way.dial(node.address).await.unwrap(), &burst).await;
            send(&mut member(way, node.address, usize::MAX).await, &burst).await;
        }
        assert!(node.peak() < LIMIT, "bombs: {} MiB", node.peak());
        // Nearly `max_links`. With a key, a link holds more, and the limit is for the peers that a mesh accepts.
        let wanted = if way.key { 512 } else { 928 };
        let _peers = unfinished_frames(way, &mut node, wanted).await;
        let (links, peak) = (node.wait_for_links(wanted).await, node.peak());
        println!("{links} links, {peak} MiB");
        assert!(links >= wanted && peak < LIMIT, "unfinished frames");
    }
    // Transports copy what they read into the buffer that this is about.
    let way = Way { tls: false, websocket: false, key: false };
    let mut node = Target::start(way);
    let _loud = small_messages(way, node.address).await;
    assert!(node.links() == 1 && node.peak() < LIMIT, "small messages: {} MiB", node.peak());
}
