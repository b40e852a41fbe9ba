//! Tests five dictionaries in virtual time: a partition, a crash, a restart and an hour.
//!
//! `cargo test --example fault_test`

// ANCHOR: test
use std::error::Error;
use std::time::Duration;

use rs2p::sim::{self, Host};
use rs2p::sync::SyncSocket;

fn writes_survive_a_partition_and_a_crash(seed: u64) -> Result<(), Box<dyn Error>> {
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

fn main() -> Result<(), Box<dyn Error>> {
    (1..=10).try_for_each(writes_survive_a_partition_and_a_crash)
}
