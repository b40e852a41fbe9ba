//! Locks leave the data of users alone.

use rs2p::chord::cause::Refusal;
use rs2p::chord::{ChordSocket, WriteError};

use super::{LEASE, ring};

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
    let is_refused = |error: rs2p::Error| {
        matches!(error.downcast_ref(), Some(WriteError::Refused(Refusal::Invalid)))
    };
    assert!(is_refused(node.set(record, 1).await.unwrap_err()));
    let guard = node.lock("job", LEASE).await.unwrap();
    assert_eq!((node.get(record).await.unwrap(), node.pop(record).await.unwrap()), (None, None));
    assert!(is_refused(node.del(record).await.unwrap_err()));
    assert!(guard.is_held() && node.try_lock("job", LEASE).await.unwrap().is_none());
}
