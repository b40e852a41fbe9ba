//! What a host's pause, clock and disk do to its nodes, and which nodes are the host's.

use std::future::pending;

use rs2p::base::net::StopCause;
use rs2p::chord::ChordSocket;
use rs2p::mesh::MeshSocket;
use rs2p::sim::{self, Disk};
use rs2p::sync::SyncSocket;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::SECOND;

#[test]
fn a_node_of_a_spawned_task_is_cut_off_and_ended_with_its_host() {
    sim::run(1, async |sim| {
        let (a, reader) = (sim.host("a"), MeshSocket::builder().start().await.unwrap());
        let start = MeshSocket::builder().seeds(reader.address()).start();
        let node = a.run(async { tokio::spawn(start).await }).await.unwrap().unwrap();
        node.ready().await.unwrap();
        sim.partition([&a]);
        node.send(["hello".into()]).await.unwrap();
        assert!(timeout(3 * SECOND, reader.recv()).await.is_err());
        sim.heal();
        timeout(SECOND, reader.recv()).await.unwrap().unwrap();
        a.crash();
        assert_eq!(node.stopped().await, StopCause::Crashed);
    });
}

#[test]
fn the_tasks_of_a_handler_and_its_filter_end_with_the_host_of_their_node() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let node = a.run(MeshSocket::builder().start()).await.unwrap();
        let (sender, mut tasks) = mpsc::unbounded_channel();
        let spawn = move || sender.send(tokio::spawn(pending::<()>())).is_ok();
        let filter = spawn.clone();
        let handler = move |_, _| {
            spawn();
            async {}
        };
        node.on_message(move |_| filter(), handler).unwrap();
        let peer = MeshSocket::builder().seeds(node.address()).start().await.unwrap();
        peer.ready().await.unwrap();
        peer.send(["hello".into()]).await.unwrap();
        let tasks = [tasks.recv().await.unwrap(), tasks.recv().await.unwrap()];
        a.crash();
        for task in tasks {
            assert!(timeout(SECOND, task).await.unwrap().unwrap_err().is_cancelled());
        }
    });
}

#[test]
fn a_paused_leader_writes_after_its_lease_with_a_lower_token() {
    sim::run(1, async |sim| {
        let (a, member) = (sim.host("a"), ChordSocket::builder().start().await.unwrap());
        let client = ChordSocket::builder().joins(false).seeds(member.address());
        let (storage, mut writes) = mpsc::unbounded_channel();
        a.spawn(async move {
            let guard = client.start().await.unwrap().lock("job", 10 * SECOND).await.unwrap();
            while guard.is_held() {
                sleep(SECOND).await;
                storage.send(guard.token()).unwrap();
            }
        });
        writes.recv().await.unwrap();
        a.pause();
        let successor = member.lock("job", 10 * SECOND).await.unwrap();
        assert!(writes.is_empty());
        a.resume();
        assert!(writes.recv().await.unwrap() < successor.token());
        assert_eq!(writes.recv().await, None);
    });
}

#[test]
fn a_node_follows_a_clock_forward_at_once_and_backward_after_a_restart() {
    sim::run(1, async |sim| {
        let a = sim.host("a");
        let node = a.run(MeshSocket::builder().start()).await.unwrap();
        let (right, shown) = (node.node().now(), a.clock()());
        a.set_clock_ahead(60 * SECOND);
        assert_eq!((node.node().now(), a.clock()()), (right + 60 * SECOND, shown + 60 * SECOND));
        a.set_clock_behind(60 * SECOND);
        sleep(SECOND).await;
        assert_eq!((node.node().now(), a.clock()()), (right + 61 * SECOND, shown - 59 * SECOND));
        a.crash();
        let node = a.run(MeshSocket::builder().start()).await.unwrap();
        assert_eq!(node.node().now() + 59 * SECOND, right);
    });
}

#[test]
fn a_bad_disk_fails_writes_until_it_works_again() {
    for disk in [Disk::Full, Disk::Failing] {
        sim::run(1, async |sim| {
            let a = sim.host("a");
            let start = || a.run(SyncSocket::builder().store(a.path("store")).start());
            let node = start().await.unwrap();
            a.set_disk(disk);
            node.set("saved", 1).await.unwrap_err();
            a.set_disk(Disk::Working);
            sleep(60 * SECOND).await;
            node.set("saved", 2).await.unwrap();
            a.set_disk(disk);
            node.set("lost", 3).await.unwrap_err();
            a.crash();
            a.set_disk(Disk::Working);
            let node = start().await.unwrap();
            assert_eq!((node.get("saved"), node.get("lost")), (Ok(Some(2.into())), Ok(None)));
        });
    }
}
