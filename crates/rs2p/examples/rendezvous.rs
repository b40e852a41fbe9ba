//! Finds the peers of a mesh by a topic, through signed records in a Kademlia DHT.
//!
//! Start `rs2p kad --listen 4447`, and run `cargo run --example rendezvous -- 127.0.0.1:4447 TOPIC`
//! in several terminals.

#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use rs2p_bytestag::{DhtNode, SignedRecord};
use rs2p_mesh::MeshSocket;

/// Lists a new mesh node under the topic, and connects it to those that are listed.
async fn meet(seed: SocketAddr, topic: &str) -> Result<(DhtNode, MeshSocket), Box<dyn Error>> {
    let dht = DhtNode::builder().seeds([seed]).start().await?;
    dht.joined().await?;
    // Anyone can list any address, so a real mesh needs a network key.
    let mesh = MeshSocket::builder().subnet(topic).start().await?;
    let address = mesh.address().ok_or("the mesh does not listen")?;

    // Writing first lets two nodes that start together find each other.
    let key = SignedRecord::key_of(topic);
    dht.set_record(key, address.to_string(), Duration::from_secs(600)).await?;
    for record in dht.records(key, None).await?.records {
        let peer = String::from_utf8_lossy(record.value()).parse::<SocketAddr>();
        if let Ok(peer) = peer
            && record.author() != dht.author()
        {
            mesh.add_seed(peer)?;
        }
    }
    // The DHT node renews the record for as long as it is kept.
    Ok((dht, mesh))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [seed, topic] = &words[..] else { return Err("usage: ADDRESS:PORT TOPIC".into()) };
    let (_dht, mesh) = meet(seed.parse()?, topic).await?;
    mesh.joined(1).await?;
    println!("peers: {}", mesh.peers()?.len());
    mesh.stopped().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nodes_that_only_know_a_topic_connect() {
        let seed = DhtNode::builder().start().await.unwrap();
        let (_first, one) = meet(seed.address(), "chess").await.unwrap();
        let (_second, other) = meet(seed.address(), "chess").await.unwrap();
        tokio::time::timeout(Duration::from_secs(60), other.joined(1)).await.unwrap().unwrap();
        assert_eq!(other.peers().unwrap()[0].id, one.id());
    }
}
