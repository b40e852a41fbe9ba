//! A late message is not taken for a clock that is behind.

use rs2p_base::{Handshake, LinkConfig, Origin};
use rs2p_wire::{IdEncoding, MainFlag, SubFlag};

use crate::harness::End;
use crate::link::{OURS, at, bytes, frame, greeting, node_with, peer, rs2p_greeting};

use MainFlag::{Pong, Whisper};

fn established(peer: &Handshake) -> End {
    let mut config = LinkConfig::default();
    (config.keepalive_interval, config.idle_timeout) = (None, None);
    let mut end = End::open(Origin::Accepted, &node_with(OURS, "Plaintext", config), None);
    end.receive(at(0), &frame(peer));
    end.take_sent();
    end.link.confirm_clock_skew();
    end
}

/// Messages arrive in the second `now`, each with its date. Returns the skew then, and how many pings they have caused.
fn hear(end: &mut End, now: u64, messages: &[(MainFlag, u64)]) -> (i64, usize) {
    for &(kind, date) in messages {
        let payload = if kind == Whisper { vec![SubFlag::Whisper.into()] } else { Vec::new() };
        let message = peer(IdEncoding::Bin).message(at(date * 1_000), kind, &payload);
        end.receive(at(now * 1_000), &bytes(&message));
    }
    let pings = end.take_sent().iter().filter(|it| it.message().kind() == MainFlag::Ping).count();
    (end.link.confirmed_clock_skew().unwrap(), pings)
}

#[test]
fn messages_that_have_waited_change_nothing_however_often_that_happens() {
    let mut end = established(&rs2p_greeting());
    for now in [100, 200] {
        let late = [(Whisper, now - 80), (Whisper, now - 80), (Whisper, now - 40)];
        assert_eq!(hear(&mut end, now, &late), (0, 1));
        assert_eq!(hear(&mut end, now, &[(Pong, now), (Whisper, now)]), (0, 0));
    }
}

#[test]
fn a_pong_that_has_waited_confirms_nothing() {
    let mut end = established(&rs2p_greeting());
    end.link.ping(at(20_000));
    end.advance(at(20_000));
    end.take_sent();
    assert_eq!(hear(&mut end, 100, &[(Whisper, 20), (Pong, 20)]), (0, 1));
    assert_eq!(hear(&mut end, 100, &[(Pong, 100)]), (0, 0));
}

#[test]
fn a_jump_of_the_own_clock_counts_after_a_ping() {
    let mut end = established(&rs2p_greeting());
    assert_eq!(hear(&mut end, 100, &[(Whisper, 20)]), (0, 1));
    assert_eq!(hear(&mut end, 100, &[(Pong, 20)]), (-80, 0));
}

#[test]
fn a_correction_by_the_peer_counts_although_its_pongs_lack_it() {
    let mut end = established(&rs2p_greeting());
    assert_eq!(hear(&mut end, 10, &[(Whisper, 610)]), (600, 0));
    assert_eq!(hear(&mut end, 20, &[(Whisper, 20)]), (600, 1));
    assert_eq!(hear(&mut end, 20, &[(Pong, 620)]), (600, 0));
    assert_eq!(hear(&mut end, 40, &[(Whisper, 40)]), (0, 0));
}

#[test]
fn a_legacy_peer_is_not_pinged() {
    let mut end = established(&greeting(IdEncoding::Bin));
    assert_eq!(hear(&mut end, 100, &[(Whisper, 20)]), (-80, 0));
}
