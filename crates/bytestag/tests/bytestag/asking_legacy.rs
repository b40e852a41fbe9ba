//! Operations with one chosen legacy peer, which the test plays datagram by datagram.

use std::time::Duration;

use bytes::Bytes;
use rs2p_base::RequestId;
use rs2p_bytestag::{
    AskError, Contact, DhtConfig, DhtEvent, Entry, GetError, Key, PutError, ReachError, Response,
    Unpublished, ValueId,
};
use serde_json::{Value as Json, json};

use crate::bytestag::asking::value;
use crate::bytestag::bench::{
    BEGIN, Bench, Sent, address, chunk, confirmation, end, entry, listed, number_of, peer, store,
};

fn contact(number: u16) -> Contact {
    Contact::new(peer(number), address(number))
}

/// A node that knows three peers, so that it could ask others than the chosen one.
fn bench() -> Bench {
    Bench::knowing(DhtConfig::default(), 3)
}

/// The one datagram that the node has sent, which must be this request to peer 0.
fn request(bench: &mut Bench, rpc: &str) -> Sent {
    let sent = bench.sent_one();
    assert!(sent.is(rpc) && sent.to == address(0), "{sent:?}");
    sent
}

fn answer(bench: &mut Bench, rpc: &str, members: Json) {
    let question = request(bench, rpc);
    bench.answer(&question, 0, members);
}

fn response(bench: &Bench, request: RequestId) -> Result<Response, AskError> {
    let Some(DhtEvent::Answered { result, .. }) = bench.ended(request) else { panic!("no result") };
    result.clone()
}

fn bytes(bench: &Bench, request: RequestId) -> Result<Bytes, AskError> {
    let Some(DhtEvent::Read { result, .. }) = bench.ended(request) else { panic!("no result") };
    result.clone()
}

fn stored(bench: &Bench, request: RequestId) -> Result<bool, AskError> {
    let Some(DhtEvent::Offered { result, .. }) = bench.ended(request) else { panic!("no result") };
    result.clone()
}

/// Begins a read, and lets the peer report the value with this size.
fn begin_read(bench: &mut Bench, id: ValueId, offset: u64, size: Json) -> RequestId {
    let read = bench.call(|dht, now| dht.read_at(now, contact(0), id, offset));
    let mut entry = entry(&id, 0);
    entry["size"] = size;
    answer(bench, "findval", json!({ "vals": [entry] }));
    read
}

/// The peer sends data for a request, up to but without the end marker. Returns that marker.
fn send(bench: &mut Bench, getval: &Sent, data: &[u8]) -> Json {
    let transfer = getval.json["xferid"].as_str().unwrap();
    for (number, piece) in data.chunks(1_024).enumerate() {
        bench.say(address(0), &chunk(transfer, piece, &number.to_string()));
        assert!(bench.sent_one().json["reply_id"].is_string());
    }
    end(transfer)
}

/// The peer answers the next request for a value. Returns the offset of that request.
fn serve(bench: &mut Bench, data: &[u8]) -> Option<u64> {
    let getval = request(bench, "getval");
    let end = send(bench, &getval, data);
    bench.say(address(0), &end);
    getval.json["valofs"].as_u64()
}

#[test]
fn the_round_trip_counts_from_the_first_datagram() {
    for (millis, datagrams) in [(37, 1), (1_200, 2)] {
        let mut bench = bench();
        let ping = bench.call(|dht, now| dht.ping(now, address(0)));
        bench.pass_millis(millis);
        let sent: Vec<_> = bench.sent().into_iter().filter(|sent| sent.is("ping")).collect();
        assert_eq!(sent.len(), datagrams);
        bench.answer(&sent[0], 0, json!({}));
        let pong = response(&bench, ping).unwrap();
        assert_eq!((pong.node, pong.round_trip), (contact(0), Duration::from_millis(millis)));
    }
}

#[test]
fn reported_nodes_are_returned_and_not_queried() {
    let mut bench = bench();
    let find = bench.call(|dht, now| dht.find_at(now, contact(0), peer(9)));
    let broadcast = json!({ "host": "255.255.255.255", "port": 1, "id": peer(7).to_base64() });
    answer(&mut bench, "findnode", json!({ "nodes": [listed(9), broadcast, listed(8)] }));
    assert_eq!(response(&bench, find).unwrap().nodes, [contact(9), contact(8)]);
    assert!(bench.sent().is_empty());

    let find = bench.call(|dht, now| dht.find_at(now, contact(0), peer(9)));
    answer(&mut bench, "findnode", json!({ "nodes": [listed(9), 5] }));
    assert_eq!(response(&bench, find), Err(AskError::Invalid(address(0))));
}

