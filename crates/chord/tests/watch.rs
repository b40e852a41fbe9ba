//! Watches and events on real sockets.
#![cfg(feature = "net")]

use std::time::Duration;

use futures_util::StreamExt as _;
use rs2p_chord::cause::RecvError;
use rs2p_chord::{Change, ChordEvent, ChordSocket};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(30);

#[tokio::test]
async fn a_client_follows_values_and_keys_until_it_stops() {
    let member = ChordSocket::builder().start().await.unwrap();
    let client = ChordSocket::builder().joins(false).start().await.unwrap();
    client.connect(member.address().unwrap()).await.unwrap();
    client.set("a/old", 1).await.unwrap();
    let change =
        |key: &'static str, value: Option<u8>| Change::new(key.into(), value.map(Into::into));

    let mut all = client.watch("a/").unwrap();
    assert_eq!(timeout(DEADLINE, all.next()).await.unwrap(), Some(Ok(change("a/old", Some(1)))));
    let mut changes = client.watch_changes("a/").await.unwrap();
    let mut events = client.events().unwrap();
    client.subscribed().await.unwrap();

    member.set("a/new", 2).await.unwrap();
    member.del("a/new").await.unwrap();
    for watch in [&mut all, &mut changes] {
        let next = timeout(DEADLINE, watch.take(2).collect::<Vec<_>>()).await.unwrap();
        assert_eq!(next, [Ok(change("a/new", Some(2))), Ok(change("a/new", None))]);
    }
    let added = timeout(DEADLINE, events.recv()).await.unwrap();
    assert!(matches!(added, Ok(ChordEvent::Add { key }) if key == "a/new"));
    let deleted = timeout(DEADLINE, events.recv()).await.unwrap();
    assert!(matches!(deleted, Ok(ChordEvent::Delete { key }) if key == "a/new"));

    client.close().await.unwrap();
    assert_eq!(timeout(DEADLINE, all.next()).await.unwrap(), None);
    assert_eq!(all.recv().await, Err(rs2p_chord::Stopped.into()));
    assert!(matches!(timeout(DEADLINE, events.recv()).await.unwrap(), Err(RecvError::Closed)));
}
