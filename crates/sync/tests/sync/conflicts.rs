//! A node learns that its write has lost, and is not told so when another node has knowingly replaced it.

use rs2p_sync::{SyncConfig, SyncEvent};

use crate::sync::bench::id;
use crate::sync::machines::Act;
use crate::sync::maps::{map, put};
use crate::sync::two::Two;

/// The first node makes a write, and the other one some more. Returns whether each conflict of the first is certain.
fn conflicts(own: Act, is_seen: bool, others: &[Act]) -> Vec<bool> {
    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut two = Two::with([config.clone(), config]);
    two.nodes[1].set("k", map(&["a"]));
    two.seconds(3);
    two.nodes[0].call(own).unwrap();
    let held = two.nodes[0].sync().get_raw("k").cloned();
    if is_seen {
        two.talk();
    }
    for other in others {
        two.nodes.iter_mut().for_each(|node| node.seconds(3));
        two.nodes[1].call(other).unwrap();
    }
    two.reconnect();
    two.settle();
    let [own, other] = two.nodes.each_mut().map(|node| {
        let conflict = |event| {
            let SyncEvent::Conflict { lost, winner, is_certain, .. } = event else { return None };
            assert_eq!((&lost, winner.node_id()), (&held, Some(id(2))));
            Some(is_certain)
        };
        Vec::from_iter(node.take_events().into_iter().filter_map(conflict))
    });
    assert!(other.is_empty());
    own
}

const SET: Act = |s, cx| s.set(cx, "k", map(&["a", "b"]));
const DELETE: Act = |s, cx| s.del(cx, "k");
const DELTA: Act = |s, cx| put(s, cx, "a", 2);

#[test]
fn a_write_that_loses_is_reported_unless_the_other_author_had_seen_it() {
    let other_delta: Act = |s, cx| put(s, cx, "a", 3);
    for (own, other) in [
        (SET, DELETE),
        (DELETE, SET),
        (DELTA, SET),
        (SET, DELTA),
        (DELTA, other_delta),
        (|s, cx| s.set(cx, "k", "text"), DELTA),
    ] {
        assert_eq!(conflicts(own, false, &[other]), [true]);
    }
    for (own, other) in
        [(SET, DELETE), (DELETE, SET), (DELTA, SET), (SET, DELTA), (DELTA, other_delta)]
    {
        assert!(conflicts(own, true, &[other]).is_empty());
    }
}

#[test]
fn other_entries_renewals_and_equal_values_are_no_conflict() {
    let renew: Act = |s, cx| s.renew(cx, "k", crate::sync::network::SECOND);
    let other_entry: Act = |s, cx| put(s, cx, "c", 1);
    for (own, other) in
        [(DELTA, other_entry), (SET, other_entry), (SET, SET), (DELTA, DELTA), (renew, DELTA)]
    {
        assert!(conflicts(own, false, &[other]).is_empty());
    }
}

#[test]
fn a_run_of_writes_by_one_author_is_judged_like_its_first() {
    let (text, number): (Act, Act) = (|s, cx| s.set(cx, "k", "text"), |s, cx| s.set(cx, "k", 7));
    let other_delta: Act = |s, cx| put(s, cx, "a", 3);
    for (own, others) in
        [(DELTA, [DELETE, SET]), (text, [number, SET]), (SET, [DELTA, other_delta])]
    {
        assert_eq!(conflicts(own, false, &others), [true]);
        assert!(conflicts(own, true, &others).is_empty());
    }
}

#[test]
fn after_missed_writes_a_conflict_is_reported_as_possible() {
    assert_eq!(conflicts(DELTA, false, &[|s, cx| put(s, cx, "c", 1), SET]), [false]);
}

#[test]
fn a_lost_entry_is_reported_also_if_the_winner_has_seen_a_later_delta_to_another_one() {
    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut two = Two::with([config.clone(), config]);
    two.nodes[0].set("k", map(&[]));
    two.talk();
    two.nodes[0].call(DELTA).unwrap();
    two.lose();
    two.nodes[0].call(|s, cx| put(s, cx, "b", 1)).unwrap();
    two.seconds(1);
    two.nodes[1].call(|s, cx| put(s, cx, "a", 3)).unwrap();
    two.talk();
    assert_eq!(two.nodes[0].status().counts.conflicts, 1);
}

/// A clock that is behind has the same effect: the write gets the date of the one that it replaces.
#[test]
fn a_lost_write_is_reported_also_if_it_shares_its_second_with_one_that_was_seen() {
    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut two = Two::with([config.clone(), config]);
    two.nodes[0].set("k", 1);
    two.talk();
    two.nodes[0].set("k", 2);
    two.nodes.iter_mut().for_each(|node| node.seconds(3));
    two.nodes[1].set("k", 3);
    two.reconnect();
    two.settle();
    assert!(two.nodes[0].take_events().iter().any(|it| matches!(it, SyncEvent::Conflict { .. })));
}
