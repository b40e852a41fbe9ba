//! One `ready` and one `close` cover all protocols of a `Node`.

use rs2p::chord::{ChordConfig, Membership, Partition};
use rs2p::mesh::{NetworkKey, Presence, Retry};
use rs2p::sync::SyncConfig;
use rs2p::{Node, NodeBuilder, sim};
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
        assert!(error.downcast_ref::<rs2p::mesh::SeedRefusal>().is_some(), "{error:?}");

        first.close().await.unwrap();
        assert_eq!(first.ready().await.unwrap_err().retry(), Retry::Never);
    });
}
