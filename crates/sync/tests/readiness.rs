//! A node says when it may lack data, waits once, and does not lose a write in silence.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_simnet::hosts as sim;
use rs2p_sync::cause::{Gap, SaveError};
use rs2p_sync::{Error, SyncSocket, Value, WriteOptions};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

async fn first() -> SyncSocket {
    SyncSocket::builder().start().await.unwrap()
}

async fn joining(seed: &SyncSocket) -> SyncSocket {
    SyncSocket::builder().seeds(seed.address()).start().await.unwrap()
}

/// Each call that would say that something is absent.
async fn assert_nothing_is_absent(node: &SyncSocket, gap: Gap) {
    let errors = [
        node.get("k").err(),
        node.get_or("k", 1).err(),
        node.get_many(["k"]).err(),
        node.entry("k").err(),
        node.contains("k").err(),
        node.len().err(),
        node.is_empty().err(),
        node.keys().err(),
        node.values().err(),
        node.items().err(),
        node.page(None).err(),
        node.keys_with("k").next().await.unwrap().err(),
        node.scan("k").next().await.unwrap().err(),
        node.pop("k").await.err(),
        node.del("k").await.err(),
        node.renew("k", SECOND).await.err(),
        node.release("k").await.err(),
        node.expire("k", WriteOptions::new()).await.err(),
        node.patch("k", [], ["a".into()]).await.err(),
        node.clear().await.err(),
    ];
    for (number, error) in errors.into_iter().enumerate() {
        assert_eq!(error, Some(Error::from(gap)), "call {number}");
    }
}

#[test]
fn a_node_that_has_not_reached_its_seed_waits_once_and_calls_nothing_absent() {
    sim::run(1, async |sim| {
        let [server, laptop] = ["server", "laptop"].map(|name| sim.host(name));
        let seed = server.run(first()).await;
        seed.set("k", 1).await.unwrap();
        sim.partition([&laptop]);
        let (began, node) = (Instant::now(), laptop.run(joining(&seed)).await);
        assert_eq!(node.popitem().await, Err(Error::from(Gap::NotCaughtUp)));
        node.set("own", 2).await.unwrap();
        assert_nothing_is_absent(&node, Gap::NotCaughtUp).await;
        assert_eq!(began.elapsed().as_secs(), 5);
        assert_eq!(node.get("own"), Ok(Some(2.into())));
        assert_eq!((node.local().get("k"), node.local().len()), (Ok(None), Ok(1)));

        sim.heal();
        node.ready().await.unwrap();
        assert_eq!((node.get("k"), node.get("other")), (Ok(Some(1.into())), Ok(None)));
    });
}

/// Three machines with one list of seeds, and a node on one of them.
async fn listed(hosts: &[sim::Host; 3], number: usize) -> SyncSocket {
    let address = |host: &sim::Host| std::net::SocketAddr::new(host.ip(), 4445);
    let builder =
        SyncSocket::builder().listen(address(&hosts[number])).seeds(hosts.each_ref().map(address));
    hosts[number].run(builder.start()).await.unwrap()
}

#[test]
fn empty_nodes_do_not_vouch_for_each_other_while_a_seed_has_never_answered() {
    for has_data in [true, false] {
        sim::run(1, async move |sim| {
            let hosts = ["one", "two", "three"].map(|name| sim.host(name));
            sim.partition([&hosts[0]]);
            let first = listed(&hosts, 0).await;
            if has_data {
                first.set("k", 1).await.unwrap();
            }
            let (two, three) = (listed(&hosts, 1).await, listed(&hosts, 2).await);
            sleep(30 * SECOND).await;
            let outsider = joining(&two).await;
            two.set("own", 1).await.unwrap();
            sleep(30 * SECOND).await;
            assert_nothing_is_absent(&three, Gap::SilentSeed).await;
            assert_nothing_is_absent(&outsider, Gap::NotCaughtUp).await;

            sim.heal();
            for node in [&first, &two, &three, &outsider] {
                timeout(90 * SECOND, node.ready()).await.unwrap().unwrap();
                assert_eq!(node.contains("k"), Ok(has_data));
            }
        });
    }
}

