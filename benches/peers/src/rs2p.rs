//! Nodes of rs2p with a network key, and otherwise default options.

use std::time::Duration;

use rs2p_mesh::{MeshSocket, NetworkKey, Value};
use rs2p_sync::{Replica, SyncSocket};
use tokio::time::{Instant, sleep};

use crate::{Broadcasts, Result, Writes};

/// Whether each message or key is a call of its own.
#[derive(Clone, Copy)]
pub(crate) enum Call {
    Each,
    Bulk,
}

pub(crate) async fn broadcast(load: Broadcasts, call: Call) -> Result<Duration> {
    let key = NetworkKey::generate()?.with_signatures(load.signed);
    let sender = MeshSocket::builder().key(key.clone()).start().await?;
    let receiver = MeshSocket::builder().key(key).start().await?;
    sender.connect(receiver.address().ok_or("the receiver does not listen")?).await?;

    let start = Instant::now();
    let receiving = tokio::spawn(async move {
        let mut left = load.count as usize;
        while left > 0 {
            left -= receiver.recv_many(64).await.ok()?.len();
        }
        Some(start.elapsed())
    });
    let messages = (0..load.count).map(|number| [Value::Binary(load.payload(number))]);
    match call {
        Call::Each => {
            for message in messages {
                sender.send(message).await?;
            }
        }
        Call::Bulk => drop(sender.send_many(messages).await?),
    }
    Ok(receiving.await?.ok_or("the receiver has stopped")?)
}

pub(crate) async fn converge(load: Writes, signed: bool, call: Call) -> Result<Duration> {
    let key = NetworkKey::generate()?.with_signatures(signed);
    let writer = SyncSocket::builder().key(key.clone()).start().await?;
    let mut readers = Vec::new();
    for _ in 1..load.nodes {
        let reader = SyncSocket::builder().key(key.clone()).start().await?;
        reader.connect(writer.address().ok_or("the writer does not listen")?).await?;
        readers.push(reader);
    }
    sleep(Writes::SETTLE).await;

    let start = Instant::now();
    match call {
        Call::Each => {
            for (key, value) in load.entries() {
                writer.set(key, value).await?;
            }
        }
        Call::Bulk => writer.update(load.entries()).await?,
    }
    for reader in &readers {
        reader.wait_for(|replica: &Replica| (replica.len() == load.keys).then_some(())).await?;
    }
    Ok(start.elapsed())
}
