//! Locks: one holder at a time, in turn, over any links.

use std::time::Duration;

use rs2p_base::RequestId;
use rs2p_simnet::{Crash, Effect, Latency, Network, NodeIndex, NodeInit, NodeSet, Rule, Sim};
use rs2p_sync::{LockRefusal, LockState, Replica, SyncConfig, SyncNode, WriteError, WriteOptions};
use rs2p_wire::SubFlag;

use crate::sync::bench::{Bench, Kind};
use crate::sync::network::{SECOND, call, mesh_init};

const LEASE: Duration = Duration::from_secs(30);
const FAST: Duration = Duration::from_millis(1);
const SLOW: Duration = Duration::from_millis(800);
const PAIR: &[(u32, u32)] = &[(1, 0)];
const TRIANGLE: &[(u32, u32)] = &[(1, 0), (2, 0), (2, 1)];
const SQUARE: &[(u32, u32)] = &[(1, 0), (2, 0), (3, 1), (3, 2)];
const LINE: &[(u32, u32)] = &[(1, 0), (2, 1), (3, 2), (4, 3)];

type Request = (NodeIndex, RequestId);

/// Nodes with exactly the given links.
type Net = rs2p_testkit::Net<Locks>;

struct Locks;

impl rs2p_testkit::Fixture for Locks {
    type Node = SyncNode;
}

#[rs2p_testkit::ext(LockNet)]
impl Net {
    fn new(links: &[(u32, u32)], latency: Duration) -> Self {
        let (latency, jitter) = (Latency::uniform(latency, latency), Duration::ZERO);
        let mut net = Self::of(
            Sim::new(7, Network { latency, jitter, encoded: true, ..Network::default() }),
            Locks,
        );
        for _ in 0..=links.iter().map(|link| link.0).max().unwrap_or(0) {
            net.sim.add(start);
        }
        links.iter().for_each(|link| net.connect(*link));
        net.sim.run_for(15 * SECOND);
        net
    }

    fn connect(&mut self, (from, to): (u32, u32)) {
        let connect = |node: &mut SyncNode, now| {
            node.with_mesh(now, |mesh| mesh.connect(now, NodeIndex(to).address()))
        };
        self.sim.call(NodeIndex(from), connect).unwrap();
    }

    fn request(&mut self, node: u32, lease: Duration, wait: Option<Duration>) -> Request {
        let node = NodeIndex(node);
        (
            node,
            call(&mut self.sim, node, |sync, cx| sync.lock(cx, "job", lease, wait))
                .unwrap()
                .unwrap(),
        )
    }

    fn lock(&mut self, node: u32) -> Request {
        self.request(node, LEASE, None)
    }

    fn hold(&mut self, node: u32) -> Request {
        let request = self.lock(node);
        self.granted(&[request], 20 * SECOND);
        request
    }

    fn unlock(&mut self, (node, id): Request) {
        call(&mut self.sim, node, |sync, cx| sync.unlock(cx, id)).unwrap();
    }

    fn state(&self, (node, id): Request) -> LockState {
        self.sim.machine(node).unwrap().lock_state(id)
    }

    fn token(&self, request: Request) -> Option<u64> {
        if let LockState::Held { token, .. } = self.state(request) { Some(token) } else { None }
    }

    /// Waits for the one of these requests that gets the lock.
    #[track_caller]
    fn granted(&mut self, requests: &[Request], within: Duration) -> Request {
        let is_held = |sim: &Sim<SyncNode>, (node, id): &Request| {
            matches!(sim.machine(*node).unwrap().lock_state(*id), LockState::Held { .. })
        };
        let is_granted =
            self.sim.wait_for(within, |sim| requests.iter().any(|it| is_held(sim, it)));
        assert!(is_granted, "{:?}", self.state(requests[0]));
        *requests.iter().find(|it| is_held(&self.sim, it)).unwrap()
    }

