//! What the clock, the network and a crash do to sockets.

use std::future::pending;

use futures_util::FutureExt as _;
use rs2p::base::net::{Memory, StopCause};
use rs2p::bytestag::DhtNode;
use rs2p::chord::{ChordSocket, Partition, Retry};
use rs2p::mesh::MeshSocket;
use rs2p::sim;
use rs2p::sync::SyncSocket;
use tokio::time::{sleep, timeout};

use super::SECOND;

#[tokio::test(start_paused = true)]
async fn expiries_rings_and_leases_follow_a_paused_clock_without_a_simulation() {
    let memory = Memory::new();
    let node = SyncSocket::builder().transport(memory.clone()).start().await.unwrap();
    node.set("key", 1).expire_after(30 * SECOND).await.unwrap();
    let ring =
        || ChordSocket::builder().partition(Partition::Consistency).transport(memory.clone());
    let one = ring().start().await.unwrap();
    sleep(600 * SECOND).await;
    assert_eq!(node.get("key"), Ok(None));
    let two = ring().seeds(one.address()).start().await.unwrap();
    let guard = timeout(30 * SECOND, two.lock("job", 10 * SECOND)).await.unwrap().unwrap();
    assert!(timeout(60 * SECOND, guard.lost()).await.is_err());
}

#[test]
fn a_cut_stalls_one_direction_until_it_heals() {
    sim::run(1, async |sim| {
        let (a, b) = (sim.host("a"), sim.host("b"));
        sim.set_latency(SECOND / 4..=SECOND / 4);
        let one = a.run(MeshSocket::builder().transport(Memory::new()).start()).await.unwrap();
        let two = b.run(MeshSocket::builder().seeds(one.address()).start()).await.unwrap();
        sleep(10 * SECOND).await;
        sim.cut(&a, &b);
        one.send(["there".into()]).await.unwrap();
        two.send(["back".into()]).await.unwrap();
        one.recv().await.unwrap();
        assert_eq!(sim.elapsed(), 10 * SECOND + SECOND / 4);
        assert!(timeout(3 * SECOND, two.recv()).await.is_err());
        sim.heal();
        timeout(SECOND, two.recv()).await.unwrap().unwrap();
    });
}

#[test]
fn a_power_cut_loses_what_has_not_left_the_host() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let one = a.run(MeshSocket::builder().start()).await.unwrap();
        let two = MeshSocket::builder().seeds(one.address()).start().await.unwrap();
        sleep(SECOND).await;
        sim.partition([&a]);
        one.send(["lost".into()]).await.unwrap();
        sleep(SECOND).await;
        a.crash();
        sim.heal();
        assert!(timeout(3 * SECOND, two.recv()).await.is_err());
        assert!(two.peers().unwrap().is_empty());
    });
}

#[test]
fn a_peer_notices_a_power_cut_only_when_it_sends() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let one = a.run(MeshSocket::builder().start()).await.unwrap();
        let two = MeshSocket::builder().start().await.unwrap();
        one.connect(two.address().unwrap()).await.unwrap();
        sleep(5 * SECOND).await;
        sim.partition([&a]);
        a.crash();
        sim.heal();
        sleep(SECOND / 2).await;
        assert_eq!(two.peers().unwrap().len(), 1);
        two.send(["anyone?".into()]).await.unwrap();
        sleep(SECOND / 2).await;
        assert!(two.peers().unwrap().is_empty());
    });
}

#[test]
fn the_port_of_a_crashed_host_hides_no_open_one() {
    sim::run(1, async |sim| {
        let (a, b) = (sim.host("a"), sim.host("b"));
        let start = || MeshSocket::builder().listen("0.0.0.0:1").start();
        let _crashed = a.run(start()).await.unwrap();
        a.crash();
        let _open = b.run(start()).await.unwrap();
        MeshSocket::builder().start().await.unwrap().connect("127.0.0.1:1").await.unwrap();
    });
}

