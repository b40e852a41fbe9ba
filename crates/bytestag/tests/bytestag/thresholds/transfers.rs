//! The thresholds of transfers.

use rs2p_bytestag::{DhtConfig, DhtEvent, GetError, Key, RequestId, ValueId};
use serde_json::json;

use super::{called, extended, key};
use crate::bytestag::bench::{
    BEGIN, Bench, Held, Sent, address, chunk, confirmation, end, entry, getval, joined, listed,
    number_of, store,
};
use crate::bytestag::metered::SHARER;
use crate::bytestag::network::{DhtNet as _, Net, SECOND};

const VALUE: [u8; 900] = [7; 900];

/// Kinds of the windowed transfer.
const RIGHT: u8 = 3;
const BUSY: u8 = 7;

fn holder() -> Bench {
    Bench::holding(DhtConfig::default(), BEGIN, vec![Held::of(&VALUE)])
}

/// An rs2p peer requests [`VALUE`]. Returns the kinds of the datagrams of the transfer that it gets.
fn request(bench: &mut Bench, peer: u16, transfer: u32) -> Vec<u8> {
    let getval = getval(peer, &ValueId::of(&VALUE), &key(transfer).to_base64());
    bench.say(address(peer), &extended(getval));
    bench.sent().iter().filter(|sent| sent.is_binary()).map(|sent| sent.raw[1]).collect()
}

/// The same, and the peer confirms the value. Returns whether the node has sent it.
fn fetch(bench: &mut Bench, peer: u16, transfer: u32) -> bool {
    let getval = getval(peer, &ValueId::of(&VALUE), &key(transfer).to_base64());
    bench.say(address(peer), &extended(getval));
    let Some(piece) = bench.sent().into_iter().find(Sent::is_binary) else { return false };
    bench.say_raw(address(peer), &[&[0x52, 2], &piece.raw[22..26], &[0xff; 128]].concat());
    bench.say_raw(address(peer), &[&[0x52, RIGHT], &piece.raw[2..22]].concat());
    piece.raw[32..] == VALUE
}

/// A peer offers a value in a request with this id. Returns the name of the transfer.
fn offer(bench: &mut Bench, peer: u16, value: &[u8], request_id: u32) -> String {
    let offer = store(peer, &ValueId::of(value), value.len() as i64, BEGIN);
    let request_id = json!({ "seq_id": request_id.to_string() });
    bench.say_unproven(address(peer), &extended(joined(offer, request_id)));
    bench.sent().iter().find_map(|sent| sent.json["xferid"].as_str()).unwrap().to_owned()
}

/// Peer 0 sends a piece of a windowed transfer.
fn piece(bench: &mut Bench, transfer: &str, number: u16, value: &[u8]) {
    let (transfer, size): (Key, _) = (transfer.parse().unwrap(), value.len() as u32);
    let data = value.chunks(1_200).nth(number.into()).unwrap();
    let numbers =
        [&u32::from(number).to_be_bytes()[..], &number.to_be_bytes(), &size.to_be_bytes()];
    bench.say_raw(
        address(0),
        &[&[0x52, 0], &transfer.as_bytes()[..], &numbers.concat(), data].concat(),
    );
}

#[test]
fn a_node_sends_32_values_to_one_rs2p_peer_and_256_in_all_and_is_busy_for_further_ones() {
    let mut bench = holder();
    for (peer, taken) in (0..8).map(|peer| (peer, 32)).chain([(8, 0)]) {
        for transfer in 0..=taken {
            assert_eq!(request(&mut bench, peer, transfer).contains(&BUSY), transfer == taken);
        }
    }
    assert_eq!((bench.dht().status().uploads, bench.limits()), (256, vec!["streams"]));
    bench.say_raw(address(0), &[&[0x52, RIGHT], &key(0).as_bytes()[..]].concat());
    assert!(fetch(&mut bench, 8, 0));
}

#[test]
fn a_silent_receiver_gets_a_piece_at_least_every_two_seconds_until_its_transfer_ends() {
    let mut bench = holder();
    request(&mut bench, 0, 0);
    bench.pass(15 * SECOND);
    let pieces = Vec::from_iter(bench.sent().into_iter().filter(Sent::is_binary));
    let longest = pieces.windows(2).map(|pair| pair[1].at.since(pair[0].at)).max();
    assert!(pieces.len() > 3 && longest == Some(2 * SECOND), "{longest:?}");
    assert_eq!(bench.dht().status().uploads, 0);
}

#[test]
fn a_transfer_to_a_peer_continues_while_hundreds_of_other_receivers_come_and_go() {
    let mut bench = holder();
    request(&mut bench, 0, 0);
    assert!((1..=260).all(|peer| fetch(&mut bench, peer, 0)));
    bench.pass(SECOND);
    assert!(bench.sent().iter().any(|sent| sent.to == address(0) && sent.raw.ends_with(&VALUE)));
    assert!(fetch(&mut bench, 1, 1));
}

