//! Increments in a ring with a member of the release.

use std::time::Duration;

use rs2p_chord::{ChordSocket, Table, WriteOptions};
use rs2p_testkit::{Node, rs2p, until};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::Version;
use crate::node::reserved_address;

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_counter_continues_on_owners_of_both_versions() {
    let (home, address, runtime) =
        (TempDir::new().unwrap(), reserved_address(), Runtime::new().unwrap());
    let args = ["chord", "--create", "--listen", &address.to_string()];
    let _released = Node::start(&mut rs2p(Version::Released.program(), &home, &args));
    let node = runtime.block_on(ChordSocket::builder().seeds([address]).start()).unwrap();
    let range = until("a ring of two", || {
        let status = node.status().unwrap();
        status.lease.filter(|_| status.replicas.len() == 2).map(|it| it.range)
    });
    let [own, other] = [true, false].map(|is_own| {
        let mut keys = (0..1_000_000).map(|number: u32| number.to_string());
        keys.find(|key| range.contains(Table::HOME.position(key.as_bytes()).point()) == is_own)
            .unwrap()
    });
    runtime.block_on(async {
        node.set(&other, 1).await.unwrap();
        let counted = node.increment(&other, 1).await.unwrap();
        assert_eq!((counted.value, counted.replicas), (2, 2));
        assert_eq!(node.get(&other).await.unwrap(), Some(2.into()));

        let hour = WriteOptions::new().expire_after(Duration::from_secs(3_600));
        node.set(&other, "5").with(hour).await.unwrap();
        assert_eq!(node.increment(&other, 1).await.unwrap().value, 6);
        assert!(node.entry(&other).await.unwrap().unwrap().expiry.is_some());

        // The released member replicates a counter, and takes it over.
        let counted = node.increment(&own, -3).await.unwrap();
        assert_eq!((counted.value, counted.replicas), (-3, 2));
        assert_eq!(node.unjoin().await.unwrap(), 0);
        assert_eq!(node.get(&own).await.unwrap(), Some((-3).into()));
        assert_eq!(node.increment(&own, 1).await.unwrap().value, -2);
    });
}
