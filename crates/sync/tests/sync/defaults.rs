//! A default fills a key that has no value, and replaces nothing.

use std::time::Duration;

use rs2p_sync::{SyncConfig, Value, WriteOptions};

use crate::sync::machines::Act;
use crate::sync::maps::{map, put};
use crate::sync::two::Two;

const NOTHING: Act = |_, _| Ok(());
const SET: Act = |s, cx| s.set(cx, "k", 500);
const DEFAULT: Act = |s, cx| s.setdefault(cx, "k", 10).map(drop);
const DELETED: Act = |s, cx| s.set(cx, "k", 1).and_then(|()| s.del(cx, "k"));
const EXPIRED: Act = |s, cx| s.set_with(cx, "k", 1, &briefly());
const EXPIRED_MAP: Act = |s, cx| {
    put(s, cx, "a", 1)?;
    s.expire(cx, "k", &briefly()).map(drop)
};

fn briefly() -> WriteOptions {
    WriteOptions::new().expire_after(Duration::from_secs(1))
}

/// Both nodes have seen `past`. Then they are apart, and make one write each. Returns the value after they meet.
fn outcome(past: Act, first: Act, second: Act) -> Option<Value> {
    let mut outcomes = Vec::new();
    for (leasing, node) in [(true, 0), (true, 1), (false, 0), (false, 1)] {
        let config = SyncConfig { leasing, ..SyncConfig::default() };
        let mut two = Two::with([config.clone(), config]);
        two.nodes[0].call(past).unwrap();
        two.seconds(3);
        for (node, act) in [(node, first), (1 - node, second)] {
            two.nodes.iter_mut().for_each(|node| node.run_for(Duration::from_millis(5)));
            two.nodes[node].call(act).unwrap();
        }
        two.reconnect();
        two.settle();
        outcomes.push(two.nodes[0].sync().get("k"));
    }
    outcomes.dedup();
    assert_eq!(outcomes.len(), 1, "{outcomes:?}");
    outcomes.remove(0)
}

#[test]
fn a_default_beats_the_deletion_or_the_expiry_that_its_node_has_seen() {
    for past in [NOTHING, DELETED, EXPIRED, EXPIRED_MAP] {
        assert_eq!(outcome(past, DEFAULT, NOTHING), Some(10.into()));
    }
}

#[test]
fn a_default_loses_against_an_earlier_and_a_later_write() {
    for past in [NOTHING, DELETED, EXPIRED, EXPIRED_MAP] {
        assert_eq!(outcome(past, SET, DEFAULT), Some(500.into()));
        assert_eq!(outcome(past, DEFAULT, SET), Some(500.into()));
        assert_eq!(outcome(past, |s, cx| put(s, cx, "b", 1), DEFAULT), Some(map(&["b"])));
        assert_eq!(outcome(past, DELETED, DEFAULT), None);
    }
}

#[test]
fn the_earlier_of_two_defaults_stays() {
    let other: Act = |s, cx| s.setdefault(cx, "k", 20).map(drop);
    assert_eq!(outcome(NOTHING, other, DEFAULT), Some(20.into()));
    assert_eq!(outcome(DELETED, DEFAULT, other), Some(10.into()));
}

#[test]
fn the_later_of_two_writes_wins_also_within_a_second() {
    assert_eq!(outcome(NOTHING, SET, |s, cx| s.set(cx, "k", 2)), Some(2.into()));
    let busy: Act =
        |s, cx| (0..300).try_for_each(|_| s.set(cx, "k", map(&[])).and(put(s, cx, "a", 1)));
    assert_eq!(outcome(NOTHING, busy, SET), Some(500.into()));
}
