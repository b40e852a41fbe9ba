//! What a timeout brings about can be due at once: the bench checks that nothing is left over.

use std::collections::BTreeSet;
use std::time::Duration;

use rs2p_bytestag::{DhtConfig, ValueId};
use serde_json::json;

use crate::bytestag::bench::{BEGIN, Bench, Held, address, chunk, listed, ping, store};

#[test]
fn the_next_value_is_published_when_a_transfer_of_another_one_times_out() {
    let held = |byte| Held { original: true, ..Held::of(&[byte; 1_500]) };
    let config = DhtConfig { keep_alive: Duration::MAX, ..DhtConfig::default() };
    let mut bench = Bench::holding(config, BEGIN, (1..=5).map(held).collect());
    bench.say(address(0), &ping(0));
    let mut offered = BTreeSet::new();
    for _ in 0..1_000 {
        for sent in bench.sent() {
            if sent.is("store") {
                let key = sent.json["key"].to_string();
                // The pieces of the value are not confirmed.
                bench.answer(&sent, 0, json!({ "xferid": key }));
                offered.insert(key);
            } else if sent.is("findval") || sent.is("findnode") {
                bench.answer(&sent, 0, json!({ "nodes": [listed(0)] }));
            }
        }
        bench.pass_millis(20);
    }
    assert_eq!(offered.len(), 5);
}

#[test]
fn a_value_that_expires_on_its_way_is_not_kept() {
    let config = DhtConfig::default();
    let stamp = BEGIN + 5 - config.expire.as_secs();
    let mut bench = Bench::knowing(config, 1);
    let id = ValueId::of(b"value");
    bench.say(address(0), &store(0, &id, 5, stamp));
    let transfer = bench.sent_one().json["xferid"].as_str().unwrap().to_owned();
    bench.say(address(0), &chunk(&transfer, b"value", "a"));
    // Its end is lost, so the node waits for ten seconds.
    bench.pass_millis(11_000);
    assert!(!bench.dht().has(&id));
}