#[test]
fn values_of_another_index_are_not_taken_for_the_requested_one() {
    let (mut bench, id) = (bench(), ValueId::of(b"wanted"));
    let other = ValueId { index: peer(5), ..id };
    let listed = json!({ "vals": [entry(&other, 4), entry(&ValueId::of(b"foreign"), 7)] });
    let reported = Entry { id: other, size: Some(4), stamp: Some((BEGIN - 100) as f64) };
    for (index, values) in [(None, vec![reported]), (Some(id.index), vec![])] {
        let find = bench.call(|dht, now| dht.find_value_at(now, contact(0), id.key, index));
        answer(&mut bench, "findval", listed.clone());
        assert_eq!(response(&bench, find).unwrap().values, values);
    }
    let read = bench.call(|dht, now| dht.read_at(now, contact(0), id, 0));
    answer(&mut bench, "findval", listed);
    assert_eq!(bytes(&bench, read), Err(AskError::Absent(id)));
    assert!(bench.sent().is_empty());
}

#[test]
fn only_the_bytes_after_the_offset_are_requested() {
    let (mut bench, data) = (bench(), value(3_000));
    let id = ValueId::of(&data);
    let read = begin_read(&mut bench, id, 1_500, json!(3_000));
    assert_eq!(serve(&mut bench, &data[1_500..]), Some(1_500));
    assert_eq!(bytes(&bench, read), Ok(data.slice(1_500..)));

    let read = begin_read(&mut bench, id, 3_001, json!(3_000));
    assert_eq!(bytes(&bench, read), Err(AskError::PastEnd { offset: 3_001, size: 3_000 }));
    assert!(bench.sent().is_empty());
}

#[test]
fn without_a_valid_size_the_whole_value_is_requested_and_verified() {
    let (mut bench, data) = (bench(), value(3_000));
    let id = ValueId::of(&data);
    let past_end = Err(AskError::PastEnd { offset: 3_001, size: 3_000 });
    for size in [Json::Null, json!(-4), json!(1 << 30)] {
        for (offset, result) in [(1_500, Ok(data.slice(1_500..))), (3_001, past_end.clone())] {
            let read = begin_read(&mut bench, id, offset, size.clone());
            assert_eq!(serve(&mut bench, &data), None);
            assert_eq!(bytes(&bench, read), result);
        }
    }
}

#[test]
fn wrong_bytes_are_requested_again_and_then_reported() {
    let (mut bench, data) = (bench(), value(3_000));
    let id = ValueId::of(&data);
    for (offset, wrong) in [(0, &[1; 3_000][..]), (1_000, &data[1_001..]), (1_000, &data[999..])] {
        let read = begin_read(&mut bench, id, offset, json!(3_000));
        for _ in 0..3 {
            serve(&mut bench, wrong);
        }
        assert_eq!(bytes(&bench, read), Err(AskError::WrongBytes(id)));
    }
    // A legacy peer skips a piece that was lost twice.
    let read = begin_read(&mut bench, id, 1_000, json!(3_000));
    serve(&mut bench, &data[2_024..]);
    assert_eq!(serve(&mut bench, &data[1_000..]), Some(1_000));
    assert_eq!(bytes(&bench, read), Ok(data.slice(1_000..)));
}

#[test]
fn a_read_survives_a_lost_end_marker_and_fails_without_data() {
    let (mut bench, data) = (bench(), value(3_000));
    let id = ValueId::of(&data);
    let read = begin_read(&mut bench, id, 1_000, json!(3_000));
    let getval = request(&mut bench, "getval");
    send(&mut bench, &getval, &data[1_000..]);
    bench.pass_millis(10_000);
    assert_eq!(bytes(&bench, read), Ok(data.slice(1_000..)));

    bench.sent();
    let read = begin_read(&mut bench, id, 0, json!(3_000));
    bench.pass_millis(15_000);
    assert_eq!(bench.sent().iter().filter(|sent| sent.is("getval")).count(), 3);
    assert_eq!(bytes(&bench, read), Err(AskError::Lost(address(0))));
}

#[test]
fn a_legacy_peer_serves_three_reads_at_a_time() {
    let (mut bench, data) = (bench(), value(100));
    let id = ValueId::of(&data);
    let mut open = Vec::new();
    for _ in 0..3 {
        begin_read(&mut bench, id, 0, json!(100));
        open.push(request(&mut bench, "getval"));
    }
    let fourth = begin_read(&mut bench, id, 0, json!(100));
    assert!(bench.sent().is_empty());
    let end = send(&mut bench, &open[0], &data);
    bench.say(address(0), &end);
    serve(&mut bench, &data);
    assert_eq!(bytes(&bench, fourth), Ok(data));
}

