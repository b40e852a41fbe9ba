//! Leases that their owner renews or ends early.

use std::time::Duration;

use rs2p_base::LinkId;
use rs2p_mesh::MeshConfig;
use rs2p_simnet::NodeIndex;
use rs2p_sync::{SyncConfig, WriteError};
use rs2p_wire::{IdEncoding, SubFlag, Value};
use sha2::Digest as _;

use crate::sync::bench::{Bench, Kind, LEASES, STATE, TICK, id, version};
use crate::sync::network::{SECOND, agree, call, held, networks};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn all_nodes_may_write_a_key_at_once_whose_lease_its_owner_has_ended() {
    for mut sim in networks(20, &SyncConfig::default()) {
        // A new mesh still replaces the links to its seed, which can delay a broadcast by a second.
        sim.run_for(30 * SECOND);
        let (owner, other) = (NodeIndex(3), NodeIndex(17));
        for key in ["a", "b", "c"] {
            call(&mut sim, owner, |sync, cx| sync.set(cx, key, 1)).unwrap().unwrap();
        }
        sim.run_for(SECOND);
        let set = |sim: &mut rs2p_simnet::Sim<_>, key: &str| {
            call(sim, other, |sync, cx| sync.set(cx, key, 2)).unwrap()
        };
        assert!(matches!(set(&mut sim, "a"), Err(WriteError::Leased { .. })));
        let refused = call(&mut sim, other, |sync, cx| sync.release(cx, "a")).unwrap();
        assert!(matches!(refused, Err(WriteError::Leased { .. })));
        let missing = call(&mut sim, owner, |sync, cx| sync.release(cx, "d")).unwrap();
        assert!(matches!(missing, Err(WriteError::NoSuchKey { .. })));

        call(&mut sim, owner, |sync, cx| sync.release(cx, "a")).unwrap().unwrap();
        sim.run_for(SECOND / 2);
        assert_eq!(held(&sim, other)[0].1, "1", "the value stays");
        assert!(matches!(set(&mut sim, "b"), Err(WriteError::Leased { .. })));
        set(&mut sim, "a").unwrap();
        call(&mut sim, owner, |sync, cx| sync.release_all(cx)).unwrap();
        sim.run_for(SECOND / 2);
        assert!(agree(&sim));
        set(&mut sim, "b").unwrap();
        set(&mut sim, "c").unwrap();
        sim.run_for(SECOND);
        assert!(agree(&sim));
        assert!(held(&sim, owner).iter().all(|(_, value, _)| value == "2"));
    }
}

#[test]
fn a_key_written_in_the_second_in_which_its_lease_was_ended_has_its_last_value_everywhere() {
    // The smaller owner comes second once, and so does the larger one.
    for other in [1, 200] {
        let (mut bench, peer) = Bench::with(Kind::Rs2p);
        bench.set_by(peer, other, 0, "k", "first");
        bench.seconds(3_601);
        bench.set("k", "second");
        bench.call(|sync, cx| sync.release(cx, "k")).unwrap();
        bench.set("k", "third");
        bench.call(|sync, cx| sync.release(cx, "k")).unwrap();
        bench.set("k", "fourth");
        // Somebody who has missed the last three tells of what it holds.
        let config = SyncConfig::default();
        let mut late = Bench::at(bench.now(), id(50), config, MeshConfig::default());
        let from = late.join(Kind::Rs2p);
        let mut writes = bench.received(peer, SubFlag::Store);
        writes.reverse();
        writes.into_iter().for_each(|write| late.send(from, write));
        assert_eq!(late.value("k").as_deref(), Some("\"fourth\""));
    }
}

#[test]
fn a_legacy_peer_does_not_bring_back_a_lease_that_was_ended() {
    for kind in [Kind::Py2p, Kind::Js2p] {
        let (mut bench, peer) = Bench::with(Kind::Rs2p);
        bench.write_by(peer, 7, 0, &store("k", 1), [TICK, 3_600]);
        release(&mut bench, peer, 7, "k", 1, 1);
        let old = bench.join(kind);
        bench.hand_over(old, (7, IdEncoding::Bin), 0, "k", 1);
        bench.set("k", 2);
        assert_eq!(bench.value("k").as_deref(), Some("2"));
    }
}

