//! The async handle, on loopback and on a disk.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::fs;
use std::time::Duration;

use rs2p_files::disk::{Selection, SkipReason};
use rs2p_files::{FetchError, Files, FilesEvent, FilesSocket, ShareError};
use rs2p_mesh::{MeshSocket, NetworkKey};
use rs2p_simnet::hosts as sim;
use tokio::time::timeout;

async fn pair() -> [FilesSocket; 2] {
    let key = NetworkKey::generate().unwrap();
    let start = async || {
        let builder = MeshSocket::builder().key(key.clone());
        FilesSocket::new(builder.host(Files::default()).await.unwrap())
    };
    let [one, two] = [start().await, start().await];
    two.mesh().connect(one.mesh().address().unwrap()).await.unwrap();
    [one, two]
}

#[tokio::test]
async fn a_folder_arrives_and_both_nodes_serve_it_until_they_unshare_it() {
    let ([sharer, receiver], top) = (pair().await, tempfile::tempdir().unwrap());
    let (folder, copy) = (top.path().join("folder"), top.path().join("copy"));
    let content: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("numbers"), &content).unwrap();
    let mut events = sharer.events().unwrap();
    let shared = sharer.share(&folder, |_| {}).await.unwrap();
    let fetched = receiver.fetch(&shared.link, &copy, |_| {}).await.unwrap();
    assert_eq!((&fetched.path, fetched.size, fetched.files), (&copy, 1_200_000, 1));
    assert!(fs::read(copy.join("numbers")).unwrap() == content);
    let event = timeout(Duration::from_secs(60), events.recv()).await.unwrap().unwrap();
    assert!(matches!(event, FilesEvent::Sent { peer, .. } if peer == receiver.mesh().id()));

    assert!(sharer.unshare(folder.join("../folder")).await.unwrap());
    assert_eq!(sharer.shared().unwrap(), []);
    sharer.fetch(&shared.link, top.path().join("back"), |_| {}).await.unwrap();
    assert!(fs::read(top.path().join("back/numbers")).unwrap() == content);
    assert!(receiver.unshare(&copy).await.unwrap() && !receiver.unshare(&copy).await.unwrap());
}

#[tokio::test]
async fn hidden_files_and_secrets_are_named_to_the_sharer_alone() {
    let ([sharer, receiver], top) = (pair().await, tempfile::tempdir().unwrap());
    let folder = top.path().join("folder");
    fs::create_dir(&folder).unwrap();
    let hidden = Vec::from_iter((0..25).map(|number| format!(".{number}")));
    for name in hidden.iter().map(String::as_str).chain(["main.py"]) {
        fs::write(folder.join(name), "text").unwrap();
    }
    fs::write(folder.join("settings"), NetworkKey::generate().unwrap().to_text()).unwrap();

    let shared = sharer.share(&folder, |_| {}).await.unwrap();
    let counts = Vec::from_iter(shared.skipped.counts());
    assert_eq!(counts, [(SkipReason::Hidden, 25), (SkipReason::Secret, 1)]);
    let (path, reason) = shared.skipped.paths().last().unwrap();
    assert!(path.ends_with("settings") && reason == SkipReason::Secret, "{path:?}");
    let fetched = receiver.fetch(&shared.link, top.path().join("copy"), |_| {}).await.unwrap();
    assert_eq!((fetched.files, fetched.skipped.count, fetched.missing.count), (1, 0, 0));

    let shared = sharer.share_all(Selection::new([&folder]).hidden(true), |_| {}).await.unwrap();
    assert_eq!((shared.files, shared.skipped.total()), (26, 1));
}

#[test]
fn a_file_that_has_changed_is_not_sent() {
    sim::run(1, async |_| {
        let ([sharer, receiver], top) = (pair().await, tempfile::tempdir().unwrap());
        let (file, copy) = (top.path().join("note"), top.path().join("copy"));
        fs::write(&file, "for you").unwrap();
        let link = sharer.share(&file, |_| {}).await.unwrap().link;
        fs::write(&file, "for nobody").unwrap();
        assert!(matches!(receiver.fetch(&link, &copy, |_| {}).await, Err(FetchError::Changed)));
        assert!(!copy.exists() && sharer.shared().unwrap().is_empty());
    });
}

#[tokio::test]
async fn dropping_a_fetch_cancels_it_and_dropping_the_handles_stops_the_node() {
    let ([sharer, receiver], top) = (pair().await, tempfile::tempdir().unwrap());
    fs::write(top.path().join("note"), "for you").unwrap();
    let link = sharer.share(top.path().join("note"), |_| {}).await.unwrap().link;
    let (mut of_sharer, mut events) = (sharer.events().unwrap(), receiver.events().unwrap());
    drop(sharer);
    assert!(timeout(Duration::from_secs(60), of_sharer.recv()).await.unwrap().is_err());
    let fetch = receiver.fetch(&link, top.path().join("copy"), |_| {});
    assert!(timeout(Duration::ZERO, fetch).await.is_err());
    let event = events.recv().await.unwrap();
    assert!(matches!(event, FilesEvent::Fetched { result: Err(FetchError::Cancelled), .. }));
}

#[tokio::test]
async fn a_node_without_a_key_shares_nothing() {
    let node = FilesSocket::new(MeshSocket::builder().host(Files::default()).await.unwrap());
    assert!(matches!(node.share("Cargo.toml", |_| {}).await, Err(ShareError::NoKey)));
}

#[tokio::test]
async fn a_link_cannot_choose_a_hidden_name() {
    let ([sharer, receiver], top) = (pair().await, tempfile::tempdir().unwrap());
    let home = tempfile::tempdir().unwrap();
    fs::write(top.path().join(".profile"), "echo hello").unwrap();
    let link = sharer.share(top.path().join(".profile"), |_| {}).await.unwrap().link;
    let fetched = receiver.fetch(&link, &home, |_| {}).await.unwrap();
    assert_eq!(fetched.path, home.path().join("_.profile"));
    let chosen = home.path().join(".profile");
    assert!(!chosen.exists());
    assert_eq!(receiver.fetch(&link, &chosen, |_| {}).await.unwrap().path, chosen);
}
