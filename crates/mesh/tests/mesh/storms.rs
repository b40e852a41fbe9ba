//! Broadcasts in masses: none circulates for ever, and a single peer cannot make a network busy.

use std::num::NonZeroU32;

use rs2p_mesh::admin::MeshCounts;
use rs2p_mesh::{MeshConfig, SendError};
use rs2p_wire::{Compression, IdEncoding, MainFlag, SubFlag, Value};

use crate::mesh::harness::{MeshNet as _, Net, Who, address};
use crate::mesh::{passive, with_old_peers};

/// Few broadcasts are remembered, so that a burst is soon larger.
const SEEN: usize = 100;

fn counts(net: &Net, number: u8) -> MeshCounts {
    net.mesh(number).status(net.now).counts
}

/// Nodes 1 to 4, each linked to each, and peer 100, linked to node 1.
fn net(config: &MeshConfig) -> Net {
    let mut net = Net::new();
    for number in 1..=4 {
        net.add(number, config.clone());
    }
    for from in 1..=4 {
        for to in from + 1..=4 {
            net.connect(from, to);
        }
    }
    net.add_old(100, IdEncoding::Bin);
    net.dial_by_old(100, 1);
    net.run_for(1_000);
    net
}

/// A peer sends many broadcasts at once, dated so many seconds ahead.
fn burst(net: &mut Net, ahead: i64, count: usize) {
    let time = rs2p_base::Time::from_secs(net.now.as_secs().strict_add_signed(ahead));
    for number in 0..count {
        let payload = [0x7f.into(), number.into()];
        let message = net.old(100).message(time, MainFlag::Broadcast, &payload);
        net.say(100, &message);
    }
}

/// Frames that nodes send in a second from now on.
fn frames(net: &mut Net) -> usize {
    let before = net.frames;
    net.run_for(1_000);
    net.frames - before
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_burst_larger_than_the_memory_for_ids_does_not_circulate_whatever_its_date() {
    for ahead in [-50, 0, 1, 15, 21, 3_600, 315_360_000] {
        for count in [SEEN, 3 * SEEN] {
            let mut net = net(&MeshConfig { max_seen: SEEN, ..passive() });
            burst(&mut net, ahead, count);
            net.run_for(5_000);
            assert!(counts(&net, 4).relayed >= count.min(SEEN) as u64);
            let frames = frames(&mut net);
            assert!(frames < 20, "{ahead} s ahead: {frames} frames a second after {count}");
            // New messages pass.
            net.texts(4);
            net.call(2, |mesh, now| mesh.broadcast(now, ["after the storm".into()])).unwrap();
            net.run_for(100);
            assert_eq!(net.texts(4), ["after the storm"]);
        }
    }
}

#[test]
fn a_peer_can_pass_on_so_many_new_broadcasts_in_a_second_and_others_are_not_affected() {
    let rate = NonZeroU32::new(50).unwrap();
    let mut net = net(&MeshConfig { broadcast_rate: rate, ..passive() });
    burst(&mut net, 0, 1_000);
    net.run_for(500);
    assert_eq!((counts(&net, 1).relayed, counts(&net, 1).over_rate), (100, 900));
    let report = &net.mesh(1).status(net.now).limits[0];
    assert_eq!((report.limit.name, report.count), ("broadcast_rate", 900));
    assert_eq!(counts(&net, 4).relayed, 100);
    net.texts(4);
    net.call(2, |mesh, now| mesh.broadcast(now, ["by another".into()])).unwrap();
    net.run_for(100);
    assert_eq!(
        (net.texts(4), net.texts(1)),
        (vec!["by another".to_owned()], vec!["by another".to_owned()])
    );
    assert_eq!(net.links_of(Who::Old(100)).len(), 1);
}

#[test]
fn a_node_that_relays_nothing_takes_broadcasts_at_any_rate() {
    let mut net = Net::new();
    net.add(1, MeshConfig { broadcast_rate: NonZeroU32::MIN, ..passive() });
    net.add_old(100, IdEncoding::Bin);
    net.dial_by_old(100, 1);
    net.run_for(1_000);
    burst(&mut net, 0, 1_000);
    net.run_for(100);
    assert_eq!((counts(&net, 1).delivered, counts(&net, 1).over_rate), (1_000, 0));
}

#[test]
fn a_broadcast_has_a_limit_of_its_own_that_a_whisper_has_not() {
    let mut net = with_old_peers([(2, IdEncoding::Bin), (3, IdEncoding::Bin)]);
    net.add(4, passive());
    net.call(4, |mesh, now| mesh.connect(now, address(1)));
    net.run_for(1_000);
    let large = Value::Binary(vec![7; (1 << 20) + 1_024]);
    let refused = net.call(4, |mesh, now| mesh.broadcast(now, [large.clone()]));
    assert!(
        matches!(refused, Err(SendError::BroadcastTooLarge { length, limit: 1_049_600 }) if length > 1 << 20),
        "{refused:?}"
    );
    assert!(net.call(4, |mesh, now| mesh.whisper(now, [large.clone()])).is_ok());
    let message = |net: &Net, value: Value| {
        net.old(2).message(net.now, MainFlag::Broadcast, &[SubFlag::Broadcast.into(), value])
    };
    net.say(2, &message(&net, large));
    net.say(2, &message(&net, Value::Binary(vec![7; 1 << 20])));
    net.run_for(1_000);
    assert_eq!(counts(&net, 1).oversized, 1);
    assert_eq!(net.mesh(1).status(net.now).limits[0].limit.name, "max_broadcast");
    assert_eq!(net.old(3).heard_of(SubFlag::Broadcast).len(), 1);
    assert_eq!(net.peers(1).len(), 3, "the link remains");
}

#[test]
fn a_broadcast_that_expands_too_far_is_not_relayed() {
    let mut net = with_old_peers([(2, IdEncoding::Bin), (3, IdEncoding::Bin)]);
    let zeros = |length| Value::Binary(vec![0; length]);
    let digits: String = (0..100_000).map(|number| format!("{number} ")).collect();
    for (value, is_relayed) in
        [(zeros(1_000_000), false), (zeros(60_000), true), (digits.into(), true)]
    {
        net.old_mut(3).clear();
        let payload = [SubFlag::Broadcast.into(), value];
        let message = net.old(2).message(net.now, MainFlag::Broadcast, &payload);
        net.say_bytes(2, message.frame().compressed(Compression::Zlib));
        net.run_for(1_000);
        assert_eq!(net.old(3).heard_of(SubFlag::Broadcast).len(), usize::from(is_relayed));
    }
    assert_eq!(counts(&net, 1).oversized, 1);
}
