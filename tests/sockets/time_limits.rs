//! Calls with a time limit end, and their errors say whether to repeat them.

use std::time::Duration;

use rs2p::chord::ChordSocket;
use rs2p::chord::cause::{ReadError, Unavailable};
use rs2p::sim;
use rs2p::sync::Retry;

use super::{LEASE, dictionaries, silent, soon};

const SHORT: Duration = Duration::from_millis(500);

#[test]
fn the_timeout_of_a_lone_node_on_a_fixed_port_begins_with_its_ring() {
    sim::run(1, async |_| {
        let builder = ChordSocket::builder().listen("127.0.0.1:1").timeout(SHORT);
        let node = builder.start().await.unwrap();
        let limited = node.get("key").timeout(Duration::from_millis(50));
        let all = async {
            tokio::join!(
                node.set("key", 1),
                node.set("key", 2),
                node.try_lock("job", LEASE),
                limited
            )
        };
        let (first, second, lock, limited) = soon(all).await;
        assert!(first.is_ok() && second.is_ok(), "{first:?} {second:?}");
        assert!(lock.unwrap().is_some());
        let Some(&ReadError::Unavailable { reason, .. }) =
            limited.as_ref().unwrap_err().downcast_ref()
        else {
            panic!("{limited:?}")
        };
        assert_eq!(reason, Unavailable::Listening);
    });
}

#[test]
fn errors_tell_a_safe_retry_from_a_useless_one() {
    sim::run(1, async |_| {
        let (_listener, seed) = silent().await;
        let dht = ChordSocket::builder().seeds([seed]).timeout(SHORT).start().await.unwrap();
        assert_eq!(dht.get("key").await.unwrap_err().retry(), Retry::Safe);
        // The write has never left the node.
        assert_eq!(dht.set("key", 1).await.unwrap_err().retry(), Retry::Safe);
        assert_eq!(dht.get([0; 2_000]).await.unwrap_err().retry(), Retry::Never);

        let (one, two) = dictionaries().await;
        one.set("key", 1).expire_after(LEASE).await.unwrap();
        let expiry = soon(two.wait_for(|it| it.entry("key"))).await.unwrap().meta.expiry.unwrap();
        let leased = two.set("key", 2).await.unwrap_err();
        assert_eq!(leased.retry(), Retry::Safe);
        let Some(&rs2p::sync::WriteError::Leased { until, .. }) = leased.downcast_ref() else {
            panic!("{leased}")
        };
        assert_eq!(until, expiry);
        assert_eq!(two.del("absent").await.unwrap_err().retry(), Retry::Never);
    });
}
