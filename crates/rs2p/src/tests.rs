//! Nodes that host several protocols, and the builders that are shortcuts for them.

mod file;
mod options;

use std::time::Duration;

use crate::chord::ChordConfig;
use crate::mesh::MeshSocket;
use crate::mesh::cause::SaveError;
use crate::sync::{Replica, SyncConfig, SyncSocket};
use crate::{Node, NodeBuilder};

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap()
}

/// A node with a dictionary and a ring.
fn both() -> NodeBuilder {
    Node::builder().subnet("app").sync(SyncConfig::default()).chord(ChordConfig::default())
}

#[tokio::test]
async fn closing_one_handle_leaves_the_others_running_and_the_last_one_stops_the_node() {
    let node = both().topics().start().await.unwrap();
    let (sync, chord) = (node.sync().unwrap(), node.chord().unwrap());
    let topics = node.topics().unwrap();
    drop(node);
    chord.close().await.unwrap();
    topics.close().await.unwrap();
    sync.set("colour", "green").await.unwrap();
    sync.close().await.unwrap();
    assert!(sync.get("colour").is_err());
}

#[tokio::test]
async fn a_node_runs_until_it_is_closed_itself() {
    let node = Node::builder().sync(SyncConfig::default()).start().await.unwrap();
    assert_eq!(
        node.chord().unwrap_err().downcast_ref::<crate::NotRunning>().unwrap().protocol,
        "chord"
    );
    node.sync().unwrap().close().await.unwrap();
    let sync = node.sync().unwrap();
    sync.set("colour", "green").await.unwrap();
    node.close().await.unwrap();
    assert!(sync.get("colour").is_err());
    sync.close().await.unwrap();
}

#[tokio::test]
async fn saving_fails_without_a_file() {
    let node = both().start().await.unwrap();
    assert_eq!(node.save().await, Err(SaveError::NoStore.into()));
    assert_eq!(node.sync().unwrap().save().await, Err(SaveError::NoStore.into()));
    assert_eq!(node.chord().unwrap().save().await, Err(SaveError::NoStore.into()));
}

#[tokio::test]
async fn a_plain_dictionary_joins_a_shared_node_of_its_subnet() {
    let node = both().start().await.unwrap();
    node.sync().unwrap().set("colour", "green").await.unwrap();
    let plain = SyncSocket::builder().subnet("app").start().await.unwrap();
    plain.connect(node.address().unwrap()).await.unwrap();
    in_time(plain.caught_up()).await.unwrap();
    assert_eq!(plain.get("colour").unwrap(), Some("green".into()));
    let chord = node.chord().unwrap();
    chord.set("report", 1).await.unwrap();
    assert_eq!(chord.get("report").await.unwrap(), Some(1.into()));
}

#[test]
fn shared_nodes_divide_their_ring_evenly() {
    crate::sim::run(1, async |_| {
        let mut nodes = vec![both().start().await.unwrap()];
        for _ in 1..8 {
            nodes.push(both().seeds([nodes[0].address().unwrap()]).start().await.unwrap());
        }
        let mut points = Vec::from_iter(nodes.iter().map(|node| node.id().to_words()[0]));
        points.sort_unstable();
        let widths = (0..8).map(|at| points[(at + 1) % 8].wrapping_sub(points[at]));
        assert!(widths.max().unwrap() < u64::MAX / 6, "{points:x?}");
    });
}

#[tokio::test]
async fn nodes_that_differ_in_leasing_report_it() {
    let mut pairs = [Vec::new(), Vec::new()];
    for leasing in [true, false] {
        let config = SyncConfig { leasing, ..SyncConfig::default() };
        pairs[0].push(MeshSocket::clone(&both().sync(config.clone()).start().await.unwrap()));
        pairs[1].push(MeshSocket::builder().protocol(Replica::new(config)).start().await.unwrap());
    }
    for pair in pairs {
        let error = pair[1].connect(pair[0].address().unwrap()).await.unwrap_err().to_string();
        assert!(error.contains("has leasing on, and this node has it off"), "{error}");
    }
}
