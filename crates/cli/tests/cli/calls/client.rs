//! What only the Rust client has: futures that are not polled, runtimes, and types.

use std::time::Duration;

use futures_util::FutureExt as _;
use rs2p_client::{Bytes, Client, ErrorKind, Value};
use rs2p_testkit::{DEADLINE, Http};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::SERVING;
use crate::node::Node;

const HOUR: Duration = Duration::from_secs(3_600);

/// Only a stall reaches its timeout.
fn client(node: &Node) -> Client {
    let builder = Client::builder().node(node.ready["http"].as_str().unwrap());
    builder.token(Http::of(node).token).timeout(HOUR).connect_lazy().unwrap()
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn run<T>(runtime: &Runtime, work: impl Future<Output = T>) -> T {
    runtime.block_on(async { timeout(DEADLINE, work).await }).unwrap()
}

#[test]
fn a_watch_and_a_listing_that_are_not_polled_delay_no_call() {
    let node = Node::start_sync(&SERVING);
    let ring = client(&node);
    run(&runtime(), async {
        let (mut watch, mut listing) = (ring.watch("a"), ring.keys_with("a"));
        assert!(watch.recv().now_or_never().is_none() && listing.next().now_or_never().is_none());
        ring.set("a", 1).await.unwrap();
        assert_eq!(watch.recv().await.unwrap().key, "a");
        assert_eq!(listing.next().await.unwrap().unwrap(), "a");
    });
}

#[test]
fn a_client_outlives_a_runtime_that_is_idle_or_has_ended() {
    let node = Node::start_chord(&SERVING);
    let (ring, first, second) = (client(&node), runtime(), runtime());
    let lock = run(&first, async {
        ring.set("a", 1).await.unwrap();
        ring.lock("job", HOUR).await.unwrap()
    });
    run(&second, ring.set("a", 2)).unwrap();
    drop(first);
    assert!(!lock.is_held(), "no task renews it");
    run(&second, ring.set("a", 3)).unwrap();
    assert_eq!(run(&runtime(), ring.get("a")).unwrap(), Some(3.into()));
    run(&second, ring.close());
    assert_eq!(run(&runtime(), ring.get("a")).unwrap_err().kind(), ErrorKind::Unreachable);
}

#[test]
fn borrowed_texts_and_bytes_are_values_and_streams_can_be_shared() {
    fn is_sync(_: &impl Sync) {}
    let node = Node::start_sync(&SERVING);
    let ring = client(&node);
    is_sync(&(ring.watch(""), ring.scan("")));
    run(&runtime(), async {
        let text = "text".to_owned();
        ring.set("a", &text).await.unwrap();
        ring.set("b", Bytes::from_static(b"\xff")).await.unwrap();
        let expected = [Some(text.into()), Some(Value::Binary(vec![255]))];
        assert_eq!(ring.get_many(["a", "b"]).await.unwrap(), expected);
    });
}

#[test]
fn a_listing_is_narrowed_on_the_call_and_bytes_of_both_forms_are_equal() {
    for node in [Node::start_sync(&SERVING), Node::start_chord(&SERVING)] {
        let client = client(&node);
        run(&runtime(), async {
            let blobs = client.typed::<Vec<u8>>("blob/");
            client
                .update([("blob/a", [1]), ("blob/-b", [2]), ("blob/c", [3]), ("other", [4])])
                .await
                .unwrap();
            assert_eq!(blobs.items().keys().all().await.unwrap(), ["-b", "a", "c"]);
            assert_eq!(
                blobs.items().after("-b").limit(1).all().await.unwrap(),
                [("a".into(), vec![1])]
            );
            assert_eq!(client.scan("").after("blob/c").keys().all().await.unwrap(), ["other"]);
            assert_eq!(client.count_prefix("blob/").await, Ok(3));
            assert_eq!(blobs.pop("c").await, Ok(Some(vec![3])));
            assert_eq!(client.get_or("blob/c", 7).await, Ok(7.into()));
            for default in [1, 2] {
                assert_eq!(client.setdefault("first", default).await, Ok(1.into()));
            }
            blobs.set("d", &vec![5]).await.unwrap();
            assert_eq!(client.get("blob/d").await.unwrap(), Some(Value::Binary(vec![5])));
            match blobs.compare_and_set("a", Some(&vec![1]), None).await {
                Ok(has_swapped) => {
                    assert!(has_swapped, "an array of numbers is the same `Vec<u8>`")
                }
                Err(of_dictionary) => assert_eq!(of_dictionary.kind(), ErrorKind::Unsupported),
            }
        });
    }
}

#[test]
fn a_typed_view_compares_expires_and_watches() {
    let node = Node::start_chord(&SERVING);
    let ring = client(&node);
    run(&runtime(), async {
        let counts = ring.typed::<u32>("count/");
        counts.set("a", &1).expire_after(HOUR).await.unwrap();
        assert!(ring.ttl("count/a").await.unwrap().is_some());
        let mut changes = counts.watch();
        let first = changes.recv().await.unwrap();
        assert_eq!((first.key, first.value), ("a".into(), Some(1)));
        ring.set("count/b", "no number").await.unwrap();
        assert_eq!(changes.recv().await.unwrap_err().kind(), ErrorKind::Convert);
        assert!(!counts.compare_and_set("a", Some(&2), None).await.unwrap());
        assert!(counts.compare_and_set("a", Some(&1), None).await.unwrap());
        assert_eq!(changes.recv().await.unwrap().value, None);
        assert!(counts.compare_and_set("c", None, Some(&1)).expire_after(HOUR).await.unwrap());
        assert!(ring.ttl("count/c").await.unwrap().is_some());
        ring.set("list", [1, 200]).await.unwrap();
        assert_eq!(ring.compare_and_set("list", Some(vec![1_u8]), None).await, Ok(false));
        assert_eq!(ring.compare_and_set("list", Some(vec![1_u8, 200]), None).await, Ok(true));
    });
}
