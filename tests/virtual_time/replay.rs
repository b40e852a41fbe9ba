//! All layers work in a simulation, and a seed gives the same run in any process.

use std::cell::Cell;
use std::ops::ControlFlow::Continue;
use std::process::Command;
use std::time::UNIX_EPOCH;
use std::{env, fs, thread};

use futures_util::future::join_all;
use rs2p::Node;
use rs2p::base::NetworkKey;
use rs2p::base::net::{Tcp, WebSocket};
use rs2p::bytestag::DhtNode;
use rs2p::files::TemporaryNode;
use rs2p::mesh::{MeshBuilder, MeshSocket};
use rs2p::sim::{self, Host, Sim};
use tokio::time::sleep;

use super::SECOND;

#[test]
fn a_seed_gives_the_same_run_in_another_process() {
    let first = all_layers(1);
    if env::var_os("RS2P_TEST_REPLAY").is_some() {
        return println!("{first}");
    }
    let mut again = Command::new(env::current_exe().unwrap());
    again.args([thread::current().name().unwrap(), "--exact", "--nocapture"]);
    let again =
        String::from_utf8(again.env("RS2P_TEST_REPLAY", "1").output().unwrap().stdout).unwrap();
    assert!(again.contains(&first), "{first}\n{again}");
    assert!(!first.contains(&sim::run(2, temporary_nodes)));
}

#[test]
fn the_digest_covers_the_content_of_messages() {
    let digest = |job| sim::run(1, async |sim| send(sim, MeshSocket::builder, job).await);
    assert_eq!(digest("job1"), digest("job1"));
    assert_ne!(digest("job1"), digest("job2"));
}

#[test]
fn the_first_difference_between_two_runs_is_named() {
    let panic = std::panic::catch_unwind(|| {
        let job = Cell::new("job1");
        sim::check_repeatable(1, async |sim| {
            _ = send(sim, MeshSocket::builder, job.replace("job2")).await
        });
    });
    let text = panic.unwrap_err().downcast::<String>().unwrap();
    for job in ["job1", "job2"] {
        assert!(
            text.lines().any(|line| line.contains("[a at 1.000s]") && line.contains(job)),
            "{text}"
        );
    }
}

#[test]
fn traffic_over_websockets_repeats() {
    let builder = || MeshSocket::builder().transport(WebSocket::new(Tcp));
    sim::check_repeatable(1, async |sim| _ = send(sim, builder, "job").await);
}

#[test]
fn spawned_tasks_under_drawn_faults_repeat() {
    sim::check_repeatable(1, async |sim| {
        let service = async |_| {
            tokio::spawn(async {
                let node =
                    MeshSocket::builder().listen("0.0.0.0:1").seeds(["a:1"]).start().await.unwrap();
                loop {
                    sleep(SECOND / 2).await;
                    _ = node.send(["alive".into()]).await;
                }
            });
        };
        sim.chaos(["a", "b"], service).duration(4 * SECOND).recovery(SECOND).check(async {}).await;
    });
}

/// Returns the digest.
async fn send(sim: Sim, builder: fn() -> MeshBuilder, job: &str) -> u64 {
    let reader = builder().start().await.unwrap();
    let node = sim.host("a").run(builder().seeds(reader.address()).start()).await.unwrap();
    sleep(SECOND).await;
    node.send([job.into()]).await.unwrap();
    reader.recv().await.unwrap();
    sim.digest()
}

mod long {
    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn each_seed_gives_the_same_run_again() {
        for seed in 1..=20 {
            assert_eq!(super::all_layers(seed), super::all_layers(seed), "seed {seed}");
        }
    }
}

fn all_layers(seed: u64) -> String {
    [sim::run(seed, shared_nodes), sim::run(seed, kademlia), sim::run(seed, temporary_nodes)]
        .join(" ")
}

