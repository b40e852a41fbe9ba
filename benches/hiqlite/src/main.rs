//! Compares overwrites through the libraries of a consistent ring and of hiqlite: `cargo xtask bench --peers hiqlite`.
//!
//! Each has three members in this process, and syncs a majority of their disks before it replies.

use std::error::Error;
use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use hiqlite::{Client, LogSync, Node, NodeConfig};
use nix::time::ClockId;
use rs2p_chord::{ChordSocket, NetworkKey, Partition};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

#[derive(Clone)]
enum Member {
    Ring(ChordSocket),
    Hiqlite(Client),
}

#[tokio::main]
async fn main() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let clusters = [
        timeout(DEADLINE, start_ring(directory.path())).await??,
        timeout(DEADLINE, start_hiqlite(directory.path())).await??,
    ];
    for members in &clusters {
        write(members, 48, KEYS, 0).await?;
    }
    println!("| clients | CPU time | hiqlite | / hiqlite | per second | / hiqlite |");
    println!("| ---: | ---: | ---: | ---: | ---: | ---: |");
    for (clients, count) in [(1, 1_500), (48, 9_600)] {
        let mut costs = [Vec::new(), Vec::new()];
        for round in 0..ROUNDS {
            for (members, costs) in clusters.iter().zip(&mut costs) {
                costs.push(write(members, clients, count, clients + round).await?);
            }
        }
        let [(cpu, rate), (their_cpu, their_rate)] = costs.map(|mut costs| {
            costs.sort_by(|one, other| one.0.total_cmp(&other.0));
            costs[ROUNDS / 2]
        });
        let (cheaper, faster) = (cpu / their_cpu, rate / their_rate);
        println!(
            "| {clients} | {cpu:.0} µs | {their_cpu:.0} µs | {cheaper:.2} | {rate:.0} | {faster:.2} |"
        );
    }
    Ok(())
}

/// Returns the CPU time of a write in microseconds, and the writes per second. Each `version` has other values.
async fn write(
    members: &[Member],
    clients: usize,
    count: usize,
    version: usize,
) -> Result<(f64, f64)> {
    let cpu_time = || ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map(Duration::from);
    let (used, start, mut tasks) = (cpu_time()?, Instant::now(), JoinSet::new());
    for client in 0..clients {
        let members = members.to_vec();
        tasks.spawn(async move {
            // A single client would otherwise always, or never, be at hiqlite's leader.
            for index in (client..count).step_by(clients) {
                let key = format!("key/{:08}", index * JUMP % KEYS);
                let set = members[index % MEMBERS].set(key, format!("{version:50}{index:50}"));
                timeout(DEADLINE, set).await??;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect::<Result<()>>()?;
    let rate = count as f64 / start.elapsed().as_secs_f64();
    // Work that continues after the last reply counts as well.
    sleep(Duration::from_secs(1)).await;
    Ok(((cpu_time()? - used).as_secs_f64() * 1e6 / count as f64, rate))
}

impl Member {
    async fn set(&self, key: String, value: String) -> Result<()> {
        const UPSERT: &str = "INSERT INTO kv VALUES ($1, $2) ON CONFLICT DO UPDATE SET value = $2";
        match self {
            Self::Ring(ring) => _ = ring.set(key, value).await?,
            Self::Hiqlite(it) => _ = it.execute(UPSERT, vec![key.into(), value.into()]).await?,
        }
        Ok(())
    }
}

async fn start_ring(directory: &Path) -> Result<Vec<Member>> {
    let (key, mut members) = (NetworkKey::generate()?.with_signatures(false), Vec::new());
    for number in 0..MEMBERS {
        let builder = ChordSocket::builder().partition(Partition::Consistency).key(key.clone());
        let builder = builder.seeds(members.first().and_then(ChordSocket::address));
        let store = directory.join(format!("ring-{number}"));
        let member = builder.creates(number == 0).store(store).start().await?;
        member.joined().await?;
        members.push(member);
    }
    for member in &members {
        while member.status()?.replicas.len() < MEMBERS {
            sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(members.into_iter().map(Member::Ring).collect())
}

async fn start_hiqlite(directory: &Path) -> Result<Vec<Member>> {
    let (mut nodes, mut reserved) = (Vec::new(), Vec::new());
    for id in 1..=MEMBERS as u64 {
        let (raft, api) = (TcpListener::bind((LOOPBACK, 0))?, TcpListener::bind((LOOPBACK, 0))?);
        let (addr_raft, addr_api) = (raft.local_addr()?.to_string(), api.local_addr()?.to_string());
        nodes.push(Node { id, addr_raft, addr_api });
        reserved.push((raft, api));
    }
    drop(reserved);
    let start = |node: &Node| {
        hiqlite::start_node(NodeConfig {
            node_id: node.id,
            nodes: nodes.clone(),
            listen_addr_api: LOOPBACK.into(),
            listen_addr_raft: LOOPBACK.into(),
            data_dir: format!("{}/hiqlite-{}", directory.display(), node.id).into(),
            wal_sync: LogSync::Immediate,
            secret_raft: "protects nothing at all".into(),
            secret_api: "protects nothing at all".into(),
            ..NodeConfig::default()
        })
    };
    let mut members = Vec::new();
    for member in JoinSet::from_iter(nodes.iter().map(start)).join_all().await {
        let member = member?;
        member.wait_until_healthy_db().await;
        while member.metrics_db().await?.membership_config.voter_ids().count() < MEMBERS {
            sleep(Duration::from_millis(100)).await;
        }
        members.push(member);
    }
    let table = "CREATE TABLE kv (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID";
    members[0].execute(table, Vec::new()).await?;
    Ok(members.into_iter().map(Member::Hiqlite).collect())
}

const MEMBERS: usize = 3;
const KEYS: usize = 30_000;
/// A prime, so that no key comes twice.
const JUMP: usize = 7_919;
const ROUNDS: usize = 3;
const LOOPBACK: &str = "127.0.0.1";
const DEADLINE: Duration = Duration::from_secs(120);
