//! Random histories of nodes that hear of each other's writes late, or never.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use rs2p_base::NodeId;
use rs2p_wire::IdEncoding;

use super::marks::RELEASED;
use super::*;

/// Some second on which histories begin.
const BEGIN: u64 = 1_795_301_952;

fn owner(number: u8) -> Owner {
    Owner::new(NodeId::from_bytes([number; NodeId::BYTES]), IdEncoding::Bin)
}

/// A write of a history: what its author replaced, directly and before that.
#[derive(Clone, Debug)]
struct Event {
    stamp: Stamp,
    is_deletion: bool,
    /// The write that chose the value: this one, unless it only changes the lease.
    origin: usize,
    /// The writes that chose the values before it.
    replaced: BTreeSet<usize>,
}

impl Event {
    fn is_free(&self, second: u64) -> bool {
        self.is_deletion || self.stamp.lease_end() <= second
    }
}

/// Nodes with clocks of their own. Each holds the number of one write.
struct History {
    leasing: bool,
    now: u64,
    ahead: Vec<i64>,
    held: Vec<Option<usize>>,
    events: Vec<Event>,
}

#[derive(Clone, Debug)]
enum Step {
    Wait(u64),
    Write {
        node: usize,
        deletes: bool,
        lease: u32,
        forces: bool,
    },
    Renew {
        node: usize,
    },
    Release {
        node: usize,
    },
    /// A node hears of a write, perhaps an old one.
    Hear {
        node: usize,
        write: usize,
    },
    /// Two nodes compare their replicas.
    Compare(usize, usize),
}

impl History {
    fn new(leasing: bool, ahead: &[i64]) -> Self {
        let held = vec![None; ahead.len()];
        Self { leasing, now: BEGIN, ahead: ahead.to_vec(), held, events: Vec::new() }
    }

    fn apply(&mut self, step: &Step) {
        let count = self.held.len();
        match *step {
            Step::Wait(seconds) => self.now += seconds,
            Step::Write { node, deletes, lease, forces } => {
                self.write(node % count, deletes, lease, forces);
            }
            Step::Renew { node } => self.change_lease(node % count, false),
            Step::Release { node } => self.change_lease(node % count, true),
            Step::Hear { node, write } => {
                if let Some(write) = write.checked_rem(self.events.len()) {
                    self.hear(node % count, write);
                }
            }
            Step::Compare(one, other) => {
                self.compare(one % count, other % count);
            }
        }
    }

    fn clock(&self, node: usize) -> u64 {
        self.now.saturating_add_signed(self.ahead[node])
    }

    fn write(&mut self, node: usize, deletes: bool, lease: u32, forces: bool) {
        let (me, origin) = (owner(node as u8), self.events.len());
        let before = self.held[node].map(|write| self.events[write].clone());
        let time = before.as_ref().map_or(0, |it| it.stamp.time).max(self.clock(node));
        let lease = if self.leasing { lease } else { 0 };
        let write = Write { owner: &me, time, lease, ttl: 0 };
        let (stamp, replaced) = match before {
            Some(mut it) => {
                let is_free = it.is_free(time);
                let may = is_free || forces || it.stamp.owner == me;
                if !may || (deletes && it.is_deletion) {
                    return;
                }
                let stamp = write.over(&it.stamp, true);
                assert!(stamp.cmp(&it.stamp).is_gt(), "{stamp:?} over {:?}", it.stamp);
                it.replaced.insert(it.origin);
                (stamp, it.replaced)
            }
            None if deletes => return,
            None => (write.first(), BTreeSet::new()),
        };
        self.held[node] = Some(origin);
        self.events.push(Event { stamp, is_deletion: deletes, origin, replaced });
    }

    fn change_lease(&mut self, node: usize, releases: bool) {
        let Some(held) = self.held[node].map(|write| self.events[write].clone()) else { return };
        let (me, time) = (owner(node as u8), self.clock(node).max(held.stamp.time));
        let (is_own, is_free) = (held.stamp.owner == me, held.is_free(time));
        let stamp = match releases {
            true if is_own && !is_free => Stamp { lease: RELEASED, ..held.stamp.clone() },
            false if !held.is_deletion && (is_own || is_free) => {
                let lease = if self.leasing { 5 } else { 0 };
                Write { owner: &me, time, lease, ttl: 0 }.renewal(&held.stamp)
            }
            _ => return,
        };
        assert!(stamp.cmp(&held.stamp).is_gt() && stamp.start <= stamp.time);
        self.held[node] = Some(self.events.len());
        self.events.push(Event { stamp, ..held });
    }

    fn hear(&mut self, node: usize, write: usize) {
        let wins = |held: usize| self.events[write].stamp.cmp(&self.events[held].stamp).is_gt();
        if self.held[node].is_none_or(wins) {
            self.held[node] = Some(write);
        }
    }

