//! Locks: one holder, rising tokens, and waiters in turn.

use std::time::Duration;

use rs2p_base::RequestId;
use rs2p_chord::cause::LockError;
use rs2p_chord::machines::LockState;
use rs2p_chord::{Chord, ChordConfig, ChordEvent, Context, Table};
use rs2p_simnet::{Crash, Latency, Network, NodeIndex};

use crate::chord::available;
use crate::chord::bench::{Bench, Kind, NIL, encoded, id, list};
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

const RECORD: &str = "rs2p:lock/job";
const LEASE: Duration = Duration::from_secs(10);

type Request = (NodeIndex, RequestId);

/// A consistent ring, and its members beginning with the owner of the lock and its replicas.
fn ring(members: usize, seed: u64) -> (Net, Vec<NodeIndex>) {
    let net = Net::settled(members, seed, &both_modes()[1]);
    let ring = net.ring_from(RECORD);
    (net, ring)
}

fn lock(net: &mut Net, node: NodeIndex, wait: Option<Duration>) -> Request {
    (node, net.call(node, |chord, cx| chord.lock(cx, "job", LEASE, wait)).unwrap().unwrap())
}

fn unlock(net: &mut Net, (node, request): Request) {
    net.call(node, |chord, cx| chord.unlock(cx, request));
}

fn state(net: &Net, (node, request): Request) -> LockState {
    net.chord(node).lock_state(request)
}

fn token(net: &Net, request: Request) -> Option<u64> {
    if let LockState::Held { token, .. } = state(net, request) { Some(token) } else { None }
}

/// Runs until a request has stopped waiting, and returns how long that took. No `rival` may hold the lock then.
#[track_caller]
fn wait(net: &mut Net, request: Request, rivals: &[Request]) -> Duration {
    let began = net.sim.elapsed();
    while state(net, request) == LockState::Waiting {
        assert!(net.sim.elapsed() < began + 60 * SECOND, "it waits for ever");
        net.run_for(SECOND / 100);
    }
    assert!(rivals.iter().all(|rival| token(net, *rival).is_none()));
    net.sim.elapsed() - began
}

#[track_caller]
fn hold(net: &mut Net, node: NodeIndex) -> (Request, u64) {
    let request = lock(net, node, None);
    wait(net, request, &[]);
    (request, token(net, request).unwrap())
}

/// The token of a lock whose node has stopped renewing it.
fn hand_out(net: &mut Net, node: NodeIndex) -> u64 {
    let ((_, request), token) = hold(net, node);
    net.call(node, |chord, cx| chord.abandon_lock(cx, request));
    token
}

fn renew(net: &mut Net, node: NodeIndex, token: u64) -> LockState {
    change(net, node, |chord, cx| chord.renew_lock(cx, "job", token))
}

fn release(net: &mut Net, node: NodeIndex, token: u64) -> LockState {
    change(net, node, |chord, cx| chord.release_lock(cx, "job", token))
}

