//! Limits on the notices that a node passes on.

use rs2p_base::Capability;
use rs2p_wire::{IdEncoding, Limits, MainFlag, Value};

use crate::mesh::harness::{MeshNet as _, Net};
use crate::mesh::seeded;

const NOTICE: u8 = 0x23;
const WELCOME: u8 = 0;
const SEED: u8 = 1;

/// Node 1 between the scripted peers 2 and 3, and the key of their absent seed.
fn relay() -> (Net, Value) {
    let mut net = Net::new();
    let mut config = seeded(&[9]);
    config.link.keepalive_interval = None;
    net.add(1, config);
    for number in [2, 3] {
        net.add_old(number, IdEncoding::Bin);
        net.old_mut(number).run_rs2p(&[Capability::RS2P, Capability::NOTICES]);
        net.dial_by_old(number, 1);
    }
    net.run_for(1_000);
    let key = received(&net, 3, WELCOME)[0][0].clone();
    send(&mut net, 3, WELCOME, vec![key.clone(), 0.into()]);
    net.run_for(100);
    (net, key)
}

pub(super) fn send(net: &mut Net, from: u8, kind: u8, packets: Vec<Value>) {
    let payload = [vec![NOTICE.into(), kind.into()], packets].concat();
    let message = net.old(from).message(net.now, MainFlag::Whisper, &payload);
    net.say(from, &message);
}

/// The packets of the notices that a scripted peer has received.
pub(super) fn received(net: &Net, by: u8, kind: u8) -> Vec<Vec<Value>> {
    let payloads = net.old(by).heard.iter().map(|(.., it)| it.payload(&Limits::default()).unwrap());
    let head = [Value::from(NOTICE), kind.into()];
    payloads.filter_map(|it| Some(it.strip_prefix(&head)?.to_vec())).collect()
}

#[test]
fn a_ticket_that_returns_after_its_round_is_dropped_and_postpones_nothing() {
    let (mut net, key) = relay();
    for _ in 0..9 {
        send(&mut net, 2, SEED, vec![key.clone(), 0.into(), 7.into()]);
        net.run_for(5_000);
    }
    let are_offers = received(&net, 3, SEED).into_iter().map(|it| it[1].as_u64() != Some(0));
    assert_eq!(Vec::from_iter(are_offers), [false, true]);
}

#[test]
fn a_round_passes_on_few_offers_and_still_the_report() {
    let (mut net, key) = relay();
    for ticket in (0..100).rev() {
        send(&mut net, 2, SEED, vec![key.clone(), ticket.into(), 7.into()]);
    }
    net.run_for(1_000);
    let tickets = received(&net, 3, SEED).into_iter().filter_map(|it| it[1].as_u64());
    assert_eq!(Vec::from_iter(tickets), [99, 98, 97, 96, 95, 94, 93, 92, 0]);
}
