//! Getting into a network, and back into it after outages of any length.

use std::net::SocketAddr;
use std::time::Duration;

use rs2p_base::{Endpoint, Time};
use rs2p_bytestag::{Dht, DhtConfig, DhtEvent, Key};
use rs2p_simnet::{Crash, Network, NodeIndex};
use serde_json::json;

use crate::bytestag::bench::{Bench, address, listed, peer};
use crate::bytestag::network::{DhtNet as _, Net, SECOND, sha1};

const MINUTE: Duration = Duration::from_secs(60);

fn with_seeds(seeds: impl IntoIterator<Item = Endpoint>) -> DhtConfig {
    DhtConfig { seeds: seeds.into_iter().collect(), ..DhtConfig::default() }
}

/// When the node has sent anything to an address.
fn attempts(bench: &mut Bench, to: SocketAddr) -> Vec<Time> {
    bench.sent().into_iter().filter(|sent| sent.to == to).map(|sent| sent.at).collect()
}

fn count(bench: &Bench, is_it: impl Fn(&DhtEvent) -> bool) -> usize {
    bench.events().iter().filter(|event| is_it(event)).count()
}

fn is_isolated(event: &DhtEvent) -> bool {
    matches!(event, DhtEvent::Isolated { .. })
}

fn has_joined(event: &DhtEvent) -> bool {
    matches!(event, DhtEvent::Joined { request: None, result: Ok(_) })
}

#[test]
fn a_seed_is_tried_every_20_s_however_long_it_is_away() {
    let mut bench = Bench::new(with_seeds([address(0).into()]));
    bench.call(Dht::start);
    bench.pass(Duration::from_secs(5 * 3_600));
    let tried = attempts(&mut bench, address(0));
    let longest = tried.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap();
    assert!(longest <= Duration::from_secs(20), "{longest:?}");
    assert_eq!(count(&bench, is_isolated), 1, "it is told once");
    assert!(bench.dht().status().isolated_since.is_some());

    let mut pings = Vec::new();
    while pings.is_empty() {
        bench.pass_millis(100);
        pings = bench.sent();
    }
    bench.answer(&pings[0], 0, json!({}));
    let question = bench.sent_one();
    bench.answer(&question, 0, json!({ "nodes": [listed(0)] }));
    assert_eq!((count(&bench, is_isolated), count(&bench, has_joined)), (1, 1));
    assert_eq!(bench.dht().status().isolated_since, None);
}

#[test]
fn a_contact_that_falls_silent_is_tried_until_it_comes_back() {
    let mut bench = Bench::knowing(DhtConfig::default(), 1);
    bench.call(|dht, now| dht.find(now, peer(5)));
    bench.pass(Duration::from_secs(3 * 3_600));
    assert!(bench.dht().table().is_empty());
    assert_eq!(count(&bench, is_isolated), 1);
    let tried = attempts(&mut bench, address(0));
    let longest = tried.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap();
    assert!(longest <= Duration::from_secs(20), "{longest:?}");
}

#[test]
fn names_of_seeds_are_resolved_for_each_attempt() {
    let name = Endpoint::new("seed.test", 10_000).unwrap();
    let mut bench = Bench::new(with_seeds([name.clone()]));
    bench.call(Dht::start);
    let asks =
        |event: &DhtEvent| matches!(event, DhtEvent::Resolve { names } if *names == [name.clone()]);
    assert_eq!(count(&bench, asks), 1);
    bench.call(|dht, now| dht.resolved(now, &[]));
    assert_eq!(count(&bench, is_isolated), 1, "the name cannot be resolved");
    bench.pass(Duration::from_secs(60));
    assert!(count(&bench, asks) > 3);

    bench.call(|dht, now| dht.resolved(now, &[address(0)]));
    bench.pass(Duration::from_secs(1));
    assert!(!attempts(&mut bench, address(0)).is_empty());
    bench.call(|dht, now| dht.resolved(now, &[address(1)]));
    assert!(!attempts(&mut bench, address(1)).is_empty(), "the name stands for another address");
}