fn change(
    net: &mut Net,
    node: NodeIndex,
    begin: impl FnOnce(&mut Chord, &mut Context<'_, Chord>) -> Result<RequestId, LockError>,
) -> LockState {
    let begun = net.call(node, begin).unwrap().unwrap();
    outcome(net, node, begun)
}

fn outcome(net: &mut Net, node: NodeIndex, begun: RequestId) -> LockState {
    let until = net.sim.elapsed() + 11 * SECOND;
    let ended = std::iter::from_fn(|| net.next_event(until)).find_map(|(at, event)| match event {
        ChordEvent::LockChanged { request, state } if (at, request) == (node, begun) => Some(state),
        _ => None,
    });
    ended.unwrap()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn waiters_get_the_lock_in_turn_and_without_polling() {
    for config in both_modes() {
        let mut net = Net::settled(4, 1, &config);
        let ring = net.ring();
        let mut requests = Vec::new();
        for number in 0..12 {
            requests.push(lock(&mut net, ring[number * 3 % 4], None));
            net.run_for(SECOND / 4);
        }
        net.run_for(3 * LEASE);
        let (mut last, mut waited) = (0, Duration::ZERO);
        for (at, request) in requests.iter().enumerate() {
            waited += wait(&mut net, *request, &requests[at + 1..]);
            assert!(std::mem::replace(&mut last, token(&net, *request).unwrap()) < last);
            unlock(&mut net, *request);
        }
        assert!(waited < 12 * SECOND / 3, "{waited:?}");
        net.run_for(SECOND);
        assert!(requests.iter().all(|request| state(&net, *request) == LockState::Ended));
    }
}

#[test]
fn a_request_gives_up_after_its_wait_and_leaves_the_queue() {
    let (mut net, ring) = ring(3, 2);
    let (holder, _) = hold(&mut net, ring[1]);
    for limit in [Duration::ZERO, 5 * SECOND / 2] {
        let request = lock(&mut net, ring[2], Some(limit));
        let waited = wait(&mut net, request, &[]);
        assert_eq!(state(&net, request), LockState::Busy);
        assert!((limit..limit + SECOND / 2).contains(&waited), "{waited:?}");
    }
    let cancelled = lock(&mut net, ring[2], None);
    unlock(&mut net, cancelled);
    unlock(&mut net, holder);
    net.run_for(SECOND);
    let request = lock(&mut net, ring[0], Some(Duration::ZERO));
    wait(&mut net, request, &[]);
    assert!(token(&net, request).is_some());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_holder_that_is_cut_off_loses_the_lock_before_another_gets_it() {
    // The holder is the owner of the lock, one of its replicas, or neither.
    for (seed, place) in [(3, 0), (4, 1), (5, 4)] {
        let (mut net, ring) = ring(5, seed);
        let (holder, first) = hold(&mut net, ring[place]);
        let waiter = lock(&mut net, ring[3], None);
        net.run_for(SECOND);
        let _stays = net.sim.partition(&[ring[place]]);
        wait(&mut net, waiter, &[holder]);
        assert_eq!(state(&net, holder), LockState::Lost);
        assert!(token(&net, waiter).unwrap() > first);
        let minority = lock(&mut net, ring[place], None);
        wait(&mut net, minority, &[]);
        assert!(matches!(state(&net, minority), LockState::Failed(LockError::Unavailable { .. })));
    }
}

#[test]
fn holder_and_waiters_keep_their_places_when_the_owner_fails() {
    let (mut net, ring) = ring(5, 6);
    let (holder, first) = hold(&mut net, ring[3]);
    let waiters = [4, 2, 1].map(|place| {
        net.run_for(SECOND / 4);
        lock(&mut net, ring[place], None)
    });
    net.run_for(SECOND);
    net.sim.crash(ring[0], Crash::Process);
    net.run_for(3 * LEASE);
    assert_eq!(token(&net, holder), Some(first));
    unlock(&mut net, holder);
    for (at, waiter) in waiters.iter().enumerate() {
        wait(&mut net, *waiter, &waiters[at + 1..]);
        assert!(token(&net, *waiter).unwrap() > first);
        unlock(&mut net, *waiter);
    }
}

#[test]
fn a_new_owner_frees_the_lock_of_a_dead_holder_unasked() {
    let (mut net, ring) = ring(4, 7);
    hold(&mut net, ring[0]);
    net.sim.crash(ring[0], Crash::Process);
    let is_held =
        |net: &Net| net.holders(Table::HOME, RECORD).iter().any(|it| it.1.value.is_some());
    net.run_for(LEASE);
    assert!(is_held(&net));
    net.run_for(LEASE);
    assert!(!is_held(&net));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_holder_keeps_its_lock_while_mirrors_restore_its_record() {
    for seed in 0..2 {
        let mut net = Net::settled(12, seed, &both_modes()[0]);
        let ring = net.ring_from(RECORD);
        let holder = net.call(ring[6], |chord, cx| chord.lock(cx, "job", 6 * LEASE, None));
        let holder = (ring[6], holder.unwrap().unwrap());
        wait(&mut net, holder, &[]);
        let (first, rival) = (token(&net, holder).unwrap(), lock(&mut net, ring[7], None));
        net.run_for(2 * SECOND);
        ring[..3].iter().for_each(|node| net.sim.crash(*node, Crash::Process));
        for _ in 0..300 {
            net.run_for(SECOND / 10);
            let tokens = (token(&net, holder), token(&net, rival));
            assert_eq!(tokens, (Some(first), None), "seed {seed}");
        }
        unlock(&mut net, holder);
        wait(&mut net, rival, &[]);
        assert!(token(&net, rival) > Some(first), "seed {seed}");
    }
}

#[test]
fn a_clock_that_jumps_ahead_ends_no_lease() {
    let (mut net, ring) = ring(3, 8);
    let (holder, first) = hold(&mut net, ring[1]);
    let waiter = lock(&mut net, ring[2], None);
    for _ in 0..5 {
        net.sim.set_clock(ring[0], net.sim.clock_of(ring[0]) + 2 * LEASE);
        net.run_for(SECOND);
        assert_eq!((token(&net, holder), token(&net, waiter)), (Some(first), None));
    }
}

#[test]
fn an_abandoned_lock_stays_for_its_lease_and_a_dead_waiter_for_seconds() {
    let (mut net, ring) = ring(5, 9);
    let ((node, request), _) = hold(&mut net, ring[3]);
    net.call(node, |chord, cx| chord.abandon_lock(cx, request));
    lock(&mut net, ring[4], None);
    net.run_for(SECOND / 2);
    let waiter = lock(&mut net, node, None);
    net.run_for(LEASE - SECOND);
    net.sim.crash(ring[4], Crash::Process);
    let waited = wait(&mut net, waiter, &[]);
    assert!(token(&net, waiter).is_some() && (SECOND..4 * SECOND).contains(&waited), "{waited:?}");
}

#[test]
fn tokens_rise_after_the_record_of_the_lock_is_forgotten() {
    let config = ChordConfig { tombstone_age: 10 * SECOND, ..both_modes()[1].clone() };
    let mut net = Net::settled(4, 10, &config);
    let (ring, mut last) = (net.ring_from(RECORD), 0);
    for fails in [false, true, false] {
        let (holder, token) = hold(&mut net, ring[3]);
        assert!(std::mem::replace(&mut last, token) < token);
        unlock(&mut net, holder);
        net.run_for(60 * SECOND);
        assert!(net.holders(Table::HOME, RECORD).is_empty());
        if fails {
            net.sim.crash(ring[0], Crash::Process);
        }
    }
}

#[test]
fn a_lock_is_independent_of_its_key_and_is_not_listed() {
    let (mut net, ring) = ring(3, 11);
    let (holder, first) = hold(&mut net, ring[1]);
    assert!(net.keys(ring[2]).is_empty());
    net.set(ring[2], "job", 1).unwrap();
    net.change(ring[2], |chord, cx| chord.del(cx, "job")).unwrap();
    net.run_for(2 * LEASE);
    assert_eq!(token(&net, holder), Some(first));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn waiters_are_limited_at_the_owner_and_at_their_node() {
    let (mut net, ring) = ring(1, 12);
    let requests = Vec::from_iter((0..4_096).map(|_| lock(&mut net, ring[0], None)));
    net.run_for(SECOND / 10);
    let refused = LockState::Failed(LockError::TooManyWaiters);
    assert_eq!(requests.iter().position(|it| state(&net, *it) == refused), Some(1 + 1_024));
    let more = net.call(ring[0], |chord, cx| chord.lock(cx, "other", LEASE, None));
    assert_eq!(more, Some(Err(LockError::TooManyWaiters)));
}

#[test]
fn a_lease_of_over_a_day_is_refused() {
    let mut net = Net::settled(1, 1, &ChordConfig::default());
    let mut lock = |lease| net.call(NodeIndex(0), |chord, cx| chord.lock(cx, "job", lease, None));
    assert!(lock(86_400 * SECOND).unwrap().is_ok());
    assert_eq!(lock(86_401 * SECOND).unwrap(), Err(LockError::LeaseTooLong));
}

#[test]
fn a_lease_that_is_shorter_than_the_round_trips_is_an_error() {
    let latency = Latency::uniform(SECOND / 4, SECOND / 4);
    let mut net = Net::within(13, Network { latency, ..Network::default() });
    let ring = [true, false].map(|joins| net.join(&ChordConfig { joins, ..available() }));
    net.run_for(5 * SECOND);
    let request = net.call(ring[1], |chord, cx| chord.lock(cx, "job", SECOND, None));
    let request = (ring[1], request.unwrap().unwrap());
    wait(&mut net, request, &[]);
    assert_eq!(state(&net, request), LockState::Failed(LockError::LeaseTooShort));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_token_outlives_the_member_that_has_requested_its_lock() {
    // That member is also the owner of the lock, or only one of its replicas.
    for (config, place) in both_modes().into_iter().flat_map(|it| [(it.clone(), 0), (it, 1)]) {
        let mut net = Net::settled(4, 14, &config);
        let ring = net.ring_from(RECORD);
        let first = hand_out(&mut net, ring[place]);
        let rival = lock(&mut net, ring[2], None);
        net.run_for(SECOND);
        net.sim.crash(ring[place], Crash::Process);
        for round in 0..6 {
            let state = renew(&mut net, ring[2 + round % 2], first);
            assert!(matches!(state, LockState::Held { token, .. } if token == first), "{state:?}");
            net.run_for(LEASE / 2);
            assert_eq!(token(&net, rival), None);
        }
        assert_eq!(release(&mut net, ring[3], first), LockState::Ended);
        assert!(wait(&mut net, rival, &[]) < SECOND / 2);
        assert!(token(&net, rival) > Some(first));
    }
}

#[test]
fn a_token_ends_after_its_deadline_and_never_affects_the_next_holder() {
    let (mut net, ring) = ring(3, 15);
    let first = hand_out(&mut net, ring[1]);
    net.run_for(LEASE / 2);
    let LockState::Held { until, .. } = renew(&mut net, ring[2], first) else { panic!("lost") };
    let rival = lock(&mut net, ring[2], None);
    assert!(wait(&mut net, rival, &[]) < LEASE + SECOND);
    let margin = net.sim.clock_of(ring[2]).since(until);
    assert!((LEASE / 10..LEASE / 5).contains(&margin), "{margin:?}");
    let second = token(&net, rival).unwrap();
    assert_eq!(renew(&mut net, ring[1], first), LockState::Lost);
    assert_eq!(release(&mut net, ring[1], first), LockState::Lost);
    net.run_for(LEASE);
    assert_eq!(token(&net, rival), Some(second));

    // A holder with a request notices a release with its next renewal.
    assert_eq!(release(&mut net, ring[0], second), LockState::Ended);
    assert_eq!(release(&mut net, ring[1], second), LockState::Lost);
    assert_eq!(renew(&mut net, ring[1], second), LockState::Lost);
    net.run_for(LEASE * 3 / 10);
    assert_eq!(state(&net, rival), LockState::Lost);
}

#[test]
fn a_member_that_is_cut_off_neither_confirms_a_token_nor_calls_it_lost() {
    for place in [0, 1] {
        let (mut net, ring) = ring(3, 16);
        let token = hand_out(&mut net, ring[place]);
        let _stays = net.sim.partition(&[ring[place]]);
        let state = renew(&mut net, ring[place], token);
        assert!(matches!(state, LockState::Failed(LockError::Unavailable { .. })), "{state:?}");
    }
}

#[test]
fn a_renewal_by_token_reads_the_record_and_uses_the_holders_ticket() {
    // The lock has changed hands between the two, or not.
    for (answer, is_held) in [(list![0, 77], true), (list![0, 78], false), (list![2], false)] {
        let mut bench = Bench::new(ChordConfig { joins: false, ..available() });
        let owner = bench.join_as(id(101), Kind::Rs2p);
        bench.stores(owner, true);
        bench.call(|chord, cx| chord.renew_lock(cx, "job", 77)).unwrap();
        let read = bench.requests(owner, 1).remove(0);
        bench.reply(owner, &read, list![16, encoded(list![5, 6, 77, 10_000]), u64::MAX]);
        let step = bench.requests(owner, 15).remove(0);
        assert_eq!([&step[1], &step[2][3], &step[2][4]], [&NIL, &list![5, 6], &list![1]]);
        let until = bench.now() + 9 * SECOND;
        bench.run_for(SECOND / 5);
        bench.reply(owner, &step, list![18, answer]);
        let expected = if is_held { LockState::Held { token: 77, until } } else { LockState::Lost };
        let is_expected = |it: &ChordEvent| matches!(it, ChordEvent::LockChanged { state, .. } if *state == expected);
        assert!(bench.take_events().iter().any(is_expected));
    }
}

#[test]
fn a_release_by_token_takes_one_request() {
    for (answer, expected) in [(list![0, 77], LockState::Ended), (list![2], LockState::Lost)] {
        let mut bench = Bench::new(ChordConfig { joins: false, ..available() });
        let owner = bench.join_as(id(101), Kind::Rs2p);
        bench.stores(owner, true);
        let request = bench.call(|chord, cx| chord.release_lock(cx, "job", 77)).unwrap();
        let release = bench.requests(owner, 15).remove(0);
        assert_eq!([&release[2][4], &release[2][5]], [&list![2], &77.into()]);
        bench.reply(owner, &release, list![18, answer]);
        let ended = bench.take_events().into_iter().find_map(|event| match event {
            ChordEvent::LockChanged { request, state } => Some((request, state)),
            _ => None,
        });
        assert_eq!(ended, Some((request, expected)));
    }
}

#[test]
fn a_release_by_token_that_is_repeated_still_reports_that_it_has_ended_the_lock() {
    let (mut net, ring) = ring(3, 18);
    let token = hand_out(&mut net, ring[1]);
    // The request is repeated after a second, and the owner then gets both copies.
    net.sim.pause(ring[0]);
    let begun = net.call(ring[1], |chord, cx| chord.release_lock(cx, "job", token));
    let begun = begun.unwrap().unwrap();
    net.run_for(SECOND * 11 / 10);
    net.sim.resume(ring[0]);
    assert_eq!(outcome(&mut net, ring[1], begun), LockState::Ended);
    assert_eq!(release(&mut net, ring[1], token), LockState::Lost);
}

#[test]
fn a_request_that_is_cancelled_while_its_grant_is_under_way_frees_the_lock_at_once() {
    let (mut net, ring) = ring(3, 17);
    // The first grant of an owner waits for a new epoch.
    let (first, _) = hold(&mut net, ring[1]);
    unlock(&mut net, first);
    net.run_for(SECOND);
    net.sim.pause(ring[0]);
    let cancelled = lock(&mut net, ring[1], None);
    net.run_for(SECOND / 10);
    unlock(&mut net, cancelled);
    net.sim.resume(ring[0]);
    net.run_for(SECOND / 2);
    let record = net.chord(ring[0]).record(Table::HOME, RECORD).unwrap();
    assert_eq!((record.version.counter, &record.value), (4, &None), "granted and released twice");
    assert_eq!(state(&net, cancelled), LockState::Ended);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_release_by_token_tells_whether_it_has_ended_the_lock_whenever_the_owner_crashes() {
    // The crash comes before, during and after the replication of the release.
    for millis in (0..60).step_by(3) {
        for was_held in [true, false] {
            let (mut net, ring) = ring(3, 19);
            let token = hand_out(&mut net, ring[1]);
            if !was_held {
                assert_eq!(release(&mut net, ring[1], token), LockState::Ended);
            }
            let begun = net.call(ring[1], |chord, cx| chord.release_lock(cx, "job", token));
            net.run_for(Duration::from_millis(millis));
            net.sim.crash(ring[0], Crash::Process);
            let expected = if was_held { LockState::Ended } else { LockState::Lost };
            assert_eq!(
                outcome(&mut net, ring[1], begun.unwrap().unwrap()),
                expected,
                "{millis} ms"
            );
        }
    }
}
