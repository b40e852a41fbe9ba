//! What a replica costs.

use rs2p_sync::SyncConfig;
use rs2p_wire::{SubFlag, Value};

use crate::sync::bench::{Bench, Kind};
use crate::sync::maps::run_jobs;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn values_take_little_more_memory_than_their_encoding_at_both_ends() {
    // As values, these take 32 bytes for each of the 500,000 elements.
    let value = Value::Array(vec![0.into(); 500_000]);
    let (mut bench, peer) = Bench::with(Kind::Rs2p);
    let written = allocation_counter::measure(|| {
        for number in 0..4 {
            bench.call(|sync, cx| sync.set(cx, format!("{number}"), value.clone())).unwrap();
            bench.clear();
        }
    });
    let (mut author, to) = Bench::with(Kind::Rs2p);
    for number in 0..4 {
        author.call(|sync, cx| sync.set(cx, format!("{number}"), value.clone())).unwrap();
    }
    let writes = author.received(to, SubFlag::Store);
    let mut other = Bench::new(SyncConfig::default());
    let from = other.join(Kind::Rs2p);
    let received = allocation_counter::measure(|| {
        for write in &writes {
            other.send(from, write.clone().detach());
            other.clear();
        }
    });
    assert_eq!(other.status().bytes, bench.status().bytes);
    let values = bench.status().bytes as f64;
    for (node, kept) in [(bench.id(peer), written), (other.id(from), received)] {
        // The bench runs each node twice, to compare them.
        let kept = kept.bytes_current as f64 / 2.0;
        assert!(kept < 1.6 * values, "{node}: {kept} bytes for {values}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn removed_entries_take_the_memory_of_as_many_deleted_keys() {
    const COUNT: u32 = 5_000;
    let [mut map, mut keys] = [(); 2].map(|()| Bench::new(SyncConfig::default()));
    let removed = allocation_counter::measure(|| run_jobs(&mut map, 0..COUNT));
    let deleted = allocation_counter::measure(|| {
        for key in (0..COUNT).map(|number| number.to_string()) {
            keys.set(&key, 1);
            keys.del(&key);
            keys.clear();
        }
    });
    // The bench runs each node twice, to compare them.
    let [removed, deleted] = [removed, deleted].map(|it| it.bytes_current / 2 / i64::from(COUNT));
    println!("{removed} B for a removed entry, {deleted} B for a deleted key");
    assert!(removed < deleted * 5 / 4, "{removed} B and {deleted} B");
}
