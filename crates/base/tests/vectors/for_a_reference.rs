//! Our link in the place of a reference that was driven by hand.
//!
//! It gets every frame that the reference got, and ends up with the same opinion of the peer,
//! apart from the cases listed here with their reasons.

use std::sync::Arc;

use rs2p_base::{CloseReason, DialId, LinkConfig, LocalNode, NodeId, Origin};
use rs2p_wire::FrameError;

use crate::harness::{End, Told};
use crate::vectors::transcript::Transcript;

/// What became of the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Peer,
    /// Still connected, without having been taken for a peer.
    Waiting,
    Closed,
}

/// Where our link is more lenient than the reference, which closed in each of these cases; and
/// why.
const LENIENT: &[(&str, &str, &str)] = &[
    ("py2p", "mesh: ids as str", "one node is to talk to peers of either type"),
    ("py2p", "mesh: connecting out, server answers with str ids", "likewise"),
    ("py2p", "compressed although nothing was announced", "the digest decides, no list is needed"),
    ("js2p", "compressed although nothing was announced", "likewise"),
    ("py2p", "good checksum, truncated msgpack", "a relay may hand on what its author broke"),
    ("js2p", "good checksum, truncated msgpack", "likewise"),
    ("js2p", "compression: to nothing", "js2p raises in its own code"),
    ("js2p", "compression: one method less", "likewise"),
    ("js2p", "resend", "likewise; our link would repeat its last frame"),
];

#[test]
fn a_link_thinks_of_a_peer_as_the_reference_did() {
    let mut outcomes = [0; 3];
    let mut lenient = Vec::new();
    for (file, count) in [("handshakes", 48), ("renegotiate", 42)] {
        for transcript in Transcript::all(file, count) {
            let [dialler, acceptor] = &transcript.nodes;
            let theirs = "bare";
            let (ours, origin) = match (dialler.as_str(), acceptor.as_str()) {
                ("bare", ours) => (ours, Origin::Accepted),
                (ours, "bare") => (ours, Origin::Dialled(DialId(1))),
                _ => continue,
            };
            let end = replay(&transcript, ours, theirs, origin);
            let outcome = outcome(&end);
            let case = (ours.to_owned(), transcript.name.clone());
            let was = recorded(&transcript, file);
            if outcome != was {
                assert_eq!((outcome, was), (Outcome::Peer, Outcome::Closed), "{case:?}");
                lenient.push(case);
            }
            outcomes[outcome as usize] += 1;
        }
    }
    let mut listed: Vec<_> =
        LENIENT.iter().map(|(node, name, _)| (node.to_string(), name.to_string())).collect();
    listed.sort();
    lenient.sort();
    assert_eq!(lenient, listed);
    // 36 and 41 transcripts with a peer driven by hand.
    assert_eq!(outcomes, [64, 5, 8], "peers, peers to be, and peers no more");
}

#[test]
fn a_broken_frame_ends_the_link_and_a_broken_message_does_not() {
    let mut seen = 0;
    for transcript in Transcript::all("renegotiate", 42) {
        let [dialler, ours] = &transcript.nodes;
        if dialler != "bare" {
            continue;
        }
        let end = replay(&transcript, ours, "bare", Origin::Accepted);
        let frame_error = match end.closed() {
            Some(CloseReason::Frame(error)) => Some(error),
            None => None,
            other => panic!("{other:?} in {}", transcript.name),
        };
        let malformed = end.told.iter().any(|told| matches!(told, Told::Malformed(_)));
        match transcript.name.as_str() {
            "wrong checksum" | "corrupt zlib data" => {
                assert!(matches!(frame_error, Some(FrameError::Digest { .. })));
            }
            "zero length frame" => {
                assert_eq!(frame_error, Some(&FrameError::TooShort { length: 0 }));
            }
            // The array says three elements or more, and they are there: what is missing is
            // noticed by whoever reads on.
            "good checksum, truncated msgpack" => assert_eq!(frame_error, None),
            "body of two elements" => assert!(malformed && frame_error.is_none()),
            _ => {
                assert!(!malformed && frame_error.is_none(), "{}", transcript.name);
                continue;
            }
        }
        seen += 1;
    }
    assert_eq!(seen, 10);
}

#[test]
fn nothing_that_a_peer_does_is_answered_by_a_renegotiation() {
    // py2p answers many of these so, and loses its peers by it.
    let mut frames = 0;
    for transcript in Transcript::all("renegotiate", 42) {
        let [dialler, ours] = &transcript.nodes;
        if dialler != "bare" {
            continue;
        }
        let mut end = replay(&transcript, ours, "bare", Origin::Accepted);
        let sent = end.take_sent();
        assert_eq!(sent.len(), 1, "{}: one handshake and nothing else", transcript.name);
        assert_eq!(sent[0].message().payload_len(), 5);
        frames += sent.len();
    }
    assert_eq!(frames, 41);
}

fn replay(transcript: &Transcript, ours: &str, theirs: &str, origin: Origin) -> End {
    let local = LocalNode::new(
        NodeId::from_bytes([0x22; 48]),
        &transcript.protocol(ours),
        None,
        LinkConfig::default(),
    );
    let mut end = End::open(origin, &Arc::new(local), None);
    for item in transcript.sent_by(theirs) {
        end.receive(item.time, &item.bytes);
    }
    end
}

fn outcome(end: &End) -> Outcome {
    match (end.closed(), end.peer()) {
        (Some(_), _) => Outcome::Closed,
        (None, Some(_)) => Outcome::Peer,
        (None, None) => Outcome::Waiting,
    }
}

/// What the reference made of it. The file `renegotiate` does not show the routing table, but
/// every peer in it sends a good handshake first.
fn recorded(transcript: &Transcript, file: &str) -> Outcome {
    let is_in_table = transcript.json["routing_table"]
        .as_array()
        .map_or(file == "renegotiate", |entries| !entries.is_empty());
    match (transcript.json["bare_still_connected"].as_bool().unwrap(), is_in_table) {
        (false, _) => Outcome::Closed,
        (true, true) => Outcome::Peer,
        (true, false) => Outcome::Waiting,
    }
}
