//! A node that fetches values which their publisher is about to store on it.

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_bytestag::{Contents, ContentsError, Dht, DhtConfig, DhtEvent, Key, Record, ValueId};
use rs2p_simnet::NodeIndex;
use serde_json::json;

use crate::bytestag::bench::{BEGIN, Bench, address, chunk, end, entry, joined, own, peer, store};
use crate::bytestag::network::{DhtNet as _, Net, SECOND};
use crate::bytestag::sharers::Files;

const SHARER: NodeIndex = NodeIndex(0);
const FETCHER: NodeIndex = NodeIndex(1);

fn short_lived() -> DhtConfig {
    DhtConfig { expire: 500 * SECOND, republish: 400 * SECOND, ..DhtConfig::default() }
}

#[test]
fn values_that_are_fetched_while_they_are_published_cross_the_network_once() {
    let (count, size) = (48, 60_000);
    let mut net = Net::settled(2, 1, &short_lived());
    let files = Files::new(count, size);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), files.sizes()));
    net.run_for(SECOND / 2);
    let mut ids = files.ids();
    ids.reverse();
    for ids in ids.chunks(16) {
        let get = |id: &ValueId| {
            net.sim.call(FETCHER, |dht, now| dht.get(now, id.key, Some(id.index), [])).unwrap()
        };
        for request in ids.iter().map(get).collect::<Vec<_>>() {
            assert!(matches!(net.wait(FETCHER, request), DhtEvent::Got { result: Ok(_), .. }));
        }
    }
    let is_published = |net: &Net| net.sim.machine(SHARER).unwrap().status().unpublished == 0;
    net.run_for(10 * SECOND);
    assert!(is_published(&net));
    // With lookups and offers.
    let pieces = u64::from(count) * size.div_ceil(1_200) as u64;
    let sent = net.sim.machine(SHARER).unwrap().status().counts.sent;
    assert!(sent * 10 < pieces * 12, "{sent} datagrams for {pieces} pieces");
    net.run_for(300 * SECOND);
    assert!(ids.iter().all(|id| net.copies(id) == 2), "the copies last as if they had been sent");
}

#[test]
fn a_fetched_value_that_is_never_offered_expires_early() {
    let mut net = Net::settled(1, 2, &short_lived());
    let files = Files::new(100, 5_000);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), files.sizes()));
    net.add(&short_lived());
    net.run_for(2 * SECOND);
    let last = files.ids()[99];
    assert!(net.get(FETCHER, last).unwrap().from.is_some());
    assert_eq!(net.copies(&last), 2);
    net.sim.call(SHARER, |dht, now| dht.share(now, files.clone(), [].into()));
    net.run_for(130 * SECOND);
    assert_eq!(net.copies(&last), 0);
}

const VALUE: [u8; 900] = [7; 900];

/// A peer offers a value. Returns the name of the transfer.
fn offer(bench: &mut Bench, number: u16, id: &ValueId) -> String {
    bench.say(address(number), &joined(store(number, id, 900, BEGIN), json!({ "rs2p": 2 })));
    let permission = bench.sent().into_iter().find(|sent| sent.json["xferid"].is_string());
    permission.unwrap().json["xferid"].as_str().unwrap().to_owned()
}

/// Begins a get, to which peer 0 answers that it has these values.
fn get(bench: &mut Bench, index: Option<Key>, ids: &[ValueId]) -> RequestId {
    let request = bench.call(|dht, now| dht.get(now, ids[0].key, index, []));
    let question = bench.sent().into_iter().find(|sent| sent.to == address(0)).unwrap();
    let entries: Vec<_> = ids.iter().map(|id| entry(id, 900)).collect();
    bench.answer(&question, 0, json!({ "rs2p": 2, "vals": entries }));
    request
}

/// A node with a get that waits for the transfer by which peer 0 stores [`VALUE`].
fn adopting(config: DhtConfig) -> (Bench, String, RequestId) {
    let (mut bench, id) = (Bench::knowing(config, 1), ValueId::of(&VALUE));
    let transfer = offer(&mut bench, 0, &id);
    let request = get(&mut bench, Some(id.index), &[id]);
    assert!(!bench.sent().iter().any(|sent| sent.is("getval")));
    (bench, transfer, request)
}

