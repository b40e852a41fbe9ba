//! One `ready` and one `close` cover all protocols of a `Node`.

use rs2p::chord::admin::Membership;
use rs2p::chord::{ChordConfig, ChordSocket, Partition};
use rs2p::mesh::{MeshEvent, MeshSocket, NetworkKey, Presence, Retry};
use rs2p::sync::{SyncConfig, SyncSocket};
use rs2p::{ErrorKind, Node, NodeBuilder, sim};
use tokio::time::{sleep, timeout};

use super::SECOND;

fn with_presence(number: u32) -> NodeBuilder {
    Node::builder().protocol(Presence::new(&number).unwrap())
}

fn members(node: &Node) -> usize {
    node.protocol::<Presence<u32>>().unwrap().members().unwrap().len()
}

/// Starts a node that is ready.
async fn ready(builder: NodeBuilder) -> Node {
    let node = builder.start().await.unwrap();
    node.ready().await.unwrap();
    node
}

#[test]
fn a_ready_node_has_the_dictionary() {
    sim::run(1, async |_| {
        let builder = || Node::builder().sync(SyncConfig::default());
        let one = ready(builder()).await;
        one.sync().unwrap().set("colour", "green").await.unwrap();
        let two = ready(builder().seeds(one.address())).await;
        assert_eq!(two.sync().unwrap().get("colour").unwrap(), Some("green".into()));
    });
}

#[test]
fn a_node_is_ready_only_when_its_ring_exists() {
    sim::run(1, async |_| {
        let builder = Node::builder().chord(ChordConfig::default()).listen("0.0.0.0:4444");
        let node = builder.start().await.unwrap();
        assert!(timeout(60 * SECOND, node.ready()).await.is_err());
        let ring = node.chord().unwrap();
        ring.init().await.unwrap();
        node.ready().await.unwrap();
        assert_eq!(ring.status().unwrap().membership, Membership::Joined);
    });
}

#[test]
fn a_ready_node_lists_all_members_and_a_closed_one_leaves_at_once() {
    sim::run(1, async |_| {
        let builder = |number| with_presence(number).sync(SyncConfig::default());
        let mut nodes = vec![ready(builder(0)).await];
        for number in 1..4 {
            let node = ready(builder(number).seeds(nodes[0].address())).await;
            assert_eq!(members(&node), nodes.len() + 1);
            nodes.push(node);
        }
        nodes.pop().unwrap().close().await.unwrap();
        sleep(SECOND / 2).await;
        assert_eq!(Vec::from_iter(nodes.iter().map(members)), [3; 3]);
    });
}

#[test]
fn ready_reports_why_the_node_cannot_join() {
    sim::run(1, async |_| {
        let ring =
            |partition| Node::builder().chord(ChordConfig { partition, ..ChordConfig::default() });
        let first = ready(ring(Partition::Availability)).await;
        let other = ring(Partition::Consistency).seeds(first.address()).start().await.unwrap();
        let error = other.ready().await.unwrap_err();
        assert_eq!(error.kind(), rs2p::ErrorKind::OtherNetwork, "{error}");

        let stranger = Node::builder().key(NetworkKey::generate().unwrap()).seeds(first.address());
        let error = stranger.start().await.unwrap().ready().await.unwrap_err();
        assert!(error.downcast_ref::<rs2p::mesh::cause::SeedRefusal>().is_some(), "{error:?}");

        first.close().await.unwrap();
        assert_eq!(first.ready().await.unwrap_err().retry(), Retry::Never);
    });
}

fn with_ring_and_dictionary(key: &NetworkKey) -> NodeBuilder {
    let builder = Node::builder().subnet("jobs").key(key.clone());
    builder.chord(ChordConfig::default()).sync(SyncConfig::default())
}

#[test]
fn a_lone_ring_joins_that_of_a_node_with_a_dictionary() {
    for signs in [false, true] {
        sim::run(1, async |_| {
            let key = NetworkKey::generate().unwrap().with_signatures(signs);
            let node = ready(with_ring_and_dictionary(&key)).await;
            let plain = SyncSocket::builder().subnet("jobs").key(key.clone());
            let plain = plain.seeds(node.address()).start().await.unwrap();
            node.chord().unwrap().set("job", 1).await.unwrap();
            for joins in [false, true] {
                let ring = ChordSocket::builder().subnet("jobs").key(key.clone()).joins(joins);
                let ring = ring.seeds(node.address()).start().await.unwrap();
                ring.ready().await.unwrap();
                assert_eq!(ring.increment("job", 1).await.unwrap().value, 2 + i64::from(joins));

                // Broadcasts pass in both directions, and end no connection.
                let mut events = node.events().unwrap();
                ring.mesh().send("from the ring").await.unwrap();
                plain.mesh().send("from the dictionary").await.unwrap();
                plain.update([("a", joins), ("b", joins)]).await.unwrap();
                sleep(30 * SECOND).await;
                let text = async |mesh: &MeshSocket| mesh.recv().await.unwrap().parse::<String>();
                assert_eq!(text(plain.mesh()).await.unwrap(), "from the ring");
                assert_eq!(text(ring.mesh()).await.unwrap(), "from the dictionary");
                assert_eq!(node.sync().unwrap().get("b"), Ok(Some(joins.into())));
                while let Some(event) = events.try_recv() {
                    assert!(!matches!(event, Ok(MeshEvent::Disconnected { .. })), "{event:?}");
                }
                ring.close().await.unwrap();
                sleep(SECOND).await;
            }
        });
    }
}

