//! What newcomers try first, with default options.
#![cfg(feature = "net")]

use std::time::Duration;

use rs2p_chord::cause::NotServing;
use rs2p_chord::{ChordBuilder, ChordSocket, Error, Partition, Value};
use rs2p_simnet::hosts::{self as sim, Host, Sim};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

async fn start(host: &Host, builder: ChordBuilder) -> ChordSocket {
    host.run(builder.start()).await.unwrap()
}

/// A node on a host of its own, which has created a ring.
async fn lone(sim: &Sim, name: &str) -> ChordSocket {
    let host = sim.host(name);
    let node = start(&host, ChordSocket::builder().store(host.path("store"))).await;
    node.ready().await.unwrap();
    node
}

/// A member with a store and a fixed address, whose seed is `a`.
async fn member(host: &Host) -> ChordSocket {
    let builder = ChordSocket::builder().listen("0.0.0.0:1").seeds(["a:1"]);
    start(host, builder.store(host.path("store"))).await
}

/// A ring of such members.
async fn ring<const N: usize>(hosts: &[Host; N]) -> [ChordSocket; N] {
    let mut nodes = Vec::new();
    for host in hosts {
        nodes.push(member(host).await);
    }
    assert!(nodes[0].init().await.unwrap());
    sleep(20 * SECOND).await;
    nodes.try_into().unwrap()
}

/// Raises a counter, and returns it.
async fn count(node: &ChordSocket) -> i64 {
    node.increment("count", 1).await.unwrap().value
}

async fn connect(from: &ChordSocket, to: &ChordSocket) -> Result<(), Error> {
    from.connect(to.address().unwrap()).await.map(drop)
}

/// Each node counts on from the others, and all are members.
async fn assert_one_ring(nodes: &[ChordSocket], mut counted: i64) {
    for node in nodes {
        counted += 1;
        assert_eq!(count(node).await, counted);
    }
    for node in nodes {
        timeout(30 * SECOND, node.joined()).await.unwrap().unwrap();
    }
}

#[test]
fn a_lone_node_answers_at_once_and_on_a_fixed_port_after_it_has_listened() {
    sim::run(1, async |sim| {
        let node = lone(&sim, "a").await;
        assert_eq!(count(&node).await, 1);
        assert!(sim.elapsed() < SECOND / 2);
        assert_eq!(node.status().unwrap().partition, Partition::Consistency);

        let node = start(&sim.host("b"), ChordSocket::builder().listen("127.0.0.1:1")).await;
        assert_eq!(count(&node).await, 1);
        assert!(sim.elapsed() >= 5 * SECOND);
    });
}

#[test]
fn a_node_that_other_machines_can_reach_waits_for_init_and_says_so() {
    sim::run(1, async |sim| {
        let node = start(&sim.host("a"), ChordSocket::builder().listen("0.0.0.0:1")).await;
        sleep(60 * SECOND).await;
        let error = node.get("key").await.unwrap_err().to_string();
        assert!(error.contains("ChordSocket::init"), "{error}");
        assert!(node.init().await.unwrap());
        assert_eq!(count(&node).await, 1);
    });
}

#[test]
fn an_empty_ring_gives_way_whichever_node_connects_and_whichever_has_written() {
    for (seed, writer) in (0..12).zip([None, Some(0), Some(1)].into_iter().cycle()) {
        sim::run(seed, async |sim| {
            sim.set_latency(SECOND / 1_000..=SECOND / 10);
            let nodes = [lone(&sim, "a").await, lone(&sim, "b").await];
            if let Some(writer) = writer {
                assert_eq!(count(&nodes[writer]).await, 1);
            }
            connect(&nodes[0], &nodes[1]).await.unwrap();
            assert_one_ring(&nodes, writer.is_some().into()).await;
        });
    }
}

#[test]
fn empty_nodes_that_connect_at_the_same_time_form_one_ring() {
    let (star, chain, circle) = ([1, 0, 0], [1, 2, 1], [1, 2, 0]);
    for (seed, [a, b, c]) in (0..30).zip([star, chain, circle].into_iter().cycle()) {
        sim::run(seed, async |sim| {
            sim.set_latency(SECOND / 1_000..=SECOND / 10);
            let nodes = [lone(&sim, "a").await, lone(&sim, "b").await, lone(&sim, "c").await];
            tokio::try_join!(
                connect(&nodes[0], &nodes[a]),
                connect(&nodes[1], &nodes[b]),
                connect(&nodes[2], &nodes[c])
            )
            .unwrap();
            assert_one_ring(&nodes, 0).await;
        });
    }
}

#[test]
fn a_ring_that_was_given_up_does_not_return_with_a_restart() {
    sim::run(1, async |sim| {
        let (a, b) = (sim.host("a"), sim.host("b"));
        let builder = || ChordSocket::builder().store(b.path("store"));
        let (first, second) = (start(&a, ChordSocket::builder()).await, start(&b, builder()).await);
        assert_eq!(count(&first).await, 1);
        second.save().await.unwrap();
        connect(&second, &first).await.unwrap();
        second.save().await.unwrap();
        b.crash();
        assert_one_ring(&[start(&b, builder()).await, first], 1).await;
    });
}

