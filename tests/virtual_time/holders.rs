//! Locks and ephemeral keys on a node with several protocols.

use std::future::poll_fn;
use std::pin::pin;

use rs2p::chord::{ChordConfig, ChordSocket};
use rs2p::{Node, sim};
use tokio::time::sleep;

use super::SECOND;

/// How often the task of `future` is woken until it ends.
async fn wakes(future: impl Future + Send + 'static) -> usize {
    let counting = async {
        let (mut future, mut count) = (pin!(future), 0);
        poll_fn(|cx| {
            count += 1;
            future.as_mut().poll(cx).map(drop)
        })
        .await;
        count
    };
    tokio::spawn(counting).await.unwrap()
}

#[test]
fn other_events_do_not_wake_a_task_that_waits_for_a_lock() {
    sim::run(1, async |_| {
        let node = Node::builder().sync(Default::default()).chord(Default::default());
        let node = node.start().await.unwrap();
        let (sync, ring, lease) = (node.sync().unwrap(), node.chord().unwrap(), 60 * SECOND);
        let (guard, waiting) = (ring.lock("job", lease).await.unwrap(), ring.clone());
        let (count, ()) =
            tokio::join!(wakes(async move { waiting.lock("job", lease).await.unwrap() }), async {
                for number in 0..50 {
                    sync.set("key", number).await.unwrap();
                    ring.set("key", number).await.unwrap();
                    sleep(SECOND / 10).await;
                }
                drop(guard);
            });
        assert!(count < 5, "{count}");
    });
}

#[test]
fn closing_a_shared_node_deletes_its_ephemeral_keys() {
    sim::run(1, async |sim| {
        let member = Node::builder().chord(ChordConfig::default()).start().await.unwrap();
        let config = ChordConfig { joins: false, ..ChordConfig::default() };
        let client = Node::builder().chord(config).seeds(member.address());
        let client = sim.host("a").run(client.start()).await.unwrap();
        let [member, holder]: [ChordSocket; 2] = [&member, &client].map(|it| it.chord().unwrap());
        let entry = holder.set_ephemeral("web", 1, 60 * SECOND).await.unwrap();
        assert!(member.contains("web").await.unwrap());
        client.close().await.unwrap();
        assert!(!entry.is_held() && !member.contains("web").await.unwrap());
    });
}
