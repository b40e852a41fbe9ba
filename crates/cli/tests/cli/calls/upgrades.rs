//! The handshake of `/v1/control`, for proxies and browsers.

use std::io::{BufRead as _, BufReader, Write as _};

use rs2p_testkit::Http;

use super::SERVING;
use crate::node::Node;

const WEBSOCKET: &str = "Upgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\n\
                         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";

/// The head of the response.
fn ask(http: &Http, request: &str, headers: &[&str]) -> String {
    let (mut stream, headers) = (http.connect(), headers.join("\r\n"));
    let head = format!(
        "GET {request}\r\nHost: {}\r\nConnection: upgrade\r\n{headers}\r\n\r\n",
        http.address
    );
    stream.write_all(head.as_bytes()).unwrap();
    BufReader::new(stream).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect()
}

#[test]
fn a_page_needs_a_listed_origin_and_a_token_and_gets_only_the_calls() {
    let node = Node::start_sync(&[&SERVING[..], &["--allow-origin", "https://app.test"]].concat());
    let http = Http::of(&node);
    let visit = |path: &str, origin: &str, token: &str| {
        let offer =
            format!("Sec-WebSocket-Protocol: rs2p-token.{}, rs2p-control", hex::encode(token));
        ask(&http, &format!("{path} HTTP/1.1"), &[WEBSOCKET, &offer, &format!("Origin: {origin}")])
    };
    let head = visit("/v1/control", "https://app.test", &http.token);
    assert!(head.contains(" 101 ") && head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{head}");
    assert!(head.contains("rs2p-control") && !head.contains("rs2p-token"), "{head}");
    assert!(
        visit("/v1/control", "https://app.test", "not-the-token-of-the-node").contains(" 401 ")
    );
    assert!(visit("/v1/status", "https://app.test", &http.token).contains(" 403 "));
    for origin in ["http://app.test", "https://app.test:1", "http://localhost:1", "null", "*"] {
        assert!(visit("/v1/control", origin, &http.token).contains(" 403 "), "{origin}");
    }
}

#[test]
fn an_upgrade_can_be_one_of_a_list_and_needs_http_1_1() {
    let node = Node::start_sync(&SERVING);
    let http = Http::of(&node);
    let bearer = format!("Authorization: Bearer {}", http.token);
    for (version, upgrade, status) in [
        ("1.1", "Upgrade: h2c, RS2P-Control", " 101 "),
        ("1.0", "Upgrade: rs2p-control", " 426 "),
        ("1.1", WEBSOCKET, " 101 "),
        ("1.1", &WEBSOCKET.replace("13", "8"), " 426 "),
    ] {
        let head = ask(&http, &format!("/v1/control HTTP/{version}"), &[upgrade, &bearer]);
        assert!(head.contains(status), "{upgrade}: {head}");
    }
}
