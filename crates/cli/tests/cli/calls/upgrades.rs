//! The handshake of `/v1/control`, for proxies and browsers.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use rs2p_testkit::Http;

use super::SERVING;
use crate::node::Node;

const WRONG: &str = "not-the-token-of-the-node";
const UPGRADE: &str = "Connection: upgrade";
const WEBSOCKET: &str = "Upgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\n\
                         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";

/// The head of the response, and the stream after it.
fn open(http: &Http, request: &str, headers: &[&str]) -> (String, BufReader<TcpStream>) {
    let (mut stream, headers) = (http.connect(), headers.join("\r\n"));
    let head = format!("GET {request}\r\nHost: {}\r\n{headers}\r\n\r\n", http.address);
    stream.write_all(head.as_bytes()).unwrap();
    let mut stream = BufReader::new(stream);
    let lines = (&mut stream).lines().map(Result::unwrap);
    (lines.take_while(|line| !line.is_empty()).collect(), stream)
}

fn ask(http: &Http, request: &str, headers: &[&str]) -> String {
    open(http, request, &[headers, &[UPGRADE]].concat()).0
}

fn rest(mut stream: BufReader<TcpStream>) -> Vec<u8> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    bytes
}

#[test]
fn a_page_needs_a_listed_origin_and_a_token_and_can_read_its_refusal() {
    let node = Node::start_sync(&[&SERVING[..], &["--allow-origin", "https://app.test"]].concat());
    let http = Http::of(&node);
    let visit = |path: &str, origin: &str, token: &str| {
        let offer =
            format!("Sec-WebSocket-Protocol: rs2p-token.{}, rs2p-control", hex::encode(token));
        let headers = [UPGRADE, WEBSOCKET, &offer, &format!("Origin: {origin}")];
        open(&http, &format!("{path} HTTP/1.1"), &headers)
    };
    let (head, _) = visit("/v1/control", "https://app.test", &http.token);
    assert!(head.contains(" 101 ") && head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{head}");
    assert!(head.contains("rs2p-control") && !head.contains("rs2p-token"), "{head}");
    assert!(visit("/v1/status", "https://app.test", &http.token).0.contains(" 403 "));

    let refusal = |origin: &str, token: &str| {
        let frames = rest(visit("/v1/control", origin, token).1);
        assert!(frames.ends_with(b"\x88\x02\x03\xe8"), "{origin}: {frames:x?}");
        String::from_utf8_lossy(&frames).into_owned()
    };
    assert!(refusal("https://app.test", WRONG).contains("the token is wrong"));
    for origin in ["http://app.test", "https://app.test:1", "http://localhost:1", "null", "*"] {
        let text = refusal(origin, &http.token);
        assert!(text.contains("--allow-origin"), "{origin}: {text}");
        assert_eq!(refusal(origin, WRONG), text, "a foreign page can test tokens");
    }
    let bearer = format!("Authorization: Bearer {WRONG}");
    assert!(ask(&http, "/v1/control HTTP/1.1", &[WEBSOCKET, &bearer]).contains(" 401 "));
}

#[test]
fn a_websocket_ends_with_the_status_of_a_violation_or_of_a_stop() {
    let node = Node::start_sync(&SERVING);
    let http = Http::of(&node);
    let bearer = format!("Authorization: Bearer {}", http.token);
    let connect = |headers: &[&str]| open(&http, "/v1/control HTTP/1.1", headers);
    assert!(connect(&[WEBSOCKET, &bearer]).0.contains(" 426 "));
    let [mut wrong, idle] = [(); 2].map(|()| connect(&[UPGRADE, WEBSOCKET, &bearer]).1);
    // A continuation without a start.
    wrong.get_mut().write_all(&[0x80, 0x80, 0, 0, 0, 0]).unwrap();
    assert_eq!(rest(wrong), b"\x88\x02\x03\xea");
    node.quit();
    assert_eq!(rest(idle), b"\x88\x02\x03\xe9");
}

#[test]
fn an_upgrade_can_be_one_of_a_list_and_needs_websocket_and_http_1_1() {
    let node = Node::start_sync(&SERVING);
    let http = Http::of(&node);
    let bearer = format!("Authorization: Bearer {}", http.token);
    for (version, upgrade, status) in [
        ("1.1", WEBSOCKET, " 101 "),
        ("1.1", &WEBSOCKET.replace("Upgrade: ", "Upgrade: h2c, "), " 101 "),
        ("1.1", &format!("Connection: keep-alive\r\n{WEBSOCKET}"), " 101 "),
        ("1.0", WEBSOCKET, " 426 "),
        ("1.1", "Upgrade: rs2p-control", " 426 "),
        ("1.1", &WEBSOCKET.replace("dGhlIHNhbXBsZSBub25jZQ==", "c2hvcnQ="), " 426 "),
        ("1.1", &WEBSOCKET.replace("13", "8"), " 426 "),
    ] {
        let head = ask(&http, &format!("/v1/control HTTP/{version}"), &[upgrade, &bearer]);
        assert!(head.contains(status), "{upgrade}: {head}");
    }
}
