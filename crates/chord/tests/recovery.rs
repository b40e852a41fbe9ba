//! An operator's recovery, through a socket.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_chord::{ChordBuilder, ChordSocket, Partition};
use rs2p_simnet::hosts as sim;
use tokio::time::{sleep, timeout};

/// The ring is quiet, and dials no lost member, so no other event can end the wait.
#[test]
fn recover_returns_as_soon_as_the_last_member_serves() {
    sim::run(1, async |_| {
        let first = joined(ChordSocket::builder().creates(true)).await;
        let _second = joined(ChordSocket::builder().seeds(first.address())).await;
        sleep(SETTLED).await;
        let recovered = timeout(Duration::from_secs(2), first.recover()).await.unwrap().unwrap();
        assert_eq!((recovered.members, recovered.forced), (2, 0));
    });
}

async fn joined(builder: ChordBuilder) -> ChordSocket {
    let node = builder.partition(Partition::Consistency).start().await.unwrap();
    timeout(SETTLED, node.joined()).await.unwrap().unwrap();
    node
}

const SETTLED: Duration = Duration::from_secs(20);
