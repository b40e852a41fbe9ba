//! What strangers cannot do to a node, nor by it to others.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rs2p_bytestag::{DhtConfig, DhtEvent, FileInfo, Key, ValueId};
use serde_json::{Value as Json, json};

use crate::bytestag::bench::{
    BEGIN, Bench, Held, Sent, address, call, chunk, end, entry, findval, getval, joined, number_of,
    own, pack, peer, ping, store,
};

fn at(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn quiet() -> DhtConfig {
    DhtConfig { keep_alive: Duration::MAX, ..DhtConfig::default() }
}

/// Bytes that do not compress.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as u8
    };
    (0..length).map(|_| next()).collect()
}

/// Whatever is asked under a forged address, its owner is sent no more than three times as much, and
/// nothing twice.
#[test]
fn a_forged_request_causes_little_traffic() {
    let (long, short) = (Held::of(&noise(262_144)), Held::of(&noise(700)));
    let ids = [long.id, short.id];
    let mut bench = Bench::holding(quiet(), BEGIN, vec![long, short]);
    for number in 0..60 {
        bench.say(address(number), &ping(number));
    }
    let transfer = Key::new([9; 20]).to_base64();
    let key = json!({ "key": ids[0].key.to_base64() });
    let leave = json!({ "netid": "rs2p", "rpc": "leave", "nodeid": peer(200).to_base64() });
    let requests = [
        ping(200),
        call(200, "findnode", key.clone()),
        call(200, "findval", key),
        findval(200, &ids[0]),
        findval(200, &ids[1]),
        getval(200, &ids[0], &transfer),
        getval(200, &ids[1], "t"),
        store(200, &ValueId::of(b"new"), 3, BEGIN),
        joined(ping(200), json!({ "nodeid": own().to_base64() })),
        leave,
    ];
    // The second victim is an rs2p node that this one knows.
    let (stranger, known) = (at("127.0.0.9:53"), address(200));
    bench.say(known, &joined(findval(200, &ids[0]), json!({ "rs2p": 2 })));
    for (victim, extension) in [stranger, known].into_iter().zip([json!({}), json!({ "rs2p": 2 })])
    {
        for request in &requests {
            let request = joined(request.clone(), extension.clone());
            bench.sent();
            bench.say_unproven(victim, &request);
            bench.pass_millis(30_000);
            let sent: Vec<_> = bench.sent().into_iter().filter(|sent| sent.to == victim).collect();
            let bytes: usize = sent.iter().map(|sent| sent.raw.len()).sum();
            let asked = pack(&request).len();
            assert!(bytes <= 3 * asked, "{bytes} bytes for {asked}: {request}, {sent:?}");
            let different: BTreeSet<_> = sent.iter().map(|sent| &sent.raw).collect();
            assert_eq!(different.len(), sent.len(), "{request}");
        }
    }
}

/// Values for forged addresses take no places from others.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn forged_requests_take_no_places() {
    let held = Held::of(&noise(9_000));
    let id = held.id;
    let mut bench = Bench::holding(quiet(), BEGIN, vec![held]);
    for victim in 0..200_u8 {
        let from = SocketAddr::from(([198, 51, 100, victim], 1_000));
        for number in 0..8_u8 {
            let request_id = json!({ "seq_id": Key::new([number; 20]).to_base64() });
            let value = ValueId::of(&[victim, number]);
            bench.say_unproven(
                from,
                &joined(store(victim.into(), &value, 1 << 20, BEGIN), request_id),
            );
            let transfer = Key::new([number; 20]).to_base64();
            bench.say_unproven(from, &getval(victim.into(), &id, &transfer));
            let extended = joined(getval(victim.into(), &id, &transfer), json!({ "rs2p": 2 }));
            bench.say_unproven(from, &extended);
        }
    }
    bench.pass_millis(100);
    bench.sent();

    let value = vec![3; 5_000];
    let own = ValueId::of(&value);
    bench.say(address(5), &store(5, &own, 5_000, BEGIN));
    let granted = bench.sent_one().json["xferid"].as_str().unwrap().to_owned();
    for (number, piece) in value.chunks(1_000).enumerate() {
        bench.say(address(5), &chunk(&granted, piece, &number.to_string()));
    }
    bench.say(address(5), &end(&granted));
    assert!(bench.dht().has(&own));
    bench.sent();

    let fetched = bench.fetch(address(5), &getval(5, &id, "t"));
    assert_eq!(fetched.map(|data| data.len()), Some(9_000));
}