#[test]
fn a_lone_ring_does_not_stand_in_for_the_dictionary() {
    for seed in 1..=5 {
        sim::run(seed, async |sim| {
            let (key, host) = (NetworkKey::generate().unwrap(), sim.host("first"));
            let builder = || with_ring_and_dictionary(&key);
            let on_host = || builder().listen("0.0.0.0:1").store(host.path("store")).start();
            let first = host.run(on_host()).await.unwrap();
            first.sync().unwrap().set("a", 1).await.unwrap();
            first.save().await.unwrap();
            let ring = ChordSocket::builder().subnet("jobs").key(key.clone()).seeds(["first:1"]);
            let ring = ring.start().await.unwrap();
            sleep(10 * SECOND).await;
            host.crash();

            let one = builder().seeds(ring.address()).start().await.unwrap();
            let two = builder().seeds(ring.address()).start().await.unwrap();
            let three = builder().seeds(two.address()).start().await.unwrap();
            let error = timeout(30 * SECOND, one.ready()).await.unwrap().unwrap_err();
            assert_eq!((error.kind(), error.retry()), (ErrorKind::Incomplete, Retry::Safe));
            assert!(error.to_string().contains("one of its seeds runs no dictionary"), "{error}");
            let read = || [&one, &two, &three].map(|node| node.sync().unwrap().get("a"));
            sleep(60 * SECOND).await;
            assert!(read().iter().all(Result::is_err), "{:?}", read());

            let _first = host.run(on_host()).await.unwrap();
            sleep(300 * SECOND).await;
            assert_eq!(read().to_vec(), vec![Ok(Some(1.into())); 3]);
        });
    }
}

#[test]
fn a_node_finds_an_empty_dictionary_through_a_lone_ring() {
    for seed in 1..=5 {
        sim::run(seed, async |_| {
            let key = NetworkKey::generate().unwrap();
            let first = ready(with_ring_and_dictionary(&key)).await;
            let ring = ChordSocket::builder().subnet("jobs").key(key.clone());
            let ring = ring.seeds(first.address()).start().await.unwrap();
            ring.ready().await.unwrap();
            let second = ready(with_ring_and_dictionary(&key).seeds(ring.address())).await;
            for node in [first, second] {
                assert_eq!(node.sync().unwrap().get("a"), Ok(None));
            }
        });
    }
}

#[test]
fn a_dictionary_begins_when_the_last_seed_of_a_ring_has_got_it() {
    sim::run(1, async |sim| {
        let (hosts, seeds) = (["a", "b", "c"].map(|name| sim.host(name)), ["a:1", "b:1", "c:1"]);
        let key = NetworkKey::generate().unwrap();
        let mut rings = Vec::new();
        for host in &hosts {
            let ring = ChordSocket::builder().subnet("jobs").key(key.clone()).listen("0.0.0.0:1");
            rings
                .push(host.run(ring.seeds(seeds).store(host.path("store")).start()).await.unwrap());
        }
        sleep(5 * SECOND).await;
        rings[0].init().await.unwrap();
        rings[0].set("job", 1).await.unwrap();
        let mut nodes = Vec::new();
        for (host, ring) in hosts.iter().zip(rings) {
            ring.close().await.unwrap();
            let node = with_ring_and_dictionary(&key).listen("0.0.0.0:1").seeds(seeds);
            let node = host.run(node.store(host.path("store")).start()).await.unwrap();
            sleep(30 * SECOND).await;
            assert_eq!(node.chord().unwrap().get("job").await, Ok(Some(1.into())));
            let outcome = timeout(SECOND, node.ready()).await.unwrap();
            assert_eq!(outcome.is_ok(), nodes.len() == 2, "{outcome:?}");
            nodes.push(node);
        }
        for node in nodes {
            assert_eq!(node.sync().unwrap().get("a"), Ok(None));
        }
    });
}

#[test]
fn lone_layers_and_other_subnets_stay_apart() {
    sim::run(1, async |_| {
        let ring = |subnet| ChordSocket::builder().subnet(subnet).start();
        let dictionary = SyncSocket::builder().subnet("jobs").start().await.unwrap();
        let node = ready(Node::builder().subnet("job").sync(SyncConfig::default())).await;
        let (ring, other) = (ring("jobs").await.unwrap(), ring("jobs1").await.unwrap());
        for address in [dictionary.address(), node.address(), other.address()] {
            let refused = ring.connect(address.unwrap()).await.unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::OtherNetwork);
        }
    });
}
