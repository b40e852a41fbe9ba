//! Peers that exceed a limit lose their link, and nobody else does, over every transport.

use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{CloseReason, LinkConfig, Time};
use rs2p_net::{Memory, NetConfig};
use rs2p_wire::Compression;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::net::talk::{Heard, Talk};
use crate::net::ways::{Peer, Way};
use crate::net::{LOOPBACK, Running, SOON, greeting, talk};

async fn start(way: Way, config: NetConfig) -> Running {
    Running::start(way.transport(1), talk(1), config).await
}

/// A peer that has sent its handshake.
async fn member(way: Way, node: &Running) -> Peer {
    let mut peer = way.dial(node.address).await.unwrap();
    peer.send(&greeting()).await.unwrap();
    peer
}

/// A frame that decompresses to 15 MiB.
fn bomb(method: Compression) -> Bytes {
    let message = talk(9).message(Time::from_secs(1), &"0".repeat(15 << 20));
    message.frame().compressed(method)
}

/// Waits until the node has closed a socket.
async fn closed(socket: &mut TcpStream) {
    // A reset is an end as well.
    let _ = timeout(SOON, socket.read_to_end(&mut Vec::new())).await.unwrap();
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn nothing_is_decompressed_before_the_handshake() {
    let methods = [Compression::Bz2, Compression::Gzip, Compression::Lzma, Compression::Zlib];
    let bombs = methods.map(|method| (method, bomb(method).repeat(20)));
    for way in Way::all() {
        let mut node = start(way, NetConfig::default()).await;
        for (method, bombs) in &bombs {
            let mut peer = way.dial(node.address).await.unwrap();
            // The node does not read all of it.
            let _ = peer.send(bombs).await;
            assert_eq!(node.gone().await, CloseReason::TooEarly, "{method}");
        }
    }
}

#[tokio::test]
async fn a_large_frame_before_the_handshake_is_not_received() {
    for way in Way::all() {
        let mut node = start(way, NetConfig::default()).await;
        let mut peer = way.dial(node.address).await.unwrap();
        peer.send(&20_000u32.to_be_bytes()).await.unwrap();
        assert_eq!(node.gone().await, CloseReason::TooEarly);
        assert_eq!(node.limits(), ["early_data"]);
    }
}

#[tokio::test]
async fn a_peer_without_a_handshake_is_not_waited_for_for_ever() {
    let link = LinkConfig { handshake_timeout: Duration::from_millis(20), ..LinkConfig::default() };
    for way in Way::all() {
        let talk = Talk::new("net", 1, link.clone());
        let mut node = Running::start(way.transport(1), talk, NetConfig::default()).await;
        let _silent = way.dial(node.address).await.unwrap();
        assert!(matches!(node.gone().await, CloseReason::NoHandshake { .. }));
        assert_eq!(node.limits(), ["handshake_timeout"]);
    }
}

#[tokio::test]
async fn a_socket_without_the_handshake_of_its_transport_is_not_waited_for_for_ever() {
    for way in Way::all().filter(|way| way.tls || way.websocket || way.key) {
        let config = NetConfig { dial_timeout: Duration::from_millis(20), ..NetConfig::default() };
        let node = start(way, config).await;
        closed(&mut TcpStream::connect(node.address).await.unwrap()).await;
        assert_eq!(node.limits(), ["handshake_timeout"]);
    }
}

#[tokio::test]
async fn a_peer_whose_frames_decompress_to_far_more_loses_its_link() {
    let bombs = bomb(Compression::Zlib).repeat(10);
    for way in Way::all() {
        let mut node = start(way, NetConfig::default()).await;
        let mut peer = member(way, &node).await;
        let _ = peer.send(&bombs).await;
        assert_eq!(node.gone().await, CloseReason::Decompression);
        assert_eq!(node.limits(), ["decompression"]);
    }
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_peer_whose_frames_compress_well_keeps_its_link() {
    let mut node = Running::tcp(1).await;
    let mut peer = crate::net::stranger(&node).await;
    let text = "0123456789".repeat(20_000);
    for second in 0..150 {
        let message = talk(9).message(Time::from_secs(second), &text);
        peer.write_all(&message.frame().compressed(Compression::Snappy)).await.unwrap();
        assert_eq!(node.text().await, text);
    }
}

#[tokio::test]
async fn broken_frames_cost_the_link_and_no_other() {
    for way in Way::all() {
        let mut node = start(way, NetConfig::default()).await;
        let honest = Running::start(way.transport(2), talk(2), NetConfig::default()).await;
        let good = honest.connected(node.address).await;
        let wrong_digest = [&[0, 0, 0, 40][..], &[7; 40]].concat();
        for broken in [&wrong_digest[..], &[0xff; 4]] {
            let mut bad = member(way, &node).await;
            bad.send(broken).await.unwrap();
            assert!(matches!(node.gone().await, CloseReason::Frame(_)));
        }
        honest.say(good, "still here");
        assert_eq!(node.text().await, "still here");
        assert_eq!(node.limits(), ["frame"]);
    }
}

#[tokio::test]
async fn an_unfinished_frame_is_not_waited_for_for_ever() {
    for way in Way::all() {
        let config = NetConfig { frame_timeout: Duration::from_millis(50), ..NetConfig::default() };
        let mut node = start(way, config).await;
        let mut slow = member(way, &node).await;
        slow.send(&[0, 0, 1, 0, 1, 2, 3]).await.unwrap();
        assert!(matches!(node.gone().await, CloseReason::Stalled { .. }));
        assert_eq!(node.limits(), ["frame_timeout"]);
        let mut node = start(way, NetConfig::default()).await;
        let mut cut = member(way, &node).await;
        cut.send(&[0, 0, 1]).await.unwrap();
        cut.0.writer.shutdown().await.unwrap();
        assert_eq!(node.gone().await, CloseReason::PeerClosedInFrame { bytes: 3 });
    }
}

#[tokio::test]
async fn frames_arrive_whole_however_the_stream_is_cut() {
    let texts = [0, 1, 100, 1_000, 70_000, 5, 200_000, 3].map(|size| "y".repeat(size));
    let messages = texts.iter().map(|text| talk(9).message(Time::from_secs(1), text));
    let stream: Vec<u8> = messages.flat_map(|message| message.frame().plain().to_vec()).collect();
    for way in Way::all() {
        let mut node = start(way, NetConfig::default()).await;
        let mut peer = member(way, &node).await;
        let mut rest = &stream[..];
        let mut step = 1;
        while !rest.is_empty() {
            let (now, later) = rest.split_at(step.min(rest.len()));
            peer.send(now).await.unwrap();
            tokio::task::yield_now().await;
            rest = later;
            step = step * 7 % 9_973 + 1;
        }
        peer.send(&stream).await.unwrap();
        for text in texts.iter().chain(&texts) {
            assert_eq!(node.text().await, *text);
        }
    }
}

#[tokio::test]
async fn a_frame_that_stalls_gives_way_to_others() {
    // At the same time, since each takes a second.
    Way::all().map(stall_a_frame).collect::<JoinSet<_>>().join_all().await;
}

async fn stall_a_frame(way: Way) {
    let network = Memory::new();
    let config = NetConfig { receive_memory: 400_000, ..NetConfig::default() };
    let mut node = Running::start(way.over(network.clone(), 1), talk(1), config).await;
    let transport = way.over(network, 9);
    let mut stalled = Peer::dial(&*transport, node.address).await.unwrap();
    // More than the pipe and the transports hold: the frame has its memory when this is written.
    let beginning = [&greeting()[..], &350_000u32.to_be_bytes(), &[0; 300_000]].concat();
    stalled.send(&beginning).await.unwrap();
    let text = "x".repeat(200_000);
    let message = talk(9).message(Time::from_secs(1), &text);
    let mut honest = Peer::dial(&*transport, node.address).await.unwrap();
    honest.send(&[&greeting()[..], message.frame().plain()].concat()).await.unwrap();
    assert_eq!(node.gone().await, CloseReason::Stalled { seconds: 1 }, "{way:?}");
    assert!(node.text().await == text, "{way:?}");
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn silent_sockets_keep_nobody_out() {
    const PLACES: usize = 8;
    for way in Way::all() {
        let config = NetConfig {
            max_links: 2 * PLACES,
            max_links_without_handshake: PLACES,
            dial_timeout: 3 * SOON,
            ..NetConfig::default()
        };
        let link = LinkConfig { handshake_timeout: 3 * SOON, ..LinkConfig::default() };
        let mut node = Running::start(way.transport(1), Talk::new("net", 1, link), config).await;
        // Silent from the start, and silent after the handshakes of the transports.
        let (mut sockets, mut streams) = (Vec::new(), Vec::new());
        for _ in 0..3 * PLACES {
            sockets.push(TcpStream::connect(node.address).await.unwrap());
            streams.push(way.dial(node.address).await.unwrap());
        }
        let honest = Running::start(way.transport(2), talk(2), NetConfig::default()).await;
        honest.connected(node.address).await;
        while !matches!(node.next().await, Heard::Connected { .. }) {}
        for socket in &mut sockets[..2 * PLACES] {
            closed(socket).await;
        }
        let open = node.node.call(|talk, _| talk.links().len()).unwrap();
        assert!(open <= PLACES + 1, "{open}");
        assert!(node.limits().contains(&"max_links_without_handshake"));
    }
}

#[tokio::test]
async fn peers_beyond_the_limit_are_turned_away() {
    for way in Way::all() {
        let config = NetConfig { max_links: 1, dial_timeout: 3 * SOON, ..NetConfig::default() };
        let mut node = start(way, config).await;
        let _first = member(way, &node).await;
        assert!(matches!(node.next().await, Heard::Connected { .. }));
        let mut second = TcpStream::connect(node.address).await.unwrap();
        let read = timeout(SOON, second.read(&mut [0; 1])).await.unwrap();
        assert!(matches!(read, Ok(0) | Err(_)));
        assert_eq!(node.node.call(|talk, _| talk.links().len()).unwrap(), 1);
        assert_eq!(node.limits(), ["max_links"]);
    }
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_peer_that_does_not_read_loses_its_link_and_not_our_memory() {
    let text = "x".repeat(50_000);
    let per_link = NetConfig { hard_send_limit: 100_000, ..NetConfig::default() };
    let in_total = NetConfig { send_memory: 100_000, ..NetConfig::default() };
    for way in Way::all() {
        for config in [&per_link, &in_total] {
            let mut node = start(way, config.clone()).await;
            let _deaf = member(way, &node).await;
            let Heard::Connected { link, .. } = node.next().await else { panic!() };
            let mut sent = 0;
            while !node.node.call(|talk, _| talk.links().is_empty()).unwrap() {
                node.node.call(|talk, now| talk.insist(now, link, &text)).unwrap();
                sent += 1;
                assert!(sent < 10_000);
                tokio::task::yield_now().await;
            }
            let CloseReason::SlowReader { queued, limit } = node.gone().await else { panic!() };
            assert!(limit <= 100_000 && queued > limit && queued < 200_000, "{queued} of {limit}");
            assert_eq!(node.limits(), ["send_queue"]);
        }
    }
}

/// Both ends of a stream in memory, whose pipe holds 64 KiB.
async fn ends(way: Way) -> (Peer, Peer) {
    let network = Memory::new();
    let mut listener = way.over(network.clone(), 1).listen(LOOPBACK).await.unwrap();
    let (transport, address) = (way.over(network, 9), listener.local_addr().unwrap());
    let accepted = async { listener.accept().await.unwrap().opening.await };
    let (dialled, accepted) = tokio::join!(Peer::dial(&*transport, address), accepted);
    (dialled.unwrap(), Peer(accepted.unwrap()))
}

#[tokio::test(start_paused = true)]
async fn a_transport_keeps_one_record_for_a_peer_that_does_not_read() {
    let bytes = vec![7; 1 << 20];
    for way in Way::all() {
        let kib = |is_used, kib: usize| if is_used { kib << 10 } else { 0 };
        let limit = (64 << 10) + kib(way.tls, 16) + kib(way.websocket, 16) + kib(way.key, 64);
        let (mut dialled, mut accepted) = ends(way).await;
        for end in [&mut dialled, &mut accepted] {
            let mut taken = 0;
            while let Ok(written) = timeout(SOON, end.0.writer.write(&bytes)).await {
                taken += written.unwrap();
                assert!(taken <= limit, "{taken} of {limit}");
            }
            assert!(taken > 60_000, "{taken}");
        }
    }
}
