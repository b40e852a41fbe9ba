//! The cost of writes and of an idle ring. `--nocapture` shows the measurements.

use rs2p_chord::ChordConfig;

use crate::chord::network::{Net, SECOND};

/// The messages and bytes that arrive during an action.
fn traffic(net: &mut Net, act: impl FnOnce(&mut Net)) -> [f64; 2] {
    let before = net.sim.counts();
    act(net);
    let after = net.sim.counts();
    [(after.deliveries - before.deliveries) as f64, (after.bytes - before.bytes) as f64]
}

#[test]
fn a_set_in_a_ring_of_twenty_costs_fewer_than_twenty_messages() {
    let mut net = Net::settled(20, 1, &ChordConfig::default());
    net.run_for(60 * SECOND);
    let begin = net.sim.elapsed();
    // One after the other, so that no two share a message.
    let busy = traffic(&mut net, |net| {
        for (number, node) in (0..200).zip(net.ring().into_iter().cycle()) {
            net.set(node, &format!("key {number}"), "x".repeat(100)).unwrap();
        }
        net.run_for(10 * SECOND);
    });
    let idle = traffic(&mut net, |net| net.run_for(net.sim.elapsed() - begin));
    let [messages, bytes] = [0, 1].map(|it| (busy[it] - idle[it]) / 200.0);
    println!("a set costs {messages:.1} messages and {bytes:.0} bytes");
    assert!(messages < 20.0);
}

#[test]
fn idle_traffic_does_not_grow_with_the_keys() {
    let [empty, full] = [0, 3_000].map(|keys| {
        let mut net = Net::settled(20, 1, &ChordConfig::default());
        net.write_all(net.ring()[0], keys, 0);
        net.run_for(120 * SECOND);
        let rate = traffic(&mut net, |net| net.run_for(300 * SECOND)).map(|it| it / 20.0 / 300.0);
        println!(
            "{keys} keys: {:.2} messages and {:.0} bytes per second and node",
            rate[0], rate[1]
        );
        rate
    });
    // The writes leave some links, which have keepalives.
    assert!(full[0] < 1.2 * empty[0] && full[1] < 1.2 * empty[1]);
}

#[test]
fn a_node_writes_more_than_a_thousand_keys_per_second() {
    let mut net = Net::settled(3, 1, &ChordConfig::default());
    let (node, begin) = (net.ring()[0], net.sim.elapsed());
    for base in 0..3 {
        net.write_all(node, 2_000, base);
    }
    assert!(net.sim.elapsed() - begin < 3 * SECOND, "{:?}", net.sim.elapsed() - begin);
    net.read_all(&[node], 2_000, 2);
}

#[test]
fn versions_count_writes_and_not_time() {
    let mut net = Net::settled(1, 1, &ChordConfig::default());
    let node = net.ring()[0];
    let mut set = |value: u64| net.call(node, |chord, cx| chord.set(cx, "key", &value.into()));
    let requests: Vec<_> = (0..5_000).map(|value| set(value).unwrap().unwrap()).collect();
    for (counter, request) in (1..).zip(requests) {
        let version = net.acknowledged(node, request).unwrap().version;
        assert_eq!((version.epoch, version.counter), (1, counter));
    }
}