#[test]
fn a_node_that_reaches_nobody_knows_why() {
    let own = address(1);
    for (seed, reason) in [
        (None, "no address to join by"),
        (Some("127.0.0.1:7"), "no node answers at 127.0.0.1:7"),
        (Some("192.0.2.1:7"), "192.0.2.1:7 cannot be reached from where this node listens"),
        (Some("dht.invalid:7"), "dht.invalid:7 cannot be resolved"),
    ] {
        let seeds = seed.map(|seed| seed.parse().unwrap());
        let mut bench = Bench::new(with_seeds(seeds));
        bench.call(Dht::start);
        bench.pass(Duration::from_secs(10));
        let error = bench.dht().unreached(&own).to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn addresses_of_another_ip_version_are_refused_at_once() {
    let mut bench = Bench::new(DhtConfig::default());
    bench.call(|dht, now| dht.join(now, ["[2001:db8::1]:7".parse().unwrap()]));
    assert!(bench.sent().is_empty());
    assert!(matches!(bench.events()[..], [DhtEvent::Joined { result: Err(_), .. }]));
}

#[rs2p_testkit::ext(Joining)]
impl Net {
    fn start(&mut self, seeds: impl IntoIterator<Item = u32>) -> NodeIndex {
        let config = with_seeds(seeds.into_iter().map(|node| NodeIndex(node).address_v4().into()));
        let node = self
            .sim
            .add(|init| Dht::new(Key::try_from(&sha1(init.seed)[..]).unwrap(), config, init.seed));
        self.sim.call(node, Dht::start);
        node
    }

    fn contacts(&self, node: NodeIndex) -> usize {
        self.sim.machine(node).unwrap().table().len()
    }

    fn all_know(&self, contacts: usize) -> bool {
        self.sim.nodes().all(|node| self.contacts(node) == contacts)
    }
}

#[test]
fn nodes_that_name_each_other_find_each_other_in_whatever_order_they_start() {
    for gap in [Duration::ZERO, SECOND / 2, 10 * MINUTE] {
        let mut net = Net::new(7, Network::default());
        for node in 0..4 {
            net.start((0..4).filter(|other| *other != node));
            net.run_for(gap);
        }
        let known = |sim: &rs2p_simnet::Sim<Dht>| sim.all(|dht| dht.table().len() == 3);
        assert!(net.sim.wait_for(30 * SECOND, known), "{gap:?} between them");
    }
}

#[test]
fn an_idle_node_learns_of_an_outage_within_minutes_and_is_back_after_it_in_seconds() {
    let mut net = Net::new(3, Network::default());
    let (hub, node) = (net.start([]), net.start([0]));
    net.run_for(10 * MINUTE);
    assert!(net.all_know(1));
    net.sim.crash(hub, Crash::Host);
    assert!(net.sim.wait_for(2 * MINUTE, |sim| {
        sim.machine(node).unwrap().status().isolated_since.is_some()
    }));
    net.run_for(70 * MINUTE);
    net.sim.restart(hub, |init| {
        let id = init.former.unwrap().id();
        Dht::new(id, DhtConfig::default(), 1)
    });
    assert!(net.sim.wait_for(25 * SECOND, |sim| {
        let status = sim.machine(node).unwrap().status();
        status.contacts == 1 && status.isolated_since.is_none()
    }));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn parts_of_a_network_that_an_outage_has_cut_off_meet_again() {
    let mut net = Net::new(5, Network::default());
    for node in 0_u32..8 {
        net.start(node.checked_sub(1).map(|_| 0));
    }
    net.run_for(5 * MINUTE);
    assert!(net.all_know(7));
    // Those on one side know each other, so none of them is isolated.
    let cut = net.sim.partition(&[4, 5, 6, 7].map(NodeIndex));
    for minute in 0..180 {
        if minute % 10 == 0 {
            for node in 0..8 {
                net.sim.call(NodeIndex(node), |dht, now| dht.find(now, dht.id()));
            }
        }
        net.run_for(MINUTE);
    }
    assert!(net.all_know(3));
    assert!(net.sim.heal(cut) > 0);
    let known = |sim: &rs2p_simnet::Sim<Dht>| sim.all(|dht| dht.table().len() == 7);
    assert!(net.sim.wait_for(3 * MINUTE, known));
}