    #[track_caller]
    fn keeps_waiting(&mut self, (node, id): Request, time: Duration) {
        let has_ended =
            |sim: &Sim<SyncNode>| sim.machine(node).unwrap().lock_state(id) != LockState::Waiting;
        assert!(!self.sim.wait_for(time, has_ended), "{:?}", self.state((node, id)));
    }
}

/// A node that dials nobody by itself. After a restart, it has its id and what it has saved.
fn start(init: NodeInit<SyncNode>) -> SyncNode {
    let mut mesh = mesh_init(init.address, init.seed, true);
    mesh.config.max_outgoing = 0;
    let mut sync = Replica::new(SyncConfig::default());
    sync.keep_changes();
    if let Some(mut former) = init.former {
        let saved = former.take_changes();
        let records = saved.records.into_iter().filter_map(|(key, record)| Some((key, record?)));
        sync.restore(Some(&saved.memory), records).unwrap();
        mesh.id = former.id();
    }
    SyncNode::new(mesh, sync)
}

#[test]
fn nodes_that_ask_at_once_hold_one_after_the_other_with_rising_tokens() {
    for (links, latency) in [(PAIR, SLOW), (TRIANGLE, FAST), (LINE, FAST), (LINE, SLOW)] {
        let mut net = Net::new(links, latency);
        let mut open: Vec<_> = net.sim.nodes().map(|node| net.lock(node.0)).collect();
        let mut last = 1 << 53;
        while !open.is_empty() {
            let holder = net.granted(&open, 40 * latency);
            open.retain(|it| *it != holder);
            net.sim.run_for(2 * LEASE);
            assert!(open.iter().all(|it| net.state(*it) == LockState::Waiting));
            let token = net.token(holder).unwrap();
            assert!(std::mem::replace(&mut last, token) < token);
            net.unlock(holder);
        }
        net.sim.run_for(20 * latency);
        assert!(net.sim.all(|node| !node.contains("job")));
    }
}

#[test]
fn waiters_are_served_in_the_order_of_their_calls_after_three_messages_each() {
    let mut net = Net::new(TRIANGLE, FAST);
    let mut holder = net.hold(0);
    let waiters = [0, 0, 1, 0, 2, 2, 1].map(|node| {
        net.sim.run_for(10 * FAST);
        net.lock(node)
    });
    for waiter in waiters {
        net.sim.run_for(10 * FAST);
        net.unlock(holder);
        holder = net.granted(&waiters, 6 * FAST);
        assert_eq!(holder, waiter);
    }
}

#[test]
fn only_the_time_in_which_another_has_the_lock_counts_as_waiting() {
    let mut net = Net::new(PAIR, SLOW);
    let tries = [0, 1].map(|node| net.request(node, LEASE, Some(Duration::ZERO)));
    let holder = net.granted(&tries, 10 * SECOND);
    net.sim.run_for(SECOND);
    assert_eq!(tries.iter().filter(|it| net.state(**it) == LockState::Busy).count(), 1);
    for node in [0, 1] {
        let waiter = net.request(node, LEASE, Some(3 * SECOND));
        net.keeps_waiting(waiter, 3 * SECOND - 2 * FAST);
        net.sim.run_for(4 * FAST);
        assert_eq!(net.state(waiter), LockState::Busy);
    }
    assert!(net.token(holder).is_some());
}

#[test]
fn a_lease_that_is_shorter_than_a_round_trip_is_refused() {
    let mut net = Net::new(PAIR, SLOW);
    let request = net.request(0, SECOND, None);
    net.sim.run_for(10 * SECOND);
    assert_eq!(net.state(request), LockState::Refused(LockRefusal::LeaseTooShort));
}

