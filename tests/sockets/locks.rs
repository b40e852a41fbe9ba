//! Locks leave the data of users alone.

use rs2p::chord::{ChordError, ChordSocket, Refusal, WriteError};
use rs2p::sync::{SyncEvent, Value, WatchEvent, WriteOptions};

use super::{LEASE, dictionaries, dictionary, ring, soon};

#[tokio::test]
async fn what_the_holder_writes_to_a_locked_key_stays_on_all_nodes() {
    let (one, two) = dictionaries().await;
    let map = || [(Value::from("apples"), Value::from(5))];
    for key in ["set", "true", "absent", "default", "if", "delta", "typed"] {
        let (guard, mut value) = (one.lock(key, LEASE).await.unwrap(), Value::from(5));
        match key {
            "set" => one.set(key, 5).await.unwrap(),
            "true" => value = true.into(),
            "absent" => assert!(one.set_if_absent(key, 5).await.unwrap()),
            "default" => assert_eq!(one.setdefault(key, 5).await.unwrap(), value),
            "if" => {
                assert!(one.set_if(key, 5, WriteOptions::new(), |it| it.is_none()).await.unwrap())
            }
            "delta" => value = one.apply_delta(key, map()).await.unwrap(),
            _ => assert!(one.typed::<u8>("").compare_and_set(key, None, Some(&5)).await.unwrap()),
        }
        if key == "true" {
            one.set_with(key, true, WriteOptions::new().lease(LEASE).expire_after(LEASE))
                .await
                .unwrap();
        }
        assert!(guard.is_held());
        guard.release().await;
        let _next = soon(two.lock(key, LEASE)).await.unwrap();
        for node in [&one, &two] {
            assert_eq!(node.get(key).unwrap().as_ref(), Some(&value), "{key}");
        }
    }
}

#[tokio::test]
async fn a_key_that_exists_only_for_its_lock_is_hidden_on_all_nodes() {
    let (one, two) = dictionaries().await;
    let (mut events, mut early) = (two.events().unwrap(), two.watch("").unwrap());
    let guard = one.lock("job", LEASE).await.unwrap();
    let holder = soon(two.wait_for(|it| it.entry("job"))).await.unwrap().meta;
    assert_eq!((holder.owner.node_id(), holder.is_lock), (Some(one.id()), true));

    assert_eq!((two.get("job"), two.contains("job"), two.len()), (Ok(None), Ok(false), Ok(0)));
    assert!(two.keys().unwrap().is_empty() && two.items().unwrap().is_empty());
    assert!(two.scan("").next().await.is_none() && two.page(None).unwrap().entries.is_empty());
    assert_eq!((one.popitem().await.unwrap(), two.get_as::<u8>("job").unwrap()), (None, None));
    let typed = two.typed::<u8>("");
    assert!(typed.get("job").await.unwrap().is_none() && typed.items().next().await.is_none());
    let (mut late, mut typed) = (two.watch("").unwrap(), typed.watch().unwrap());
    assert_eq!(late.recv_event().await, Some(WatchEvent::CaughtUp { gap: None }));

    guard.release().await;
    one.set("last", 1).await.unwrap();
    assert_eq!(soon(early.recv()).await.unwrap().key, "last");
    assert_eq!(soon(typed.recv()).await.unwrap().unwrap().key, "last");
    while let Some(event) = events.try_recv() {
        if let Ok(SyncEvent::Update { key, .. } | SyncEvent::Delete { key, .. }) = event {
            assert_eq!(key, "last");
        }
    }
}

#[tokio::test]
async fn the_holder_keeps_its_lock_when_it_deletes_the_key() {
    let node = dictionary().await;
    node.set("job", 1).await.unwrap();
    let guard = node.lock("job", LEASE).await.unwrap();
    assert_eq!(node.pop("job").await.unwrap(), Some(1.into()));
    assert!(guard.is_held() && node.entry("job").unwrap().unwrap().meta.is_lock);
    guard.release().await;
    assert_eq!(node.len(), Ok(0));
}

#[tokio::test]
async fn a_dht_names_the_holder_of_a_lock_on_members_and_clients() {
    let member = ring().await;
    let client = ChordSocket::builder().joins(false).seeds(member.address()).start().await.unwrap();
    client.ready().await.unwrap();
    for holder in [&member, &client] {
        assert_eq!(client.lock_holder("job").await.unwrap(), None);
        let guard = holder.lock("job", LEASE).await.unwrap();
        for asking in [&member, &client] {
            let found = asking.lock_holder("job").await.unwrap().unwrap();
            assert_eq!((found.node, found.token), (Some(holder.id()), guard.token()));
        }
        guard.release().await;
    }
}

#[tokio::test]
async fn the_record_of_a_dht_lock_can_be_neither_read_nor_changed_as_a_key() {
    let (node, record) = (ring().await, "rs2p:lock/job");
    let is_refused =
        |error| matches!(error, ChordError::Write(WriteError::Refused(Refusal::Invalid)));
    assert!(is_refused(node.set(record, 1).await.unwrap_err()));
    let guard = node.lock("job", LEASE).await.unwrap();
    assert_eq!((node.get(record).await.unwrap(), node.pop(record).await.unwrap()), (None, None));
    assert!(is_refused(node.del(record).await.unwrap_err()));
    assert!(guard.is_held() && node.try_lock("job", LEASE).await.unwrap().is_none());
}
