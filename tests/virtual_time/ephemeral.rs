//! The keys of a dictionary that end with their holder.

use rs2p::sim::{self, Sim};
use rs2p::sync::SyncSocket;
use tokio::time::{sleep, timeout};

use super::SECOND;

async fn pair(sim: &Sim) -> [SyncSocket; 2] {
    let start = async |host| {
        let builder = SyncSocket::builder().listen("0.0.0.0:4444").seeds(["one:4444", "two:4444"]);
        sim.host(host).run(builder.start()).await.unwrap()
    };
    let nodes = [start("one").await, start("two").await];
    for node in &nodes {
        node.ready().await.unwrap();
    }
    nodes
}

async fn has_key_after(seconds: u32, node: &SyncSocket) -> bool {
    sleep(seconds * SECOND).await;
    node.contains("web").unwrap()
}

#[test]
fn a_key_lasts_until_its_guard_or_its_node_ends() {
    sim::run(1, async |sim| {
        let [one, two] = pair(&sim).await;
        let guard = one.typed::<u16>("").set_ephemeral("web", &80, SECOND).await.unwrap();
        for _ in 0..60 {
            assert!(has_key_after(1, &two).await && guard.is_held());
        }
        drop(guard);
        assert!(!has_key_after(1, &two).await);

        let guard = one.set_ephemeral("web", 80, 600 * SECOND).await.unwrap();
        assert!(has_key_after(1, &two).await);
        one.close().await.unwrap();
        assert!(!has_key_after(1, &two).await && !guard.is_held());
        assert!(two.set_ephemeral("web", (), SECOND).await.is_err());
    });
}

#[test]
fn a_later_holder_takes_over_and_the_earlier_one_deletes_nothing() {
    sim::run(1, async |sim| {
        let [one, two] = pair(&sim).await;
        let earlier = one.set_ephemeral("web", 80, 20 * SECOND).await.unwrap();
        sleep(SECOND).await;
        let later = two.set_ephemeral("web", 80, 20 * SECOND).await.unwrap();
        timeout(10 * SECOND, earlier.lost()).await.unwrap();
        earlier.release().await;
        assert!(has_key_after(60, &one).await && later.is_held());

        two.del("web").await.unwrap();
        timeout(10 * SECOND, later.lost()).await.unwrap();
        assert!(!has_key_after(60, &one).await);
    });
}

#[test]
fn a_key_expires_while_its_holder_is_away_and_returns_with_it() {
    for is_suspended in [false, true] {
        sim::run(1, async |sim| {
            let [one, two] = pair(&sim).await;
            let (guard, host) =
                (one.set_ephemeral("web", 80, 20 * SECOND).await.unwrap(), sim.host("one"));
            assert!(has_key_after(1, &two).await);
            if is_suspended {
                host.pause();
            } else {
                sim.partition([&host]);
            }
            assert!(!has_key_after(60, &two).await);
            host.resume();
            sim.heal();
            assert!(has_key_after(90, &two).await && guard.is_held(), "suspended: {is_suspended}");

            host.crash();
            assert!(!has_key_after(22, &two).await);
        });
    }
}
