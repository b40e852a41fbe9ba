//! Renewals of locks and keys whose owner runs the release.

use std::time::Duration;

use rs2p_chord::{ChordSocket, WriteOptions};
use rs2p_testkit::{Node, rs2p, until};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::Version;
use crate::node::reserved_address;

const TTL: Duration = Duration::from_secs(8);

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_released_owner_renews_and_ends_locks_and_keys_for_any_node() {
    let (home, address, runtime) =
        (TempDir::new().unwrap(), reserved_address(), Runtime::new().unwrap());
    let args = ["chord", "--create", "--listen", &address.to_string()];
    let _released = Node::start(&mut rs2p(Version::Released.program(), &home, &args));
    let [one, two] = [(); 2].map(|()| {
        runtime.block_on(ChordSocket::builder().joins(false).seeds([address]).start()).unwrap()
    });

    let entry = runtime.block_on(one.set_ephemeral("web", 1, TTL)).unwrap();
    let expiry = || runtime.block_on(two.entry("web")).unwrap().unwrap().expiry;
    let first = expiry();
    until("a renewal", || (expiry() > first).then_some(()));
    runtime.block_on(async {
        let never = WriteOptions::new();
        assert!(two.expire("web", never).await.unwrap());
        assert!(!two.expire_if("web", 2, never).await.unwrap());
        entry.release().await;
        assert!(!two.expire_if("web", 1, never).await.unwrap());
        assert_eq!(two.get("web").await.unwrap(), None);

        let guard = one.lock("job", 10 * TTL).await.unwrap();
        let token = guard.token();
        guard.abandon();
        one.close().await.unwrap();
        assert!(two.renew_lock("job", token).await.unwrap().is_some());
        assert!(two.release_lock("job", token).await.unwrap());
        assert_eq!(two.renew_lock("job", token).await.unwrap(), None);
        assert!(two.try_lock("job", TTL).await.unwrap().is_some());
    });
}
