//! Tests of the data that survives crashes and disk faults.

use std::collections::BTreeSet;

use super::*;

const KEYS: [&str; 3] = ["a", "b", "c"];
/// Longer than any write takes.
const LATER: u64 = 100_000;

fn disk(seed: u64) -> Disk {
    Disk::new(Draws::new(seed, "test", 0))
}

fn change(key: &'static str, value: &'static str) -> Change {
    (key.into(), Some(value.into()))
}

fn contents(disk: &Disk) -> Vec<String> {
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    disk.contents().iter().map(|(key, value)| format!("{}={}", text(key), text(value))).collect()
}

/// What is left of three transactions after a crash at this time.
fn left_of_commits(seed: u64, at: u64, is_host: bool) -> Vec<String> {
    let mut disk = disk(seed);
    for key in KEYS {
        disk.commit([change(key, "value"), change("last", key)]);
    }
    disk.crash(at, is_host);
    contents(&disk)
}

/// What is left of three plain writes after a crash at this time.
fn left_of_writes(seed: u64, at: u64, is_host: bool) -> Vec<String> {
    let mut disk = disk(seed);
    for key in KEYS {
        disk.write(key.into(), Some("value".into())).unwrap();
    }
    disk.crash(at, is_host);
    contents(&disk)
}

#[test]
fn a_write_becomes_durable_after_a_while_and_is_then_reported() {
    let mut disk = disk(1);
    let one = disk.commit([change("a", "1"), change("b", "1")]);
    let two = disk.commit([("a".into(), None)]);
    disk.pass(Disk::LATENCY.0 - 1);
    assert!(disk.is_busy() && disk.poll_result().is_none() && contents(&disk).is_empty());
    let at = disk.next_at().unwrap();
    assert!((Disk::LATENCY.0..=Disk::LATENCY.1).contains(&at));
    disk.pass(at);
    assert_eq!(disk.poll_result(), Some((one, Ok(()))));
    assert_eq!(contents(&disk), ["a=1", "b=1"]);
    disk.pass(LATER);
    assert_eq!((disk.poll_result(), disk.poll_result()), (Some((two, Ok(()))), None));
    assert!(!disk.is_busy() && disk.next_at().is_none());
    assert_eq!(contents(&disk), ["b=1"]);
}

#[test]
fn a_crash_keeps_whole_transactions_in_their_order() {
    for is_host in [false, true] {
        let left = |at| (0..100).map(move |seed| left_of_commits(seed, at, is_host));
        // The one that was under way may be there or not.
        let outcomes: BTreeSet<Vec<String>> = left(0).collect();
        let one = vec!["a=value".to_owned(), "last=a".to_owned()];
        assert_eq!(outcomes, BTreeSet::from([vec![], one]));
        assert!(left(LATER).all(|left| left.len() == 4));
    }
}

#[test]
fn plain_writes_survive_a_process_and_can_be_lost_or_torn_with_the_host() {
    let all = ["a=value", "b=value", "c=value"];
    assert_eq!(left_of_writes(1, 0, false), all);
    let outcomes: Vec<_> = (0..500).map(|seed| left_of_writes(seed, 0, true)).collect();
    for expected in [&all[..], &all[..2], &all[2..], &["a=val", "c=value"], &[]] {
        assert!(outcomes.iter().any(|left| left == expected), "{expected:?}");
    }
    assert_eq!(left_of_writes(1, Disk::WRITE_BACK, true), all);
}

#[test]
fn what_was_synced_survives_everything_and_later_writes_do_not_overtake_a_sync() {
    for seed in 0..100 {
        for (at, synced) in [(0, false), (LATER, true)] {
            let mut disk = disk(seed);
            disk.write("a".into(), Some("1".into())).unwrap();
            disk.sync();
            disk.commit([change("b", "1")]);
            disk.crash(at, true);
            let left = contents(&disk);
            assert!(if synced { left == ["a=1", "b=1"] } else { !left.contains(&"b=1".into()) });
        }
    }
}

#[test]
fn a_disk_that_is_full_or_fails_changes_nothing_and_says_so() {
    for (fault, error) in
        [(DiskFault::Full, DiskError::Full), (DiskFault::Errors(1.0), DiskError::Io)]
    {
        let mut disk = disk(1);
        disk.disturb(7, fault);
        let failed = disk.commit([change("a", "1")]);
        assert_eq!(disk.write("b".into(), None), Err(error));
        disk.pass(LATER);
        assert_eq!(disk.poll_result(), Some((failed, Err(error))));
        assert!(contents(&disk).is_empty());
        assert_eq!((disk.mend(7), disk.mend(7)), (2, 0));
        disk.commit([change("a", "2")]);
        disk.pass(2 * LATER);
        assert_eq!(contents(&disk), ["a=2"]);
    }
}

#[test]
fn faults_of_a_disk_add_up_and_are_counted_apart() {
    let mut disk = disk(1);
    disk.disturb(1, DiskFault::Slow(1_000_000));
    disk.disturb(2, DiskFault::Slow(2_000_000));
    disk.disturb(3, DiskFault::Errors(0.0));
    disk.commit([change("a", "1")]);
    assert!((3_000_500..=3_020_000).contains(&disk.next_at().unwrap()));
    disk.mend(2);
    disk.commit([change("a", "1")]);
    assert_eq!([1, 2, 3].map(|number| disk.hits(number)), [2, 0, 0]);
}

#[test]
fn the_power_fails_once_during_the_next_write() {
    let mut disk = disk(1);
    disk.disturb(1, DiskFault::Power);
    assert_eq!(disk.next_at(), None);
    disk.commit([change("a", "1")]);
    let at = disk.next_at().unwrap();
    assert!(at == 0 || !disk.take_power_failure(at - 1));
    assert!(disk.take_power_failure(at));
    disk.crash(at, true);
    disk.commit([change("b", "1")]);
    assert!(!disk.take_power_failure(LATER));
    assert_eq!(disk.hits(1), 1);
}

#[test]
fn damage_takes_all_transactions_or_a_bit_of_a_plain_value() {
    let mut disk = disk(1);
    assert!(!disk.damage());
    disk.commit([change("a", "1"), change("b", "1")]);
    disk.pass(LATER);
    assert!(disk.damage());
    assert!(contents(&disk).is_empty());
    disk.write("a".into(), Some(vec![0; 100].into())).unwrap();
    disk.pass(LATER + Disk::WRITE_BACK);
    assert!(disk.damage());
    let bits: u32 = disk.contents()[&b"a"[..]].iter().map(|byte| byte.count_ones()).sum();
    assert_eq!(bits, 1);
}

#[test]
fn a_copy_puts_a_disk_back_to_what_it_was() {
    let mut disk = disk(1);
    disk.commit([change("a", "1")]);
    disk.pass(LATER);
    let copy = disk.copy();
    assert!(!disk.restore(&copy));
    disk.commit([change("a", "2"), change("b", "1")]);
    disk.pass(2 * LATER);
    assert!(disk.restore(&copy));
    assert_eq!(contents(&disk), ["a=1"]);
}
