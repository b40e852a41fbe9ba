//! The ledger under any order of arrival, under lies, and at its limits.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::broadcast::number::MAX_NUMBER;

/// The numbers of an author that writes in each second from 1 on.
fn numbers(life: u32, count: u64) -> Vec<Number> {
    let next = |last: &mut Number, second| {
        *last = last.next(b"an author", Time::from_secs(second));
        Some(*last)
    };
    (1..=count).scan(Number::zero(b"an author", life), next).collect()
}

fn joined_at(second: u64) -> Times {
    let now = Time::from_secs(100_000);
    Times { now, network: now, joined: Time::from_secs(second) }
}

fn missed(ledger: &mut Ledger) -> u64 {
    let count = (1..=2).map(|it| ledger.take_missed(joined_at(0).now + it * PATIENCE, false)).sum();
    assert!(!ledger.has_gaps() && ledger.awaited.is_empty());
    count
}

proptest! {
    #[test]
    fn in_any_order_a_loss_is_reported_if_and_only_if_there_is_one(
        order in Just(Vec::from_iter(0..=12_usize)).prop_shuffle(),
        lost in vec(0..12_usize, 0..4),
        joined in 0..14_u64,
    ) {
        let (all, times, mut ledger) = (numbers(1, 12), joined_at(joined), Ledger::default());
        let head = Head { series: all[0].series, first: all[0].mark, last: all[11].mark };
        for step in order.into_iter().filter(|step| !lost.contains(step)) {
            match all.get(step) {
                Some(number) => ledger.on_arrived(times, *number),
                None => _ = ledger.on_head(times, head),
            }
        }
        let lost = BTreeSet::from_iter(lost.iter().filter(|it| all[**it].mark.written >= times.joined));
        let count = missed(&mut ledger);
        prop_assert_eq!(count > 0, !lost.is_empty());
        prop_assert!(joined > 1 || count == lost.len() as u64);
    }
}

#[test]
fn a_lie_about_a_number_hides_no_later_loss() {
    let (all, times) = (numbers(1, 9), joined_at(0));
    let last = Mark { number: MAX_NUMBER, written: all[1].mark.written };
    let lie = Head { series: all[0].series, first: all[0].mark, last };
    let mut ledger = Ledger::default();
    ledger.on_arrived(times, all[0]);
    ledger.on_head(times, lie);
    ledger.on_arrived(times, all[2]);
    assert!(missed(&mut ledger) > 0);
    ledger.on_head(times, Head { first: last, ..lie });
    ledger.on_arrived(times, all[3]);
    assert_eq!(missed(&mut ledger), 0);
    ledger.on_arrived(times, all[8]);
    assert_eq!(missed(&mut ledger), 4);
}

#[test]
fn among_ten_thousand_authors_a_summary_finds_the_one_that_differs() {
    let (times, mut ledgers) = (joined_at(0), [Ledger::default(), Ledger::default()]);
    for life in 0..10_000 {
        ledgers.iter_mut().for_each(|ledger| ledger.on_arrived(times, numbers(life, 1)[0]));
    }
    let [mut ahead, mut behind] = ledgers;
    assert_eq!(ahead.heads_unlike(&behind.summary()), []);
    ahead.on_arrived(times, numbers(77, 2)[1]);
    let heads = ahead.heads_unlike(&behind.summary());
    assert!(heads.len() < 3 * SERIES_PER_HASH, "{}", heads.len());
    heads.into_iter().for_each(|head| _ = behind.on_head(times, head));
    assert_eq!(missed(&mut behind), 1);
}

#[test]
fn the_oldest_series_are_forgotten_and_not_missed_when_a_peer_names_them() {
    let (times, mut ledger) = (joined_at(0), Ledger::default());
    let first = |life: u32| Number::zero(b"", life).next(b"", Time::from_secs(life.into()));
    for life in 0..2 * MAX_SERIES as u32 {
        ledger.on_arrived(times, first(life));
        assert!(ledger.series.len() <= MAX_SERIES);
    }
    let Number { series, mark, .. } = first(5);
    assert!(!ledger.on_head(times, Head { series, first: mark, last: mark }));
    ledger.on_arrived(times, first(5).next(b"", times.network));
    assert_eq!(missed(&mut ledger), 0);
}

#[test]
fn gaps_beyond_their_limit_are_reported() {
    let (times, mut ledger) = (joined_at(0), Ledger::default());
    let all = numbers(1, MAX_GAPS as u64 + 9);
    all.iter().for_each(|number| ledger.on_dropped(times, *number));
    assert!(ledger.gaps.len() <= MAX_GAPS);
    assert_eq!(missed(&mut ledger), all.len() as u64);
}
