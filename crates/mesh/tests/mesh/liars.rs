//! A peer that withholds, lies about numbers or asks for everything costs a bounded delay and bounded work.

use rs2p_base::Capability;
use rs2p_mesh::MeshEvent;
use rs2p_wire::{IdEncoding, Message, SubFlag, Value};

use crate::mesh::harness::{MeshNet as _, Net};
use crate::mesh::notices::{received, send};
use crate::mesh::passive;

const TREE_STATE: u8 = 8;
const HAVE: u8 = 9;
const ASK: u8 = 10;
const SUMMARY: u8 = 11;
const HEADS: u8 = 12;
const RECALL: u8 = 13;

/// Node 1 with scripted peers from 2 on, of which that one is its parent.
fn among(last: u8) -> Net {
    let (mut net, mut config) = (Net::new(), passive());
    config.link.keepalive_interval = None;
    net.add(1, config);
    (2..=last).for_each(|number| join(&mut net, number));
    net
}

fn join(net: &mut Net, number: u8) {
    net.add_old(number, IdEncoding::Bin);
    net.old_mut(number).run_rs2p(&[Capability::RS2P, Capability::NOTICES, Capability::TREE]);
    net.dial_by_old(number, 1);
    net.run_for(1_000);
    send(net, number, TREE_STATE, [1, 1, number, 0, 0].map(Value::from).into());
    net.run_for(2_000);
}

fn words(words: impl IntoIterator<Item = u64>) -> Vec<Value> {
    vec![Value::Binary(words.into_iter().flat_map(u64::to_be_bytes).collect())]
}

fn offer(net: &mut Net, from: u8, message: &Message) {
    let entry = [&[0, 0], &message.id().as_bytes()[..16]].concat();
    send(net, from, HAVE, vec![0.into(), 100.into(), entry.into()]);
}

#[test]
fn however_many_peers_withhold_the_honest_one_is_asked_after_two_waits() {
    let mut net = among(12);
    let message = net.old(12).broadcast(net.now, "wanted");
    (2..=12).for_each(|from| offer(&mut net, from, &message));
    let asks = |net: &Net| (2..=12).map(|it| received(net, it, ASK).len()).sum::<usize>();
    net.run_for(1_500);
    assert_eq!(asks(&net), 1);
    net.run_for(1_500);
    assert_eq!(received(&net, 12, ASK).len(), 1);
    net.run_for(600_000);
    assert_eq!(asks(&net), 11);
}

#[test]
fn a_peer_that_asks_for_everything_gets_no_more_than_a_flood() {
    let mut net = among(2);
    for _ in 0..20 {
        net.call(1, |mesh, now| mesh.broadcast(now, ["x".into()])).unwrap();
    }
    join(&mut net, 3);
    for _ in 0..50 {
        send(&mut net, 3, RECALL, vec![0.into()]);
        send(&mut net, 3, SUMMARY, words([7]));
        send(&mut net, 3, ASK, words((0..255).chain([u64::MAX])));
        net.run_for(100);
    }
    assert_eq!(net.old(3).heard_of(SubFlag::Broadcast).len(), 20);
    assert_eq!([HAVE, SUMMARY, HEADS].map(|kind| received(&net, 3, kind).len()), [1; 3]);
}

#[test]
fn a_lie_about_an_author_causes_one_report_and_costs_none_of_its_broadcasts() {
    let mut net = among(2);
    net.add(9, passive());
    net.connect(9, 1);
    let say = |net: &mut Net| {
        net.call(9, |mesh, now| mesh.broadcast(now, ["true".into()])).unwrap();
        net.run_for(100);
        assert_eq!(net.texts(1), ["true"]);
    };
    say(&mut net);
    send(&mut net, 2, SUMMARY, words([0]));
    net.run_for(100);
    let mut head = received(&net, 2, HEADS)[0][0].as_slice().unwrap().to_vec();
    head[24..32].fill(0xff);
    for _ in 0..30 {
        send(&mut net, 2, HEADS, vec![head.clone().into()]);
        net.run_for(1_000);
    }
    assert!(matches!(net.events(1)[..], [MeshEvent::Missed { .. }]));
    say(&mut net);
}

#[test]
fn a_peer_that_names_ever_older_roots_is_not_followed_for_long() {
    let mut net = among(3);
    net.old_mut(3).clear();
    for instance in (0..1_000).rev() {
        send(&mut net, 2, TREE_STATE, [0, instance, 0, 0, 0].map(Value::from).into());
    }
    net.run_for(5_000);
    assert!((1..70).contains(&received(&net, 3, TREE_STATE).len()));
}

#[test]
fn a_node_expects_every_number_once_its_first_peer_has_withheld_its_heads_for_five_seconds() {
    // `among` takes 3 s.
    for (wait, reported) in [(1_000, 0), (3_000, 9)] {
        let mut net = among(2);
        net.run_for(wait);
        send(&mut net, 2, HEADS, words([7, 1, 1_000, 9, 2_000]));
        net.run_for(10_000);
        let count = |event| if let MeshEvent::Missed { count, .. } = event { count } else { 0 };
        assert_eq!(net.events(1).into_iter().map(count).sum::<u64>(), reported);
    }
}

#[test]
fn a_peer_that_is_more_than_twelve_mebibytes_ahead_is_asked_without_a_wait() {
    for (weight, asks) in [(12_u64 << 20, 0), ((12 << 20) + 1, 1)] {
        let mut net = among(2);
        send(&mut net, 2, HAVE, vec![0.into(), weight.into(), vec![7_u8; 18].into()]);
        net.run_for(100);
        assert_eq!(received(&net, 2, ASK).len(), asks);
    }
}
