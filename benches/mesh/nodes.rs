//! The same with mesh nodes.

use std::time::{Duration, Instant};

use rs2p::base::net::{Noise, Tcp, Transport as _};
use rs2p::base::{Endpoint, Identity, LinkConfig};
use rs2p::mesh::{MeshConfig, MeshSocket, NetworkKey};
use rs2p::wire::Value;
use tokio::time::interval;

/// What links do with their frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Links {
    Plaintext,
    /// As it is by default without a network key.
    Compressed,
    /// With a network key, but without signed broadcasts.
    Encrypted,
    /// With a network key of format 1, which signs each broadcast.
    Signed,
}

/// A node as it is by default, but without compression, which the floor has not either.
pub(crate) async fn node() -> MeshSocket {
    start(Links::Plaintext).await
}

fn key() -> NetworkKey {
    "1".repeat(64).parse().unwrap()
}

async fn start(links: Links) -> MeshSocket {
    let link = LinkConfig { compression: Vec::new(), ..LinkConfig::default() };
    let config = MeshConfig { link, ..MeshConfig::default() };
    let builder = MeshSocket::builder().mesh_config(config);
    let builder = match links {
        Links::Plaintext => builder,
        Links::Compressed => MeshSocket::builder(),
        Links::Encrypted => builder.key(key()).signed(false),
        Links::Signed => builder.key(key()),
    };
    builder.start().await.unwrap()
}

async fn pair(links: Links) -> (MeshSocket, MeshSocket) {
    let (one, other) = (start(links).await, start(links).await);
    one.connect(other.address().unwrap()).await.unwrap();
    (one, other)
}

fn packet(size: usize) -> Value {
    Value::Binary(vec![7; size])
}

/// How long `count` broadcasts take from one node to another.
pub(crate) async fn one_way(size: usize, count: u32, links: Links) -> Duration {
    let (sender, receiver) = pair(links).await;
    let start = Instant::now();
    let receiving = tokio::spawn(receive(receiver, count));
    for number in 0..count {
        sender.send([packet(size), number.into()]).await.unwrap();
    }
    let receiver = receiving.await.unwrap();
    let took = start.elapsed();
    assert_eq!(receiver.peers().unwrap().len(), 1);
    took
}

/// The same with `send_many`, which takes 64 messages at a time, as the floor does.
pub(crate) async fn one_way_batched(size: usize, count: u32, links: Links) -> Duration {
    let (sender, receiver) = pair(links).await;
    broadcast(&sender, &[receiver], size, count).await
}

async fn broadcast(
    sender: &MeshSocket,
    others: &[MeshSocket],
    size: usize,
    count: u32,
) -> Duration {
    let start = Instant::now();
    let receiving: Vec<_> =
        others.iter().map(|node| tokio::spawn(receive(node.clone(), count))).collect();
    sender.send_many((0..count).map(|number| [packet(size), number.into()])).await.unwrap();
    for task in receiving {
        task.await.unwrap();
    }
    start.elapsed()
}

async fn receive(node: MeshSocket, count: u32) -> MeshSocket {
    let mut left = count as usize;
    while left > 0 {
        left -= node.recv_many(64).await.unwrap().len();
    }
    node
}

/// How long each of `count` messages takes there and back.
pub(crate) async fn round_trips(size: usize, count: u32) -> Vec<Duration> {
    echo(pair(Links::Plaintext).await, size, count).await
}

/// The same over an encrypted link, while other nodes connect to the one that answers, so many per second.
pub(crate) async fn round_trips_among_handshakes(count: u32, handshakes: u32) -> Vec<Duration> {
    let (one, other) = pair(Links::Encrypted).await;
    let to = other.address().unwrap().into();
    let connecting = tokio::spawn(async move {
        if handshakes == 0 {
            return;
        }
        let mut ticks = interval(Duration::from_secs(1) / handshakes);
        loop {
            ticks.tick().await;
            handshake(&to).await;
        }
    });
    let times = echo((one, other), 64, count).await;
    connecting.abort();
    times
}

/// Connects to a node as far as its transport goes.
async fn handshake(to: &Endpoint) {
    let transport = Noise::new(Tcp, key(), Identity::generate().unwrap());
    transport.dial(to, tokio::time::Instant::now() + Duration::from_secs(5)).await.unwrap();
}

/// How long `count` handshakes take, one after the other, at both ends together.
pub(crate) async fn handshakes(count: u32) -> Duration {
    let node = start(Links::Encrypted).await;
    let to = node.address().unwrap().into();
    let start = Instant::now();
    for _ in 0..count {
        handshake(&to).await;
    }
    start.elapsed()
}

async fn echo((one, other): (MeshSocket, MeshSocket), size: usize, count: u32) -> Vec<Duration> {
    let echo = tokio::spawn(async move {
        for _ in 0..count {
            let received = other.recv().await.unwrap();
            other.whisper(received.packets()).await.unwrap();
        }
        other
    });
    let mut times = Vec::new();
    for _ in 0..count {
        let start = Instant::now();
        one.whisper([packet(size)]).await.unwrap();
        one.recv().await.unwrap();
        times.push(start.elapsed());
    }
    echo.await.unwrap();
    times
}

/// How long it takes until `count` broadcasts of one node have been delivered by all others.
/// Also returns the number of frames that they have received.
pub(crate) async fn flood(nodes: usize, size: usize, count: u32, links: Links) -> (Duration, u64) {
    let mut all = vec![start(links).await];
    while all.len() < nodes {
        let newcomer = start(links).await;
        newcomer.connect(all[0].address().unwrap()).await.unwrap();
        all.push(newcomer);
    }
    // Nodes open their links one by one. Until then the network is a star, without duplicates.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let took = broadcast(&all[0], &all[1..], size, count).await;
    (took, all.iter().map(|node| node.status().unwrap().1.frames_received).sum())
}