#[test]
fn a_crashed_holder_or_waiter_delays_others_by_its_lease() {
    for how in [Crash::Process, Crash::Host] {
        for victim in [0, 1] {
            let mut net = Net::new(TRIANGLE, FAST);
            let holder = net.hold(0);
            net.lock(1);
            net.sim.run_for(SECOND);
            let last = net.lock(2);
            net.sim.crash(NodeIndex(victim), how);
            if victim == 0 {
                net.sim.crash(NodeIndex(1), how);
            } else {
                net.unlock(holder);
            }
            net.keeps_waiting(last, LEASE * 9 / 10);
            net.granted(&[last], LEASE / 10 + SECOND);
        }
    }
}

#[test]
fn a_frozen_relay_delays_a_lock_but_does_not_end_one() {
    let mut net = Net::new(LINE, FAST);
    net.sim.pause(NodeIndex(2));
    let requests = [net.lock(0), net.lock(4)];
    requests.iter().for_each(|it| net.keeps_waiting(*it, LEASE * 2 / 5));
    net.sim.resume(NodeIndex(2));
    let holder = net.granted(&requests, 2 * SECOND);
    net.sim.pause(NodeIndex(2));
    net.sim.run_for(LEASE * 4 / 5);
    net.sim.resume(NodeIndex(2));
    net.sim.run_for(LEASE);
    assert_eq!(requests.map(|it| net.token(it).is_some()), requests.map(|it| it == holder));
}

#[test]
fn a_peer_that_talks_but_does_not_hear_delays_a_lock_no_longer_than_a_silent_one() {
    let mut net = Net::new(TRIANGLE, FAST);
    let [from, to] = [0, 1].map(|node| NodeSet::from_iter([NodeIndex(node)]));
    net.sim.add_rule(Rule { from, to, effect: Effect::Block });
    // Node 2 tells node 1 of each ticket, and node 1 passes it on.
    let request = net.request(0, 5 * SECOND, None);
    net.granted(&[request], 7 * SECOND);
}

#[test]
fn a_peer_that_answers_later_than_the_lease_delays_no_lock_for_longer_than_that() {
    let mut net = Net::new(TRIANGLE, FAST);
    let (from, to) = (NodeSet::from_iter([NodeIndex(1)]), NodeSet::all());
    net.sim.add_rule(Rule { from, to, effect: Effect::Delay(8 * SECOND) });
    for _ in 0..10 {
        let request = net.request(0, 5 * SECOND, None);
        net.granted(&[request], 7 * SECOND);
        net.sim.run_for(2 * SECOND);
        net.unlock(request);
    }
}

#[test]
fn a_peer_that_lags_delays_a_lock_once_and_depends_on_no_other_peer() {
    // In the square, the question reaches it through either of its peers.
    for (links, lagging) in [(TRIANGLE, 1), (SQUARE, 3)] {
        let mut net = Net::new(links, FAST);
        let (from, to) = (NodeSet::all(), NodeSet::from_iter([NodeIndex(lagging)]));
        net.sim.add_rule(Rule { from, to, effect: Effect::Delay(3 * SECOND) });
        let request = net.request(0, 10 * SECOND, None);
        // It has received the question by then, and could not have an answer of node 2 yet.
        net.sim.run_for(4 * SECOND);
        assert!(net.token(request).is_some(), "node {lagging}: {:?}", net.state(request));
    }
}

#[test]
fn a_paused_node_neither_keeps_its_lock_nor_takes_that_of_another() {
    let mut net = Net::new(PAIR, FAST);
    let (holder, waiter) = (net.hold(0), net.lock(1));
    net.sim.run_for(SECOND);
    let LockState::Held { until, .. } = net.state(holder) else { panic!("it is not held") };
    net.sim.pause(NodeIndex(0));
    net.granted(&[waiter], LEASE + 2 * SECOND);
    assert!(until < net.sim.clock_of(NodeIndex(0)));
    net.sim.resume(NodeIndex(0));
    net.sim.run_for(SECOND);
    assert_eq!(net.state(holder), LockState::Lost);

    let mut net = Net::new(TRIANGLE, FAST);
    let (holder, waiter) = (net.hold(0), net.lock(1));
    net.sim.pause(NodeIndex(1));
    net.sim.run_for(LEASE + 10 * SECOND);
    net.sim.resume(NodeIndex(1));
    net.keeps_waiting(waiter, LEASE);
    assert!(net.token(holder).is_some());
}