#[test]
fn only_the_value_that_is_named_is_released_and_only_by_its_author() {
    let (mut bench, peer) = Bench::with(Kind::Rs2p);
    bench.write_by(peer, 7, 0, &store("k", 1), [TICK + 2, 3_600]);
    for (author, key, value, seq) in
        [(8, "k", 1, 1), (7, "l", 1, 2), (7, "k", 2, 2), (7, "k", 1, 0)]
    {
        release(&mut bench, peer, author, key, value, seq);
        let refused = bench.call(|sync, cx| sync.set(cx, "k", 2));
        assert!(matches!(refused, Err(WriteError::Leased { .. })), "{author} {key} {value} {seq}");
    }
    assert_eq!(bench.status().counts.malformed, 0);
    assert_eq!(bench.payloads(peer, STATE).len(), 2, "the unknown values share a comparison");
    release(&mut bench, peer, 7, "k", 1, 2);
    bench.set("k", 2);
}

#[test]
fn a_large_value_is_not_sent_again_to_renew_its_lease() {
    let (mut bench, peer) = Bench::with(Kind::Rs2p);
    let old = bench.join(Kind::Py2p);
    let mut other = Bench::new(SyncConfig::default());
    let from = other.join(Kind::Rs2p);
    bench.set("large", "x".repeat(100_000));
    bench.received(peer, SubFlag::Store).into_iter().for_each(|it| other.send(from, it));
    bench.clear();
    bench.seconds(3_000);
    other.seconds(3_000);
    bench.call(|sync, cx| sync.renew(cx, "large", Duration::from_secs(3_600))).unwrap();
    let renewal = bench.received(peer, LEASES);
    assert!(renewal.len() == 1 && renewal[0].body().len() < 200);
    assert!(bench.received(peer, SubFlag::Store).is_empty());
    assert_eq!(bench.stored(old), ["large"], "a legacy peer needs the value");
    renewal.into_iter().for_each(|it| other.send(from, it));
    let meta = |node: &Bench| node.sync().entry("large").unwrap().meta;
    assert_eq!(meta(&other), meta(&bench));
    assert_eq!(meta(&other).lease_end.unwrap().as_secs(), bench.time(0) + 3_601);
}

fn store(key: &str, value: u64) -> Vec<Value> {
    vec![SubFlag::Store.into(), Value::Binary(key.into()), value.into()]
}

/// A node ends the lease of a key that has this value.
fn release(bench: &mut Bench, peer: LinkId, author: u8, key: &str, value: u8, seq: u64) {
    let first = |bytes: &[u8]| {
        let digest = sha2::Sha256::digest(bytes);
        u64::from_be_bytes(*digest.first_chunk().unwrap())
    };
    let released = version(TICK + 2 * seq, bench.time(0), u32::MAX.into());
    let (position, content) = (first(key.as_bytes()).into(), first(&[value]).into());
    let payload = [LEASES.into(), position, content, released, Value::Nil];
    bench.relay(peer, (id(author), IdEncoding::Bin), 0, &payload);
}

#[test]
fn the_leases_of_a_revoked_node_have_ended_and_replicas_that_do_not_know_it_agree() {
    for mut sim in networks(5, &SyncConfig::default()) {
        let (owner, informed, other) = (NodeIndex(0), NodeIndex(1), NodeIndex(2));
        call(&mut sim, owner, |sync, cx| sync.set(cx, "a", 1)).unwrap().unwrap();
        sim.run_for(SECOND);
        let revoked = call(&mut sim, owner, |_, cx| cx.id()).unwrap();
        let set = |sim: &mut rs2p_simnet::Sim<_>, node| {
            call(sim, node, |sync, cx| sync.set(cx, "a", 2)).unwrap()
        };
        assert!(matches!(set(&mut sim, informed), Err(WriteError::Leased { .. })));
        call(&mut sim, informed, |_, cx| {
            let now = cx.now();
            cx.mesh().revoke(now, [revoked]);
        })
        .unwrap();
        set(&mut sim, informed).unwrap();
        sim.run_for(5 * SECOND);
        assert!(agree(&sim));
        assert_eq!(held(&sim, other)[0].1, "2");
    }
}
