//! A node that fetches values which their publisher is about to store on it.

use rs2p_bytestag::{DhtConfig, DhtEvent, ValueId};
use rs2p_simnet::NodeIndex;

use crate::network::{Net, SECOND};
use crate::sharers::Files;

const SHARER: NodeIndex = NodeIndex(0);
const FETCHER: NodeIndex = NodeIndex(1);

fn short_lived() -> DhtConfig {
    DhtConfig { expire: 500 * SECOND, republish: 400 * SECOND, ..DhtConfig::default() }
}

#[test]
fn values_that_are_fetched_while_they_are_published_cross_the_network_once() {
    let (count, size) = (48, 60_000);
    let mut net = Net::settled(2, 1, &short_lived());
    let files = Files::new(count, size);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), files.sizes()));
    net.run_for(SECOND / 2);
    let mut ids = files.ids();
    ids.reverse();
    for ids in ids.chunks(16) {
        let get = |id: &ValueId| {
            net.sim.call(FETCHER, |dht, now| dht.get(now, id.key, Some(id.index), [])).unwrap()
        };
        for request in ids.iter().map(get).collect::<Vec<_>>() {
            assert!(matches!(net.wait(FETCHER, request), DhtEvent::Got { result: Ok(_), .. }));
        }
    }
    let is_published = |net: &Net| net.sim.machine(SHARER).unwrap().status().unpublished == 0;
    net.run_for(10 * SECOND);
    assert!(is_published(&net));
    // With lookups and offers.
    let pieces = u64::from(count) * size.div_ceil(1_200) as u64;
    let sent = net.sim.machine(SHARER).unwrap().status().counts.sent;
    assert!(sent * 10 < pieces * 12, "{sent} datagrams for {pieces} pieces");
    net.run_for(300 * SECOND);
    assert!(ids.iter().all(|id| net.copies(id) == 2), "the copies last as if they had been sent");
}

#[test]
fn a_fetched_value_that_is_never_offered_expires_early() {
    let mut net = Net::settled(1, 2, &short_lived());
    let files = Files::new(100, 5_000);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), files.sizes()));
    net.add(&short_lived());
    net.run_for(2 * SECOND);
    let last = files.ids()[99];
    assert!(net.get(FETCHER, last).unwrap().from.is_some());
    assert_eq!(net.copies(&last), 2);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), [].into()));
    net.run_for(130 * SECOND);
    assert_eq!(net.copies(&last), 0);
}