#[test]
fn nodes_wait_for_a_peer_that_is_briefly_disconnected_or_restarts_between_them() {
    for says_goodbye in [false, true] {
        let mut net = Net::new(LINE, FAST);
        if says_goodbye {
            call(&mut net.sim, NodeIndex(2), |sync, cx| sync.announce_stop(cx));
        }
        net.sim.run_for(10 * FAST);
        net.sim.crash(NodeIndex(2), Crash::Process);
        net.sim.run_for(10 * FAST);
        let requests = [net.lock(0), net.lock(4)];
        requests.iter().for_each(|it| net.keeps_waiting(*it, 3 * SECOND));
        net.sim.restart(NodeIndex(2), start);
        [(2, 1), (2, 3)].into_iter().for_each(|link| net.connect(link));
        net.sim.run_for(LEASE);
        assert_eq!(requests.iter().filter_map(|it| net.token(*it)).count(), 1);
    }
}

#[test]
fn nobody_waits_for_a_node_that_has_announced_its_stop() {
    let mut net = Net::new(TRIANGLE, FAST);
    let (holder, _) = (net.hold(0), net.lock(1));
    call(&mut net.sim, NodeIndex(1), |sync, cx| sync.announce_stop(cx));
    net.sim.run_for(10 * FAST);
    net.sim.crash(NodeIndex(1), Crash::Process);
    net.sim.run_for(10 * FAST);
    let next = net.lock(2);
    net.unlock(holder);
    net.granted(&[next], 10 * FAST);
}

#[test]
fn the_sides_of_a_partition_have_different_tokens_and_one_loses_afterwards() {
    let mut net = Net::new(PAIR, FAST);
    let partition = net.sim.partition(&[NodeIndex(0)]);
    let requests = [0, 1].map(|node| net.request(node, 5 * SECOND, None));
    net.sim.run_for(10 * SECOND);
    assert_ne!(net.token(requests[0]).unwrap(), net.token(requests[1]).unwrap());
    net.sim.heal(partition);
    net.sim.run_for(5 * SECOND);
    assert_eq!(requests.iter().filter(|it| net.state(**it) == LockState::Lost).count(), 1);
}

#[test]
fn a_lock_in_use_stays_until_its_lease_ends_also_for_its_own_node() {
    for (has_value, restarts) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut net, node) = (Net::new(&[], FAST), NodeIndex(0));
        if has_value {
            call(&mut net.sim, node, |sync, cx| sync.set(cx, "job", 1)).unwrap().unwrap();
        }
        let first = net.hold(0);
        let token = net.token(first);
        if restarts {
            call(&mut net.sim, node, |sync, cx| sync.release_all(cx));
            net.sim.crash(node, Crash::Process);
            net.sim.restart(node, start);
        } else {
            call(&mut net.sim, node, |sync, cx| sync.abandon_lock(cx, first.1));
        }
        let entry = net.sim.machine(node).unwrap().entry("job").unwrap();
        assert!(entry.meta.lease_end.unwrap() >= net.sim.now() + LEASE);
        let second = net.lock(0);
        net.keeps_waiting(second, LEASE - FAST);
        net.granted(&[second], 2 * SECOND);
        assert!(net.token(second) > token);
    }
}

#[test]
fn a_lock_and_an_ordinary_lease_exclude_each_other() {
    let mut net = Net::new(PAIR, FAST);
    let set = |net: &mut Net| {
        call(&mut net.sim, NodeIndex(0), |sync, cx| sync.set(cx, "job", 1)).unwrap()
    };
    set(&mut net).unwrap();
    net.sim.run_for(SECOND);
    let waiter = net.lock(1);
    net.keeps_waiting(waiter, 2 * LEASE);
    let owner = net.hold(0);
    net.unlock(owner);
    net.granted(&[waiter], SECOND);
    net.sim.run_for(2 * LEASE);
    assert!(matches!(set(&mut net), Err(WriteError::Leased { .. })));
    net.unlock(waiter);
    net.sim.run_for(SECOND);
    assert!(net.sim.all(|node| node.get("job") == Some(1.into())));
}

