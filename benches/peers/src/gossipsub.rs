//! Nodes of gossipsub over TCP, Noise and Yamux, with default options.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use futures_util::StreamExt as _;
use libp2p::gossipsub::{
    Behaviour, ConfigBuilder, Event, IdentTopic, MessageAuthenticity, ValidationMode,
};
use libp2p::identity::Keypair;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, Swarm, SwarmBuilder, noise, tcp, yamux};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::senders::Harness;
use crate::{Broadcasts, DEADLINE, NODES, Result};

/// Messages on their way. Gossipsub has no back-pressure, and refuses more than 5,000 in its queue.
const WINDOW: u32 = 1024;

pub(crate) async fn broadcast(load: Broadcasts) -> Result<Duration> {
    let topic = IdentTopic::new("benchmark");
    let (mut sender, mut receiver) = (node(load.signed, &topic)?, node(load.signed, &topic)?);
    let address = listen(&mut receiver).await?;
    let (progress, mut received) = watch::channel(0);
    tokio::spawn(count_messages(receiver, progress, load.count));
    sender.dial(address)?;
    let is_subscribed = |event| matches!(event, SwarmEvent::Behaviour(Event::Subscribed { .. }));
    while !is_subscribed(sender.select_next_some().await) {}

    let start = Instant::now();
    let mut sent = 0;
    while *received.borrow() < load.count {
        let end = load.count.min(*received.borrow() + WINDOW);
        for number in sent..end {
            sender.behaviour_mut().publish(topic.hash(), load.payload(number))?;
        }
        sent = end;
        tokio::select! {
            _ = sender.select_next_some() => {}
            changed = received.changed() => changed?,
        }
    }
    Ok(start.elapsed())
}

async fn count_messages(mut node: Swarm<Behaviour>, progress: watch::Sender<u32>, total: u32) {
    let mut count = 0;
    while let Some(event) = node.next().await {
        if let SwarmEvent::Behaviour(Event::Message { .. }) = event {
            count += 1;
            if count % (WINDOW / 4) == 0 || count == total {
                progress.send_replace(count);
            }
        }
    }
}

/// Gossipsub finds no peers by itself. Each node dials four random ones, as a node of rs2p does.
pub(crate) async fn network(harness: &mut Harness) -> Result<()> {
    let mut addresses = Vec::<Multiaddr>::new();
    for _ in 0..NODES {
        let (topic, order) = (IdentTopic::new("benchmark"), RandomState::new());
        let mut node = node(harness.signed, &topic)?;
        let address = listen(&mut node).await?;
        addresses.sort_by_key(|it| order.hash_one(it));
        for other in addresses.iter().take(4) {
            node.dial(other.clone())?;
        }
        addresses.push(address);

        let (mut payloads, deliveries) = harness.add_node();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    payload = payloads.recv() => {
                        let Some(payload) = payload else { return };
                        if let Err(error) = node.behaviour_mut().publish(topic.hash(), payload) {
                            eprintln!("gossipsub has not sent a broadcast: {error}");
                        }
                    }
                    event = node.select_next_some() => {
                        if let SwarmEvent::Behaviour(Event::Message { message, .. }) = event {
                            deliveries.count(&message.data);
                        }
                    }
                }
            }
        });
    }
    Ok(())
}

async fn listen(node: &mut Swarm<Behaviour>) -> Result<Multiaddr> {
    node.listen_on("/ip4/127.0.0.1/tcp/0".parse()?)?;
    match node.select_next_some().await {
        SwarmEvent::NewListenAddr { address, .. } => Ok(address),
        _ => Err("a node does not listen".into()),
    }
}

fn node(signed: bool, topic: &IdentTopic) -> Result<Swarm<Behaviour>> {
    let key = Keypair::generate_ed25519();
    let (authenticity, validation) = if signed {
        (MessageAuthenticity::Signed(key.clone()), ValidationMode::Strict)
    } else {
        (MessageAuthenticity::Author(key.public().to_peer_id()), ValidationMode::Permissive)
    };
    let config = ConfigBuilder::default().validation_mode(validation).build()?;
    let mut behaviour = Behaviour::new(authenticity, config)?;
    behaviour.subscribe(topic)?;
    let builder = SwarmBuilder::with_existing_identity(key).with_tokio();
    let builder =
        builder.with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?;
    let builder = builder.with_behaviour(|_| behaviour)?;
    Ok(builder.with_swarm_config(|it| it.with_idle_connection_timeout(DEADLINE)).build())
}
