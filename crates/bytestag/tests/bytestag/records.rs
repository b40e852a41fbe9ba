//! Signed records in a simulated network.

use std::time::Duration;

use rs2p_bytestag::{
    DhtConfig, DhtEvent, Identity, Key, RecordCopies, SignedError, SignedRecord, Unpublished,
};
use rs2p_simnet::{Crash, NodeIndex};

use crate::bytestag::network::{DhtNet as _, Net, SECOND};

const KEY: Key = Key::new([7; 20]);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = SignedRecord::MAX_LIFETIME;

fn identity(author: u8) -> Identity {
    Identity::from_secret([author; 32])
}

fn network(nodes: usize) -> Net {
    Net::settled(nodes, 1, &DhtConfig::default())
}

/// An empty value stands for a removal.
fn set(
    net: &mut Net,
    (node, author): (u32, u8),
    value: &str,
    lifetime: Duration,
) -> Result<RecordCopies, SignedError> {
    let request = net.sim.call(NodeIndex(node), |dht, now| {
        dht.set_identity(identity(author));
        if value.is_empty() {
            dht.remove_record(now, KEY)
        } else {
            dht.set_record(now, KEY, value.as_bytes(), lifetime)
        }
    });
    let DhtEvent::RecordSet { result, .. } = net.wait(NodeIndex(node), request.unwrap()) else {
        panic!()
    };
    result
}

fn read(net: &mut Net, node: u32, author: Option<u8>) -> Result<Vec<String>, SignedError> {
    let author = author.map(|it| identity(it).id());
    let request = net.sim.call(NodeIndex(node), |dht, now| dht.records(now, KEY, author));
    let DhtEvent::RecordsFound { result, .. } = net.wait(NodeIndex(node), request.unwrap()) else {
        panic!()
    };
    let mut values: Vec<String> =
        result?.records.iter().map(|it| String::from_utf8_lossy(it.value()).into()).collect();
    values.sort();
    Ok(values)
}

#[test]
fn a_key_has_the_newest_record_of_each_author_until_it_is_removed() {
    let net = &mut network(4);
    let [a, b, c] = ["a", "b", "c"].map(|it| it.repeat(1_000));
    let [first, _, second] = [(1, &a), (2, &b), (1, &c)]
        .map(|(it, value)| set(net, (it.into(), it), value, DAY).unwrap());
    assert!(second.sequence > first.sequence);
    assert_eq!((second.copies, second.listed, second.too_few_nodes), (3, 3, false));
    let reader = net.add(&DhtConfig::default()).0;
    net.run_for(SECOND);
    assert_eq!(read(net, reader, None).unwrap(), [&*b, &*c]);
    assert_eq!(read(net, reader, Some(1)).unwrap(), [c]);
    set(net, (1, 1), "", DAY).unwrap();
    assert_eq!(read(net, reader, None).unwrap(), [b]);
    assert_eq!(read(net, reader, Some(1)), Ok(vec![]));
}

#[test]
fn a_record_lasts_while_its_node_runs_and_its_expiry_brings_no_earlier_one_back() {
    let net = &mut network(4);
    set(net, (0, 1), "old", DAY).unwrap();
    let partition = net.sim.partition(&[NodeIndex(3)]);
    assert_eq!(set(net, (0, 1), "new", MINUTE).unwrap().copies, 2);
    net.run_for(3 * MINUTE);
    assert_eq!(read(net, 1, Some(1)).unwrap(), ["new"]);
    net.sim.crash(NodeIndex(0), Crash::Host);
    net.sim.heal(partition);
    for wait in [MINUTE, 60 * MINUTE] {
        net.run_for(wait);
        for (node, author) in [(1, Some(1)), (1, None), (3, Some(1))] {
            assert_eq!(read(net, node, author), Ok(vec![]));
        }
    }
}