#[test]
fn dials_and_listeners_fail_as_in_a_real_network() {
    sim::run(1, async |sim| {
        let (a, node) =
            (sim.host("a"), MeshSocket::builder().listen("0.0.0.0:1").start().await.unwrap());
        let dial = async |to: &str| node.connect(to).await.unwrap_err().to_string();
        assert!(dial("a:1").await.contains("refused"));
        assert!(dial("b:1").await.contains("no simulated host"));
        sim.partition([&a]);
        assert!(dial("a:2").await.contains("timed out"));
        let listen = async |on: &str| {
            MeshSocket::builder().listen(on).start().await.unwrap_err().to_string()
        };
        assert!(listen("test:1").await.contains("in use"));
        assert!(listen("a:1").await.contains("this simulated host has only"));
    });
}

#[test]
fn datagrams_are_lost_to_partitions_and_by_chance() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let one = a.run(DhtNode::builder().start()).await.unwrap();
        let two = DhtNode::builder().start().await.unwrap();
        sim.partition([&a]);
        two.ping(one.address()).await.unwrap_err();
        sim.heal();
        two.ping(one.address()).await.unwrap();
        sim.set_loss(1.0);
        two.ping(one.address()).await.unwrap_err();
    });
}

#[test]
fn a_crash_keeps_only_what_was_durable_and_frees_port_and_store() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let start = || a.run(SyncSocket::builder().listen("a:1").store(a.path("store")).start());
        let before = start().await.unwrap();
        before.set("saved", 1).await.unwrap();
        assert!(before.set("unsaved", 2).now_or_never().is_none());
        assert_eq!(before.len(), Ok(2));
        a.crash();
        let after = start().await.unwrap();
        assert_eq!(before.mesh().stopped().await, StopCause::Crashed);
        assert_eq!((after.id(), after.keys().unwrap()), (before.id(), vec!["saved".into()]));
    });
}

#[test]
fn a_host_restarts_after_a_crash_at_any_step_of_its_start() {
    let folder = sim::run(1, async |sim| {
        let a = sim.host("a");
        let builder = || ChordSocket::builder().listen("a:1").store(a.path("store"));
        for steps in 0..6 {
            let _unfinished = a.spawn(builder().start());
            for _ in 0..steps {
                tokio::task::yield_now().await;
            }
            a.crash();
            a.run(builder().start()).await.unwrap().close().await.unwrap();
        }
        a.path("")
    });
    assert!(!folder.exists());
}

#[test]
fn a_crash_ends_tasks_without_releasing_their_locks() {
    sim::run(1, async |sim| {
        let (a, member) = (sim.host("a"), ChordSocket::builder().start().await.unwrap());
        let client = ChordSocket::builder().joins(false).seeds(member.address());
        let task = a.spawn(async {
            let _guard = client.start().await.unwrap().lock("job", 60 * SECOND).await.unwrap();
            pending::<()>().await;
        });
        sleep(10 * SECOND).await;
        a.crash();
        assert!(task.await.unwrap_err().is_cancelled());
        sleep(SECOND).await;
        assert!(member.mesh().peers().unwrap().is_empty());
        member.lock("job", 60 * SECOND).await.unwrap();
        assert!(sim.elapsed() >= 60 * SECOND);
    });
}

#[test]
fn increments_that_time_out_in_their_queue_have_not_counted() {
    sim::run(1, async |sim| {
        let ring = || ChordSocket::builder().partition(Partition::Consistency);
        let one = sim.host("a").run(ring().start()).await.unwrap();
        let _two = sim.host("b").run(ring().seeds(one.address()).start()).await.unwrap();
        sleep(10 * SECOND).await;
        sim.set_latency(SECOND / 10..=SECOND / 10);
        let mut calls = tokio::task::JoinSet::new();
        for node in vec![one.clone(); 100] {
            // Negative amounts share no request, and so have to wait.
            calls.spawn(async move { node.increment("key", -1).await });
        }
        let errors = Vec::from_iter(calls.join_all().await.into_iter().filter_map(Result::err));
        let safe = errors.iter().filter(|it| it.retry() == Retry::Safe).count();
        assert!(safe >= 40 && errors.len() <= safe + 1, "{errors:?}");
        let sum = -one.increment("key", 0).await.unwrap().value as usize;
        assert!((100 - errors.len()..=100 - safe).contains(&sum), "{sum}");
    });
}
