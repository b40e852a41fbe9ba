//! Listings, defaults and clearing, on real sockets.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_sync::{Bytes, Stopped, SyncSocket, WriteError, WriteOptions};

async fn start() -> SyncSocket {
    SyncSocket::builder().start().await.unwrap()
}

fn key(number: usize) -> Bytes {
    format!("key/{number:04}").into()
}

async fn filled(count: usize) -> SyncSocket {
    let node = start().await;
    node.update((0..count).map(|number| (key(number), number))).await.unwrap();
    node.update([("before", 0), ("later", 0)]).await.unwrap();
    node
}

async fn has_keys(node: &SyncSocket, count: usize) {
    node.wait_for(|replica| (replica.len() == count).then_some(())).await.unwrap();
}

#[tokio::test]
async fn streams_yield_each_key_of_the_prefix_once_across_pages() {
    for count in [0, 255, 256, 257, 512] {
        let node = filled(count).await;
        let (mut keys, mut items) = (node.keys_with("key/"), node.scan("key/"));
        for number in 0..count {
            assert_eq!(keys.next().await.unwrap().unwrap(), key(number));
            assert_eq!(items.next().await.unwrap().unwrap(), (key(number), number.into()));
        }
        for _ in 0..2 {
            assert!(keys.next().await.is_none() && items.next().await.is_none());
        }
    }
}

#[tokio::test]
async fn a_stream_reads_keys_only_when_it_reaches_their_page() {
    let node = filled(300).await;
    let mut items = node.scan("key/");
    assert_eq!(items.next().await.unwrap().unwrap().0, key(0));
    // The next page begins after a key that is gone.
    for gone in [1, 255] {
        node.del(key(gone)).await.unwrap();
    }
    node.set(key(300), 300).await.unwrap();
    for number in (2..=300).filter(|number| *number != 255) {
        assert_eq!(items.next().await.unwrap().unwrap().0, key(number));
    }
    assert!(items.next().await.is_none());
}

#[tokio::test]
async fn streams_of_a_stopped_node_end_with_one_error() {
    let node = filled(3).await;
    let (mut keys, mut items) = (node.keys_with(""), node.scan(""));
    items.next().await.unwrap().unwrap();
    node.close().await.unwrap();
    assert_eq!(keys.next().await, Some(Err(Stopped.into())));
    assert_eq!(items.next().await, Some(Err(Stopped.into())));
    assert!(keys.next().await.is_none() && items.next().await.is_none());
}

#[tokio::test]
async fn a_replica_lends_the_entries_that_a_snapshot_copies() {
    let node = filled(3).await;
    node.del(key(1)).await.unwrap();
    let lent = node.wait_for(|replica| {
        let copy = replica.iter().map(|(key, raw)| (Bytes::copy_from_slice(key), raw.to_value()));
        Some(copy.collect::<Vec<_>>())
    });
    assert_eq!(lent.await.unwrap(), node.items().unwrap());
    assert_eq!(node.len().unwrap(), 4);
}

#[tokio::test]
async fn a_default_is_set_only_for_an_absent_key() {
    let (one, two) = (start().await, start().await);
    two.connect(one.address().unwrap()).await.unwrap();
    assert_eq!(one.setdefault("colour", "green").await.unwrap(), "green".into());
    has_keys(&two, 1).await;
    assert_eq!(two.setdefault("colour", "red").await.unwrap(), "green".into());
}

#[tokio::test]
async fn clearing_reaches_peers_and_stops_at_a_lease_unless_it_is_forced() {
    let (one, two) = (filled(300).await, start().await);
    two.connect(one.address().unwrap()).await.unwrap();
    has_keys(&two, 302).await;
    two.set("foreign", 1).await.unwrap();
    has_keys(&one, 303).await;
    assert_eq!(one.clear_prefix("key/").await.unwrap(), 300);
    has_keys(&two, 3).await;

    let refused = one.clear().await;
    assert!(
        matches!(refused.as_ref().unwrap_err().downcast_ref(), Some(WriteError::Leased { key, .. }) if key == "foreign")
    );
    assert_eq!(one.keys().unwrap(), ["foreign", "later"]);
    assert_eq!(one.force().clear().await.unwrap(), 2);
    has_keys(&two, 0).await;
    assert_eq!(one.clear().await.unwrap(), 0);
}

#[tokio::test]
async fn a_file_of_another_network_names_the_option_that_opens_it() {
    let folder = tempfile::tempdir().unwrap();
    for leasing in [true, false] {
        let builder = || SyncSocket::builder().store(folder.path().join(leasing.to_string()));
        builder().leasing(leasing).start().await.unwrap().close().await.unwrap();
        let error = builder().leasing(!leasing).start().await.unwrap_err().to_string();
        assert!(error.ends_with(&format!("start the node with `leasing({leasing})`")), "{error}");
        let error = builder().leasing(leasing).subnet("other").start().await.unwrap_err();
        assert!(error.to_string().contains("`subnet`"), "{error}");
    }
}

#[tokio::test]
async fn a_batch_gets_an_expiry_that_each_key_can_lose_again() {
    let node = start().await;
    let (hour, never) = (Duration::from_secs(3_600), WriteOptions::new());
    node.update([("a", 1), ("b", 2), ("c", 3)]).with(never.expire_after(hour)).await.unwrap();
    assert!(node.expire("a", never).await.unwrap() && node.expire("b", never).await.unwrap());
    assert!(!node.expire("absent", never).await.unwrap());
    let expires = |key| node.entry(key).unwrap().unwrap().meta.expiry.is_some();
    assert_eq!(["a", "b", "c"].map(expires), [false, false, true]);
    let values = node.get_many(["c", "absent", "a"]).unwrap();
    assert_eq!(values, [Some(3.into()), None, Some(1.into())]);
}
