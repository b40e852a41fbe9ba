//! Tests of lookups with scripted responses.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::*;

type TestLookup = Lookup<(), 2>;

impl Address for u8 {}

fn key(id: u16) -> Key<2> {
    Key::new(id.to_be_bytes())
}

fn node(id: u16) -> Node<(), 2> {
    Node::new(key(id), ())
}

fn lookup(k: usize, paths: usize, start: &[u16]) -> TestLookup {
    let config = LookupConfig {
        k: at_least(k),
        alpha: at_least(2),
        paths: at_least(paths),
        ..LookupConfig::default()
    };
    Lookup::new(key(0), config, start.iter().copied().map(node))
}

fn asked(lookup: &mut TestLookup) -> Vec<u16> {
    std::iter::from_fn(|| lookup.next()).map(|node| number(&node)).collect()
}

fn number(node: &Node<(), 2>) -> u16 {
    number_of(&node.id)
}

fn number_of(id: &Key<2>) -> u16 {
    u16::from_be_bytes(*id.as_bytes())
}

#[test]
fn a_slow_node_gives_its_turn_to_another_and_is_awaited_at_the_end() {
    let mut lookup = lookup(3, 1, &[1, 2, 3]);
    assert_eq!(asked(&mut lookup), [1, 2]);
    lookup.delayed(&key(1));
    lookup.delayed(&key(1));
    assert_eq!(asked(&mut lookup), [3]);
    lookup.answered(&key(2), []);
    lookup.answered(&key(3), []);
    assert!(!lookup.is_done());
    lookup.answered(&key(1), [node(9)]);
    assert!(lookup.is_done(), "three have answered, and none that is known is nearer");
    assert_eq!(lookup.closest().map(number).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(lookup.hops(), 1);
}

#[test]
fn an_outcome_counts_once_and_only_of_those_that_were_asked() {
    let mut lookup = lookup(4, 1, &[1, 2, 3]);
    lookup.answered(&key(3), [node(4)]);
    lookup.failed(&key(3));
    assert_eq!(asked(&mut lookup), [1, 2]);
    lookup.failed(&key(1));
    lookup.failed(&key(1));
    lookup.answered(&key(2), []);
    lookup.answered(&key(2), [node(5)]);
    lookup.failed(&key(2));
    assert_eq!(asked(&mut lookup), [3], "neither 4 nor 5 was told by someone that was asked");
    lookup.answered(&key(3), [node(1)]);
    assert!(lookup.is_done());
    assert_eq!(lookup.closest().map(number).collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn an_answer_counts_although_the_node_was_given_up() {
    let mut lookup = lookup(2, 1, &[5, 6]);
    assert_eq!(asked(&mut lookup), [5, 6]);
    lookup.failed(&key(5));
    lookup.answered(&key(5), [node(1)]);
    assert_eq!(asked(&mut lookup), [1]);
    lookup.answered(&key(1), []);
    assert!(lookup.is_done());
    assert_eq!(lookup.closest().map(number).collect::<Vec<_>>(), [1, 5]);
}

#[test]
fn slow_nodes_do_not_keep_others_from_being_asked() {
    let mut lookup = lookup(2, 1, &[1, 2, 3, 4, 5]);
    for slow in [[1, 2], [3, 4]] {
        assert_eq!(asked(&mut lookup), slow);
        slow.iter().for_each(|slow| lookup.delayed(&key(*slow)));
    }
    assert_eq!(asked(&mut lookup), [5]);
}

#[test]
fn a_node_is_found_although_a_liar_reports_it_at_wrong_addresses() {
    let at = |id: u16, address: u8| Node::<u8, 2>::new(key(id), address);
    for paths in [1, 2] {
        let config = LookupConfig {
            k: at_least(2),
            alpha: at_least(2),
            paths: at_least(paths),
            ..LookupConfig::default()
        };
        let mut lookup = Lookup::new(key(0), config, [at(10, 1), at(20, 1)]);
        while !lookup.is_done() {
            let asked = lookup.next().unwrap();
            match (number_of(&asked.id), asked.address) {
                (10, _) => lookup.answered(&asked.id, (2..9).map(|wrong| at(1, wrong))),
                (20, _) => lookup.answered(&asked.id, [at(1, 1)]),
                (1, 1) => lookup.answered(&asked.id, []),
                _ => lookup.failed(&asked.id),
            }
        }
        assert_eq!(lookup.closest().next(), Some(&at(1, 1)), "{paths} paths");
    }
}

/// An impostor answers under the id of the nearest node, and reports no nodes.
#[test]
fn a_path_asks_a_node_that_has_answered_elsewhere_on_another() {
    let at = |id: u16, address: u8| Node::<u8, 2>::new(key(id), address);
    let config = LookupConfig {
        k: at_least(1),
        alpha: at_least(1),
        paths: at_least(2),
        ..LookupConfig::default()
    };
    let mut lookup = Lookup::new(key(0), config, [at(10, 1), at(20, 1)]);
    let mut asked = Vec::new();
    while let Some(node) = lookup.next() {
        let told = match (number_of(&node.id), node.address) {
            (10, _) => Some(at(2, 66)),
            (20, _) => Some(at(2, 1)),
            (2, 1) => Some(at(1, 1)),
            _ => None,
        };
        lookup.answered(&node.id, told);
        asked.push(node);
    }
    assert!(lookup.is_done());
    assert!(asked.contains(&at(2, 66)) && asked.contains(&at(2, 1)));
    assert_eq!(lookup.closest().next(), Some(&at(1, 1)));
}

/// All ids next to the key belong to one machine, which names them in each answer.
#[test]
fn one_machine_does_not_take_the_places_of_others() {
    let at = |id: u16, ip: [u8; 4]| Node::<SocketAddr, 2>::new(key(id), (ip, id).into());
    let honest = |id: u16| at(id, [203, 0, (id % 100) as u8, 1]);
    for mapped in [false, true] {
        let sybil = |id: u16| {
            let ip = Ipv4Addr::new(198, 51, 100, (id % 7) as u8);
            let ip = if mapped { ip.to_ipv6_mapped().into() } else { IpAddr::V4(ip) };
            Node::<SocketAddr, 2>::new(key(id), (ip, id).into())
        };
        let config = LookupConfig { k: at_least(5), ..LookupConfig::default() };
        let mut lookup = Lookup::new(key(0), config, [sybil(900), honest(901), honest(902)]);
        let mut asked = 0;
        while let Some(node) = lookup.next() {
            asked += 1;
            let sybils = (1..50).map(sybil);
            let others = if number_of(&node.id) > 900 { 100..108 } else { 0..0 };
            lookup.answered(&node.id, others.map(honest).chain(sybils));
        }
        assert!(lookup.is_done() && asked < 12, "{asked} were asked");
        let chosen: Vec<_> = lookup.spread().take(5).map(|node| number_of(&node.id)).collect();
        assert_eq!(chosen, [1, 2, 100, 101, 102]);
    }
    // Where nobody else is, they are asked all the same.
    let config = LookupConfig { k: at_least(5), ..LookupConfig::default() };
    let mut lookup = Lookup::new(key(0), config, (1..9).map(|id| at(id, [198, 51, 100, 1])));
    while let Some(node) = lookup.next() {
        lookup.answered(&node.id, []);
    }
    assert_eq!(lookup.closest().count(), 5);
}

#[test]
fn who_is_left_out_takes_no_turn() {
    let mut lookup = lookup(4, 1, &[1, 2, 3, 4]);
    assert_eq!(asked(&mut lookup), [1, 2]);
    lookup.exclude(key(1));
    lookup.exclude(key(4));
    assert_eq!(asked(&mut lookup), [3]);
    lookup.answered(&key(2), [node(4), node(1)]);
    lookup.answered(&key(3), []);
    assert!(lookup.is_done());
}

#[test]
fn liars_who_name_ever_nearer_nodes_come_to_an_end() {
    let mut lookup = lookup(2, 1, &[u16::MAX]);
    let mut questions = 0;
    let mut named = u16::MAX;
    while !lookup.is_done() {
        for id in asked(&mut lookup) {
            questions += 1;
            named -= 2;
            lookup.answered(&key(id), [node(named), node(named + 1)]);
        }
    }
    assert_eq!(questions, 2 * 16 + 16);
    assert_eq!(lookup.next(), None);
    assert_eq!(lookup.closest().count(), questions);
}

/// A far node that is awaited once kept all others from being dropped.
#[test]
fn candidates_are_bounded_while_a_far_one_is_awaited() {
    let mut lookup = lookup(2, 1, &[u16::MAX, 40_000]);
    assert_eq!(asked(&mut lookup), [40_000, u16::MAX]);
    lookup.delayed(&key(u16::MAX));
    lookup.answered(&key(40_000), [node(30_000), node(30_001)]);
    for round in 0..20 {
        for id in asked(&mut lookup) {
            let named = 20_000 - 100 * round - 2 * (id % 2);
            lookup.answered(&key(id), [node(named), node(named + 1)]);
        }
    }
    assert_eq!(lookup.paths[0].candidates.len(), 16);
    lookup.answered(&key(u16::MAX), [node(1)]);
    assert_eq!(asked(&mut lookup)[0], 1);
}

#[test]
fn paths_share_no_node() {
    let mut lookup = lookup(2, 2, &[10, 20]);
    assert_eq!(asked(&mut lookup), [10, 20]);
    lookup.answered(&key(10), [node(1), node(2)]);
    lookup.answered(&key(20), [node(1), node(3)]);
    let mut all = asked(&mut lookup);
    all.sort_unstable();
    assert_eq!(all, [1, 2, 3]);
    lookup.failed(&key(3));
    lookup.answered(&key(1), []);
    assert!(!lookup.is_done());
    lookup.answered(&key(2), []);
    assert!(lookup.is_done());
    assert_eq!(lookup.closest().map(number).collect::<Vec<_>>(), [1, 2, 10, 20]);
    assert_eq!(lookup.hops(), 2);
}

fn candidates(lookup: &TestLookup) -> Vec<u16> {
    lookup.candidates().map(|node| number(&node)).collect()
}

#[test]
fn added_nodes_continue_a_lookup_unless_they_are_excluded_or_have_been_queried() {
    let mut lookup = lookup(3, 1, &[5, 6]);
    lookup.exclude(key(1));
    assert_eq!(asked(&mut lookup), [5, 6]);
    lookup.answered(&key(5), []);
    lookup.failed(&key(6));
    assert!(lookup.is_done());
    lookup.add([6, 5, 2, 1].map(node));
    assert_eq!(candidates(&lookup), [2, 5]);
    assert!(!lookup.is_done());
    assert_eq!(asked(&mut lookup), [2]);
    lookup.answered(&key(2), []);
    assert!(lookup.is_done());
    assert_eq!(lookup.hops(), 1);
}

#[test]
fn each_path_keeps_the_closest_of_the_added_nodes() {
    let mut lookup = lookup(1, 2, &[]);
    lookup.add((1..=100).rev().map(node));
    assert_eq!(candidates(&lookup), Vec::from_iter(1..=16));
    assert_eq!(asked(&mut lookup), [2, 1]);
    lookup.add([node(1), node(1)]);
    assert_eq!(candidates(&lookup), Vec::from_iter(1..=15), "a node of two paths is listed once");
}
