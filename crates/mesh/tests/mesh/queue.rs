//! Back-pressure from peers that do not read.

use rs2p_base::{CloseReason, LinkConfig, LinkId};
use rs2p_mesh::cause::DeliverError;
use rs2p_mesh::{MeshConfig, MeshEvent, Receipt, SendError};
use rs2p_wire::{IdEncoding, SubFlag};

use crate::mesh::harness::{MeshNet as _, Net, Who, address, at, id};
use crate::mesh::passive;

const LIMIT: usize = 64 << 10;

fn small_queues() -> MeshConfig {
    MeshConfig { link: LinkConfig { soft_send_limit: LIMIT, ..LinkConfig::default() }, ..passive() }
}

/// Node 1 with little room in its queues, linked to nodes 2 and up, of which 2 does not read.
fn net(last: u8) -> (Net, LinkId) {
    let mut net = Net::new();
    net.add(1, small_queues());
    for number in 2..=last {
        net.add(number, passive());
        net.connect(1, number);
    }
    let link = net.link(Who::Node(1), Who::Node(2));
    net.hold(link);
    net.events(1);
    (net, link)
}

/// Sends a broadcast of 1 KiB.
fn send(net: &mut Net, number: usize) -> Result<Receipt, SendError> {
    let text = "x".repeat(1 << 10);
    net.call(1, |mesh, now| mesh.broadcast(now, [text.into(), number.into()]))
}

/// Sends broadcasts of 1 KiB, one each millisecond. Tells to how many peers each was sent.
fn send_many(net: &mut Net, count: usize) -> Vec<usize> {
    let send = |number| {
        net.run_for(1);
        let receipt = send(net, number).unwrap();
        assert_eq!(receipt.peers + receipt.skipped, net.peers(1).len());
        receipt.peers
    };
    (0..count).map(send).collect()
}

fn slow_readers(net: &mut Net) -> Vec<u8> {
    let slow = |event| match event {
        MeshEvent::Disconnected { peer, reason: CloseReason::SlowReader { limit: LIMIT, .. } } => {
            Some(peer.to_bytes()[0])
        }
        _ => None,
    };
    net.events(1).into_iter().filter_map(slow).collect()
}

#[test]
fn a_peer_that_does_not_read_delays_nobody_and_is_disconnected_after_a_second() {
    let (mut net, link) = net(3);
    let before = net.now;
    assert_eq!(send_many(&mut net, 900), [2; 900]);
    assert!(net.mesh(1).link(link).unwrap().queued() > 10 * LIMIT, "a little slower is no harm");
    assert_eq!(net.texts(3).len() + 20, 900, "20 are on their way");
    // Its queue was full after 64 messages.
    while net.peers(1).len() == 2 {
        net.run_for(1);
    }
    let millis = net.now.since(before).as_millis();
    assert!((1_050..1_150).contains(&millis), "{millis} ms");
    assert_eq!(slow_readers(&mut net), [2]);
    assert_eq!(send_many(&mut net, 10), [1; 10]);
}

#[test]
fn a_peer_that_is_far_behind_is_skipped_and_counted() {
    let (mut net, link) = net(3);
    let mut receipts = Vec::new();
    for number in 0..1_500 {
        if number % 10 == 0 {
            // Node 3 reads within no time.
            net.run_for(0);
        }
        receipts.push(send(&mut net, number).unwrap());
    }
    let sent = receipts.iter().filter(|receipt| receipt.skipped == 0).count();
    assert!((900..=1_024).contains(&sent), "{sent} were queued: 16 times the limit");
    assert!(receipts[sent..].iter().all(|receipt| (receipt.peers, receipt.skipped) == (1, 1)));
    let skipped = net.mesh(1).status(net.now).counts.skipped;
    assert_eq!(skipped as usize, 1_500 - sent);
    // It reads again, and gets what comes next.
    net.release(link);
    net.run_for(100);
    assert_eq!(net.texts(2).len(), sent);
    assert_eq!(send(&mut net, 0).unwrap().peers, 2);
    net.run_for(10_000);
    assert_eq!(net.peer_numbers(1), [2, 3]);
}

