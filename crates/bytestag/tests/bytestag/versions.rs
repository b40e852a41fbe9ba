//! Peers of other versions: recorded datagrams of each release, and a version that does not exist yet.

use rs2p_bytestag::{DhtConfig, DhtEvent, PROTOCOL_VERSION, ValueId};
use serde_json::{Value as Json, json};

use crate::bytestag::bench::{
    BEGIN, Bench, Held, Sent, address, chunk, end, entry, findval, getval, joined, own, peer,
    store, unpack,
};
use crate::bytestag::recorded::{bytes, cases};

/// The value that the recorded nodes exchange.
fn value() -> Vec<u8> {
    (0..3_000).map(|n| (n % 251) as u8).collect()
}

fn holder() -> Bench {
    Bench::holding(DhtConfig::default(), BEGIN, vec![Held::of(&value())])
}

/// The recorded datagrams of the first or the second release. Both announce version 1.
fn release(version: u64) -> Json {
    cases("releases", 2).into_iter().find(|case| case["version"] == version).unwrap()
}

/// The answer to a recorded request, byte for byte as it was sent.
fn replay(bench: &mut Bench, release: &Json, name: &str) -> Json {
    bench.say_raw(address(0), &bytes(release, name));
    bench.sent().into_iter().find(|sent| sent.json["reply_id"].is_string()).unwrap().json
}

/// Answers with the members of a recorded answer.
fn answer(bench: &mut Bench, question: &Sent, release: &Json, name: &str) {
    let mut members = unpack(&bytes(release, name));
    members.as_object_mut().unwrap().retain(|name, _| name != "nodeid" && name != "reply_id");
    bench.answer(question, 0, members);
}

fn is_plain(packet: &Json) -> bool {
    packet.as_object().unwrap().keys().all(|member| !member.starts_with("rs2p"))
}

fn versions(bench: &Bench) -> Vec<u64> {
    bench.dht().other_versions().into_iter().map(|(_, version)| version).collect()
}

/// Sends the value piece by piece, and checks that the node has received it.
fn deliver(bench: &mut Bench, getval: &Sent) {
    let transfer = getval.json["xferid"].as_str().unwrap();
    for (number, piece) in value().chunks(1_024).enumerate() {
        bench.say(address(0), &chunk(transfer, piece, &number.to_string()));
    }
    bench.say(address(0), &end(transfer));
    let is_got = |event: &DhtEvent| matches!(event, DhtEvent::Got { result: Ok(got), .. } if got.value == value());
    assert!(bench.events().iter().any(is_got), "{:?}", bench.events());
}

/// A node that knows one peer, and its question whether that peer has the value.
fn getting() -> (Bench, Sent) {
    let (mut bench, id) = (Bench::knowing(DhtConfig::default(), 1), ValueId::of(&value()));
    bench.call(|dht, now| dht.get(now, id.key, Some(id.index), []));
    let question = bench.sent_one();
    assert_eq!(question.json["rs2p"], PROTOCOL_VERSION);
    (bench, question)
}

#[test]
fn requests_of_version_1_are_answered_in_the_plain_protocol() {
    for old in [release(1), release(2)] {
        let mut bench = holder();
        for name in ["findnode", "findval"] {
            let answer = replay(&mut bench, &old, name);
            assert!(is_plain(&answer), "{answer}");
        }
        let getval = unpack(&bytes(&old, "getval"));
        bench.say_unproven(address(0), &getval);
        assert!(bench.sent().iter().all(|sent| !sent.is_binary()));
        // Without the member, so that the bench adds no token; the transfer has begun already.
        let mut again = getval;
        again.as_object_mut().unwrap().remove("rs2p");
        assert_eq!(bench.fetch(address(0), &again), Some(value()));
        assert!(is_plain(&replay(&mut bench, &old, "store")));
    }
}

#[test]
fn a_value_is_fetched_from_version_1_in_the_plain_protocol() {
    for old in [release(1), release(2)] {
        let (mut bench, question) = getting();
        answer(&mut bench, &question, &old, "findval_answer");
        let getval = bench.sent().into_iter().find(|sent| sent.is("getval")).unwrap();
        assert!(is_plain(&getval.json), "{}", getval.json);
        deliver(&mut bench, &getval);
        assert_eq!(versions(&bench), [1]);
    }
}

#[test]
fn a_value_is_stored_on_version_1_in_the_plain_protocol() {
    for old in [release(1), release(2)] {
        let mut bench = Bench::knowing(DhtConfig::default(), 1);
        bench.call(|dht, now| dht.put(now, None, value().into()).unwrap());
        let question = bench.sent_one();
        bench.answer(&question, 0, json!({ "nodes": [] }));
        let offer = bench.sent().into_iter().find(|sent| sent.is("store")).unwrap();
        answer(&mut bench, &offer, &old, "store_answer");
        bench.pass_legacy_delay();
        assert!(bench.sent().remove(0).is_chunk());
    }
}

#[test]
fn a_peer_that_is_upgraded_at_its_address_gets_the_extension() {
    let (mut bench, question) = getting();
    answer(&mut bench, &question, &release(1), "findval_answer");
    assert_eq!(versions(&bench), [1]);
    bench.sent();
    let request = joined(findval(0, &ValueId::of(b"other")), json!({ "rs2p": PROTOCOL_VERSION }));
    bench.say(address(0), &request);
    assert_eq!(bench.sent_one().json["rs2p"], PROTOCOL_VERSION);
    assert!(versions(&bench).is_empty());
}

#[test]
fn requests_of_a_later_version_are_answered_in_the_plain_protocol() {
    let (mut bench, id) = (holder(), ValueId::of(&value()));
    let later = |request| joined(request, json!({ "rs2p": PROTOCOL_VERSION + 1 }));
    let short = ValueId::of(b"short");
    let offer = joined(store(0, &short, 5, BEGIN), json!({ "rs2p_value": "c2hvcnQ=" }));
    for (request, member) in [(findval(0, &id), "vals"), (offer, "xferid")] {
        bench.say(address(0), &later(request));
        let answer = bench.sent_one().json;
        assert!(is_plain(&answer) && answer.get(member).is_some(), "{answer}");
    }
    let getval = later(getval(0, &id, &own().to_base64()));
    assert_eq!(bench.fetch(address(0), &getval), Some(value()));
    let [(contact, version)] = bench.dht().other_versions()[..] else { panic!("not listed") };
    assert_eq!((contact.id, version), (peer(0), PROTOCOL_VERSION + 1));
}

#[test]
fn only_the_plain_members_of_an_answer_of_a_later_version_count() {
    let (mut bench, question) = getting();
    let members = json!({
        "vals": [entry(&ValueId::of(&value()), 3_000)],
        "rs2p": PROTOCOL_VERSION + 1,
        "rs2p_from": "192.0.2.1",
    });
    bench.answer(&question, 0, members);
    let getval = bench.sent().into_iter().find(|sent| sent.is("getval")).unwrap();
    assert!(is_plain(&getval.json), "{}", getval.json);
    deliver(&mut bench, &getval);
    assert_eq!((versions(&bench), bench.dht().status().seen_from), (vec![3], None));
}
