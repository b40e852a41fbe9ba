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
    sim::run(1, async |_| {
        let key = NetworkKey::generate().unwrap();
        let ring = ChordSocket::builder().subnet("jobs").key(key.clone()).start().await.unwrap();
        let join = async || with_ring_and_dictionary(&key).seeds(ring.address()).start().await;
        let one = join().await.unwrap();
        one.chord().unwrap().ready().await.unwrap();
        sleep(60 * SECOND).await;
        assert_eq!(one.sync().unwrap().get("a").unwrap_err().kind(), ErrorKind::Incomplete);

        let two = join().await.unwrap();
        timeout(60 * SECOND, two.ready()).await.unwrap().unwrap();
        two.sync().unwrap().set("a", 1).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(one.sync().unwrap().get("a"), Ok(Some(1.into())));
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