#[test]
fn a_new_network_serves_as_soon_as_its_last_seed_starts() {
    sim::run(1, async |sim| {
        let hosts = ["one", "two", "three"].map(|name| sim.host(name));
        let mut nodes = Vec::new();
        for number in 0..3 {
            sleep(20 * SECOND).await;
            nodes.push(listed(&hosts, number).await);
        }
        for node in &nodes {
            timeout(2 * SECOND, node.ready()).await.unwrap().unwrap();
        }
    });
}

#[test]
fn a_dead_seed_delays_no_node_that_reaches_one_which_serves() {
    sim::run(1, async |_| {
        let seeds = [first().await, first().await];
        let addresses = seeds.each_ref().map(|seed| seed.address().unwrap());
        seeds[1].close().await.unwrap();
        let node = SyncSocket::builder().seeds(addresses).start().await.unwrap();
        timeout(SECOND, node.ready()).await.unwrap().unwrap();
    });
}

#[test]
fn a_seed_that_is_added_later_counts_too() {
    sim::run(1, async |_| {
        let (seed, node) = (first().await, first().await);
        seed.set("k", 1).await.unwrap();
        node.mesh().add_seed(seed.address().unwrap()).unwrap();
        assert_eq!(node.get("k"), Err(Error::from(Gap::NotCaughtUp)));
        node.joined().await.unwrap();
        assert_eq!(node.get("k"), Ok(Some(1.into())));
    });
}

#[test]
fn the_wait_for_a_peer_that_keeps_sending_ends_after_half_a_minute() {
    sim::run(1, async |sim| {
        let seed = sim.host("server").run(first()).await;
        for key in 0..20_000 {
            seed.set(key.to_string(), key).await.unwrap();
        }
        // Its own keys make it ask part by part.
        let laptop = sim.host("laptop");
        let node = laptop.run(first()).await;
        node.update((0..20_000).map(|key| (format!("own {key}"), 1))).await.unwrap();
        sim.set_latency(SECOND * 3 / 4..=SECOND * 3 / 4);
        node.mesh().add_seed(seed.address().unwrap()).unwrap();
        let began = Instant::now();
        node.joined().await.unwrap();
        assert_eq!((began.elapsed().as_secs(), node.gap()), (30, Ok(Some(Gap::NotCaughtUp))));
    });
}

#[test]
fn a_node_that_has_served_waits_for_no_stalled_peer() {
    for has_had_peer in [false, true] {
        sim::run(1, async move |sim| {
            let node = sim.host("server").run(first()).await;
            node.set("k", 1).await.unwrap();
            if has_had_peer {
                joining(&node).await.ready().await.unwrap();
                sleep(SECOND).await;
            }
            let host = sim.host("stalled");
            let stalled = host.run(first()).await;
            stalled.set("theirs", 1).await.unwrap();
            sim.set_latency(SECOND / 10..=SECOND / 10);
            stalled.connect(node.address().unwrap()).await.unwrap();
            host.pause();
            sleep(SECOND).await;
            assert!(timeout(SECOND, node.caught_up()).await.is_err());

            let began = Instant::now();
            node.ready().await.unwrap();
            node.set("k", 2).await.unwrap();
            assert_eq!(
                (node.get("other"), node.gap(), node.serves()),
                (Ok(None), Ok(None), Ok(true))
            );
            assert_eq!(began.elapsed(), Duration::ZERO);
        });
    }
}

#[test]
fn ready_waits_for_the_node_that_the_application_has_connected_to() {
    sim::run(1, async |_| {
        let (node, other) = (first().await, first().await);
        let _peer = joining(&node).await;
        other.set("k", 1).await.unwrap();
        sleep(SECOND).await;
        node.connect(other.address().unwrap()).await.unwrap();
        node.ready().await.unwrap();
        assert_eq!(node.get("k"), Ok(Some(1.into())));
    });
}

#[test]
fn closing_fails_if_no_peer_has_a_write() {
    sim::run(1, async |sim| {
        let server = first().await;
        let refused =
            SyncSocket::builder().subnet("typo").seeds(server.address()).start().await.unwrap();
        refused.set("k", 1).await.unwrap();
        assert_eq!(refused.close().await, Err(Error::from(SaveError::Unshared)));

        // The link still counts, and takes the write.
        let laptop = sim.host("laptop");
        let node = laptop.run(joining(&server)).await;
        node.ready().await.unwrap();
        sim.partition([&laptop]);
        node.set("k", 1).await.unwrap();
        let began = Instant::now();
        assert_eq!(node.close().await, Err(Error::from(SaveError::Unshared)));
        assert!((5 * SECOND..15 * SECOND).contains(&began.elapsed()), "{:?}", began.elapsed());
    });
}

