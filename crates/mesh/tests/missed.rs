//! Missed broadcasts are an event and no error, and compression causes none.
#![cfg(feature = "net")]

use std::error::Error;
use std::num::NonZeroU32;
use std::time::Duration;

use rs2p_mesh::{MeshConfig, MeshEvent, MeshSocket, Topics};
use rs2p_wire::Compression;
use tokio::time::timeout;

#[tokio::test]
async fn missed_broadcasts_fail_neither_recv_nor_topics() -> Result<(), Box<dyn Error>> {
    let config =
        MeshConfig { max_outgoing: 0, broadcast_rate: NonZeroU32::MIN, ..MeshConfig::default() };
    let builder = || MeshSocket::builder().mesh_config(config.clone());
    let reader = builder().host(Topics::default()).await?;
    let peers = [builder().start().await?, builder().start().await?];
    for peer in &peers {
        peer.connect(reader.mesh().address().ok_or("it listens")?).await?;
    }
    let (mut topics, mut events) = (reader.events()?, reader.mesh().events()?);
    peers[0].send_many((0..100).map(|number| [number.into()])).await?;
    timeout(Duration::from_secs(60), async {
        while !matches!(events.recv().await?, MeshEvent::Missed { .. }) {}
        assert!(timeout(Duration::from_millis(50), topics.recv()).await.is_err());
        assert_eq!(reader.mesh().recv().await?.packets(), [0.into()]);
        Ok(())
    })
    .await?
}

#[tokio::test]
async fn a_broadcast_of_zeros_arrives_over_zlib() -> Result<(), Box<dyn Error>> {
    let mut config = MeshConfig::default();
    config.link.compression = vec![Compression::Zlib];
    let sender = MeshSocket::builder().mesh_config(config).start().await?;
    let reader = MeshSocket::builder().start().await?;
    sender.connect(reader.address().ok_or("it listens")?).await?;
    sender.send_bytes(vec![0; 500_000]).await?;
    let received = timeout(Duration::from_secs(60), reader.recv()).await??;
    assert_eq!(received.bytes().map(|it| it.len()), Some(500_000));
    Ok(())
}
