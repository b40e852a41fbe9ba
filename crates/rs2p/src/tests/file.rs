//! The file that the protocols of a node share.

use std::path::{Path, PathBuf};

use super::{both, in_time};
use crate::chord::{Chord, ChordConfig, ChordSocket};
use crate::mesh::cause::{SaveError, StartError, StoreError};
use crate::mesh::{
    Changeset, Context, Durability, Durable, MeshSocket, Protocol, Received, Stored,
};
use crate::sync::{Error, SyncConfig, SyncSocket, WriteError};
use crate::{Node, NodeBuilder};

/// Keeps one note, in format `F`.
#[derive(Default)]
struct Note<const F: u8> {
    text: Vec<u8>,
    has_changed: bool,
    loaded_format: u8,
}

impl<const F: u8> Protocol for Note<F> {
    const NAME: &'static str = "note";
    const DURABILITY: Option<Durability<Self>> = Some(Durability::new());
    type Event = ();
    type Timer = ();

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: &Received) {}
}

impl<const F: u8> Durable for Note<F> {
    const FORMAT: u8 = F;

    fn load(&mut self, mut stored: Stored) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        self.text = stored.records.pop().unwrap_or_default().1;
        std::str::from_utf8(&self.text)?;
        self.loaded_format = stored.format;
        Ok(())
    }

    fn collect(&mut self, changes: &mut Changeset) {
        if std::mem::take(&mut self.has_changed) || changes.wants_all() {
            changes.put("key", self.text.clone());
        }
    }
}

fn all<const F: u8>(path: &Path) -> NodeBuilder {
    both().topics().protocol(Note::<F>::default()).store(path)
}

fn temporary() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.store");
    (directory, path)
}

async fn write_note(node: &Node, text: Vec<u8>) -> Result<(), Error> {
    let note = node.protocol::<Note<1>>().unwrap();
    note.with(|note, _| (note.text, note.has_changed) = (text, true)).unwrap();
    note.save().await
}

/// Gives the same key another value in each protocol.
async fn filled(path: &Path) -> Node {
    let node = all::<1>(path).start().await.unwrap();
    node.sync().unwrap().set("key", "sync").await.unwrap();
    node.chord().unwrap().set("key", "chord").await.unwrap();
    write_note(&node, "note".into()).await.unwrap();
    node
}

/// Checks that a file has what `filled` writes, and returns the format that the note had.
async fn check<const F: u8>(path: &Path) -> u8 {
    let node = all::<F>(path).start().await.unwrap();
    let chord = node.chord().unwrap();
    in_time(chord.joined()).await.unwrap();
    assert_eq!(chord.get("key").await.unwrap(), Some("chord".into()));
    assert_eq!(node.sync().unwrap().items().unwrap(), [("key".into(), "sync".into())]);
    let note = node.protocol::<Note<F>>().unwrap();
    assert_eq!(note.read(|note| note.text.clone()).unwrap(), b"note");
    let format = note.read(|note| note.loaded_format).unwrap();
    node.close().await.unwrap();
    format
}

#[tokio::test]
async fn all_protocols_are_in_the_file_and_in_its_backup() {
    let (directory, path) = temporary();
    let node = filled(&path).await;
    let copy = directory.path().join("copy");
    node.backup(&copy).await.unwrap();
    drop(node);
    check::<1>(&path).await;
    check::<1>(&copy).await;
}

/// The sample is a backup of [`filled`]. Never regenerate it: add another one for a new format.
#[tokio::test]
async fn the_sample_of_format_1_opens_whole() {
    let (_directory, path) = temporary();
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/stores/rs2p-node-1.store");
    std::fs::copy(sample, &path).unwrap();
    check::<1>(&path).await;
}

#[tokio::test]
async fn the_file_of_a_dictionary_or_a_dht_becomes_a_shared_one() {
    let (_directory, path) = temporary();
    let sync = SyncSocket::builder().subnet("app").store(&path).start().await.unwrap();
    sync.set("key", "sync").await.unwrap();
    sync.close().await.unwrap();
    let (_directory, other) = temporary();
    let chord = ChordSocket::builder().subnet("app").store(&other).start().await.unwrap();
    chord.set("key", "chord").await.unwrap();
    chord.close().await.unwrap();
    for _ in 0..2 {
        let node = both().store(&path).start().await.unwrap();
        assert_eq!(node.id(), sync.id());
        assert_eq!(node.sync().unwrap().get("key").unwrap(), Some("sync".into()));
        node.close().await.unwrap();
        let node = both().store(&other).start().await.unwrap();
        assert_eq!(node.chord().unwrap().get("key").await.unwrap(), Some("chord".into()));
        node.close().await.unwrap();
    }
}

#[tokio::test]
async fn records_of_absent_protocols_are_kept_also_through_a_migration() {
    let (_directory, path) = temporary();
    filled(&path).await.close().await.unwrap();
    let sync = SyncSocket::builder().subnet("app").store(&path).start().await.unwrap();
    assert_eq!(sync.get("key").unwrap(), Some("sync".into()));
    sync.set("key", "sync").await.unwrap();
    sync.close().await.unwrap();
    let later = MeshSocket::builder().subnet("app").store(&path).protocol(Note::<2>::default());
    later.start().await.unwrap().close().await.unwrap();
    assert_eq!(check::<2>(&path).await, 2);
    let refused = all::<1>(&path).start().await;
    assert!(matches!(
        refused.as_ref().unwrap_err().downcast_ref(),
        Some(StartError::Store(StoreError::NewerFormat { found: 2, .. }))
    ));
}

