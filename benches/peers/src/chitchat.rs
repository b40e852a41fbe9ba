//! Nodes of chitchat over UDP, which has no encryption.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::presence::{METADATA, Member};
use crate::{Result, Writes};

const SECOND: Duration = Duration::from_secs(1);
const GOSSIP_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) async fn converge(load: Writes) -> Result<Duration> {
    let writer = node(None, GOSSIP_INTERVAL).await?;
    let seed = writer.chitchat_id().gossip_advertise_addr;
    // One permit for each key that has reached a reader.
    let arrivals = Arc::new(Semaphore::new(0));
    let mut readers = Vec::new();
    for _ in 1..load.nodes {
        let (reader, arrivals) = (node(Some(seed), GOSSIP_INTERVAL).await?, Arc::clone(&arrivals));
        let count = move |_: chitchat::KeyChangeEvent<'_>| arrivals.add_permits(1);
        reader.chitchat().lock().await.subscribe_event("", count).forever();
        readers.push(reader);
    }
    sleep(Writes::SETTLE).await;

    let start = Instant::now();
    writer
        .with_chitchat(|node| {
            load.entries().for_each(|(key, value)| node.self_node_state().set(key, value));
        })
        .await;
    arrivals.acquire_many(u32::try_from(load.keys * readers.len())?).await?.forget();
    Ok(start.elapsed())
}

impl Member for ChitchatHandle {
    async fn start(seed: Option<SocketAddr>) -> Result<(Self, SocketAddr)> {
        let node = node(seed, SECOND).await?;
        node.with_chitchat(|it| it.self_node_state().set("profile", METADATA)).await;
        let address = node.chitchat_id().gossip_advertise_addr;
        Ok((node, address))
    }

    async fn count(&self) -> Result<usize> {
        Ok(self.with_chitchat(|it| it.live_nodes().count()).await)
    }
}

async fn node(seed: Option<SocketAddr>, gossip_interval: Duration) -> Result<ChitchatHandle> {
    // Its id contains its address, so the port is needed in advance.
    let address = UdpSocket::bind("127.0.0.1:0")?.local_addr()?;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(address.to_string(), 0, address),
        cluster_id: "benchmark".to_owned(),
        gossip_interval,
        listen_addr: address,
        seed_nodes: seed.iter().map(ToString::to_string).collect(),
        // The default estimate of 5 s would slow the detector for the first minutes.
        failure_detector_config: FailureDetectorConfig {
            initial_interval: SECOND,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    Ok(spawn_chitchat(config, Vec::new(), &UdpTransport).await?)
}