/// Holders that send a piece now and then, new or not, do not keep a value from arriving, however many they
/// are.
#[test]
fn slow_holders_do_not_hold_up_others() {
    let value = noise(262_144);
    let id = ValueId::of(&value);
    for (is_new, holders) in [(false, 2), (true, 2), (true, 12)] {
        let mut bench = Bench::knowing(DhtConfig::default(), holders);
        let begun = bench.now();
        let request = bench.call(|dht, now| dht.get(now, id.key, Some(id.index), []));
        for sent in bench.sent() {
            let members = json!({ "vals": [entry(&id, value.len())], "rs2p": 2 });
            bench.answer(&sent, number_of(sent.to), members);
        }
        let mut slow: BTreeMap<SocketAddr, (Key, u16)> = BTreeMap::new();
        for step in 0..300 {
            for sent in bench.sent() {
                if sent.is("findval") {
                    let members = json!({ "vals": [entry(&id, value.len())], "rs2p": 2 });
                    bench.answer(&sent, number_of(sent.to), members);
                }
                if !sent.is("getval") {
                    continue;
                }
                let transfer: Key = sent.json["xferid"].as_str().unwrap().parse().unwrap();
                if slow.len() < usize::from(holders) - 1 || slow.contains_key(&sent.to) {
                    slow.insert(sent.to, (transfer, 0));
                } else {
                    (0..219)
                        .for_each(|number| piece(&mut bench, sent.to, transfer, number, &value));
                }
            }
            for (to, (transfer, pieces)) in slow.iter_mut().filter(|_| step % 5 == 0) {
                piece(&mut bench, *to, *transfer, *pieces, &value);
                *pieces += u16::from(is_new);
            }
            if bench.ended(request).is_some() {
                break;
            }
            bench.pass_millis(100);
        }
        let ended = bench.ended(request);
        let Some(DhtEvent::Got { result: Ok(got), .. }) = ended else { panic!("{ended:?}") };
        assert_eq!(got.value, value);
        assert!(bench.now().since(begun) < Duration::from_secs(2 + u64::from(holders)));
    }
}

fn piece(bench: &mut Bench, from: SocketAddr, transfer: Key, number: u16, value: &[u8]) {
    let mut piece = vec![0x52, 0];
    piece.extend(transfer.as_bytes());
    piece.extend(u32::from(number).to_be_bytes());
    piece.extend(number.to_be_bytes());
    piece.extend((value.len() as u32).to_be_bytes());
    let start = usize::from(number) * 1_200;
    piece.extend(&value[start..value.len().min(start + 1_200)]);
    bench.say_raw(from, &piece);
}

fn description(file: Key, parts: &[u8]) -> (ValueId, Json) {
    let parts = parts.iter().map(|part| Key::new([*part; 20])).collect();
    let info = FileInfo::new(file, parts).unwrap();
    let members = json!({ "rs2p": 2, "rs2p_value": STANDARD.encode(info.to_bytes()) });
    let store = store(0, &info.id(), info.to_bytes().len() as i64, BEGIN);
    (info.id(), joined(store, members))
}

/// Invented descriptions of a file leave room for the right one.
#[test]
fn one_peer_fills_few_places_of_a_key() {
    let mut bench = Bench::knowing(DhtConfig::default(), 2);
    let file = Key::new([0xab; 20]);
    let mut request_ids = 0_u64;
    let mut store = |bench: &mut Bench, peer: SocketAddr, parts: &[u8]| {
        let (id, request) = description(file, parts);
        request_ids += 1;
        let sender = ValueId::of(peer.to_string().as_bytes()).key.to_base64();
        let request_id = json!({ "seq_id": request_ids.to_string(), "nodeid": sender });
        bench.sent();
        bench.say(peer, &joined(request, request_id));
        (id, bench.sent_one().json["rs2p_kept"] == true)
    };
    let kept = (0..64).filter(|part| store(&mut bench, address(0), &[*part]).1).count();
    assert_eq!(kept, 4);
    assert_eq!(bench.limits(), ["max_values_per_key"]);
    // Even if many peers together take all places.
    for host in 0..16_u8 {
        let peer = SocketAddr::from(([198, 51, host, 1], 7));
        for part in 0..4 {
            store(&mut bench, peer, &[100 + host, part]);
        }
    }
    let (id, is_kept) = store(&mut bench, address(1), &[0xaa, 0xbb]);
    assert!(is_kept && bench.dht().has(&id));
    assert_eq!(bench.dht().status().foreign_values, 64);
    bench.sent();
    let all = json!({ "key": file.to_base64(), "rs2p": 2 });
    bench.say(address(2), &call(2, "findval", all));
    let told = bench.sent_one().json["vals"].clone();
    let told = told.as_array().unwrap().iter().filter(|told| told["index"] == id.index.to_base64());
    assert_eq!(told.count(), 1, "of each peer one is told first");
}

