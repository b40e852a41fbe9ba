//! The reasons why messages and datagrams are lost.

use bytes::Bytes;
use rs2p_simnet::{Crash, LossReason, NodeIndex, Payload as _, Queued, Sim};

use crate::engine::toy::{Toy, frame};
use crate::engine::{A, B, MILLI, SECOND, even, link, say, toy, toys};

/// Sender, receiver and reason of each loss.
fn losses(sim: &Sim<Toy>) -> Vec<(NodeIndex, NodeIndex, LossReason)> {
    sim.losses().map(|loss| (loss.from, loss.to, loss.reason)).collect()
}

#[test]
fn a_message_on_a_link_that_is_reset_is_lost_with_its_reason() {
    let mut sim = toys(1, even(), 2);
    let (near, _) = link(&mut sim, A, B);
    say(&mut sim, A, near, 2);
    sim.run_for(5 * MILLI);
    sim.reset_link(near);
    sim.run_for(SECOND);
    assert_eq!(losses(&sim), [(A, B, LossReason::LinkReset); 2]);
    assert_eq!(sim.counts().lost, 2);
}

#[test]
fn a_message_to_a_node_that_goes_down_is_lost_with_its_reason() {
    let mut sim = toys(1, even(), 2);
    let (near, _) = link(&mut sim, A, B);
    say(&mut sim, A, near, 1);
    sim.crash(B, Crash::Host);
    sim.run_for(SECOND);
    assert_eq!(losses(&sim), [(A, B, LossReason::ReceiverDown)]);
}

#[test]
fn a_datagram_in_a_partition_is_lost_with_its_reason_and_found_by_its_content() {
    let mut sim = toys(1, even(), 2);
    let cut = sim.partition(&[A]);
    let content = Bytes::from_static(b"12345678");
    sim.call(A, |toy, _| toy.datagram(B.address_v4(), content)).unwrap();
    assert_eq!(losses(&sim), [(A, B, LossReason::Blocked)]);
    assert_eq!(sim.heal(cut), 1);
    let first = u32::from_be_bytes(*b"8765");
    assert_eq!(sim.losses_of(first, B).count(), 1);
}

#[test]
fn a_message_behind_a_partition_is_queued_until_it_ends() {
    let mut sim = toys(1, even(), 2);
    let (near, _) = link(&mut sim, A, B);
    let cut = sim.partition(&[A]);
    say(&mut sim, A, near, 1);
    sim.run_for(SECOND);
    let digest = frame(0, 0).digest().to_le_bytes();
    let message = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
    let queued = |sim: &Sim<Toy>| sim.queued(message, B).collect::<Vec<_>>();
    assert_eq!(queued(&sim), [Queued { from: A, to: B, is_blocked: true, fault: None }]);
    sim.heal(cut);
    sim.run_for(SECOND);
    assert_eq!((queued(&sim), toy(&sim, B).numbers()), (vec![], vec![0]));
}
