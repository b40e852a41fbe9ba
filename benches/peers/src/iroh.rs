//! Nodes of iroh-gossip over QUIC on loopback, without relays, discovery or port mapping.
//!
//! iroh-gossip does not sign, so the application appends its key and its signature.

use futures_util::StreamExt as _;
use iroh::address_lookup::memory::MemoryLookup;
use iroh::endpoint::presets;
use iroh::protocol::Router;
use iroh::{Endpoint, EndpointAddr, PublicKey, RelayMode, SecretKey, Signature};
use iroh_gossip::api::Event;
use iroh_gossip::{ALPN, Gossip, TopicId};

use crate::senders::Harness;
use crate::{NODES, Result};

pub(crate) async fn network(harness: &mut Harness) -> Result<()> {
    let (addresses, signed, mut seed) = (MemoryLookup::new(), harness.signed, None);
    for _ in 0..NODES {
        let endpoint = bind(&addresses).await?;
        let gossip = Gossip::builder().max_message_size(64 << 10).spawn(endpoint.clone());
        let router = Router::builder(endpoint).accept(ALPN, gossip.clone()).spawn();
        let topic = gossip.subscribe(TopicId::from_bytes([1; 32]), Vec::from_iter(seed)).await?;
        let (sender, mut receiver) = topic.split();
        match seed {
            Some(_) => receiver.joined().await?,
            None => seed = Some(router.endpoint().id()),
        }

        let (mut payloads, deliveries) = harness.add_node();
        // The task owns the router, which keeps the node running.
        tokio::spawn(async move {
            while let Some(mut payload) = payloads.recv().await {
                if signed {
                    sign(router.endpoint().secret_key(), &mut payload);
                }
                if let Err(error) = sender.broadcast(payload.into()).await {
                    eprintln!("iroh-gossip has not sent a broadcast: {error}");
                }
            }
        });
        tokio::spawn(async move {
            while let Some(Ok(event)) = receiver.next().await {
                if let Event::Received(message) = event
                    && (!signed || verify(&message.content).is_some())
                {
                    deliveries.count(&message.content);
                }
            }
        });
    }
    Ok(())
}

async fn bind(addresses: &MemoryLookup) -> Result<Endpoint> {
    let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled);
    let builder = builder.clear_ip_transports().bind_addr("127.0.0.1:0")?;
    let endpoint = builder.address_lookup(addresses.clone()).bind().await?;
    for socket in endpoint.bound_sockets() {
        addresses.add_endpoint_info(EndpointAddr::new(endpoint.id()).with_ip_addr(socket));
    }
    Ok(endpoint)
}

fn sign(key: &SecretKey, payload: &mut Vec<u8>) {
    let signature = key.sign(payload);
    payload.extend(key.public().as_bytes());
    payload.extend(signature.to_bytes());
}

fn verify(message: &[u8]) -> Option<()> {
    let (rest, signature) = message.split_last_chunk()?;
    let (payload, key) = rest.split_last_chunk()?;
    PublicKey::from_bytes(key).ok()?.verify(payload, &Signature::from_bytes(signature)).ok()
}
