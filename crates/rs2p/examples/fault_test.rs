//! Tests in virtual time: a counter under drawn faults, and five dictionaries under chosen ones.
//!
//! `cargo test --example fault_test -- --include-ignored`

// ANCHOR: test
use std::time::Duration;

use rs2p::Error;
use rs2p::sim::{self, Host};
use rs2p::sync::SyncSocket;

fn writes_survive_a_partition_and_a_crash(seed: u64) -> Result<(), Error> {
    sim::run(seed, async |sim| {
        let hosts = ["a", "b", "c", "d", "e"].map(|name| sim.host(name));
        let start = |host: &Host| {
            let builder = SyncSocket::builder().listen("0.0.0.0:4444").seeds(["a:4444"]);
            host.run(builder.store(host.path("store")).start())
        };
        let mut nodes = Vec::new();
        for host in &hosts {
            nodes.push(start(host).await?);
        }
        nodes[4].ready().await?;
        sim.partition([&hosts[4]]);
        nodes[4].set("colour", "green").await?;
        hosts[4].crash();
        nodes[4] = start(&hosts[4]).await?;
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        assert_eq!(nodes[0].get("colour")?, None);
        sim.heal();
        assert_eq!(nodes[0].wait_for(|it| it.get("colour")).await?, "green".into());
        Ok(())
    })
}

#[test]
fn writes_survive() {
    writes_survive_a_partition_and_a_crash(1).unwrap();
}
// ANCHOR_END: test

fn main() -> Result<(), Error> {
    (1..=10).try_for_each(writes_survive_a_partition_and_a_crash)
}

#[cfg(test)]
mod drawn {
    // ANCHOR: drawn
    use std::cell::Cell;
    use std::rc::Rc;
    use std::time::Duration;

    use rs2p::chord::{ChordSocket, Error, Retry};
    use rs2p::sim::{self, Host, Sim};
    use tokio::time::sleep;

    async fn charge_orders(sim: Sim, repeats: fn(Error) -> bool) {
        let paid = Rc::new(Cell::new(0));
        let (orders, receipts) = (Cell::new(0), paid.clone());
        let has_ring = Cell::new(false);
        let shop = async move |host: Host| {
            let ring = ChordSocket::builder().listen("0.0.0.0:4444").seeds(["a:4444"]);
            let node = ring.store(host.path("store")).start().await.unwrap();
            if !has_ring.replace(true) {
                node.init().await.unwrap(); // once, as the operator of a real ring does
            }
            loop {
                sleep(Duration::from_secs(2)).await;
                let order = format!("order {}", orders.replace(orders.get() + 1));
                while node.increment(&order, 1).await.is_err_and(repeats) {
                    sleep(Duration::from_secs(1)).await;
                }
                if let Ok(Some(charges)) = node.get(&order).await {
                    assert!(charges == 1.into(), "{order} was charged twice");
                    receipts.set(receipts.get() + 1);
                }
            }
        };
        let check = async { assert!(paid.get() > 30, "too few orders were paid") };
        sim.chaos(["a", "b", "c"], shop).check(check).await;
    }

    fn repeat_after_any_error() {
        sim::explore(1..=50, async |sim| charge_orders(sim, |_| true).await);
    }

    fn repeat_if_safe() {
        let is_safe = |error: Error| error.retry() == Retry::Safe;
        sim::explore(1..=50, async |sim| charge_orders(sim, is_safe).await);
    }
    // ANCHOR_END: drawn

    mod long {
        #[test]
        #[ignore = "slow: cargo xtask ci long runs it"]
        #[should_panic = "was charged twice"]
        fn a_repeated_increment_is_found() {
            super::repeat_after_any_error();
        }

        #[test]
        #[ignore = "slow: cargo xtask ci long runs it"]
        fn a_safe_retry_passes() {
            super::repeat_if_safe();
        }
    }
}
