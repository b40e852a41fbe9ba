//! One node of ours beside an old one, which the test plays datagram by datagram.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use rs2p_bytestag::{Copies, Dht, DhtConfig, DhtEvent, Key, ValueId};
use serde_json::{Value as Json, json};

use crate::bytestag::bench::{BEGIN, Bench};
use crate::bytestag::network::sha1;

const OLD: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 38_664);

/// The node of ours, which knows the old one.
struct Pair {
    bench: Bench,
    legacy_delay: Duration,
}

impl Pair {
    fn new() -> Self {
        let config = DhtConfig::default();
        let legacy_delay = config.legacy_delay;
        let bench = Bench::with(BEGIN, || Dht::new(Key::new(sha1(1)), config.clone(), 1));
        let mut pair = Self { bench, legacy_delay };
        pair.says(json!({"rpc": "ping", "seq_id": "first"}));
        assert_eq!(pair.hears()["reply_id"], "first");
        pair
    }

    /// The legacy peer sends this, with what all of its packets have.
    fn says(&mut self, mut json: Json) {
        if json["xfer_id"].is_null() {
            json["netid"] = "BYTESTAG".into();
            json["nodeid"] = Key::new(sha1(2)).to_base64().into();
        }
        self.bench.say(OLD, &json);
    }

    /// The one datagram that ours has sent.
    fn hears(&mut self) -> Json {
        let sent = self.bench.sent_one();
        assert_eq!(sent.to, OLD);
        sent.json
    }

    fn hears_nothing(&mut self) {
        let sent = self.bench.sent();
        assert!(sent.is_empty(), "{sent:?}");
    }

    fn passes(&mut self, time: Duration) {
        self.bench.pass(time);
    }

    fn answers(&mut self, question: &Json, mut json: Json) {
        json["reply_id"] = question["seq_id"].clone();
        self.says(json);
    }

    /// Lets ours find that the legacy peer lacks a value and offer it.
    fn put(&mut self, value: &Bytes) -> ValueId {
        let (_, id) = self.bench.call(|dht, now| dht.put(now, None, value.clone())).unwrap();
        let question = self.hears();
        assert_eq!(question["rpc"], "findval");
        self.answers(&question, self.nobody_else());
        id
    }

    fn nobody_else(&self) -> Json {
        let id = self.bench.dht().id().to_base64();
        json!({"nodes": [{"host": "192.0.2.2", "port": 1, "id": id}]})
    }

    /// Takes all chunks and the end.
    fn takes(&mut self, transfer: &str) {
        let mut chunk = self.hears();
        assert!(chunk["xfer_data"].is_string());
        while chunk["xfer_data"].is_string() {
            assert_eq!(chunk["xfer_id"], transfer);
            self.says(json!({"xfer_id": transfer, "reply_id": chunk["seq_id"]}));
            chunk = self.hears();
        }
        assert_eq!(chunk, json!({"xfer_id": transfer, "xfer_data": null}));
    }
}

#[test]
fn an_old_node_is_asked_what_it_has_a_pause_after_the_end() {
    let mut pair = Pair::new();
    let id = pair.put(&Bytes::from(vec![7; 900]));
    let offer = pair.hears();
    pair.answers(&offer, json!({"xferid": "transfer"}));
    pair.passes(pair.legacy_delay - Duration::from_millis(1));
    pair.hears_nothing();
    pair.passes(Duration::from_millis(1));
    pair.takes("transfer");
    pair.passes(pair.legacy_delay - Duration::from_millis(1));
    pair.hears_nothing();
    pair.passes(Duration::from_millis(1));
    let question = pair.hears();
    assert_eq!(question["rpc"], "findval");
    assert_eq!(question["index"], id.index.to_base64());
}

#[test]
fn what_an_old_node_was_slow_to_file_counts_although_it_refuses_it_then() {
    let mut pair = Pair::new();
    let id = pair.put(&Bytes::from(vec![7; 900]));
    let offer = pair.hears();
    pair.answers(&offer, json!({"xferid": "transfer"}));
    pair.passes(pair.legacy_delay);
    pair.takes("transfer");
    pair.passes(pair.legacy_delay);
    let question = pair.hears();
    pair.answers(&question, pair.nobody_else());

    let again = pair.hears();
    assert_eq!(again["rpc"], "store");
    pair.answers(&again, json!({}));
    let question = pair.hears();
    assert_eq!(question["rpc"], "findval");
    let index = id.index.to_base64();
    pair.answers(
        &question,
        json!({"vals": [
            {"key": index, "index": index, "size": 900, "time": 1_000_000}
        ]}),
    );
    let is_stored = |event: &DhtEvent| {
        let one = Copies { stored: 1, ..Copies::default() };
        matches!(event, DhtEvent::Published { result: Ok(copies), .. } if *copies == one)
    };
    assert!(pair.bench.events().iter().any(is_stored), "{:?}", pair.bench.events());
    pair.hears_nothing();
}

#[test]
fn a_value_comes_a_pause_after_an_old_node_has_asked_for_it() {
    let mut pair = Pair::new();
    let id = pair.put(&Bytes::from(vec![7; 900]));
    let offer = pair.hears();
    pair.answers(&offer, json!({}));
    let key = id.key.to_base64();
    pair.says(json!({"rpc": "getval", "key": key, "index": key, "xferid": "wish"}));
    pair.passes(pair.legacy_delay - Duration::from_millis(1));
    pair.hears_nothing();
    pair.passes(Duration::from_millis(1));
    pair.takes("wish");
}

/// D13: told of another value of the key, it would take that for the one it means to store.
#[test]
fn an_old_node_that_names_a_value_is_not_told_of_another_and_stores_its_own() {
    let mut pair = Pair::new();
    let plain = pair.put(&Bytes::from(vec![7; 900]));
    let offer = pair.hears();
    pair.answers(&offer, json!({}));
    let (key, index) = (plain.key.to_base64(), Key::new(sha1(3)).to_base64());
    pair.says(json!({"rpc": "findval", "seq_id": "q1", "key": key, "index": index}));
    let answer = pair.hears();
    assert!(answer.get("vals").is_none(), "{answer}");
    assert_eq!(answer["nodes"][0]["host"], "192.0.2.1");
    pair.says(json!({"rpc": "store", "seq_id": "q2", "key": key, "index": index, "size": 900,
        "timestmp": 1_000_000}));
    assert!(pair.hears()["xferid"].is_string());
    // Without a name there is nothing to confuse.
    pair.says(json!({"rpc": "findval", "seq_id": "q3", "key": key}));
    assert_eq!(pair.hears()["vals"][0]["index"], key);
}