#[tokio::test]
async fn a_shared_file_is_refused_in_another_network_and_stays_whole() {
    let (_directory, path) = temporary();
    filled(&path).await.close().await.unwrap();
    let no_leases = SyncConfig { leasing: false, ..SyncConfig::default() };
    for other in [all::<1>(&path).subnet("other"), all::<1>(&path).sync(no_leases)] {
        assert!(matches!(
            other.start().await.unwrap_err().downcast_ref(),
            Some(StartError::Store(StoreError::OtherKind { .. }))
        ));
    }
    assert_eq!(check::<2>(&path).await, 1);
}

#[tokio::test]
async fn saving_fails_for_what_is_not_kept() {
    let (_directory, path) = temporary();
    let node = filled(&path).await;
    assert!(matches!(
        node.topics().unwrap().save().await.unwrap_err().downcast_ref(),
        Some(SaveError::NotDurable { .. })
    ));
    let note = node.protocol::<Note<1>>().unwrap();
    note.with(|note, _| (note.text, note.has_changed) = (vec![0; 17 << 20], true)).unwrap();
    node.sync().unwrap().set("in the same transaction", 1).await.unwrap();
    assert!(note.save().await.is_err());
    node.sync().unwrap().set("later", 1).await.unwrap();
    assert!(node.save().await.is_err());
    write_note(&node, "short".into()).await.unwrap();
}

#[tokio::test]
async fn a_dht_that_is_added_to_a_stored_dictionary_is_durable() {
    let (_directory, path) = temporary();
    for earlier in [None, Some(1.into())] {
        let mesh = MeshSocket::builder().protocol(Chord::new(ChordConfig::default()));
        let sync = SyncSocket::builder().mesh(mesh).store(&path).start().await.unwrap();
        let chord = ChordSocket::new(sync.mesh().protocol().unwrap());
        in_time(chord.joined()).await.unwrap();
        assert_eq!(chord.get("key").await.unwrap(), earlier);
        chord.set("key", 1).await.unwrap();
        sync.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_write_of_the_dictionary_that_is_too_large_for_the_file_is_refused() {
    let (_directory, path) = temporary();
    let config = SyncConfig { max_key: 1 << 17, ..SyncConfig::default() };
    let node = both().sync(config).store(&path).start().await.unwrap();
    let sync = node.sync().unwrap();
    let refused = sync.set("k".repeat(1 << 16), 1).await;
    assert!(matches!(
        refused.as_ref().unwrap_err().downcast_ref(),
        Some(WriteError::KeyTooLong { .. })
    ));
    assert_eq!(sync.len(), Ok(0));
    node.close().await.unwrap();
}

#[tokio::test]
async fn a_node_without_durable_protocols_keeps_its_id_when_it_gets_one() {
    let (_directory, path) = temporary();
    let builder = || Node::builder().topics().store(&path);
    let node = builder().start().await.unwrap();
    node.close().await.unwrap();
    assert_eq!(builder().sync(SyncConfig::default()).start().await.unwrap().id(), node.id());
}

#[tokio::test]
async fn the_file_of_a_dictionary_is_refused_without_one() {
    let (_directory, path) = temporary();
    let builder = || Node::builder().store(&path);
    builder().sync(SyncConfig::default()).start().await.unwrap().close().await.unwrap();
    let refused = builder().chord(ChordConfig::default()).protocol(Note::<1>::default());
    assert!(matches!(
        refused.start().await.unwrap_err().downcast_ref(),
        Some(StartError::Store(StoreError::OtherKind { .. }))
    ));
}

#[tokio::test]
async fn a_shared_file_of_a_later_format_is_named_so() {
    let (_directory, path) = temporary();
    drop(rs2p_store::Store::open(&path, "rs2p-node 2: app").unwrap());
    let errors = [
        both().store(&path).start().await.unwrap_err().to_string(),
        SyncSocket::builder().store(&path).start().await.unwrap_err().to_string(),
        ChordSocket::builder().store(&path).start().await.unwrap_err().to_string(),
    ];
    for error in errors {
        assert!(error.contains("has format 2, this program knows 1"), "{error}");
    }
}

#[tokio::test]
async fn protocols_that_cannot_use_the_file_fail_the_start() {
    let (_directory, path) = temporary();
    let node = filled(&path).await;
    write_note(&node, vec![0xff]).await.unwrap();
    node.close().await.unwrap();
    let unreadable = all::<1>(&path).start().await;
    assert!(matches!(
        unreadable.as_ref().unwrap_err().downcast_ref(),
        Some(StartError::Restore { protocol: "note", .. })
    ));
    let twins = all::<1>(&path).protocol(Note::<2>::default()).start().await;
    assert!(matches!(
        twins.as_ref().unwrap_err().downcast_ref(),
        Some(StartError::SameName { protocol: "note" })
    ));
}

#[tokio::test]
async fn a_shared_file_is_refused_without_its_key() {
    let (_directory, path) = temporary();
    let keyed = || both().key("5a".repeat(32).parse().unwrap()).store(&path);
    let node = keyed().start().await.unwrap();
    node.sync().unwrap().set("key", 1).await.unwrap();
    node.close().await.unwrap();
    let refused = both().store(&path).start().await;
    assert!(matches!(
        refused.as_ref().unwrap_err().downcast_ref(),
        Some(StartError::Store(StoreError::OtherKey { .. }))
    ));
    let open = async |builder: NodeBuilder| {
        let node = builder.start().await.unwrap();
        assert_eq!(node.sync().unwrap().get("key").unwrap(), Some(1.into()));
        node.close().await.unwrap();
    };
    open(both().store(&path).adopt_store(true)).await;

    // Its data now belongs to a network without a key.
    let refused = keyed().start().await;
    assert!(matches!(
        refused.as_ref().unwrap_err().downcast_ref(),
        Some(StartError::Store(StoreError::FirstKey { .. }))
    ));
    open(keyed().adopt_store(true)).await;
    open(keyed()).await;
}
