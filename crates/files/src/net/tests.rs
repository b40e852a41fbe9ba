//! Folders whose files change after their scan, and updates of their copies.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use rs2p_mesh::NetworkKey;
use tempfile::TempDir;

use super::*;
use crate::manifest::FileHashes;
use crate::memory::Memory;
use crate::storage::Opened;

/// A node that shares the folder `app`, and a receiver that waits for no other holder.
struct Pair {
    top: TempDir,
    key: NetworkKey,
    sharer: FilesSocket,
    receiver: FilesSocket,
}

impl Pair {
    async fn new(files: &[(&str, &[u8])]) -> Self {
        let key = NetworkKey::generate().unwrap();
        let sharer = start(&key, Files::default(), &[]).await;
        let receiver = start(&key, Files::temporary(), &[&sharer]).await;
        let pair = Self { top: TempDir::new().unwrap(), key, sharer, receiver };
        fs::create_dir(pair.at("app")).unwrap();
        files.iter().for_each(|(name, content)| pair.write(name, content));
        pair
    }

    fn at(&self, path: &str) -> PathBuf {
        self.top.path().join(path)
    }

    fn write(&self, name: &str, content: &[u8]) {
        fs::write(self.at("app").join(name), content).unwrap();
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        fs::read(self.at("copy").join(name)).ok()
    }

    async fn share(&self) -> Link {
        self.sharer.share_all(Selection::new([self.at("app")]), |_| {}).await.unwrap().link
    }

    async fn update(&self, link: &Link) -> Result<Fetched, FetchError> {
        self.receiver.fetch_into(link, disk::updating(&self.at("copy")), |_| {}).await
    }

    async fn missing(&self, link: &Link) -> Vec<String> {
        match self.update(link).await {
            Err(FetchError::Incomplete { missing, .. }) => missing.first,
            other => panic!("{other:?}"),
        }
    }

    /// Shares the folder from other bytes, as if its files had changed without a trace.
    fn share_as(&self, stream: &[u8], forges_hashes: bool) -> Link {
        let selection = Selection::new([self.at("app")]);
        let (Scanned { manifest, path, .. }, details) =
            disk::scan_all(&selection, true, &mut |_| ControlFlow::Continue(())).unwrap();
        let mut table = details.file_hashes.0.to_vec();
        if forges_hashes {
            FileHashes::record(&mut table, &manifest, 0, stream);
        }
        let source = Arc::new(Memory::new(stream.to_vec()));
        let mut item = Item::new(Head::of(manifest.as_bytes()), manifest, source, path);
        item.hashes = Some((Head::of(&table), FileHashes(table.into())));
        self.sharer.handle.with(|it, cx| it.share_item(item, Some(cx.id()))).unwrap().unwrap()
    }
}

async fn start(key: &NetworkKey, files: Files, peers: &[&FilesSocket]) -> FilesSocket {
    let node = FilesSocket::new(MeshSocket::builder().key(key.clone()).host(files).await.unwrap());
    for peer in peers {
        node.mesh().connect(peer.mesh().address().unwrap()).await.unwrap();
    }
    node
}

/// Three parts, of which no two are equal.
fn large() -> Vec<u8> {
    (0..150_000_u32).flat_map(u32::to_le_bytes).collect()
}

const SMALL: &[(&str, &[u8])] = &[("a", b"1"), ("b", b"2"), ("c", b"3")];

#[tokio::test]
async fn the_receiver_finds_a_change_that_the_sharer_cannot_see() {
    let pair = Pair::new(SMALL).await;
    assert_eq!(pair.missing(&pair.share_as(b"1x3", false)).await, ["b"]);
    assert_eq!(
        ["a", "b", "c"].map(|it| pair.read(it)),
        [Some(b"1".into()), None, Some(b"3".into())]
    );
}

#[tokio::test]
async fn hashes_that_contradict_the_manifest_verify_nothing() {
    let pair = Pair::new(SMALL).await;
    assert_eq!(pair.missing(&pair.share_as(b"1x3", true)).await, ["a", "b", "c"]);
}

#[tokio::test]
async fn a_new_hard_link_does_not_fail_the_neighbour_of_a_changed_file() {
    let pair = Pair::new(&[("a", &large()), ("b", b"2"), ("c", b"3")]).await;
    let link = pair.share().await;
    for name in ["a", "b", "c"] {
        fs::hard_link(pair.at("app").join(name), pair.at(name)).unwrap();
    }
    pair.write("b", b"edited");
    assert_eq!(pair.missing(&link).await, ["b"]);
    assert!(pair.read("a") == Some(large()) && pair.read("c") == Some(b"3".into()));
}

#[tokio::test]
async fn a_changed_file_that_needs_no_request_replaces_nothing() {
    for at_scan in [Vec::new(), vec![0; 600_000]] {
        let pair = Pair::new(&[("dump", b"old")]).await;
        pair.update(&pair.share().await).await.unwrap();
        pair.write("dump", &at_scan);
        let link = pair.share().await;
        pair.write("dump", b"new");
        assert_eq!(pair.missing(&link).await, ["dump"]);
        assert_eq!(pair.read("dump").unwrap(), b"old");
        fs::remove_dir_all(pair.at("copy")).unwrap();
        assert_eq!(pair.missing(&link).await, ["dump"]);
    }
}

