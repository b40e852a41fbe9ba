//! The typed view of the dictionary and of the DHT.

use std::collections::BTreeMap;

use rs2p::chord::{ChordConfig, ChordSocket};
use rs2p::mesh::{LiveStore, Typed, TypedEvent, WatchEvent};
use serde::{Deserialize, Serialize};

use super::{dictionary, ring, soon};

#[derive(Serialize, Deserialize)]
struct Old {
    rate: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct New {
    #[serde(alias = "rate")]
    per_second: u32,
    #[serde(default)]
    burst: f64,
}

fn new(per_second: u32) -> New {
    New { per_second, burst: 0.0 }
}

#[tokio::test]
async fn compare_and_set_counts_without_losing_a_step() {
    let counter = ring().await.typed::<u32>("counters/");
    let count = || async {
        loop {
            let seen = counter.get("jobs").await.unwrap();
            tokio::task::yield_now().await;
            let next = seen.unwrap_or(0) + 1;
            if counter.compare_and_set("jobs", seen.as_ref(), Some(&next)).await.unwrap() {
                break;
            }
        }
    };
    soon(futures_util::future::join_all((0..10).map(|_| count()))).await;
    assert!(!counter.compare_and_set("jobs", None, Some(&1)).await.unwrap());
    assert!(counter.compare_and_set("jobs", Some(&10), None).await.unwrap());
    assert!(counter.compare_and_set("jobs", None, None).await.unwrap());
}

async fn changes_values_of_an_earlier_type(store: impl LiveStore) {
    let (old, limits) = (Typed::<_, Old>::new(store.clone(), ""), Typed::<_, New>::new(store, ""));
    old.set("a", &Old { rate: 1 }).await.unwrap();
    assert_eq!(
        limits.apply_delta("a", &BTreeMap::from([("per_second", 2)])).await.unwrap(),
        new(2)
    );
    assert_eq!(limits.apply_delta("a", &Old { rate: 3 }).await.unwrap(), new(3));
}

#[tokio::test]
async fn deltas_and_comparisons_work_on_values_with_a_renamed_field() {
    changes_values_of_an_earlier_type(dictionary().await).await;
    let dht = ring().await;
    changes_values_of_an_earlier_type(dht.clone()).await;
    let limits = dht.typed::<New>("");
    assert!(limits.compare_and_set("a", Some(&new(3)), Some(&new(4))).await.unwrap());
    assert_eq!(limits.get("a").await.unwrap(), Some(new(4)));
}

async fn reports_when_it_is_complete(store: impl LiveStore) {
    let limits = Typed::<_, u8>::new(store, "limits/");
    limits.set("a", &1).await.unwrap();
    let mut watch = limits.watch().unwrap();
    let mut next = async || soon(watch.recv_event()).await.unwrap().unwrap();
    assert!(
        matches!(next().await, TypedEvent::Current(it, _) if it.key == "a" && it.value == Some(1))
    );
    assert_eq!(next().await, TypedEvent::CaughtUp { gap: None });
    limits.del("a").await.unwrap();
    assert!(matches!(next().await, TypedEvent::Changed(it, _) if it.value.is_none()));
}

#[tokio::test]
async fn a_typed_watch_reports_when_its_first_values_are_complete() {
    reports_when_it_is_complete(dictionary().await).await;
    reports_when_it_is_complete(ring().await).await;
}

#[tokio::test]
async fn a_watch_that_ends_at_a_limit_names_it() {
    let config = ChordConfig { max_keys: Some(10), ..ChordConfig::default() };
    let node = ChordSocket::builder().chord_config(config).start().await.unwrap();
    let (mut typed, mut plain) = (node.typed::<u8>("").watch().unwrap(), node.watch("").unwrap());
    node.update((0..20).map(|number| (number.to_string(), 1))).await.unwrap();
    let mut last = None;
    while let Some(change) = soon(typed.recv()).await {
        last = change.err();
    }
    assert!(last.unwrap().to_string().contains("more than 10 keys"));
    while soon(plain.recv()).await.is_some() {}
    assert!(matches!(plain.recv_event().await, Some(WatchEvent::Missed { .. })));
}

#[tokio::test]
async fn a_struct_is_read_as_a_tuple_in_its_declared_order_or_not_at_all() {
    #[derive(Serialize)]
    struct Service(Vec<Address>);
    #[derive(Serialize)]
    struct Address {
        port: u16,
        host: &'static str,
    }
    #[derive(Serialize)]
    struct Size {
        width: u8,
        height: u8,
    }
    let (node, dht) = (dictionary().await, ring().await);
    let (service, size) =
        (Service(vec![Address { port: 80, host: "a" }]), Size { width: 4, height: 3 });
    node.set_as("service", &service).await.unwrap();
    assert_eq!(node.get_as("service").unwrap(), Some(vec![(80, "a".to_owned())]));
    dht.set_as("size", &size).await.unwrap();
    assert_eq!(dht.get_as("size").await.unwrap(), Some((4, 3)));
    node.set_as("size", &size).await.unwrap();
    let unknown = node.get_as::<(u8, u8)>("size").unwrap_err();
    assert!(unknown.to_string().contains("read it as a struct"), "{unknown}");
}