    fn compare(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            if let Some(write) = self.held[from] {
                self.hear(to, write);
            }
        }
    }

    /// The write that all nodes hold after they have compared their replicas.
    fn outcome(mut self) -> Option<usize> {
        let count = self.held.len();
        for _ in 0..count {
            for node in 1..count {
                self.compare(node - 1, node);
            }
        }
        assert!(self.held.iter().all(|write| *write == self.held[0]));
        self.held[0]
    }
}

fn step() -> impl Strategy<Value = Step> {
    let node = || 0..5_usize;
    let lease = prop_oneof![4 => Just(LEASE), 1 => Just(5_u32)];
    let write = (node(), proptest::bool::weighted(0.3), lease, proptest::bool::weighted(0.1));
    prop_oneof![
        3 => prop_oneof![Just(0), Just(1), 1..5_u64, 30..70_u64, Just(3_601)].prop_map(Step::Wait),
        4 => write.prop_map(|(node, deletes, lease, forces)| {
            Step::Write { node, deletes, lease, forces }
        }),
        2 => node().prop_map(|node| Step::Renew { node }),
        1 => node().prop_map(|node| Step::Release { node }),
        4 => (node(), 0..30_usize).prop_map(|(node, write)| Step::Hear { node, write }),
        1 => (node(), node()).prop_map(|(one, other)| Step::Compare(one, other)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 10_000, ..ProptestConfig::default() })]

    /// Nodes receive writes in any order and compare at any time, and their clocks differ by up to a minute.
    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn no_write_returns_that_somebody_has_replaced(
        leasing in any::<bool>(),
        ahead in vec(-60..=60_i64, 2..5),
        steps in vec(step(), 1..20),
    ) {
        let mut history = History::new(leasing, &ahead);
        for step in &steps { history.apply(step); }
        let events = history.events.clone();
        let outcome = history.outcome();
        prop_assert_eq!(outcome.is_some(), !events.is_empty());
        if let Some(write) = outcome {
            prop_assert!(!events.iter().any(|it| it.replaced.contains(&events[write].origin)));
        }
    }

    #[test]
    fn the_order_is_total(stamps in vec(any_stamp(), 3)) {
        let [one, two, three] = &stamps[..] else { unreachable!() };
        prop_assert_eq!(one.cmp(two), two.cmp(one).reverse());
        prop_assert_eq!(one.cmp(two).is_eq(), one == two);
        if one.cmp(two).is_ge() && two.cmp(three).is_ge() {
            prop_assert!(one.cmp(three).is_ge());
        }
    }
}

fn any_stamp() -> impl Strategy<Value = Stamp> {
    let small = || 0..3_u64;
    (small(), small(), 0..3_u8, small(), 0..3_u32, 0..3_u32, 0..2_u32).prop_map(
        |(term, start, number, time, seq, lease, ttl)| Stamp {
            term,
            start,
            owner: owner(number),
            time,
            seq,
            lease,
            ttl,
        },
    )
}

/// A write `seconds` after the beginning.
fn write(number: u8, seconds: u64, held: Option<&Stamp>) -> Stamp {
    let (owner, time) = (owner(number), BEGIN + seconds);
    let write = Write { owner: &owner, time, lease: LEASE, ttl: 0 };
    held.map_or_else(|| write.first(), |held| write.over(held, true))
}

#[test]
fn the_later_write_wins_and_in_the_same_second_the_smaller_owner() {
    let (first, later) = (write(2, 0, None), write(3, 1, None));
    assert!(later.cmp(&first).is_gt());
    assert!(write(1, 0, None).cmp(&first).is_gt());
}

#[test]
fn a_node_that_took_over_wins_also_over_a_renewal_in_the_same_period() {
    let owner = owner(1);
    let mut first = write(1, 0, None);
    first.lease = 5;
    let renewed = Write { owner: &owner, time: BEGIN + 3, lease: 5, ttl: 0 }.over(&first, false);
    let taken_over = write(2, 6, Some(&first));
    assert!(taken_over.cmp(&renewed).is_gt());
}

#[test]
fn a_burst_of_writes_stays_in_order_and_loses_against_the_next_second() {
    let mut held = write(1, 0, None);
    for _ in 0..2 * PER_SECOND {
        let stamp = write(1, 0, Some(&held));
        assert!(stamp.cmp(&held).is_gt());
        held = stamp;
    }
    assert!(write(2, 1, None).cmp(&held).is_gt());
}

#[test]
fn a_lease_counts_for_a_day_at_most() {
    let mut stamp = write(1, 0, None);
    assert_eq!(stamp.lease_end(), BEGIN + u64::from(LEASE) + 1);
    stamp.lease = RELEASED - 1;
    assert_eq!(stamp.lease_end(), BEGIN + 24 * 3_600 + 1);
    for lease in [0, RELEASED] {
        stamp.lease = lease;
        assert_eq!(stamp.lease_end(), BEGIN);
    }
    stamp.time = u64::MAX;
    stamp.lease = LEASE;
    assert_eq!(stamp.lease_end(), u64::MAX);
}
