//! A member whose values are in its file.
#![cfg(feature = "net")]

use std::path::Path;

use rs2p_chord::{Chord, ChordConfig, ChordSocket, Table, Value};
use rs2p_mesh::{Changeset, Context, Durability, Durable, MeshSocket, Protocol, Received, Stored};

use crate::chord::available;

fn uncached() -> ChordConfig {
    ChordConfig { cache_bytes: Some(0), ..available() }
}

async fn start(path: &Path) -> ChordSocket {
    let builder = ChordSocket::builder().chord_config(uncached()).store(path);
    builder.timeout(std::time::Duration::from_secs(60)).start().await.unwrap()
}

fn value(number: u8) -> Value {
    Value::Binary(vec![number; 10_000])
}

async fn filled(path: &Path) -> ChordSocket {
    let node = start(path).await;
    for number in 0..KEYS {
        node.set([number], value(number)).await.unwrap();
    }
    node
}

async fn expect_all(node: &ChordSocket) {
    for number in 0..KEYS {
        assert!(node.get([number]).await.unwrap() == Some(value(number)));
    }
    assert!(node.status().unwrap().counts.disk_reads >= KEYS.into());
}

#[tokio::test]
async fn values_are_read_from_the_file_and_from_its_backup() {
    let directory = tempfile::tempdir().unwrap();
    let (path, copy) = (directory.path().join("store"), directory.path().join("copy"));
    let node = filled(&path).await;
    expect_all(&node).await;
    assert_ne!(node.status().unwrap().max_bytes, 512 << 20);
    let chord = node.mesh().protocol::<Chord>().unwrap();
    let held = |chord: &Chord| Some(chord.record(Table::HOME, [3])?.value.as_ref()?.to_value());
    assert!(chord.read(held).unwrap() == Some(value(3)));
    node.mesh().backup(&copy).await.unwrap();
    node.close().await.unwrap();
    for path in [path, copy] {
        let node = start(&path).await;
        expect_all(&node).await;
        node.close().await.unwrap();
    }
}

#[tokio::test]
async fn values_stay_when_the_file_becomes_a_shared_one() {
    struct Other;

    impl Protocol for Other {
        const NAME: &'static str = "other";
        const DURABILITY: Option<Durability<Self>> = Some(Durability::new());
        type Event = ();
        type Timer = ();

        fn on_message(&mut self, _cx: &mut Context<'_, Self>, _message: &Received) {}
    }

    impl Durable for Other {
        fn load(&mut self, _: Stored) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
            Ok(())
        }

        fn collect(&mut self, _changes: &mut Changeset) {}
    }

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    filled(&path).await.close().await.unwrap();
    let builder = MeshSocket::builder().subnet("chord").store(&path).protocol(Other);
    let shared = builder.protocol(Chord::new(available())).start().await.unwrap();
    shared.close().await.unwrap();
    drop(rs2p_store::Store::open(&path, "rs2p-node 1: chord").unwrap());
    expect_all(&start(&path).await).await;
}

#[cfg(unix)]
#[tokio::test]
async fn a_file_that_is_overwritten_is_left_alone_until_a_restart() {
    use rs2p_chord::cause::StoreError;

    let directory = tempfile::tempdir().unwrap();
    let (path, copy) = (directory.path().join("store"), directory.path().join("copy"));
    let node = filled(&path).await;
    node.mesh().backup(&copy).await.unwrap();
    node.set("later", value(0)).await.unwrap();
    node.mesh().save().await.unwrap();
    let backup = std::fs::read(&copy).unwrap();
    std::fs::write(&path, &backup).unwrap();
    assert!(node.set("unsaved", value(1)).await.is_err());
    let mut problems = node.store_problems();
    problems.wait_for(|it| matches!(it.as_deref(), Some(StoreError::Lost { .. }))).await.unwrap();
    assert!(node.mesh().save().await.is_err());
    assert!(std::fs::read(&path).unwrap() == backup);
}

const KEYS: u8 = 8;