/// Peer 0 sends [`VALUE`], which the node must have requested.
fn serve(bench: &mut Bench) {
    let getval = bench.sent().into_iter().find(|sent| sent.is("getval")).unwrap();
    let transfer = getval.json["xferid"].as_str().unwrap();
    bench.say(address(0), &chunk(transfer, &VALUE, "0"));
    bench.say(address(0), &end(transfer));
}

fn has_got(bench: &Bench, request: RequestId) -> bool {
    matches!(bench.ended(request), Some(DhtEvent::Got { result: Ok(_), .. }))
}

#[test]
fn a_get_that_waits_for_a_push_ends_when_another_get_has_the_value() {
    let ((mut bench, _, first), id) = (adopting(DhtConfig::default()), ValueId::of(&VALUE));
    let second = get(&mut bench, Some(id.index), &[id]);
    serve(&mut bench);
    assert!(has_got(&bench, second) && has_got(&bench, first));
    assert!(!bench.sent().iter().any(|sent| sent.is("getval")), "it crosses the network once");
}

#[test]
fn a_get_requests_the_value_if_its_push_finds_no_place() {
    let config = DhtConfig { incoming: [1, 1], ..DhtConfig::default() };
    let (mut bench, transfer, request) = adopting(config);
    let other = offer(&mut bench, 1, &ValueId::of(b"other"));
    bench.say(address(1), &chunk(&other, b"o", "0"));
    bench.say(address(0), &chunk(&transfer, &VALUE, "0"));
    serve(&mut bench);
    assert!(has_got(&bench, request));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_get_requests_the_value_if_later_offers_displace_its_push() {
    let (mut bench, _, request) = adopting(DhtConfig::default());
    for number in 1..=4_096 {
        let offer = store(number, &ValueId::of(b"other"), 900, BEGIN);
        bench.say_unproven(address(number), &offer);
    }
    serve(&mut bench);
    assert!(has_got(&bench, request));
}

#[test]
fn a_get_for_any_of_several_values_requests_one_whose_push_falls_silent() {
    let (mut bench, id) = (Bench::knowing(DhtConfig::default(), 1), ValueId::of(&VALUE));
    offer(&mut bench, 0, &id);
    let request = get(&mut bench, None, &[id, ValueId { index: peer(5), ..id }]);
    assert!(!bench.sent().iter().any(|sent| sent.is("getval")));
    bench.pass(DhtConfig::default().idle);
    serve(&mut bench);
    assert!(has_got(&bench, request));
}

/// A store whose writes lag.
struct Behind;

impl Contents for Behind {
    fn records(&self) -> Result<Vec<(ValueId, Record)>, ContentsError> {
        Ok(Vec::new())
    }

    fn read(&self, _: &ValueId) -> Result<Option<Bytes>, ContentsError> {
        Ok(None)
    }

    fn write(&mut self, _: &ValueId, _: &Record, _: Option<&Bytes>) -> Result<(), ContentsError> {
        Ok(())
    }

    fn remove(&mut self, _: &ValueId) {}

    fn is_behind(&self) -> bool {
        true
    }
}

#[test]
fn a_node_whose_store_is_behind_puts_off_only_peers_that_offer_again() {
    let mut bench = Bench::with(BEGIN, || {
        let dht = Dht::new(own(), DhtConfig::default(), 1);
        dht.with_contents(Time::from_secs(BEGIN), Box::new(Behind)).unwrap()
    });
    let id = ValueId::of(&VALUE);
    bench.say(address(0), &joined(store(0, &id, 900, BEGIN), json!({ "rs2p": 2 })));
    let answers = bench.sent();
    assert!(answers.iter().any(|sent| sent.json.to_string().contains("\"busy\"")));
    assert!(!answers.iter().any(|sent| sent.json["xferid"].is_string()));
    bench.say(address(1), &store(1, &id, 900, BEGIN));
    bench.pass_legacy_delay();
    assert!(bench.sent().iter().any(|sent| sent.json["xferid"].is_string()));
}
