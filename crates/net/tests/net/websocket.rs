//! What only a WebSocket has: origins, an HTTP request, fragments and control frames.

use std::net::SocketAddr;

use rs2p_base::{CloseReason, Time};
use rs2p_net::{Connection, Memory, NetConfig, NetFault, Transport, WebSocket};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::timeout;
use tungstenite::protocol::frame::Frame;
use tungstenite::protocol::frame::coding::{Data, OpCode};
use tungstenite::protocol::{Role, WebSocket as Reference};
use tungstenite::{Error, Message};

use crate::net::ways::{Peer, Way};
use crate::net::{LOOPBACK, Running, SOON, greeting, talk};

/// A node, and a network in which streams to it are not wrapped.
async fn start(wrap: impl FnOnce(WebSocket) -> WebSocket) -> (Running, Memory) {
    let network = Memory::new();
    let transport = wrap(WebSocket::new(network.clone()));
    (Running::start(transport, talk(1), NetConfig::default()).await, network)
}

fn request(headers: &str) -> String {
    format!(
        "GET / HTTP/1.1\r\nHost: other.example\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n{headers}\r\n"
    )
}

/// Requests a WebSocket, and returns the head of the response.
async fn upgrade(transport: &dyn Transport, to: SocketAddr, headers: &str) -> (Peer, String) {
    let mut peer = Peer::dial(transport, to).await.unwrap();
    peer.send(request(headers).as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n")
        && let Ok(byte) = timeout(SOON, peer.0.reader.read_u8()).await.unwrap()
    {
        head.push(byte.into());
    }
    (peer, head)
}

/// A frame of a client, as tungstenite writes it.
fn masked(mut frame: Frame) -> Vec<u8> {
    frame.header_mut().mask = Some([1, 2, 4, 8]);
    let mut bytes = Vec::new();
    frame.format(&mut bytes).unwrap();
    bytes
}

fn fragment(data: Data, payload: &[u8], is_final: bool) -> Vec<u8> {
    masked(Frame::message(payload.to_vec(), OpCode::Data(data), is_final))
}

/// The end of a server, and the stream of its client.
fn accepted(pipe: usize) -> (Connection, DuplexStream) {
    let (server, client) = duplex(pipe);
    (Connection::from_websocket(server, LOOPBACK), client)
}

/// The messages that a server has sent up to its close frame, as tungstenite reads them.
async fn messages(mut client: DuplexStream) -> Vec<Message> {
    let mut bytes = Vec::new();
    client.read_to_end(&mut bytes).await.unwrap();
    let mut socket = Reference::from_partially_read(std::io::empty(), bytes, Role::Client, None);
    let mut messages = Vec::new();
    loop {
        match socket.read() {
            Ok(message) => messages.push(message),
            Err(Error::ConnectionClosed) => return messages,
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn a_foreign_page_is_refused_with_the_reason_and_reported() {
    for way in Way::all().filter(|way| way.websocket) {
        let node = Running::start(way.transport(1), talk(1), NetConfig::default()).await;
        let browser = Way { websocket: false, key: false, ..way }.transport(9);
        let mut problems = node.node.problems();
        // The first one equals the host, as after DNS rebinding.
        for origin in ["http://other.example", "null"] {
            let header = format!("Origin: {origin}\r\n");
            let (mut page, head) = upgrade(&*browser, node.address, &header).await;
            assert!(head.starts_with("HTTP/1.1 403 "), "{head}");
            let mut reason = String::new();
            timeout(SOON, page.0.reader.read_to_string(&mut reason)).await.unwrap().unwrap();
            assert!(reason.contains(origin) && reason.contains("allow_origins"), "{reason}");
            timeout(SOON, problems.changed()).await.unwrap().unwrap();
            let [problem] = &problems.borrow_and_update().clone()[..] else { panic!() };
            assert_eq!(
                (&problem.fault, &*problem.error),
                (&NetFault::ForeignOrigin, reason.trim())
            );
        }
        assert_eq!(node.node.call(|talk, _| talk.links()), Ok(Vec::new()));
    }
}

#[tokio::test]
async fn programs_local_pages_and_allowed_pages_connect() {
    let allowed = ["https://app.example".parse().unwrap()];
    let (node, network) = start(|websocket| websocket.allow_origins(allowed)).await;
    for (headers, status) in [
        ("", "101"),
        ("Origin: http://localhost:3000\r\n", "101"),
        ("Origin: https://app.example\r\n", "101"),
        ("origin: http://app.example\r\n", "403"),
        ("Origin: https://app.example\r\nOrigin: https://other.example\r\n", "403"),
        ("Origin:\r\n", "403"),
    ] {
        let (_, head) = upgrade(&network, node.address, headers).await;
        assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{headers}: {head}");
    }
}

#[tokio::test]
async fn a_long_request_is_not_received() {
    let (node, network) = start(|websocket| websocket).await;
    for (length, is_accepted) in [(16_000, true), (16_384, false)] {
        let cookie = format!("Cookie: {}\r\n", "c".repeat(length));
        let (_, head) = upgrade(&network, node.address, &cookie).await;
        assert_eq!(head.starts_with("HTTP/1.1 101 "), is_accepted, "{length}: {head}");
    }
    assert_eq!(node.limits(), ["http_header"]);
}

#[tokio::test]
async fn an_unfinished_message_is_judged_by_its_first_bytes() {
    let (mut node, network) = start(|websocket| websocket).await;
    let message = fragment(Data::Binary, &1_000_000u32.to_be_bytes().repeat(250_001), true);
    // In one write with the request.
    let mut peer = Peer::dial(&network, node.address).await.unwrap();
    peer.send(&[request("").as_bytes(), &message[..18]].concat()).await.unwrap();
    assert_eq!(node.gone().await, CloseReason::TooEarly);
}

#[tokio::test]
async fn a_message_can_be_as_large_as_a_frame_unless_it_has_a_limit() {
    let text = "x".repeat(5 << 20);
    let large = talk(9).message(Time::from_secs(1), &text);
    let large = fragment(Data::Binary, large.frame().plain(), true);
    let (mut node, network) = start(|websocket| websocket).await;
    let (mut peer, _) = upgrade(&network, node.address, "").await;
    peer.send(&[fragment(Data::Binary, &greeting(), true), large].concat()).await.unwrap();
    assert!(node.text().await == text);
}

#[tokio::test]
async fn payloads_arrive_wherever_frames_are_cut() {
    let bytes: Vec<u8> = (0..70_000_u32).map(|number| (number % 251) as u8).collect();
    let frames = [
        fragment(Data::Binary, &bytes[..1], true),
        fragment(Data::Text, &[], true),
        fragment(Data::Binary, &bytes[1..300], false),
        masked(Frame::ping("between fragments")),
        fragment(Data::Continue, &[], false),
        masked(Frame::pong("unasked")),
        fragment(Data::Continue, &bytes[300..], true),
        masked(Frame::close(None)),
        fragment(Data::Binary, b"too late", true),
    ];
    let frames = frames.concat();
    for step in [1, 2, 3, 5, 13, 14, 15, 1_000, 100_000] {
        let (mut server, mut client) = accepted(100_000);
        client.write_all(&frames).await.unwrap();
        let (mut received, mut buffer) = (Vec::new(), vec![0; step]);
        while let length @ 1.. = server.reader.read(&mut buffer).await.unwrap() {
            received.extend_from_slice(&buffer[..length]);
        }
        assert!(received == bytes, "{step}");
        server.writer.shutdown().await.unwrap();
        let pong = Message::Pong("between fragments".into());
        assert_eq!(messages(client).await, [pong, Message::Close(None)]);
    }
}

#[tokio::test]
async fn an_invalid_frame_ends_the_stream_after_the_payloads_before_it() {
    for (invalid, words) in [
        (vec![0x82, 0], "masking"),
        (vec![0xc2, 0x80, 0, 0, 0, 0], "extension"),
        (vec![0x83, 0x80, 0, 0, 0, 0], "opcode"),
        (vec![0x09, 0x80, 0, 0, 0, 0], "control frame"),
        (masked(Frame::ping(vec![0; 126]))[..8].to_vec(), "control frame"),
        (fragment(Data::Continue, b"", true), "out of order"),
        (fragment(Data::Binary, b"", false).repeat(2), "out of order"),
    ] {
        let (mut server, mut client) = accepted(1_000);
        client
            .write_all(&[fragment(Data::Binary, b"valid", true), invalid].concat())
            .await
            .unwrap();
        let mut received = Vec::new();
        let read = timeout(SOON, server.reader.read_to_end(&mut received)).await.unwrap();
        let error = read.unwrap_err().to_string();
        assert!(error.contains(words), "{words}: {error}");
        assert_eq!(received, b"valid");
    }
}

#[tokio::test]
async fn one_write_is_one_message() {
    let (mut server, client) = accepted(1_000);
    let large = vec![7; 100_000];
    let read = tokio::spawn(messages(client));
    server.writer.write_all(&large).await.unwrap();
    let part = server.writer.write(&large).await.unwrap();
    server.writer.flush().await.unwrap();
    server.writer.write_all(b"small").await.unwrap();
    server.writer.shutdown().await.unwrap();
    let sent = [&large[..], &large[..part], b"small"].map(|bytes| Message::binary(bytes.to_vec()));
    assert!(read.await.unwrap() == [&sent[..], &[Message::Close(None)]].concat());
}

#[tokio::test(start_paused = true)]
async fn pongs_do_not_pile_up_for_a_peer_that_does_not_read() {
    for is_writing in [false, true] {
        let (Connection { mut reader, mut writer, .. }, mut client) = accepted(256);
        let (done, all_read) = tokio::sync::oneshot::channel();
        let writing = tokio::spawn(async move {
            if is_writing {
                writer.write_all(&[7; 50_000]).await.unwrap();
            }
            all_read.await.unwrap();
            writer.flush().await.unwrap();
            writer.shutdown().await.unwrap();
        });
        let reading = tokio::spawn(async move { reader.read_u8().await.unwrap() });
        client.write_all(&masked(Frame::ping(vec![0; 125])).repeat(1_000)).await.unwrap();
        client.write_all(&masked(Frame::ping("last"))).await.unwrap();
        client.write_all(&fragment(Data::Binary, &[42], true)).await.unwrap();
        assert_eq!(reading.await.unwrap(), 42);
        done.send(()).unwrap();
        // The writer is woken although the reader has used the stream in between.
        let mut pongs = timeout(SOON, messages(client)).await.unwrap();
        pongs.retain(Message::is_pong);
        assert!(pongs.len() <= 4, "{}", pongs.len());
        assert_eq!(pongs.last(), Some(&Message::Pong("last".into())));
        writing.await.unwrap();
    }
}