#[test]
fn the_later_write_of_two_nodes_with_one_identity_stays_although_its_clock_is_behind() {
    let net = &mut network(3);
    net.sim.set_clock(NodeIndex(0), net.sim.now() + 2 * MINUTE);
    set(net, (0, 1), "first", MINUTE).unwrap();
    let second = net.add(&DhtConfig::default()).0;
    net.run_for(SECOND);
    let partition = net.sim.partition(&[NodeIndex(0)]);
    set(net, (second, 1), "second", DAY).unwrap();
    net.sim.heal(partition);
    net.run_for(3 * MINUTE);
    assert_eq!(read(net, 1, Some(1)).unwrap(), ["second"]);
    assert_eq!(net.sim.machine(NodeIndex(0)).unwrap().own_record(KEY).unwrap().value(), b"second");
}

#[test]
fn a_flood_of_authors_hides_no_author_that_a_reader_names() {
    let net = &mut network(3);
    set(net, (0, 1), "before", DAY).unwrap();
    set(net, (1, 2), "among them", DAY).unwrap();
    (10..80).for_each(|author| assert_eq!(set(net, (1, author), "flood", DAY).unwrap().listed, 2));
    [0, 1].into_iter().for_each(|node| net.sim.crash(NodeIndex(node), Crash::Host));
    assert_eq!(read(net, 2, Some(1)).unwrap(), ["before"]);
    assert_eq!(read(net, 2, Some(2)).unwrap(), ["among them"]);
    let list = read(net, 2, None).unwrap();
    assert_eq!((list.len(), &*list[0], &*list[1]), (64, "before", "flood"));
}

#[test]
fn a_list_has_the_latest_of_many_runs_also_after_all_its_holders_are_replaced() {
    let net = &mut network(2);
    let runs = Vec::from_iter((10..40).map(|run| format!("run {run}")));
    for (author, run) in (10..).zip(&runs) {
        set(net, (0, author), run, DAY).unwrap();
    }
    net.sim.crash(NodeIndex(0), Crash::Host);
    (0..2).for_each(|_| _ = net.add(&DhtConfig::default()));
    net.run_for(61 * MINUTE);
    net.sim.crash(NodeIndex(1), Crash::Host);
    assert_eq!(read(net, 2, None).unwrap(), runs);
}

#[test]
fn a_record_outlives_its_author_and_all_its_first_holders() {
    let net = &mut network(2);
    set(net, (0, 1), "kept", DAY).unwrap();
    net.sim.crash(NodeIndex(0), Crash::Host);
    (0..2).for_each(|_| _ = net.add(&DhtConfig::default()));
    net.run_for(61 * MINUTE);
    net.sim.crash(NodeIndex(1), Crash::Host);
    for author in [None, Some(1)] {
        assert_eq!(read(net, 2, author).unwrap(), ["kept"]);
    }
}

#[test]
fn among_legacy_peers_the_caller_learns_that_too_few_nodes_store_records() {
    let net = &mut Net::settled(3, 1, &DhtConfig { extended: false, ..DhtConfig::default() });
    net.add(&DhtConfig::default());
    net.run_for(SECOND);
    assert!(matches!(
        set(net, (3, 1), "a", MINUTE),
        Err(SignedError::TooFewNodes { capable: 0, closest: 3, .. })
    ));
    net.add(&DhtConfig::default());
    net.run_for(20 * SECOND);
    assert_eq!(net.sim.machine(NodeIndex(4)).unwrap().status().signed_records, 2, "it was retried");
    assert!(set(net, (3, 1), "b", DAY).unwrap().too_few_nodes);
    assert!(matches!(read(net, 4, Some(9)), Err(SignedError::TooFewNodes { capable: 1, .. })));
}

#[test]
fn invalid_records_and_wrong_clocks_are_errors() {
    let net = &mut network(1);
    assert_eq!(read(net, 0, None), Err(SignedError::Alone));
    assert_eq!(set(net, (0, 1), &"a".repeat(1_001), DAY), Err(SignedError::TooLong(1_001)));
    for lifetime in [Duration::ZERO, DAY + SECOND] {
        assert_eq!(set(net, (0, 1), "a", lifetime), Err(SignedError::Lifetime));
    }
    let net = &mut network(2);
    net.sim.set_clock(NodeIndex(0), net.sim.now() + 10 * MINUTE);
    for node in [0, 1] {
        assert_eq!(set(net, (node, 1), "a", MINUTE), Err(SignedError::Refused(Unpublished::Clock)));
    }
}