#[test]
fn a_transfer_from_a_peer_continues_while_hundreds_of_other_senders_come_and_go() {
    let (mut bench, value) = (Bench::new(DhtConfig::default()), [1; 24_000]);
    let transfer = offer(&mut bench, 0, &value, 0);
    for number in 0..19 {
        piece(&mut bench, &transfer, number, &value);
    }
    for peer in 1..=260 {
        let other = offer(&mut bench, peer, &VALUE, 0);
        bench.say(address(peer), &end(&other));
    }
    bench.pass(11 * SECOND);
    piece(&mut bench, &transfer, 19, &value);
    assert!(bench.dht().has(&ValueId::of(&value)));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_sent_transfer_is_not_repeated_for_20_seconds_or_until_4096_others_have_ended() {
    for (wait, others) in [(19_999, 1), (0, 4_095)] {
        let mut bench = holder();
        assert!(fetch(&mut bench, 0, 0));
        bench.pass_millis(wait);
        assert!((0..others).all(|transfer| fetch(&mut bench, 1, transfer)));
        assert!(!fetch(&mut bench, 0, 0));
        bench.pass_millis(1);
        assert!(fetch(&mut bench, 1, others) && fetch(&mut bench, 0, 0));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_late_piece_is_confirmed_for_20_seconds_or_until_4096_other_transfers_have_ended() {
    for (wait, others) in [(19_999, 1), (0, 4_095)] {
        let mut bench = Bench::new(DhtConfig::default());
        let transfer = offer(&mut bench, 0, &VALUE, 0);
        bench.say(address(0), &chunk(&transfer, &VALUE, "piece"));
        bench.say(address(0), &end(&transfer));
        for (wait, requests, confirmations) in [(wait, 0..others, 1), (1, others..others + 1, 0)] {
            bench.pass_millis(wait);
            for request_id in requests {
                let peer = 1 + request_id as u16 % 4;
                let other = offer(&mut bench, peer, b"other", request_id);
                bench.say(address(peer), &end(&other));
            }
            bench.say(address(0), &chunk(&transfer, &VALUE, "piece"));
            assert_eq!(bench.sent().len(), confirmations);
        }
        assert!(bench.dht().has(&ValueId::of(&VALUE)));
    }
}

#[test]
fn a_repeated_store_gets_the_same_answer_for_20_seconds_or_until_1024_others_have_come() {
    for (wait, others) in [(19_999, 1), (0, 1_023)] {
        let mut bench = Bench::new(DhtConfig::default());
        let first = offer(&mut bench, 0, &VALUE, 0);
        bench.pass_millis(wait);
        for request_id in 0..others {
            offer(&mut bench, 1, b"other", request_id);
        }
        assert_eq!(offer(&mut bench, 0, &VALUE, 0), first);
        bench.pass_millis(1);
        offer(&mut bench, 1, b"other", others);
        let second = offer(&mut bench, 0, &VALUE, 0);
        assert_ne!(second, first);
        piece(&mut bench, &second, 0, &VALUE);
        assert!(bench.dht().has(&ValueId::of(&VALUE)));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn beyond_4096_unconfirmed_requests_of_legacy_peers_the_oldest_makes_room() {
    let (mut bench, id) = (holder(), ValueId::of(&VALUE));
    for peer in 0..=4_096 {
        bench.say_unproven(address(peer), &getval(peer, &id, "transfer"));
    }
    assert_eq!(bench.dht().status().uploads, 4_096);
    bench.pass_legacy_delay();
    let pieces = Vec::from_iter(bench.sent().into_iter().filter(Sent::is_chunk));
    assert!(pieces.iter().map(|piece| number_of(piece.to)).eq(1..=4_096));
    bench.say(address(4_096), &confirmation(&pieces[4_095]));
    assert_eq!([pieces[4_095].data(), bench.sent_one().data()].concat(), VALUE);
}

#[test]
fn a_copy_of_a_piece_is_recognised_among_the_last_16_and_an_older_one_stores_nothing_wrong() {
    let value = Vec::from_iter(0..30);
    for (repeated, is_stored) in [(4, true), (3, false)] {
        let mut bench = Bench::new(DhtConfig::default());
        let transfer = offer(&mut bench, 0, &value, 0);
        for byte in (0..20).chain([repeated]).chain(20..30) {
            bench.say(address(0), &chunk(&transfer, &[byte], &byte.to_string()));
        }
        bench.say(address(0), &end(&transfer));
        assert_eq!(bench.dht().status().foreign_values, usize::from(is_stored));
    }
}

#[test]
fn a_windowed_transfer_ends_below_a_kibibyte_per_second() {
    let value = [1; 36_000];
    for (pause, is_stored) in [(1_000, true), (1_500, false)] {
        let mut bench = Bench::new(DhtConfig::default());
        let transfer = offer(&mut bench, 0, &value, 0);
        for number in 0..30 {
            piece(&mut bench, &transfer, number, &value);
            bench.pass_millis(pause);
        }
        assert_eq!(bench.dht().has(&ValueId::of(&value)), is_stored);
        assert_eq!(bench.dht().status().downloads, 0);
    }
}

/// Begins a get, to which peer 0 answers as an rs2p node that has the value.
fn get(bench: &mut Bench, id: ValueId) -> RequestId {
    let request = bench.call(|dht, now| dht.get(now, id.key, Some(id.index), []));
    let question = bench.sent().into_iter().rfind(|sent| sent.is("findval")).unwrap();
    bench.answer(&question, 0, extended(json!({ "vals": [entry(&id, 900)] })));
    request
}

#[test]
fn a_silent_rs2p_holder_is_asked_four_times() {
    let mut bench = Bench::knowing(DhtConfig::default(), 1);
    let request = get(&mut bench, ValueId::of(&VALUE));
    bench.pass(30 * SECOND);
    assert_eq!(called(&mut bench, "getval"), [0; 4]);
    let Some(DhtEvent::Got { result, .. }) = bench.ended(request) else { panic!("no end") };
    assert!(matches!(result, Err(GetError::Unavailable { sources: 1, .. })), "{result:?}");
}

#[test]
fn a_node_requests_24_values_from_one_rs2p_peer_and_the_next_when_one_has_arrived() {
    let (mut bench, mut requests) = (Bench::knowing(DhtConfig::default(), 1), Vec::new());
    for byte in 0..26 {
        get(&mut bench, ValueId::of(&[byte; 900]));
        requests.extend(bench.sent().into_iter().filter(|sent| sent.is("getval")));
    }
    assert_eq!(requests.len(), 24);
    piece(&mut bench, requests[0].json["xferid"].as_str().unwrap(), 0, &[0; 900]);
    assert_eq!(called(&mut bench, "getval"), [0]);
}

#[test]
fn a_node_offers_four_values_to_one_rs2p_peer_and_the_next_when_one_is_stored() {
    let mut bench = Bench::knowing(DhtConfig::default(), 1);
    for byte in 0..6 {
        bench.call(|dht, now| dht.put(now, None, vec![byte; 5_000].into())).unwrap();
    }
    for lookup in bench.sent() {
        bench.answer(&lookup, 0, extended(json!({ "nodes": [listed(0)] })));
    }
    let offers = Vec::from_iter(bench.sent().into_iter().filter(|sent| sent.is("store")));
    assert_eq!(offers.len(), 4);
    bench.answer(&offers[0], 0, extended(json!({ "rs2p_kept": true })));
    assert_eq!(called(&mut bench, "store"), [0]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fetched_value_is_kept_if_its_sender_is_among_the_1024_publishers_of_the_last_15_minutes() {
    for (wait, others, is_kept) in [(899, 1_023, true), (900, 0, false), (0, 1_024, false)] {
        let (mut bench, id) = (Bench::knowing(DhtConfig::default(), 1), ValueId::of(&VALUE));
        for peer in 0..=others {
            offer(&mut bench, peer, b"other", 0);
        }
        bench.pass(wait * SECOND);
        let request = get(&mut bench, id);
        let getval = bench.sent().into_iter().find(|sent| sent.is("getval")).unwrap();
        piece(&mut bench, getval.json["xferid"].as_str().unwrap(), 0, &VALUE);
        assert!(matches!(bench.ended(request), Some(DhtEvent::Got { result: Ok(_), .. })));
        assert_eq!(bench.dht().has(&id), is_kept);
    }
}

#[test]
fn an_upload_rate_below_32_kibibytes_counts_as_that() {
    let mut net = Net::settled(2, 1, &DhtConfig::default());
    net.sim.call(SHARER, |dht, _| dht.set_upload_rate(1));
    let begun = net.sim.elapsed();
    assert_eq!(net.put(SHARER, vec![1; 128 << 10]).unwrap().1.stored, 1);
    assert_eq!((net.sim.elapsed() - begun).as_secs(), 4);
}

#[test]
fn a_node_with_a_limited_rate_is_busy_once_a_receiver_would_get_less_than_two_kibibytes() {
    let mut bench = holder();
    bench.call(|dht, _| dht.set_upload_rate(32 << 10));
    // The first piece leaves at once, and 16 receivers wait.
    let refused = (0..20).filter(|peer| request(&mut bench, *peer, 0).contains(&BUSY));
    assert_eq!(Vec::from_iter(refused), [17, 18, 19]);
    bench.pass(SECOND);
    let served = bench.sent().into_iter().filter(|sent| sent.raw.ends_with(&VALUE));
    assert!(served.map(|sent| number_of(sent.to)).take(16).eq(1..=16));
}

#[test]
fn a_node_with_a_limited_rate_queues_512_pieces_for_legacy_peers_and_recovers() {
    let (mut bench, id) = (holder(), ValueId::of(&VALUE));
    bench.call(|dht, _| dht.set_upload_rate(32 << 10));
    for peer in 0..600 {
        bench.say_unproven(address(peer), &getval(peer, &id, "transfer"));
    }
    bench.pass(30 * SECOND);
    let pieces = bench.sent().iter().filter(|sent| sent.is_chunk()).count();
    assert!((512..520).contains(&pieces), "{pieces}");
    assert_eq!(bench.fetch(address(599), &getval(599, &id, "again")).unwrap(), VALUE);
}