#[test]
fn a_connection_between_two_rings_with_data_fails_and_changes_neither() {
    sim::run(1, async |sim| {
        let (a, b) = (lone(&sim, "a").await, lone(&sim, "b").await);
        a.set("key", "a").await.unwrap();
        b.set("key", "b").await.unwrap();
        let error = connect(&a, &b).await.unwrap_err();
        assert!(matches!(error.downcast_ref(), Some(NotServing::OtherRing(_))), "{error}");
        assert_eq!(a.get("key").await.unwrap(), Some(Value::from("a")));
        assert_eq!(b.get("key").await.unwrap(), Some(Value::from("b")));
    });
}

#[test]
fn a_ring_that_init_has_created_does_not_give_way_to_a_caller() {
    sim::run(1, async |sim| {
        let [created] = ring(&[sim.host("a")]).await;
        let trial = lone(&sim, "b").await;
        trial.set("key", "trial").await.unwrap();
        connect(&trial, &created).await.unwrap_err();
        assert_eq!(created.get("key").await.unwrap(), None);
    });
}

#[test]
fn an_empty_node_joins_an_available_ring_but_is_not_drawn_into_one() {
    sim::run(1, async |sim| {
        let builder = ChordSocket::builder().partition(Partition::Availability);
        let cache = start(&sim.host("a"), builder).await;
        let (called, calling) = (lone(&sim, "b").await, lone(&sim, "c").await);
        connect(&calling, &cache).await.unwrap();
        connect(&cache, &called).await.unwrap_err();
        assert_eq!(called.status().unwrap().partition, Partition::Consistency);
        assert_eq!(calling.status().unwrap().partition, Partition::Availability);
        assert_one_ring(&[cache, calling], 0).await;
    });
}

#[test]
fn one_of_two_can_quit_and_only_the_other_serves() {
    for quitter in 0..2 {
        sim::run(1, async |sim| {
            let hosts = ["a", "b"].map(|name| sim.host(name));
            let (nodes, last) = (ring(&hosts).await, 1 - quitter);
            assert_eq!(count(&nodes[quitter]).await, 1);
            nodes[quitter].close().await.unwrap();
            assert_eq!(count(&nodes[last]).await, 2);

            // The last member serves again, although its seed can be the one that has left.
            nodes[last].close().await.unwrap();
            let again = member(&hosts[last]).await;
            assert_eq!(count(&again).await, 3);
            again.close().await.unwrap();

            let leaver = member(&hosts[quitter]).await;
            assert!(leaver.get("count").await.is_err());
            assert_one_ring(&[member(&hosts[last]).await, leaver], 3).await;
        });
    }
}

#[test]
fn the_one_that_quits_first_keeps_its_records_for_a_recovery() {
    sim::run(1, async |sim| {
        let host = sim.host("a");
        let [first] = ring(std::array::from_ref(&host)).await;
        let second = start(&sim.host("b"), ChordSocket::builder().seeds(["a:1"])).await;
        second.joined().await.unwrap();
        assert_eq!(count(&first).await, 1);
        first.close().await.unwrap();
        sleep(20 * SECOND).await;
        second.close().await.unwrap();

        let again = member(&host).await;
        assert!(again.get("count").await.is_err(), "the other may have counted on");
        again.recover().await.unwrap();
        assert_eq!(count(&again).await, 2);
    });
}

#[test]
fn two_members_that_quit_at_once_lose_nothing() {
    for seed in 0..10 {
        sim::run(seed, async |sim| {
            sim.set_latency(SECOND / 1_000..=SECOND / 20);
            let hosts = ["a", "b"].map(|name| sim.host(name));
            let [a, b] = ring(&hosts).await;
            assert_eq!(count(&a).await, 1);
            let later = async {
                sleep(SECOND / 50 * seed as u32).await;
                b.close().await
            };
            tokio::try_join!(a.close(), later).unwrap();
            let nodes = [member(&hosts[0]).await, member(&hosts[1]).await];
            sleep(10 * SECOND).await;
            assert_one_ring(&nodes, 1).await;
        });
    }
}

#[test]
fn members_of_three_keep_their_places_so_that_any_two_serve() {
    sim::run(1, async |sim| {
        let hosts = ["a", "b", "c"].map(|name| sim.host(name));
        let nodes = ring(&hosts).await;
        assert_eq!(count(&nodes[0]).await, 1);
        for node in &nodes {
            node.close().await.unwrap();
            sleep(3 * SECOND).await;
        }
        let two = [member(&hosts[0]).await, member(&hosts[1]).await];
        sleep(10 * SECOND).await;
        assert_one_ring(&two, 1).await;
    });
}

#[test]
fn members_without_stores_can_quit_one_after_another() {
    sim::run(1, async |sim| {
        let mut nodes = vec![start(&sim.host("a"), ChordSocket::builder()).await];
        for name in ["b", "c", "d"] {
            let builder = ChordSocket::builder().seeds(nodes[0].address());
            nodes.push(start(&sim.host(name), builder).await);
        }
        assert_one_ring(&nodes, 0).await;
        for node in nodes.drain(..3) {
            node.close().await.unwrap();
        }
        assert_one_ring(&nodes, 4).await;
    });
}
