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

use crate::{Result, Writes};

const GOSSIP_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) async fn converge(load: Writes) -> Result<Duration> {
    let writer = node(None).await?;
    let seed = writer.chitchat_id().gossip_advertise_addr;
    // One permit for each key that has reached a reader.
    let arrivals = Arc::new(Semaphore::new(0));
    let mut readers = Vec::new();
    for _ in 1..load.nodes {
        let (reader, arrivals) = (node(Some(seed)).await?, Arc::clone(&arrivals));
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

async fn node(seed: Option<SocketAddr>) -> Result<ChitchatHandle> {
    // Its id contains its address, so the port is needed in advance.
    let address = UdpSocket::bind("127.0.0.1:0")?.local_addr()?;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(address.to_string(), 0, address),
        cluster_id: "benchmark".to_owned(),
        gossip_interval: GOSSIP_INTERVAL,
        listen_addr: address,
        seed_nodes: seed.iter().map(ToString::to_string).collect(),
        failure_detector_config: FailureDetectorConfig::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    Ok(spawn_chitchat(config, Vec::new(), &UdpTransport).await?)
}
