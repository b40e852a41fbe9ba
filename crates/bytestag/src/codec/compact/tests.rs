//! The bytes of compact calls.

use std::time::Duration;

use rs2p_base::{Identity, Time};

use super::*;
use crate::codec::value::sha1_of;

fn key(byte: u8) -> Key {
    Key::new([byte; 20])
}

fn record() -> SignedRecord {
    let times = (Time::from_secs(5), Duration::from_secs(60));
    SignedRecord::sign(
        &Identity::from_secret([1; 32]),
        (key(7), 3),
        times,
        &[9; SignedRecord::MAX_VALUE],
    )
}

/// Each message at its greatest length.
fn messages() -> Vec<Compact> {
    let id = ValueId { key: key(3), index: key(4) };
    let queries = [
        Query::Hello,
        Query::Digests { salt: 5, ranges: vec![key(1)..=key(2); Query::MAX_RANGES] },
        Query::Probe(vec![Item { id, value: Some((6, 7)) }; Query::MAX_ITEMS]),
        Query::Probe(vec![Item { id: ValueId::plain(key(1)), value: None }]),
        Query::Push { stamp: 8, id, value: vec![1; Query::MAX_PUSHED].into() },
        Query::Announce(vec![key(5); Query::MAX_KEYS]),
        Query::Renew { keys: ALL_KEYS, digest: digest(1, [id].into_iter()) },
        Query::SetRecord(Place::Listed, record().into()),
        Query::GetRecords {
            location: record().location(Place::Named),
            after: Some(record().author()),
        },
    ];
    let reports = [
        Report::WrongToken,
        Report::SeenFrom([192, 0, 2, 1].into()),
        Report::SeenFrom([1_u8; 16].into()),
        Report::Digests { is_full: true, digests: vec![None, Some(1)] },
        Report::Holdings(vec![Holding::Has, Holding::Lacks]),
        Report::Holdings(Decline::ALL.map(Holding::Declines).into()),
        Report::Records { has_more: true, records: vec![record()] },
    ];
    let queries = queries.map(|query| Body::Query { is_client: true, time: 4, query });
    let bodies = queries.into_iter().chain(reports.map(Body::Report));
    bodies.map(|body| Compact { request_id: key(1), token: 2, sender: key(3), body }).collect()
}

#[test]
fn messages_are_read_as_they_were_written_and_keep_their_bytes() {
    for message in messages() {
        assert_eq!(Compact::read(&message.write()), Some(message));
    }
    let all: Vec<_> = messages().iter().flat_map(Compact::write).collect();
    assert_eq!(sha1_of(&all).to_string(), "a9e0483670343b8accba31c4ea8cc4d7a0a5fced");
}

#[test]
fn a_cut_or_changed_message_is_never_taken_for_the_original() {
    for message in messages() {
        let bytes = message.write();
        for at in 0..bytes.len().min(220) {
            let mut changed = bytes.to_vec();
            changed[at] ^= 0x81;
            assert_ne!(Compact::read(&changed).as_ref(), Some(&message));
            assert_ne!(Compact::read(&bytes[..at]).as_ref(), Some(&message));
        }
    }
}

#[test]
fn a_reversed_range_is_invalid() {
    let query = Query::Digests { salt: 0, ranges: vec![key(2)..=key(1)] };
    let body = Body::Query { is_client: false, time: 0, query };
    assert_eq!(Compact::read(&Compact { body, ..messages().remove(0) }.write()), None);
}

#[test]
fn the_signature_covers_each_field_of_a_record() {
    let record = record();
    assert!(record.is_authentic());
    for at in 0..140 {
        let mut bytes = record.as_bytes().to_vec();
        bytes[at] ^= 1;
        assert!(!SignedRecord::read(&bytes).is_some_and(|it| it.is_authentic()), "byte {at}");
    }
}
