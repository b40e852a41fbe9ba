//! Nodes of rs2p with default options. All have a network key, except for those with presence.

use std::net::SocketAddr;
use std::time::Duration;

use rs2p_mesh::{ErrorKind, Handle, MeshSocket, NetworkKey, Presence, Value};
use rs2p_sync::{Replica, SyncSocket};
use tokio::time::{Instant, sleep};

use crate::presence::{METADATA, Member};
use crate::senders::Harness;
use crate::{Broadcasts, NODES, Result, Writes};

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

pub(crate) async fn network(harness: &mut Harness) -> Result<()> {
    let key = NetworkKey::generate()?.with_signatures(harness.signed);
    let mut seed: Option<SocketAddr> = None;
    for _ in 0..NODES {
        let node =
            MeshSocket::builder().key(key.clone()).seeds(Vec::from_iter(seed)).start().await?;
        node.ready().await?;
        seed = seed.or(node.address());

        let (sender, (mut payloads, deliveries)) = (node.clone(), harness.add_node());
        tokio::spawn(async move {
            while let Some(payload) = payloads.recv().await {
                if let Err(error) = sender.send_bytes(payload).await {
                    eprintln!("rs2p has not sent a broadcast: {error}");
                }
            }
        });
        tokio::spawn(async move {
            loop {
                match node.recv().await {
                    Ok(message) => message.bytes().iter().for_each(|it| deliveries.count(it)),
                    Err(error) if error.kind() == ErrorKind::Stopped => return,
                    Err(error) => eprintln!("rs2p: {error}"),
                }
            }
        });
    }
    Ok(())
}

impl Member for Handle<Presence<String>> {
    async fn start(seed: Option<SocketAddr>) -> Result<(Self, SocketAddr)> {
        let presence = Presence::new(&METADATA.to_owned())?;
        let node = MeshSocket::builder().seeds(Vec::from_iter(seed)).host(presence).await?;
        let address = node.mesh().address().ok_or("a node does not listen")?;
        Ok((node, address))
    }

    async fn count(&self) -> Result<usize> {
        Ok(self.members()?.len())
    }
}