#[test]
fn peers_that_take_no_part_in_locks_see_only_the_lease() {
    for kind in [Kind::Rs2p, Kind::Py2p] {
        let (mut bench, peer) = Bench::with(kind);
        bench.seconds(6);
        let request = bench.call(|sync, cx| sync.lock(cx, "job", LEASE, None)).unwrap();
        bench.seconds(1);
        assert!(matches!(bench.sync().lock_state(request), LockState::Held { .. }));
        let flags: Vec<_> = bench.said(peer).iter().filter_map(|it| it.sub_flag()).collect();
        assert!(flags.contains(&SubFlag::Store) && !flags.contains(&SubFlag::Other(0x2a)));
    }
}

#[test]
fn the_requests_of_a_node_are_limited() {
    let mut net = Net::new(&[], FAST);
    let count = call(&mut net.sim, NodeIndex(0), |sync, cx| {
        let mut accepts = |key: &str| sync.lock(cx, key, LEASE, None).is_ok();
        let for_one = (0..5_000).filter(|_| accepts("job")).count();
        (for_one, (0..2_000).filter(|number| accepts(&number.to_string())).count())
    });
    assert_eq!(count, Some((4_096, 1_023)));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_of_a_thousand_locks_is_renewed_and_reacts_at_once() {
    let mut net = Net::new(PAIR, FAST);
    let mut lock_all = |node| {
        let lock = |key: usize| {
            let id =
                call(&mut net.sim, node, |sync, cx| sync.lock(cx, key.to_string(), LEASE, None));
            net.sim.run_for(FAST);
            (node, id.unwrap().unwrap())
        };
        Vec::from_iter((0..1_000).map(lock))
    };
    let (holders, waiters) = (lock_all(NodeIndex(0)), lock_all(NodeIndex(1)));
    net.sim.run_for(LEASE);
    assert!(holders.iter().all(|holder| net.token(*holder).is_some()));
    // Within less than a tick, at which a node looks at all its locks.
    for key in [10, 500] {
        net.unlock(holders[key]);
        net.granted(&[waiters[key]], 10 * FAST);
    }
    for key in [20, 600] {
        let force = WriteOptions::new().force();
        call(&mut net.sim, NodeIndex(1), |sync, cx| sync.set_with(cx, key.to_string(), 1, &force))
            .unwrap()
            .unwrap();
        net.sim.run_for(10 * FAST);
        assert_eq!(net.state(holders[key]), LockState::Lost);
    }
    assert_eq!(holders.iter().filter(|holder| net.token(**holder).is_some()).count(), 996);
}

#[test]
fn a_lock_does_not_end_with_its_value() {
    let mut net = Net::new(PAIR, FAST);
    let brief = rs2p_sync::WriteOptions::new().expire_after(3 * SECOND);
    call(&mut net.sim, NodeIndex(0), |sync, cx| sync.set_with(cx, "job", 1, &brief))
        .unwrap()
        .unwrap();
    let holder = net.hold(0);
    let (token, waiter) = (net.token(holder), net.lock(1));
    net.keeps_waiting(waiter, LEASE + 2 * SECOND);
    assert!(net.sim.all(|node| node.entry("job").unwrap().meta.is_lock));
    net.keeps_waiting(waiter, 2 * LEASE);
    assert_eq!(net.token(holder), token);
}

#[test]
fn a_write_of_the_holder_does_not_extend_the_lock_beyond_a_crash() {
    let mut net = Net::new(PAIR, FAST);
    net.hold(0);
    call(&mut net.sim, NodeIndex(0), |sync, cx| sync.set(cx, "job", 5)).unwrap().unwrap();
    net.sim.run_for(SECOND);
    net.sim.crash(NodeIndex(0), Crash::Process);
    let waiter = net.lock(1);
    net.granted(&[waiter], LEASE + 2 * SECOND);
    net.unlock(waiter);
    net.sim.run_for(2 * LEASE);
    assert_eq!(net.sim.machine(NodeIndex(1)).unwrap().get("job"), Some(5.into()));
}

#[test]
fn a_short_lease_of_the_holder_does_not_open_the_locked_key() {
    let mut net = Net::new(PAIR, FAST);
    let holder = net.hold(0);
    for renews in [false, true] {
        let shorten = |sync: &mut Replica, cx: &mut rs2p_sync::Context<'_, Replica>| {
            let brief = rs2p_sync::WriteOptions::new().lease(SECOND);
            if renews { sync.renew(cx, "job", SECOND) } else { sync.set_with(cx, "job", 1, &brief) }
        };
        call(&mut net.sim, NodeIndex(0), shorten).unwrap().unwrap();
        net.sim.run_for(3 * SECOND);
        let refused = call(&mut net.sim, NodeIndex(1), |sync, cx| sync.set(cx, "job", 2)).unwrap();
        assert!(matches!(refused, Err(WriteError::Leased { .. })), "{refused:?}");
    }
    assert!(net.token(holder).is_some());
}

