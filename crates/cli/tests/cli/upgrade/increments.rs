//! Increments in a ring with a member of the release, which does not know them.

use rs2p_chord::{ChordError, ChordSocket, Table, Unavailable, WriteError};
use rs2p_testkit::{Node, rs2p, until};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::Version;
use crate::node::reserved_address;

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn an_increment_is_refused_while_a_released_member_owns_its_key() {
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
        let error = node.increment(&other, 1).await.unwrap_err();
        assert!(matches!(error, ChordError::Write(WriteError::Unsupported)), "{error}");
        assert_eq!(node.get(&other).await.unwrap(), Some(1.into()));

        // The released member replicates a counter, and takes it over.
        let counted = node.increment(&own, -3).await.unwrap();
        assert_eq!((counted.value, counted.replicas), (-3, 2));
        assert_eq!(node.unjoin().await.unwrap(), 0);
        assert_eq!(node.get(&own).await.unwrap(), Some((-3).into()));
        let error = node.increment(&own, 1).await.unwrap_err();
        assert_eq!(error.to_string(), Unavailable::Unsupported.to_string());
    });
}
