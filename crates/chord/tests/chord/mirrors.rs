//! How records reach their mirrors.

use rs2p_base::LinkId;
use rs2p_chord::{ChordConfig, Table};
use rs2p_wire::Value;

use crate::bench::{Bench, NIL, REPLICA, RING, binary, encoded, id, list, record, slot};
use crate::network::SECOND;

/// The node and a peer, which own half of the ring each.
struct Pair {
    bench: Bench,
    peer: LinkId,
}

impl Pair {
    fn new() -> Self {
        let (bench, [peer]) = Bench::in_ring(ChordConfig::default(), [228]);
        Self { bench, peer }
    }

    /// Writes keys whose home is the node. Returns the number of their mirrors at the peer.
    fn write(&mut self, count: usize, value: &Value) -> usize {
        let mut mirrors = 0;
        for key in keys(Table::HOME, 100, 228).take(count) {
            self.bench.set(&key, value.clone());
            self.bench.agree(self.peer);
            mirrors += Table::ALL.iter().filter(|table| lies_in(**table, &key, 228, 100)).count();
        }
        mirrors
    }

    /// The peer answers each request, given the number of its records. Returns these numbers.
    fn serve(&mut self, seconds: u32, answer: impl Fn(usize) -> Value) -> Vec<usize> {
        let (Self { bench, peer }, mut counts) = (self, Vec::new());
        for _ in 0..10 * seconds {
            for request in bench.requests(*peer, 8) {
                let count = request[2][1].as_array().unwrap().len();
                bench.reply(*peer, &request, answer(count));
                counts.push(count);
            }
            bench.run_for(SECOND / 10);
            bench.send(*peer, RING, list![1, true]);
            bench.agree(*peer);
        }
        counts
    }

    fn total(&mut self, seconds: u32, answer: impl Fn(usize) -> Value) -> usize {
        self.serve(seconds, answer).iter().sum()
    }

    /// The peer sends more records than the node takes, which makes their round urgent. Returns the results.
    fn receive(&mut self, records: Vec<Value>) -> Value {
        assert_eq!(self.bench.ask(self.peer, list![8, records, false]), NIL);
        self.bench.agree(self.peer);
        self.bench.answer(self.peer)[2].clone()
    }
}

fn lies_in(table: Table, key: &str, from: u8, to: u8) -> bool {
    rs2p_chord::between(id(from), table.position(key.as_bytes()).point(), id(to))
}

fn keys(table: Table, from: u8, to: u8) -> impl Iterator<Item = String> {
    (0..10_000).map(|it| it.to_string()).filter(move |key| lies_in(table, key, from, to))
}

/// Records for mirrors between two nodes.
fn records(from: u8, to: u8, count: usize) -> Vec<Value> {
    let keys = keys(Table::Sha1, from, to).take(count);
    keys.map(|key| list![slot(Table::Sha1, &key), record(&key, 1, 1, encoded(1))]).collect()
}

fn mirrored(results: Vec<Value>) -> Value {
    list![11, list![binary(id(228)), binary(id(100))], results]
}

fn accept(count: usize) -> Value {
    mirrored(vec![NIL; count])
}

#[test]
fn a_busy_owner_sends_the_records_for_a_range_together() {
    for (value, largest) in [(Value::from(1), 64), ("x".repeat(10_000).into(), 3)] {
        let mut pair = Pair::new();
        let mirrors = pair.write(100, &value);
        let counts = pair.serve(2, accept);
        assert_eq!((counts.iter().sum(), counts.iter().max()), (mirrors, Some(&largest)));
    }
}

#[test]
fn records_that_an_owner_has_not_taken_are_sent_again() {
    let mut pair = Pair::new();
    let mirrors = pair.write(40, &1.into());
    let counts = pair.serve(20, |_| accept(1));
    assert!(counts.len() == mirrors && counts.iter().any(|count| *count > 1), "{counts:?}");
}

#[test]
fn an_owner_that_reports_the_whole_ring_receives_only_its_own_records() {
    let mut pair = Pair::new();
    for value in 0..5 {
        let mirrors = pair.write(100, &value.into());
        let lie = |count| list![11, vec![binary(id(228)); 2], vec![NIL; count]];
        assert_eq!(pair.total(1, lie), mirrors);
    }
}

#[test]
fn mirrors_that_were_full_catch_up_and_cost_little_until_then() {
    let full = |count| mirrored(vec![list![0]; count]);
    // Answers without a result count as refusals.
    for refuse in [full, |_| accept(0), |_| list![2]] {
        let mut pair = Pair::new();
        let mirrors = pair.write(40, &1.into());
        assert!(pair.total(2, refuse) >= mirrors);
        assert!((12..=24).contains(&pair.total(20, refuse)));
        assert_eq!(pair.total(15, accept), mirrors);
        assert_eq!(pair.total(15, accept), 0);
    }
}

#[test]
fn an_owner_takes_a_limited_number_of_records_and_only_for_its_range() {
    let mut pair = Pair::new();
    let mut mixed = [records(100, 150, 2), records(228, 100, 1), records(150, 228, 1)].concat();
    mixed[0] = list![mixed[0][0].clone(), record("another key", 1, 1, NIL)];
    assert_eq!(pair.receive(mixed), list![list![2], NIL]);
    assert_eq!(pair.bench.chord().records().count(), 1);
    assert_eq!(pair.receive(records(150, 228, 70)), vec![NIL; 64].into());
    assert_eq!(pair.bench.chord().records().count(), 65);
}

#[test]
fn records_are_not_accepted_if_a_replica_lacks_one_of_them() {
    // The replica has granted the middle record's part of the range to another node, or cannot save.
    for (end, is_saved) in [(150, true), (228, false)] {
        let Pair { mut bench, peer } = Pair::new();
        let records = [records(100, 120, 1), records(150, 228, 1), records(120, 150, 1)].concat();
        bench.ask(peer, list![8, records, true]);
        let round = bench.take(peer, REPLICA).pop().unwrap();
        let stored = list![0, binary(id(end)), is_saved, false];
        bench.send(peer, REPLICA, list![8, round[1].clone(), round[3].clone(), stored]);
        let unsaved = list![11, list![binary(id(100)), binary(id(228))], vec![list![3]; 3]];
        assert_eq!(bench.answer(peer), if is_saved { list![3] } else { unsaved });
    }
}
