//! Records that share one signature.

use rs2p_base::{Identity, LinkId};
use rs2p_mesh::MeshConfig;
use rs2p_sync::{Replica, SyncConfig};
use rs2p_testkit::START;
use rs2p_wire::{Limits, SubFlag, Value};

use crate::sync::bench::{BEGIN, Bench, Kind, RECORDS, TICK};

/// The packets of a message before its records, and those of each record.
const HEAD: usize = 2;
const RECORD: usize = 5;

fn member(number: u8, config: SyncConfig) -> Bench {
    let identity = Identity::from_secret([number; 32]);
    let id = identity.id();
    Bench::at(START, id, config, MeshConfig { signer: Some(identity), ..MeshConfig::default() })
}

fn with_peer(number: u8) -> (Bench, LinkId) {
    let mut node = member(number, SyncConfig::default());
    let peer = node.join(Kind::Rs2p);
    (node, peer)
}

fn last_records(node: &mut Bench, peer: LinkId) -> Vec<Value> {
    let message = node.received(peer, SubFlag::Other(RECORDS)).pop().unwrap();
    message.payload(&Limits::default()).unwrap()
}

/// The message of an update with so many keys.
fn update(node: &mut Bench, peer: LinkId, keys: usize) -> Vec<Value> {
    let items = (0..keys).map(|number| (format!("{number:04}"), 1));
    node.call(|sync, cx| sync.update(cx, items.clone())).unwrap();
    last_records(node, peer)
}

fn proofs(packets: &[Value]) -> Vec<&[u8]> {
    packets[HEAD..].chunks(RECORD).map(|record| record[RECORD - 1].as_slice().unwrap()).collect()
}

/// How many keys a new node takes from these packets, and how many records it counts as unsigned or malformed.
fn taken(packets: &[Value]) -> (usize, u64) {
    let (mut node, peer) = with_peer(2);
    node.whisper(peer, packets);
    let counts = node.status().counts;
    (node.sync().len(), counts.unsigned + counts.malformed)
}

#[test]
fn up_to_64_records_share_a_signature_and_each_is_valid_alone() {
    for (keys, signatures) in [(1, 1), (2, 1), (5, 1), (64, 1), (65, 2), (67, 2)] {
        let (mut author, peer) = with_peer(1);
        let packets = update(&mut author, peer, keys);
        let mut distinct = Vec::from_iter(proofs(&packets).into_iter().map(|proof| &proof[..96]));
        distinct.dedup();
        assert_eq!(distinct.len(), signatures, "{keys} keys");
        assert_eq!(taken(&packets), (keys, 0));
        let last = [&packets[..HEAD], &packets[packets.len() - RECORD..]].concat();
        assert_eq!(taken(&last), (1, 0));
    }
}

#[test]
fn a_verified_root_proves_no_other_record_path_or_owner() {
    let (mut author, peer) = with_peer(1);
    let genuine = update(&mut author, peer, 4);
    let (second, proof) = (HEAD + RECORD, proofs(&genuine)[1].to_vec());
    let flipped = |at: usize| [&proof[..at], &[!proof[at]], &proof[at + 1..]].concat();
    let forgeries = [
        (0, Value::Binary("other".into())),
        (1, 2.into()),
        (1, Value::Nil),
        (3, crate::sync::bench::version(TICK, BEGIN, 60)),
        (4, Value::Binary(flipped(40))),
        (4, Value::Binary(flipped(100))),
        (4, Value::Binary(proof[..96].to_vec())),
        (4, Value::Binary(proof[..112].to_vec())),
    ];
    for (field, forged) in forgeries {
        let mut packets = genuine.clone();
        packets[second + field] = forged;
        assert_eq!(taken(&packets), (1, 1), "field {field}");
    }
    let mut packets = genuine.clone();
    let other = Identity::from_secret([3; 32]).id().to_string();
    packets[1] = Value::Array(vec![Value::Binary(other.into())]);
    assert_eq!(taken(&packets), (0, 1));
    for length in [96 + 15, 96 + 7 * 16] {
        let mut packets = genuine.clone();
        packets[second + 4] = Value::Binary(vec![0; length]);
        assert_eq!(taken(&packets), (0, 1));
    }
}

#[test]
fn an_update_that_fits_only_without_paths_has_a_signature_for_each_record() {
    let (mut author, peer) = with_peer(1);
    let packets = update(&mut author, peer, 5_500);
    assert!(proofs(&packets).iter().all(|proof| proof.len() == 96));
}

#[test]
fn a_dictionary_that_is_half_full_gets_no_more_paths() {
    let mut author = member(1, SyncConfig { max_bytes: Some(2_000), ..SyncConfig::default() });
    let peer = author.join(Kind::Rs2p);
    author.set("large", "x".repeat(1_000));
    assert!(proofs(&update(&mut author, peer, 4)).iter().all(|proof| proof.len() == 96));
}

#[test]
fn a_stored_record_of_format_10_is_read() {
    let (signature, path) = ("07".repeat(96), "08".repeat(16));
    let row = hex::decode(format!("9b0a01a3616461010000000100c470{signature}{path}c2")).unwrap();
    let mut sync = Replica::new(SyncConfig::default());
    sync.restore(None, [("k".into(), row)]).unwrap();
    assert_eq!(sync.get("k"), Some(1.into()));
}