#[test]
fn a_store_is_transferred_and_verified() {
    let (mut bench, data) = (bench(), value(1_500));
    let id = ValueId::of(&data);
    let store = bench.call(|dht, now| dht.store_at(now, contact(0), None, data.clone(), None));
    answer(&mut bench, "findval", json!({ "nodes": [listed(1)] }));
    answer(&mut bench, "store", json!({ "xferid": "transfer" }));
    bench.pass_legacy_delay();
    let mut received = Vec::new();
    for _ in 0..2 {
        let piece = bench.sent_one();
        received.extend(piece.data());
        bench.say(address(0), &confirmation(&piece));
    }
    assert!(bench.sent_one().is_end() && received == data);
    bench.pass_legacy_delay();
    assert!(bench.ended(store).is_none());
    answer(&mut bench, "findval", json!({ "vals": [entry(&id, 1_500)] }));
    assert_eq!(stored(&bench, store), Ok(true));
    assert!(!bench.dht().has(&id));
}

#[test]
fn a_refusal_is_distinguished_from_a_present_value_and_from_silence() {
    let (mut bench, data) = (bench(), value(1_500));
    let id = ValueId::of(&data);
    let (has, lacks) = (json!({ "vals": [entry(&id, 1_500)] }), json!({ "nodes": [listed(1)] }));
    for (found, responds, result) in [
        (has, true, Ok(false)),
        (lacks.clone(), true, Err(AskError::Refused(Unpublished::Refused))),
        (lacks, false, Err(AskError::Lost(address(0)))),
    ] {
        let store = bench.call(|dht, now| dht.store_at(now, contact(0), None, data.clone(), None));
        answer(&mut bench, "findval", found);
        if responds {
            answer(&mut bench, "store", json!({}));
        } else {
            bench.pass_millis(10_000);
        }
        assert_eq!(stored(&bench, store), result);
    }
}

#[test]
fn a_value_that_a_peer_stores_here_is_listed_while_it_arrives() {
    let (mut bench, data) = (bench(), value(1_500));
    let id = ValueId::of(&data);
    bench.say(address(0), &store(0, &id, 1_500, BEGIN));
    let permission = bench.sent_one();
    send(&mut bench, &permission, &data[..1_024]);
    let [download] = bench.dht().downloads()[..] else { panic!("not one download") };
    assert_eq!((download.id, download.from, download.request), (id, address(0), None));
    assert_eq!((download.received, download.size), (1_024, Some(1_500)));
}

/// Size and time are counted separately, as in the recorded lookup `val-majority`.
#[test]
fn the_common_entry_has_the_most_common_size_and_the_most_common_time() {
    let id = ValueId::plain(Key::new([0; 20]));
    for (reports, common) in [
        ([(12, 6.0), (10, 6.0), (10, 5.0)], (10, 6.0)),
        // Peer 0 is the closest.
        ([(11, 7.0), (10, 5.0), (12, 9.0)], (11, 7.0)),
    ] {
        let mut bench = bench();
        let locate = bench.call(|dht, now| dht.locate(now, id.key, Some(id.index)));
        for question in bench.sent() {
            let number = number_of(question.to);
            let mut entry = entry(&id, reports[usize::from(number)].0);
            entry["time"] = reports[usize::from(number)].1.into();
            // A peer that repeats its entry still counts once.
            let entries = vec![entry; if number == 2 { 5 } else { 1 }];
            bench.answer(&question, number, json!({ "vals": entries }));
        }
        for question in bench.sent() {
            bench.answer(&question, number_of(question.to), json!({ "nodes": [listed(0)] }));
        }
        let Some(DhtEvent::Located { result: Ok(located), .. }) = bench.ended(locate) else {
            panic!("no result");
        };
        let holders: Vec<_> = located.holders.iter().map(|holder| holder.node).collect();
        assert_eq!(holders, [0, 1, 2].map(contact));
        let entry = Entry { id, size: Some(common.0), stamp: Some(common.1) };
        assert_eq!(located.common_entry(&id), Some(entry));
    }
}

#[test]
fn the_limit_on_operations_covers_those_with_one_node() {
    let mut bench = Bench::new(DhtConfig { operations: 1, ..DhtConfig::default() });
    let id = ValueId::of(b"value");
    bench.call(|dht, now| dht.find_at(now, contact(0), id.key));
    let read = bench.call(|dht, now| dht.read_at(now, contact(0), id, 0));
    assert_eq!(bytes(&bench, read), Err(ReachError::Busy(1).into()));
    let locate = bench.call(|dht, now| dht.locate(now, id.key, None));
    let located = bench.ended(locate);
    assert!(matches!(located, Some(DhtEvent::Located { result: Err(GetError::Busy(1)), .. })));
    let republish = bench.call(|dht, now| dht.republish(now, id));
    let placed = bench.ended(republish);
    assert!(matches!(placed, Some(DhtEvent::Republished { result: Err(PutError::Busy(1)), .. })));
}
