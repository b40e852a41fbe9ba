//! The typed view of the dictionary and of the DHT.

use std::collections::BTreeMap;

use rs2p::chord::{ChordConfig, ChordSocket};
use rs2p::mesh::{KeyValueStore, Typed, WatchEvent};
use rs2p::{ErrorKind, Retry};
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

async fn changes_values_of_an_earlier_type(store: impl KeyValueStore) {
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

async fn reports_when_it_is_complete(store: impl KeyValueStore) {
    let limits = Typed::<_, u8>::new(store, "limits/");
    limits.set("a", &1).await.unwrap();
    let mut watch = limits.watch().unwrap();
    let mut next = async || soon(watch.recv_event()).await.unwrap();
    assert!(
        matches!(next().await, WatchEvent::Current(it, _) if it.key == "a" && it.value == Some(1))
    );
    assert_eq!(next().await, WatchEvent::CaughtUp);
    limits.del("a").await.unwrap();
    assert!(matches!(next().await, WatchEvent::Changed(it, _) if it.value.is_none()));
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
    let end = loop {
        if let Err(end) = soon(typed.recv()).await {
            break end;
        }
    };
    assert!(end.to_string().contains("more than 10 keys"), "{end}");
    assert_eq!((end.kind(), end.retry()), (ErrorKind::Missed, Retry::Never));
    while !matches!(soon(plain.recv_event()).await.unwrap(), WatchEvent::Missed { .. }) {}
    assert_eq!(plain.recv().await, Err(end));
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
    node.set("service", &service).await.unwrap();
    assert_eq!(node.typed("").get("service").await.unwrap(), Some(vec![(80, "a".to_owned())]));
    dht.set("size", &size).await.unwrap();
    assert_eq!(dht.typed("").get("size").await.unwrap(), Some((4, 3)));
    node.set("size", &size).await.unwrap();
    let unknown = node.typed::<(u8, u8)>("").get("size").await.unwrap_err();
    assert!(unknown.to_string().contains("read it as a struct"), "{unknown}");
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Job {
    pages: u32,
    data: Vec<u8>,
}

async fn lists_counts_and_pops(store: impl KeyValueStore) {
    let jobs = Typed::<_, Job>::new(store.clone(), "jobs/");
    let job = |pages| Job { pages, data: vec![0xff; 3] };
    for pages in [3, 1, 4, 2] {
        jobs.set(pages.to_string(), &job(pages)).await.unwrap();
    }
    Typed::new(store.clone(), "").set("other", &1).await.unwrap();
    assert_eq!(jobs.items().sorted().keys().all().await.unwrap(), ["1", "2", "3", "4"]);
    assert_eq!(jobs.items().after("1").limit(2).values().all().await.unwrap(), [job(2), job(3)]);
    assert_eq!(jobs.scan("4").all().await.unwrap(), [("4".into(), job(4))]);
    assert_eq!(jobs.items().limit(0).all().await.unwrap(), []);

    let texts = Typed::<_, String>::new(store, "jobs/");
    assert_eq!(texts.pop("1").await.unwrap_err().kind(), ErrorKind::Convert);
    assert_eq!(jobs.pop("1").await, Ok(Some(job(1))), "a value of another type stays");
    assert_eq!((jobs.pop("1").await, jobs.contains("1").await), (Ok(None), Ok(false)));
    assert_eq!((jobs.len().await, jobs.clear().await), (Ok(3), Ok(3)));
    assert_eq!(jobs.is_empty().await, Ok(true));
}

#[tokio::test]
async fn a_view_has_the_same_calls_on_a_dictionary_and_a_ring() {
    lists_counts_and_pops(dictionary().await).await;
    lists_counts_and_pops(ring().await).await;
}

#[tokio::test]
async fn a_sorted_listing_of_a_ring_has_each_key_once_across_its_pages() {
    let (ring, keys) = (ring().await, Vec::from_iter((0..5_000).map(|it| format!("k{it:04}"))));
    ring.update(keys.iter().map(|key| (key, 1))).await.unwrap();
    assert_eq!(ring.scan("k").sorted().keys().all().await.unwrap(), keys);
    assert_eq!(
        ring.scan("k").after("k0099").limit(4_100).keys().all().await.unwrap(),
        keys[100..4_200]
    );
}

#[tokio::test]
async fn sockets_take_values_of_any_type_and_options_on_the_call() -> rs2p::Result<()> {
    let (node, ring) = (dictionary().await, ring().await);
    let (job, hour) = (Job { pages: 1, data: vec![1, 2] }, std::time::Duration::from_secs(3_600));
    node.set("job", &job).expire_after(hour).lease(2 * hour).await?;
    ring.set("job", &job).expire_after(hour).await?;
    assert!(node.entry("job")?.ok_or("it was set")?.meta.expiry.is_some());
    assert!(ring.entry("job").await?.ok_or("it was set")?.expiry.is_some());

    let delta = BTreeMap::from([("pages", 2)]);
    node.apply_delta("job", &delta).await?;
    ring.apply_delta("job", &delta).await?;
    for value in [node.get("job")?, ring.get("job").timeout(hour).await?] {
        let value = value.ok_or("it was set")?;
        assert_eq!((value["pages"].as_u64(), &value["data"]), (Some(2), &vec![1_u8, 2].into()));
    }
    assert_eq!(ring.apply_delta("job", &7).await.unwrap_err().kind(), ErrorKind::Convert);
    Ok(())
}

#[tokio::test]
async fn a_swap_matches_bytes_that_are_stored_as_a_list_and_takes_an_expiry() {
    let ring = ring().await;
    let bytes = |bytes: &[u8]| Some(BTreeMap::from([("data", bytes.to_vec())]));
    ring.set("a", BTreeMap::from([("data", [1, 200])])).await.unwrap();
    assert!(ring.compare_and_set("a", bytes(&[1]), bytes(&[2])).await.unwrap().is_none());
    assert!(ring.compare_and_set("a", bytes(&[1, 200]), bytes(&[2])).await.unwrap().is_some());
    assert!(ring.compare_and_set("a", bytes(&[1, 200]), None).await.unwrap().is_none());

    let (seats, hour) = (ring.typed::<u32>(""), std::time::Duration::from_hours(1));
    assert!(seats.compare_and_set("b", None, Some(&1)).expire_after(hour).await.unwrap());
    assert!(ring.ttl("b").await.unwrap().is_some());
}