#[test]
fn closing_fails_if_the_peer_rejects_a_write() {
    sim::run(1, async |_| {
        let server = SyncSocket::builder().max_keys(1).start().await.unwrap();
        let node = joining(&server).await;
        node.update([("a", 1), ("b", 2)]).await.unwrap();
        assert_eq!(node.close().await, Err(Error::from(SaveError::Unshared)));
    });
}

#[test]
fn closing_succeeds_as_soon_as_a_peer_or_a_disk_has_the_writes() {
    sim::run(1, async |sim| {
        let (server, laptop) = (first().await, sim.host("laptop"));
        sim.partition([&laptop]);
        let stored = SyncSocket::builder().seeds(server.address()).store(laptop.path("store"));
        let stored = laptop.run(stored.start()).await.unwrap();
        stored.set("saved", 1).await.unwrap();
        stored.close().await.unwrap();
        laptop.run(joining(&server)).await.close().await.unwrap();
        sim.heal();

        // Other writes keep the copies different.
        let busy = server.clone();
        let writer = tokio::spawn(async move {
            for count in 0..=u32::MAX {
                busy.set("busy", count).await.unwrap();
                sleep(SECOND / 1_000).await;
            }
        });
        let node = laptop.run(joining(&server)).await;
        node.set("k", 1).await.unwrap();
        timeout(2 * SECOND, node.close()).await.unwrap().unwrap();
        assert_eq!(server.get("k"), Ok(Some(1.into())));
        writer.abort();

        // The seed closes first.
        let node = laptop.run(joining(&server)).await;
        node.set("last", 1).await.unwrap();
        server.wait_for(|sync| sync.get("last")).await.unwrap();
        server.close().await.unwrap();
        node.close().await.unwrap();
    });
}

#[tokio::test]
async fn a_damaged_store_is_not_an_empty_one() {
    for remedy in ["peer", "import", "removal"] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store");
        let start = || SyncSocket::builder().store(&path).start();
        let node = start().await.unwrap();
        node.update((0..500).map(|key| (key.to_string(), "v".repeat(50)))).await.unwrap();
        node.close().await.unwrap();
        let mut bytes = std::fs::read(&path).unwrap();
        bytes.iter_mut().skip(4_096).step_by(512).for_each(|byte| *byte = !*byte);
        std::fs::write(&path, bytes).unwrap();
        start().await.unwrap_err();

        let node = start().await.unwrap();
        node.set("own", 1).await.unwrap();
        node.close().await.unwrap();
        let mut node = start().await.unwrap();
        assert_nothing_is_absent(&node, Gap::LostData).await;
        assert_eq!(node.serves(), Ok(false));

        // A new peer is no source, also after it has restarted with a write.
        let elsewhere = tempfile::tempdir().unwrap();
        for count in 0..2 {
            let peer =
                SyncSocket::builder().seeds(node.address()).store(elsewhere.path().join("store"));
            let peer = peer.start().await.unwrap();
            peer.set(format!("new {count}"), 1).await.unwrap();
            timeout(30 * SECOND, node.wait_for(|sync| sync.get(format!("new {count}"))))
                .await
                .unwrap()
                .unwrap();
            assert_eq!(
                (peer.gap(), node.gap()),
                (Ok(Some(Gap::NotCaughtUp)), Ok(Some(Gap::LostData)))
            );
            peer.close().await.unwrap();
        }

        match remedy {
            "peer" => {
                let peer = first().await;
                peer.set("0", 1).await.unwrap();
                node.connect(peer.address().unwrap()).await.unwrap();
                timeout(30 * SECOND, node.ready()).await.unwrap().unwrap();
            }
            "import" => drop(node.import("0", &Value::from(1), None).await.unwrap()),
            _ => {
                node.close().await.unwrap();
                for file in
                    std::fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().path())
                {
                    if file.to_string_lossy().contains("damaged") {
                        std::fs::remove_file(file).unwrap();
                    }
                }
                node = start().await.unwrap();
                node.joined().await.unwrap();
            }
        }
        assert_eq!(node.get("k"), Ok(None), "{remedy}");
        node.close().await.unwrap();
        let node = start().await.unwrap();
        assert_ne!(node.gap(), Ok(Some(Gap::LostData)), "{remedy}");
    }
}
