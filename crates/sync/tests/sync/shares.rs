//! Nobody can fill the dictionary alone.

use rs2p_mesh::MeshConfig;
use rs2p_sync::SyncConfig;
use rs2p_testkit::START;

use crate::bench::{Bench, Kind, TERM, id, leased, records};

fn config() -> SyncConfig {
    SyncConfig { max_bytes: 100_000, max_keys: 100, ..SyncConfig::default() }
}

/// A stranger sends values until no more are accepted: how many were.
fn fill(bench: &mut Bench, name: &str, value: &str) -> usize {
    let peer = bench.join(Kind::Rs2p);
    let (before, time) = (bench.sync().len(), bench.time(0));
    for number in 0..200 {
        let key = format!("{name} {number}");
        bench.whisper(peer, &records(&key, value, [TERM, time, time, 0, 30 * 86_400]));
    }
    bench.sync().len() - before
}

#[test]
fn peers_at_one_address_get_half_of_the_room_and_the_user_can_always_write() {
    let large = "x".repeat(5_000);
    for (value, most) in [(&*large, 10), ("x", 50)] {
        let mut bench = Bench::new(config());
        let taken = fill(&mut bench, "junk", value);
        assert!((most - 1..=most).contains(&taken), "{taken}");
        let reports = bench.call(|_, cx| cx.mesh().status(START).limits);
        assert!(reports[0].limit.name == "sync.share" && reports[0].peer.is_some(), "{reports:?}");
        bench.set("hello", "world");
        assert!(fill(&mut bench, "other", value) >= most - 2, "another address");
        // Its leases end after a day, and can be overridden before.
        let refused = bench.call(|sync, cx| sync.del(cx, "junk 0"));
        assert!(refused.is_err());
        let force = leased(1).force();
        bench.call(|sync, cx| sync.set_with(cx, "junk 0", 1, &force)).unwrap();
        bench.seconds(86_402);
        bench.del("junk 1");
    }
}

#[test]
fn a_node_that_joins_takes_everything_from_one_peer() {
    let mesh = MeshConfig { seeds: vec![rs2p_testkit::address(7)], ..MeshConfig::default() };
    let mut bench = Bench::at(START, id(100), config(), mesh);
    assert_eq!(fill(&mut bench, "key", "x"), 100);
}