/// One machine has all ids that are nearest to a key, in whatever form its address is written.
#[test]
fn one_machine_does_not_get_all_copies() {
    let honest = |number: u16| SocketAddr::from(([203, 0, number as u8, 1], 4_000));
    let evil = |port: u16| at(&format!("198.51.100.{}:{port}", port % 5));
    let mut bench = Bench::new(DhtConfig::default());
    for number in 0..100 {
        bench.say(honest(number), &ping(number));
    }
    bench.say(evil(1), &ping(900));
    bench.sent();
    let value = b"something that somebody would like to be gone".to_vec();
    let id = ValueId::of(&value);
    let sybil = |port: u16| {
        let mut key = *id.key.as_bytes();
        key[18..].copy_from_slice(&port.to_be_bytes());
        Key::new(key)
    };
    let put = value.clone();
    let request = bench.call(move |dht, now| dht.put(now, None, put.clone().into())).unwrap().0;
    let mut kept = BTreeSet::new();
    for _ in 0..200 {
        for sent in bench.sent() {
            let is_evil = sent.to.ip() == evil(sent.to.port()).ip();
            let host = |port: u16| match port % 2 {
                0 => evil(port).ip().to_string(),
                _ => format!("::ffff:{}", evil(port).ip()),
            };
            let listed = (10..30).map(
                |port| json!({ "host": host(port), "port": port, "id": sybil(port).to_base64() }),
            );
            let listed: Vec<_> = listed.collect();
            let id = match sent.to.port() {
                port @ 10..30 if is_evil => sybil(port),
                _ if is_evil => peer(900),
                _ => peer((0..100).find(|number| honest(*number) == sent.to).unwrap()),
            };
            let token = STANDARD.encode([7; 8]);
            let mut reply =
                json!({ "netid": "BYTESTAG", "nodeid": id.to_base64(), "nodes": listed });
            reply = joined(reply, json!({ "reply_id": sent.json["seq_id"], "rs2p": 2 }));
            if sent.is("store") {
                reply["rs2p_kept"] = true.into();
                kept.insert(sent.to);
            } else {
                reply["rs2p_token"] = token.into();
            }
            bench.say(sent.to, &reply);
        }
        if bench.ended(request).is_some() {
            break;
        }
        bench.pass_millis(100);
    }
    let evil = kept.iter().filter(|peer| peer.ip() == evil(peer.port()).ip()).count();
    assert_eq!((kept.len(), evil), (20, 2), "{kept:?}");
}

/// Nodes of a few machines next to a key do not shorten the life of its values elsewhere.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_few_machines_do_not_make_others_forget_a_value() {
    let mut bench = Bench::new(DhtConfig::default());
    let id = ValueId::of(b"value");
    for number in 0..30_u8 {
        let mut near = *id.key.as_bytes();
        near[19] ^= number + 1;
        let request = joined(ping(0), json!({ "nodeid": Key::new(near).to_base64() }));
        bench.say(SocketAddr::from(([198, 51, number / 10, 1], 7 + u16::from(number))), &request);
    }
    assert_eq!(bench.dht().table().count_closer(&id.key), 20);
    let transfer = {
        bench.sent();
        bench.say(address(1), &store(1, &id, 5, BEGIN));
        bench.sent_one().json["xferid"].as_str().unwrap().to_owned()
    };
    bench.say(address(1), &chunk(&transfer, b"value", "a"));
    bench.say(address(1), &end(&transfer));
    bench.pass(Duration::from_secs(23 * 3_600));
    assert!(bench.dht().has(&id));
}

/// Ids of one machine take ten places of the table, and those that never answer none.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn one_machine_does_not_fill_the_table() {
    let mut bench = Bench::new(DhtConfig::default());
    let id = |bucket: u16, number: u8| {
        let mut id = [0_u8; 20];
        id[usize::from(bucket / 8)] |= 0x80 >> (bucket % 8);
        id[19] = number;
        json!({ "nodeid": Key::new(id).to_base64() })
    };
    for port in 0..1_200_u16 {
        let request = joined(ping(0), id(port / 20, (port % 20) as u8));
        bench.say(SocketAddr::from(([198, 51, 100, port as u8], port + 1)), &request);
        // Somebody who forges his address does not receive the ping that follows.
        let forged = SocketAddr::from(([203, port as u8, (port >> 8) as u8, 1], 7));
        bench.say_unproven(forged, &joined(ping(0), id(port / 20, 100 + (port % 20) as u8)));
    }
    assert_eq!(bench.dht().table().len(), 10);
    assert_eq!(bench.limits(), ["per_prefix"]);
    for number in 0..50 {
        bench.say(address(number), &ping(number));
    }
    assert!(bench.dht().table().len() >= 40);
}

/// Compressed datagrams count by what they expand to, from an address that was asked something, too.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn datagrams_that_expand_use_up_the_rate_of_their_sender() {
    let mut bench = Bench::knowing(DhtConfig::default(), 3);
    for pad in [json!(vec![0; 30_000]), json!("x".repeat(60_000))] {
        for member in ["x", "nodes", "vals", "key"] {
            let bomb = pack(&joined(ping(0), json!({ member: pad })));
            assert!(bomb.len() < 1_500);
            let before = bench.dht().status().counts;
            (0..1_000).for_each(|_| bench.say_raw(address(0), &bomb));
            let counts = bench.dht().status().counts;
            assert!(counts.over_rate - before.over_rate > 700, "{member}");
            assert_eq!(bench.limits(), ["rate"]);
            bench.sent();
            bench.say(address(1), &ping(1));
            assert!(bench.sent().iter().any(|sent: &Sent| sent.to == address(1)));
            bench.pass_millis(5_000);
        }
    }
}