#[test]
fn while_most_peers_do_not_read_the_sender_waits() {
    let (mut net, link) = net(4);
    net.hold(net.link(Who::Node(1), Who::Node(3)));
    let taken = (0..).find(|number| send(&mut net, *number).is_err()).unwrap();
    assert!((55..=64).contains(&taken), "{taken}");
    net.run_for(10);
    let refused = net.call(1, |mesh, now| mesh.whisper(now, ["x".into()]));
    assert!(matches!(refused, Err(SendError::QueueFull(full)) if full.link == link), "{refused:?}");
    let refused = net.call(1, |mesh, now| mesh.send_to(now, id(2), ["x".into()]));
    assert!(matches!(refused, Err(SendError::QueueFull(_))));
    // A message to a single peer with room is sent.
    net.run_for(20);
    net.texts(4);
    assert!(net.call(1, |mesh, now| mesh.send_to(now, id(4), ["to you".into()])).is_ok());
    net.run_for(100);
    assert_eq!(net.texts(4), ["to you"]);
    net.release(link);
    net.run_for(1);
    assert_eq!(net.call(1, |mesh, _| mesh.check_room()), Ok(()));
}

#[test]
fn peers_that_have_connected_by_themselves_cannot_stop_a_node() {
    let (mut net, link) = net(3);
    net.release(link);
    for number in 10..20 {
        net.add(number, passive());
        net.connect(number, 1);
        net.hold(net.link(Who::Node(1), Who::Node(number)));
    }
    assert_eq!(send_many(&mut net, 100), [12; 100]);
    net.run_for(2_000);
    assert_eq!(net.peer_numbers(1), [2, 3]);
}

#[test]
fn if_no_peer_reads_none_is_disconnected_within_ten_seconds() {
    let (mut net, _) = net(3);
    net.hold(net.link(Who::Node(1), Who::Node(3)));
    let taken = (0..).find(|number| send(&mut net, *number).is_err()).unwrap();
    net.run_for(9_999);
    assert_eq!(net.peer_numbers(1), [2, 3], "{taken} were sent");
    net.run_for(1);
    assert_eq!(slow_readers(&mut net), [2, 3]);
}

#[test]
fn a_legacy_peer_that_does_not_read_for_some_seconds_delays_nobody_and_keeps_its_link() {
    for encoding in [IdEncoding::Bin, IdEncoding::Str] {
        let (mut net, link) = net(3);
        net.release(link);
        net.add_old(50, encoding);
        net.dial_by_old(50, 1);
        net.run_for(1_000);
        net.hold(net.link(Who::Node(1), Who::Old(50)));
        assert_eq!(send_many(&mut net, 500), [3; 500]);
        net.run_for(5_000);
        assert_eq!(net.peer_numbers(1), [2, 3, 50]);
        net.release(net.link(Who::Node(1), Who::Old(50)));
        net.run_for(20_000);
        assert_eq!(net.old(50).heard_of(SubFlag::Broadcast).len(), 500);
    }
}

#[test]
fn broadcasts_of_others_are_relayed_also_to_a_peer_whose_queue_is_full() {
    let (mut net, link) = net(3);
    send_many(&mut net, 100);
    net.run_for(100);
    net.call(3, |mesh, now| mesh.broadcast(now, ["by another".into()])).unwrap();
    net.run_for(100);
    net.release(link);
    net.run_for(100);
    assert_eq!(net.texts(2).last().unwrap(), "by another");
}

#[test]
fn a_deferred_message_that_finds_the_queue_full_is_told_as_such() {
    // The one that is written to has a full queue from its handshake and list on.
    let mut net = Net::new();
    let link = LinkConfig { soft_send_limit: 1, ..LinkConfig::default() };
    net.add(1, MeshConfig { link, ..passive() });
    net.add(2, passive());
    net.add_old(3, IdEncoding::Bin);
    net.connect(1, 2);
    net.call(2, |mesh, now| mesh.connect(now, address(3)));
    net.run_for(1_000);
    net.call(1, |mesh, now| mesh.send_to(now, id(3), ["x".into()])).unwrap();
    net.run_for(1_000);
    let result = net.events(1).into_iter().find_map(|event| match event {
        MeshEvent::Delivered { result, .. } => Some(result),
        _ => None,
    });
    assert!(matches!(result, Some(Err(DeliverError::Send(SendError::QueueFull(_))))), "{result:?}");
    assert_eq!(net.old(3).heard_of(SubFlag::Whisper), []);
    assert!(net.now > at(2_000));
}
