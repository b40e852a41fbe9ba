//! The `set`s of one turn of a task travel in one message.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_simnet::hosts as sim;
use rs2p_sync::{NetworkKey, Replica, SyncBuilder, SyncEvent, SyncSocket, Value};
use tokio::time::timeout;

/// Shorter than the pause between comparisons, which would repair a loss.
const SOON: Duration = Duration::from_millis(900);

/// Runs a test with trusted and with signing members.
fn in_both_networks(test: impl AsyncFn(&dyn Fn() -> SyncBuilder) + Copy) {
    for signs in [false, true] {
        sim::run(1, async move |_| {
            let key = NetworkKey::generate().unwrap().with_signatures(signs);
            test(&|| SyncSocket::builder().key(key.clone())).await;
        });
    }
}

async fn pair(writer: SyncBuilder, reader: SyncBuilder) -> (SyncSocket, SyncSocket) {
    let (writer, reader) = (writer.start().await.unwrap(), reader.start().await.unwrap());
    reader.connect(writer.address().unwrap()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    (writer, reader)
}

async fn set_all(node: &SyncSocket, keys: usize, value: impl serde::Serialize + Clone) {
    for number in 0..keys {
        let _ = node.set_later(number.to_string(), value.clone()).await.unwrap();
    }
}

async fn has(node: &SyncSocket, keys: usize) {
    let is_complete = |replica: &Replica| (replica.len() == keys).then_some(());
    timeout(SOON, node.wait_for(is_complete)).await.unwrap().unwrap();
    let counts = node.status().unwrap().counts;
    assert_eq!((counts.unsigned, counts.malformed), (0, 0));
}

fn broadcasts(node: &SyncSocket) -> u64 {
    node.mesh().status().unwrap().0.counts.sent
}

#[test]
fn a_burst_takes_a_message_for_each_64_kib_and_large_values_go_alone() {
    in_both_networks(async |builder| {
        let (writer, reader) = pair(builder(), builder()).await;
        for (keys, size, messages) in [(100, 10, 2), (130, 1_000, 4), (140, 5_000, 140)] {
            let before = broadcasts(&writer);
            set_all(&writer, keys, "x".repeat(size)).await;
            has(&reader, keys).await;
            assert_eq!(broadcasts(&writer) - before, messages, "values of {size} B");
            assert_eq!(reader.items().unwrap(), writer.items().unwrap());
            tokio::time::sleep(SOON).await;
        }
        assert_eq!(reader.status().unwrap().counts.repaired, 0);
    });
}

#[test]
fn other_nodes_see_each_write_of_a_turn_in_its_order() {
    in_both_networks(async |builder| {
        let (writer, reader) = pair(builder(), builder()).await;
        let mut events = reader.events().unwrap();
        for number in 0..40 {
            writer.set("counter", number).await.unwrap();
        }
        writer.set("map", Value::Map(Vec::new())).await.unwrap();
        writer.patch("map", [("a".into(), 1.into())], []).await.unwrap();
        writer.set("last", true).await.unwrap();
        let mut seen = Vec::new();
        while seen.len() < 43 {
            if let SyncEvent::Update { value, .. } = events.recv().await.unwrap() {
                seen.push(value.to_string());
            }
        }
        let counted = (0..40).map(|number| number.to_string());
        let expected = counted.chain(["{}", r#"{"a": 1}"#, "true"].map(String::from));
        assert_eq!(seen, Vec::from_iter(expected));
        assert_eq!(reader.status().unwrap().counts.repaired, 0);
    });
}

#[test]
fn a_message_on_the_mesh_follows_the_writes_before_it() {
    in_both_networks(async |builder| {
        let (writer, reader) = pair(builder(), builder()).await;
        let before = broadcasts(&writer);
        set_all(&writer, 10, 1).await;
        writer.mesh().send(["done".into()]).await.unwrap();
        assert_eq!(broadcasts(&writer) - before, 3);
        reader.mesh().recv().await.unwrap();
        assert_eq!(reader.len().unwrap(), 10);
    });
}

#[test]
fn a_node_that_is_closed_or_dropped_sends_its_last_writes() {
    in_both_networks(async |builder| {
        for closes in [true, false] {
            let (writer, reader) = pair(builder(), builder()).await;
            set_all(&writer, 10, 1).await;
            if closes {
                writer.mesh().close().await.unwrap();
            }
            drop(writer);
            has(&reader, 10).await;
        }
    });
}

#[test]
fn a_restarted_reader_proves_each_write_of_a_turn_to_a_newcomer() {
    in_both_networks(async |builder| {
        let folder = tempfile::tempdir().unwrap();
        let stored = |name: &str| builder().store(folder.path().join(name));
        let (writer, reader) = pair(stored("writer"), stored("reader")).await;
        set_all(&writer, 200, 1).await;
        has(&reader, 200).await;
        let owner = writer.id();
        writer.mesh().close().await.unwrap();
        reader.close().await.unwrap();
        for name in ["writer", "reader"] {
            let (restarted, newcomer) = pair(stored(name), builder()).await;
            has(&newcomer, 200).await;
            let meta = newcomer.entry("150").unwrap().unwrap().meta;
            assert_eq!(meta.owner.node_id(), Some(owner));
            restarted.mesh().close().await.unwrap();
        }
    });
}
