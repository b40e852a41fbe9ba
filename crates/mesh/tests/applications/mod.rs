//! What applications build on: topics, requests and handlers.
#![cfg(all(feature = "serde", feature = "sim"))]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod handlers;
mod ordinary_code;
mod presence;
mod requests;
mod swarm;
mod topics;

use std::time::Duration;

use rs2p_mesh::MeshSocket;
use rs2p_mesh::sim::Sim;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Nodes on the hosts `h0`, `h1` and so on, which have had time to connect.
async fn mesh<const N: usize>(sim: &Sim) -> [MeshSocket; N] {
    let mut nodes = Vec::new();
    for number in 0..N {
        nodes.push(start(sim, &format!("h{number}")).await);
    }
    sleep(30 * SECOND).await;
    nodes.try_into().unwrap()
}

async fn start(sim: &Sim, host: &str) -> MeshSocket {
    let builder = MeshSocket::builder().listen("0.0.0.0:4444").seeds(["h0:4444"]);
    let node = sim.host(host).run(builder.start()).await.unwrap();
    sleep(SECOND / 5).await;
    node
}

/// Two connected nodes on real sockets.
async fn pair() -> [MeshSocket; 2] {
    let one = MeshSocket::builder().start().await.unwrap();
    let two = MeshSocket::builder().start().await.unwrap();
    two.connect(one.address().unwrap()).await.unwrap();
    [one, two]
}

async fn eventually<F: Future>(future: F) -> F::Output {
    timeout(300 * SECOND, future).await.unwrap()
}
