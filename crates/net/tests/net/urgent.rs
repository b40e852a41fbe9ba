//! Urgent messages overtake large ones, and all others keep their order.

use rs2p_base::{Capability, CloseReason, LinkConfig, Time};
use rs2p_net::{Memory, NetConfig, Transport};
use rs2p_wire::FrameError;
#[cfg(target_os = "linux")]
use tokio::io::AsyncReadExt as _;
#[cfg(target_os = "linux")]
use tokio::time::timeout;

use crate::net::talk::Talk;
use crate::net::ways::{Peer, Way};
use crate::net::{Running, SOON, greeting, talk};

/// A node whose long texts stay long on the wire.
async fn start(transport: impl Transport, number: u8, takes_pieces: bool) -> Running {
    let config = LinkConfig { compression: Vec::new(), ..LinkConfig::default() };
    let talk = Talk::new("net", number, config);
    let talk = if takes_pieces { talk.announcing(Capability::PIECES) } else { talk };
    Running::start(transport, talk, NetConfig::default()).await
}

/// Queues two large texts, a small one, an urgent one, and one that is too large for that. Returns their order at the peer.
async fn order(way: Way, takes_pieces: bool) -> String {
    let memory = Memory::new();
    let sender = start(way.over(memory.clone(), 1), 1, true).await;
    let mut receiver = start(way.over(memory, 2), 2, takes_pieces).await;
    let link = sender.connected(receiver.address).await;
    sender.say(link, "hello");
    assert_eq!(receiver.text().await, "hello");
    let texts = [("A", 300_000), ("B", 70_000), ("c", 1), ("!", 16_000), ("D", 17_000)]
        .map(|(letter, length)| letter.repeat(length));
    let send = |talk: &mut Talk, now| {
        texts[..3].iter().for_each(|text| talk.insist(now, link, text));
        texts[3..].iter().for_each(|text| talk.urge(now, link, text));
    };
    sender.node.call(send).unwrap();
    let mut order = String::new();
    for _ in &texts {
        let text = receiver.text().await;
        assert!(texts.contains(&text));
        order += &text[..1];
    }
    order
}

#[tokio::test]
async fn an_urgent_message_overtakes_a_frame_that_has_begun() {
    for way in Way::all() {
        assert_eq!(order(way, true).await, "!ABcD");
    }
}

#[tokio::test]
async fn a_peer_that_reads_no_pieces_gets_whole_frames() {
    let way = Way::all().next().unwrap();
    assert_eq!(order(way, false).await, "A!BcD");
}

/// A node, and a peer of it that has read nothing yet.
async fn with_peer(handshake: &[u8]) -> (Running, Peer) {
    let way = Way::all().next().unwrap();
    let mut node = start(way.transport(1), 1, true).await;
    let mut peer = way.dial(node.address).await.unwrap();
    peer.send(handshake).await.unwrap();
    node.next().await;
    (node, peer)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_system_holds_few_bytes_that_an_urgent_message_cannot_overtake() {
    let (node, mut peer) = with_peer(&greeting()).await;
    let link = node.node.call(|talk, _| talk.links()).unwrap()[0];
    let text = "x".repeat(50_000);
    node.node.call(|talk, now| (0..100).for_each(|_| talk.insist(now, link, &text))).unwrap();
    // The writer runs on this thread until the socket is full.
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    node.node.call(|talk, now| talk.urge(now, link, "URGENT")).unwrap();
    let mut first = vec![0; 1 << 20];
    timeout(SOON, peer.0.reader.read_exact(&mut first)).await.unwrap().unwrap();
    assert!(first.windows(6).any(|bytes| bytes == b"URGENT"));
}

fn piece(content: &[u8]) -> Vec<u8> {
    [&[0xff, 0xfe], &(content.len() as u16).to_be_bytes(), content].concat()
}

fn frame(text: &str) -> Vec<u8> {
    talk(9).message(Time::from_secs(1), text).frame().plain().to_vec()
}

#[tokio::test]
async fn pieces_of_any_length_make_a_frame_however_they_arrive() {
    let (mut node, mut peer) = with_peer(&greeting()).await;
    let long = "long ".repeat(4_000);
    let whole = frame(&long);
    let (first, middle, last) = (&whole[..4], &whole[4..16_384], &whole[16_384..]);
    let stream = [piece(first), frame("between"), piece(middle), piece(last), frame("after")];
    for length in [3, 1_000, 100_000] {
        for bytes in stream.concat().chunks(length) {
            peer.send(bytes).await.unwrap();
            tokio::task::yield_now().await;
        }
        for text in ["between", &long, "after"] {
            assert_eq!(node.text().await, text);
        }
    }
}

#[tokio::test]
async fn pieces_that_break_a_limit_close_the_link() {
    let begun = piece(&100_u32.to_be_bytes());
    let too_long = |length, limit| FrameError::TooLong { length, limit };
    for (bytes, error) in [
        (piece(&(17_u32 << 20).to_be_bytes()), too_long(17 << 20, 16 << 20)),
        (piece(&[0, 0, 0, 31]), FrameError::TooShort { length: 31 }),
        (piece(&[0, 0]), FrameError::Incomplete { bytes: 2 }),
        (piece(&[]), too_long(0xfffe_0000, 16 << 20)),
        ([begun.clone(), piece(&[0; 101])].concat(), FrameError::Trailing { bytes: 1 }),
        ([begun.clone(), 20_000_u32.to_be_bytes().into()].concat(), too_long(20_000, 16_380)),
    ] {
        let (mut node, mut peer) = with_peer(&greeting()).await;
        peer.send(&bytes).await.unwrap();
        assert_eq!(node.gone().await, CloseReason::Frame(error));
    }
}

#[tokio::test]
async fn a_frame_whose_pieces_stop_times_out() {
    let way = Way::all().next().unwrap();
    let config = NetConfig { frame_timeout: SOON / 200, ..NetConfig::default() };
    let mut node = Running::start(way.transport(1), talk(1), config).await;
    let mut peer = way.dial(node.address).await.unwrap();
    peer.send(&[&greeting()[..], &piece(&100_u32.to_be_bytes())].concat()).await.unwrap();
    assert!(matches!(node.gone().await, CloseReason::Stalled { .. }));
}