async fn shared_nodes(sim: Sim) -> String {
    let (hosts, key) = (["a", "b", "c"].map(|it| sim.host(it)), NetworkKey::generate().unwrap());
    let start = async |host: &Host| {
        let node = Node::builder().sync(Default::default()).chord(Default::default());
        let node = node.files(Default::default()).key(key.clone()).store(host.path("store"));
        let seed = (host.ip() != hosts[0].ip()).then_some("a:1");
        host.run(node.listen("[::]:1").seeds(seed).start()).await.unwrap()
    };
    let mut nodes = join_all(hosts.iter().map(start)).await;
    hosts[0].run(nodes[0].chord().unwrap().init()).await.unwrap();
    sleep(10 * SECOND).await;
    let writers = (0..12).map(|number| {
        let (node, key) = (nodes[number % 3].clone(), number.to_string());
        hosts[number % 3].spawn(async move {
            node.sync().unwrap().set(&key, 1).await.unwrap();
            node.chord().unwrap().set(&key, 2).await.unwrap();
            node.chord().unwrap().lock("job", 10 * SECOND).await.unwrap().token()
        })
    });
    let tokens = Vec::from_iter(join_all(writers).await.into_iter().map(Result::unwrap));
    sim.partition([&hosts[0]]);
    hosts[1].crash();
    nodes[1] = start(&hosts[1]).await;
    sleep(20 * SECOND).await;
    sim.heal();
    sleep(40 * SECOND).await;
    assert_eq!(nodes[1].sync().unwrap().len(), Ok(12));
    assert_eq!(nodes[1].chord().unwrap().get("7").await.unwrap(), Some(2.into()));
    let content = write_letter(&hosts[0]);
    let link = nodes[0].files().unwrap().share(hosts[0].path("letter"), |_| {}).await.unwrap().link;
    nodes[1].files().unwrap().fetch(&link, hosts[1].path("copy"), |_| {}).await.unwrap();
    assert!(fs::read(hosts[1].path("copy")).unwrap() == content);
    nodes[2].close().await.unwrap();
    format!("{} {tokens:?} {}", nodes[1].id(), sim.digest())
}

async fn kademlia(sim: Sim) -> String {
    let hosts = ["a", "b", "c"].map(|it| sim.host(it));
    let start = async |host: &Host| {
        let node = DhtNode::builder()
            .listen("0.0.0.0:1".parse().unwrap())
            .seeds(["a:1"])
            .store(host.path("store"));
        host.run(node.start()).await.unwrap()
    };
    let nodes = join_all(hosts.iter().map(start)).await;
    sleep(20 * SECOND).await;
    sim.partition([&hosts[2]]);
    let content = write_letter(&hosts[0]);
    let link = nodes[0].share(hosts[0].path("letter"), |_| Continue(())).await.unwrap().magnet;
    sleep(20 * SECOND).await;
    hosts[2].crash();
    sim.heal();
    sim.set_loss(0.02);
    let restarted = start(&hosts[2]).await;
    assert_eq!(restarted.id(), nodes[2].id());
    restarted.joined().await.unwrap();
    let fetched = restarted.fetch(&link, hosts[2].path(""), |_| {}).await.unwrap();
    assert!(fs::read(fetched.path).unwrap() == content);
    restarted.close().await.unwrap();
    format!("{} {}", restarted.id(), sim.digest())
}

async fn temporary_nodes(sim: Sim) -> String {
    let (a, b) = (sim.host("a"), sim.host("b"));
    // A link depends on the modification time, so this file has to be the same in each run.
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../LICENSE-MIT");
    let node = a.run(TemporaryNode::builder().start()).await.unwrap();
    let link = node.share(path, |_| {}).await.unwrap().link;
    b.run(TemporaryNode::builder().fetch(&link, b.path("copy"), |_| {})).await.unwrap();
    assert!(fs::read(b.path("copy")).unwrap() == fs::read(path).unwrap());
    format!("{link} {}", sim.digest())
}

/// It is larger than the window of a stream.
fn write_letter(host: &Host) -> Vec<u8> {
    let (path, content) =
        (host.path("letter"), Vec::from_iter((0..80_000).flat_map(u32::to_le_bytes)));
    fs::write(&path, &content).unwrap();
    fs::File::options().write(true).open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
    content
}
