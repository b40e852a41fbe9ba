//! A node whose application reads its messages slowly.

use std::time::Duration;

use rs2p::chord::{ChordBuilder, ChordSocket};
use rs2p::mesh::cause::RecvError;
use rs2p::mesh::{NetConfig, StreamConfig};
use rs2p::sim;
use tokio::time::{Instant, sleep};

use super::SECOND;

const BURST: u64 = 4_000;

/// A node that holds a lock reads a burst through a relay, ten messages in a second. Returns how many it has received,
/// and how many were reported as dropped.
fn read_a_burst(configure: fn(ChordBuilder) -> ChordBuilder) -> (u64, u64) {
    sim::run(1, async |sim| {
        let builder = || ChordSocket::builder().listen("0.0.0.0:4444").seeds(["relay:4444"]);
        let relay = sim.host("relay").run(builder().start()).await.unwrap();
        relay.init().await.unwrap();
        sim.cut(&sim.host("sender"), &sim.host("reader"));
        let builder = || builder().joins(false);
        let sender = sim.host("sender").run(builder().start()).await.unwrap();
        let reader = sim.host("reader").run(configure(builder()).start()).await.unwrap();
        sleep(10 * SECOND).await;
        let guard = reader.lock("job", 15 * SECOND).await.unwrap();
        let read = async {
            let (mut received, mut dropped) = (0, 0);
            while received + dropped < BURST {
                match reader.mesh().recv().await {
                    Ok(_) => received += 1,
                    Err(loss) => {
                        if let Some(RecvError::Lagged(count)) = loss.downcast_ref() {
                            dropped += count;
                        }
                    }
                }
                sleep(SECOND / 10).await;
            }
            (received, dropped)
        };
        let send = async {
            for number in 0..BURST {
                sender.mesh().send([number.into(), "x".repeat(100).into()]).await.unwrap();
            }
            let sent = Instant::now();
            sender.set("key", 1).await.unwrap();
            assert_eq!(reader.get("key").await.unwrap(), Some(1.into()));
            assert!(sent.elapsed() < 2 * SECOND, "{:?}", sent.elapsed());
        };
        tokio::select! {
            biased;
            _ = guard.lost() => panic!("the lock is lost"),
            (counts, ()) = async { tokio::join!(read, send) } => counts,
        }
    })
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_slow_reader_gets_a_burst_and_keeps_its_lock() {
    assert_eq!(read_a_burst(|builder| builder), (BURST, 0));
}

#[test]
fn a_node_that_waits_for_no_reader_drops_messages_and_keeps_its_lock() {
    let (_, dropped) = read_a_burst(|builder| {
        let net = NetConfig { backpressure_timeout: Duration::ZERO, ..NetConfig::default() };
        builder.net_config(net).inbox(StreamConfig { events: 100, ..StreamConfig::default() })
    });
    assert!(dropped > BURST / 2, "{dropped}");
}
