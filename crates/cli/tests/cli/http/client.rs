//! Nodes with an HTTP interface.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_testkit::{Http, until};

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
