//! A node that has stopped says why.

use std::error::Error;

use rs2p::Node;
use rs2p::bytestag::DhtNode;
use rs2p::chord::ChordConfig;
use rs2p::mesh::Retry;
use rs2p::mesh::admin::StopCause;
use rs2p::sync::{Replica, SyncConfig};

use super::{LEASE, dictionary, panics, ring, soon};

/// The same in all tests, because the text of `Stopped` draws on the whole process.
const MESSAGE: &str = "the protocol is broken";

#[tokio::test]
async fn every_call_of_a_node_that_has_panicked_names_the_panic() {
    let folder = tempfile::tempdir().unwrap();
    for store in [None, Some(folder.path().join("store"))] {
        let builder = Node::builder().sync(SyncConfig::default()).chord(ChordConfig::default());
        let node =
            store.into_iter().fold(builder, |it, path| it.store(path)).start().await.unwrap();
        let (sync, chord) = (node.sync().unwrap(), node.chord().unwrap());
        let (guard, mut events) = (chord.lock("job", LEASE).await.unwrap(), node.events().unwrap());
        let protocol = node.protocol::<Replica>().unwrap();
        assert!(panics(async move { protocol.with(|_, _| panic!("{MESSAGE}")) }).await);

        soon(guard.lost()).await;
        assert_eq!(soon(chord.stopped()).await, StopCause::Panicked(MESSAGE.into()));
        let errors: [Box<dyn Error>; _] = [
            sync.get("key").unwrap_err().into(),
            sync.set("key", 1).await.unwrap_err().into(),
            chord.try_lock("key", LEASE).await.unwrap_err().into(),
            sync.save().await.unwrap_err().into(),
            chord.get("key").await.unwrap_err().into(),
            chord.update([("key", 1)]).await.unwrap_err().into(),
            node.sync().unwrap_err().into(),
            node.send([]).await.unwrap_err().into(),
            events.recv().await.unwrap_err().into(),
            sync.close().await.unwrap_err().into(),
            chord.close().await.unwrap_err().into(),
            node.close().await.unwrap_err().into(),
        ];
        for (number, error) in errors.iter().enumerate() {
            assert!(error.to_string().contains(MESSAGE), "{number}: {error}");
        }
    }
}

#[tokio::test]
async fn a_kademlia_node_that_has_panicked_fails_to_close() {
    let node = DhtNode::builder().start().await.unwrap();
    let machine = node.machine().clone();
    assert!(panics(async move { machine.call(|_, _| panic!("{MESSAGE}")) }).await);
    assert_eq!(node.stopped().await, StopCause::Panicked(MESSAGE.into()));
    assert!(node.close().await.unwrap_err().to_string().contains(MESSAGE));
}

#[tokio::test]
async fn a_node_that_was_closed_says_so_and_can_be_closed_again() {
    let node = dictionary().await;
    node.close().await.unwrap();
    assert_eq!(node.stopped().await, StopCause::Closed);
    let error = node.set("key", 1).await.unwrap_err();
    assert!(error.to_string().contains("it was closed"), "{error}");
    assert_eq!(error.retry(), Retry::Never);
    node.close().await.unwrap();
}

#[test]
fn a_node_stops_with_its_runtime_and_lets_no_call_wait() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = runtime().block_on(ring());
    runtime().block_on(async {
        assert!(soon(node.get("key")).await.is_err() && soon(node.close()).await.is_err());
        assert_eq!(node.stopped().await, StopCause::RuntimeEnded);
    });
}
