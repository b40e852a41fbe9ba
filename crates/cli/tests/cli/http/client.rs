//! Nodes with an HTTP interface.

use std::io::{BufReader, Write as _};
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_testkit::{Http, Response, until};

use crate::node::Node;

/// A node with `--http` on loopback.
pub(crate) fn start(layer: &str, args: &[&str]) -> (Node, Http) {
    let node = Node::start_as(layer, &[&["--http", "127.0.0.1:0"], args].concat());
    let client = Http::of(&node);
    (node, client)
}

/// The counter of a limit.
pub(crate) fn refusals(client: &Http, limit: &str) -> u64 {
    let text = until("a scrape", || client.try_send("GET /metrics", &[], b"")).text();
    let series = format!("rs2p_http_refusals_total{{limit=\"{limit}\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse().unwrap()
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
}

/// A connection that keeps one of the places for requests.
pub(crate) fn occupy(client: &Http) -> BufReader<TcpStream> {
    let mut stream = BufReader::new(client.connect());
    stream.get_mut().write_all(&client.request("GET /v1/status", &[], b"")).unwrap();
    assert_eq!(Response::read(&mut stream).unwrap().status, 200);
    stream
}
