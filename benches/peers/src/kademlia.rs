//! Lookups, publication and upkeep beside libp2p-kad.
//!
//! Both libraries replicate every hour. Here they do it every [`ROUND`], and all else is default.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::select_all;
use libp2p::kad::store::MemoryStore;
use libp2p::kad::{self, Behaviour, Event, Mode, QueryId, QueryResult, Quorum, Record};
use libp2p::swarm::SwarmEvent;
use libp2p::{Swarm, SwarmBuilder, noise, tcp, yamux};
use rs2p_bytestag::{DhtConfig, DhtNode, ValueId};
use tokio::time::{Instant, sleep, timeout};

use crate::{Result, meter, run};

const NODES: usize = 20;
const COUNT: usize = 100;
const ROUND: Duration = Duration::from_secs(30);
/// libp2p-kad leaves out a value in the round after its arrival, so one round would show nothing.
const ROUNDS: u32 = 4;
/// Nodes that started together would all replicate at once, and none would spare another the work.
const BETWEEN_STARTS: Duration = Duration::from_millis(ROUND.as_millis() as u64 / NODES as u64);

/// Nodes that all know each other.
trait Network: Sized {
    async fn start() -> Result<Self>;
    /// Returns the number of nodes found.
    async fn find(&mut self, node: usize, key: Vec<u8>) -> Result<usize>;
    /// Stores a value of the first node on all others.
    async fn put(&mut self, value: Vec<u8>) -> Result<()>;
    async fn idle(&mut self, time: Duration);
}

pub(crate) fn compare() -> Result<()> {
    println!("\n{NODES} Kademlia nodes, and {COUNT} values of 1 kB:\n");
    println!("| library | lookup, median | its traffic | publication | round of replication |");
    println!("| --- | ---: | ---: | ---: | ---: |");
    run(measure::<Libp2p>("libp2p-kad"))?;
    run(measure::<Vec<DhtNode>>("rs2p"))
}

async fn measure<N: Network>(name: &str) -> Result<()> {
    let mut network = N::start().await?;
    network.idle(Duration::from_secs(2)).await;
    let (start, mut times) = (meter::loopback_bytes()?, Vec::new());
    for number in 0..COUNT {
        let begun = Instant::now();
        if network.find(number % NODES, noise(32)).await? < NODES - 1 {
            return Err(format!("a lookup of {name} has missed a node").into());
        }
        times.push(begun.elapsed());
    }
    let found = meter::loopback_bytes()?;
    for _ in 0..COUNT {
        network.put(noise(1_000)).await?;
    }
    let published = meter::loopback_bytes()?;
    network.idle(ROUND * ROUNDS).await;
    times.sort_unstable();
    println!(
        "| {name} | {:.1} ms | {} kB | {:.1} MB | {:.1} MB |",
        times[COUNT / 2].as_secs_f64() * 1e3,
        (found - start) / COUNT as u64 / 1_000,
        (published - found) as f64 / 1e6,
        (meter::loopback_bytes()? - published) as f64 / 1e6 / f64::from(ROUNDS),
    );
    Ok(())
}

fn noise(bytes: usize) -> Vec<u8> {
    let hasher = RandomState::new();
    (0..bytes).map(|at| hasher.hash_one(at) as u8).collect()
}

impl Network for Vec<DhtNode> {
    async fn start() -> Result<Self> {
        let mut nodes = Self::new();
        for _ in 0..NODES {
            sleep(BETWEEN_STARTS).await;
            let config = DhtConfig { replicate: ROUND, ..DhtConfig::default() };
            let node = DhtNode::builder().config(config).start().await?;
            if !nodes.is_empty() {
                node.join(nodes.iter().map(DhtNode::address)).await?;
            }
            nodes.push(node);
        }
        Ok(nodes)
    }

    async fn find(&mut self, node: usize, key: Vec<u8>) -> Result<usize> {
        Ok(self[node].find(ValueId::of(&key).key).await?.nodes.len())
    }

    async fn put(&mut self, value: Vec<u8>) -> Result<()> {
        let (_, copies) = self[0].put(value).await?;
        if copies.stored == NODES - 1 { Ok(()) } else { Err(format!("{copies:?}").into()) }
    }

    async fn idle(&mut self, time: Duration) {
        sleep(time).await;
    }
}

struct Libp2p(Vec<Swarm<Behaviour<MemoryStore>>>);

impl Libp2p {
    /// Runs all nodes until this query of this node ends.
    async fn result(&mut self, query: Option<(usize, QueryId)>) -> QueryResult {
        loop {
            let (event, node, _) = select_all(self.0.iter_mut().map(|it| it.next())).await;
            if let Some(SwarmEvent::Behaviour(Event::OutboundQueryProgressed {
                id, result, ..
            })) = event
                && query == Some((node, id))
            {
                return result;
            }
        }
    }
}

impl Network for Libp2p {
    async fn start() -> Result<Self> {
        let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
        for _ in 0..NODES {
            sleep(BETWEEN_STARTS).await;
            let mut config = kad::Config::new(kad::PROTOCOL_NAME);
            config.set_replication_interval(Some(ROUND));
            let mut node = SwarmBuilder::with_new_identity()
                .with_tokio()
                .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
                .with_behaviour(|key| {
                    let id = key.public().to_peer_id();
                    Behaviour::with_config(id, MemoryStore::new(id), config)
                })?
                .build();
            node.behaviour_mut().set_mode(Some(Mode::Server));
            node.listen_on("/ip4/127.0.0.1/tcp/0".parse()?)?;
            while node.listeners().next().is_none() {
                node.next().await;
            }
            addresses.extend(node.listeners().map(|it| (*node.local_peer_id(), it.clone())));
            nodes.push(node);
        }
        let mut network = Self(nodes);
        // One after the other, so that no two nodes dial each other at once.
        for node in 0..NODES {
            for (id, address) in &addresses {
                network.0[node].behaviour_mut().add_address(id, address.clone());
            }
            network.find(node, noise(32)).await?;
        }
        Ok(network)
    }

    async fn find(&mut self, node: usize, key: Vec<u8>) -> Result<usize> {
        let query = self.0[node].behaviour_mut().get_closest_peers(key);
        match self.result(Some((node, query))).await {
            QueryResult::GetClosestPeers(Ok(found)) => Ok(found.peers.len()),
            other => Err(format!("{other:?}").into()),
        }
    }

    async fn put(&mut self, value: Vec<u8>) -> Result<()> {
        let quorum = Quorum::N((NODES - 1).try_into()?);
        let query = self.0[0].behaviour_mut().put_record(Record::new(noise(20), value), quorum)?;
        match self.result(Some((0, query))).await {
            QueryResult::PutRecord(Ok(_)) => Ok(()),
            other => Err(format!("{other:?}").into()),
        }
    }

    async fn idle(&mut self, time: Duration) {
        let _ = timeout(time, self.result(None)).await;
    }
}