#[tokio::test]
async fn the_review_reaches_the_last_of_many_entries() {
    let pair = Pair::new(&[("last", b"")]).await;
    (0..crate::message::MAX_STATES).for_each(|it| pair.write(&it.to_string(), b""));
    let link = pair.share().await;
    pair.write("last", b"filled");
    let result = pair.receiver.fetch_into(&link, Box::<Memory>::default(), |_| {}).await;
    assert!(matches!(result, Err(FetchError::Changed)), "{result:?}");
}

#[tokio::test]
async fn a_single_file_that_was_empty_ends_its_share() {
    let pair = Pair::new(&[("dump", b"")]).await;
    let link = pair.sharer.share(pair.at("app/dump"), |_| {}).await.unwrap().link;
    pair.write("dump", b"rows");
    assert!(matches!(pair.update(&link).await, Err(FetchError::Changed)));
    assert!(!pair.at("copy").exists() && pair.sharer.shared().unwrap().is_empty());
}

#[tokio::test]
async fn another_holder_completes_what_the_sharer_has_changed() {
    let pair = Pair::new(&[("a", &large()), ("b", b"2")]).await;
    let (link, holder) =
        (pair.share().await, start(&pair.key, Files::default(), &[&pair.sharer]).await);
    holder.fetch(&link, pair.at("first"), |_| {}).await.unwrap();
    pair.write("a", b"edited");
    // The sharer is its own first holder.
    let fetched = pair.sharer.fetch(&link, pair.at("copy"), |_| {}).await.unwrap();
    assert!(pair.read("a") == Some(large()));
    assert_eq!(fetched.outdated.first, ["a"]);
    assert_eq!(pair.update(&link).await.unwrap().missing.count, 0);
}

#[tokio::test]
async fn the_link_without_file_hashes_works_and_ends_with_the_share() {
    let pair = Pair::new(SMALL).await;
    let scanned = disk::scan(&pair.at("app"), &mut |_| ControlFlow::Continue(())).unwrap();
    let share = |it: &mut Files, _: &mut rs2p_mesh::Context<'_, Files>| {
        it.share(scanned.manifest, scanned.source, scanned.path)
    };
    let plain = pair.sharer.handle.with(share).unwrap().unwrap();
    pair.sharer.unshare(pair.at("app")).await.unwrap();
    let (once, mut events) =
        (Selection::new([pair.at("app")]).once(true), pair.sharer.events().unwrap());
    assert_ne!(pair.sharer.share_all(once, |_| {}).await.unwrap().link, plain);
    assert_eq!(pair.sharer.shared().unwrap().len(), 1);
    assert_eq!(pair.update(&plain).await.unwrap().files, 3);
    tokio::time::timeout(Duration::from_secs(60), events.recv()).await.unwrap().unwrap();
    assert_eq!(pair.sharer.shared().unwrap(), []);
}

#[tokio::test]
async fn an_update_stages_only_what_differs_and_trusts_no_time() {
    let pair = Pair::new(&[("a", &large()), ("b", b"2"), ("c", b"3")]).await;
    pair.update(&pair.share().await).await.unwrap();
    let mut damaged = large();
    damaged[300_000] ^= 1;
    let time = pair.at("copy/a").metadata().unwrap().modified().unwrap();
    fs::write(pair.at("copy/a"), damaged).unwrap();
    fs::File::open(pair.at("copy/a")).unwrap().set_modified(time).unwrap();
    pair.write("c", b"edited");
    let inode = pair.at("copy/b").metadata().unwrap().ino();

    // An update that is interrupted at once.
    let manifest =
        disk::scan(&pair.at("app"), &mut |_| ControlFlow::Continue(())).unwrap().manifest;
    assert!(matches!(disk::updating(&pair.at("copy")).open(manifest), Ok(Opened::Resumed(_))));
    let staged = fs::read_dir(&pair.top)
        .unwrap()
        .flat_map(|it| fs::read_dir(it.unwrap().path().join("content")));
    assert_eq!(Vec::from_iter(staged.flatten().map(|it| it.unwrap().file_name())), ["c"]);

    let fetched = pair.update(&pair.share().await).await.unwrap();
    assert_eq!(fetched.replaced.first, ["a", "c"]);
    assert!(pair.read("a") == Some(large()) && pair.read("c") == Some(b"edited".into()));
    assert_eq!((pair.at("copy/b").metadata().unwrap().ino(), fetched.extra.count), (inode, 0));
}

#[test]
fn a_folder_resembles_a_share_by_its_names() {
    // Each letter is a file.
    for (shared, folder, own, resembles) in [
        ("abc", "copy", "abc", true),
        ("abc", "copy", "xyz", true),
        ("abc", "app", "abuvwxyz", true),
        ("abcdefgh", "app", "ab", true),
        ("ab", "work", "abuvwxyz", false),
        ("abcdefgh", "work", "ab", false),
        ("abcdefgh", "app", "abuvwxyz", false),
    ] {
        let [(_here, app), (_there, folder)] = [("app", shared, "theirs"), (folder, own, "mine")]
            .map(|(name, files, text)| {
                let top = TempDir::new().unwrap();
                let path = top.path().join(name);
                fs::create_dir(&path).unwrap();
                files.chars().for_each(|it| fs::write(path.join(it.to_string()), text).unwrap());
                (top, path)
            });
        let manifest = disk::scan(&app, &mut |_| ControlFlow::Continue(())).unwrap().manifest;
        match disk::updating(&folder).open(manifest) {
            Err(FetchError::Unrelated { .. }) if !resembles => {}
            Ok(_) if resembles => {}
            other => panic!("{shared} into {own}: {other:?}"),
        }
    }
}