#[test]
fn the_lock_of_an_absent_key_destroys_no_write_that_it_has_not_seen() {
    // What the key was before: unknown, deleted by either node, or locked.
    for (before, holder, delay, is_released) in
        (0..32).map(|n| (n % 4, n / 4 % 2, n / 8 % 2, n > 15))
    {
        let (mut net, writer) = (Net::new(PAIR, SLOW), NodeIndex(1 - holder));
        if before == 3 {
            let earlier = net.hold(holder);
            net.unlock(earlier);
        } else if before > 0 {
            let touch = |sync: &mut Replica, cx: &mut rs2p_sync::Context<'_, Replica>| {
                sync.set(cx, "job", 0).and_then(|()| sync.del(cx, "job"))
            };
            call(&mut net.sim, NodeIndex(before - 1), touch).unwrap().unwrap();
        }
        net.sim.run_for(5 * SECOND);
        let lock = net.lock(holder);
        assert!(net.sim.wait_for(LEASE, |sim| sim.machine(lock.0).unwrap().entry("job").is_some()));
        if is_released {
            net.unlock(lock);
        }
        net.sim.run_for(delay * SLOW / 2);
        call(&mut net.sim, writer, |sync, cx| sync.set(cx, "job", 7)).unwrap().unwrap();
        net.sim.run_for(5 * SECOND);
        net.unlock(lock);
        net.sim.run_for(2 * LEASE);
        let case = (before, holder, delay, is_released);
        assert!(net.sim.all(|node| node.get("job") == Some(7.into())), "{case:?}");
    }
}

#[test]
fn a_lock_destroys_no_value_that_has_expired_only_on_its_side_of_a_partition() {
    for is_released in [false, true] {
        let mut net = Net::new(PAIR, FAST);
        let beat = |net: &mut Net| {
            let brief = rs2p_sync::WriteOptions::new().expire_after(5 * LEASE);
            let set =
                call(&mut net.sim, NodeIndex(1), |sync, cx| sync.set_with(cx, "job", 7, &brief));
            set.unwrap().unwrap();
            net.sim.run_for(3 * LEASE);
        };
        beat(&mut net);
        let cut = net.sim.partition(&[NodeIndex(0)]);
        beat(&mut net);
        let lock = net.hold(0);
        if is_released {
            net.unlock(lock);
        }
        net.sim.heal(cut);
        net.connect((1, 0));
        net.sim.run_for(LEASE / 2);
        assert!(net.sim.all(|node| node.get("job") == Some(7.into())), "{is_released}");
    }
}
