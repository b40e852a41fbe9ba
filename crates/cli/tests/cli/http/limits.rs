//! Each limit gives its error, is counted, and leaves the node serving.

use std::io::{BufReader, Read as _, Write as _};

use rs2p_testkit::{Response, until};

use super::client::{occupy, refusals, start};

#[test]
fn large_heads_and_bodies_are_refused_before_they_are_read() {
    let (_node, client) = start("sync", &["--memory", "--max-value", "1K"]);
    let header = format!("X-Large: {}", "x".repeat(33_000));
    assert_eq!(client.send("GET /v1/status", &[&header], b"").status, 431);
    let announced = client.send("PUT /v1/kv/k", &["Content-Length: 16777217"], b"x");
    announced.assert_error(413, "16777216 bytes");
    client.put("/v1/kv/k", &"x".repeat(2_000)).assert_error(413, "1024");
    until("a refused head", || refusals(&client, "head") == 1);
    assert_eq!(refusals(&client, "body"), 1);
    assert_eq!(client.get("/v1/kv/k").status, 404);
}

#[test]
fn unfinished_commands_by_url_share_the_memory_of_bodies() {
    let (_node, client) = start("sync", &["--memory"]);
    let upgrade = [
        "Connection: upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
    ];
    // The start of a binary frame of 4 GiB, with a mask of zeros.
    let mut part = vec![0x82, 0xff, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0];
    part.resize(24 << 20, b'x');
    let tunnels = [(); 3].map(|()| {
        let mut stream = client.connect();
        stream.write_all(&client.request("GET /v1/control", &upgrade, b"")).unwrap();
        // The node closes the one that exceeds the limit.
        let _ = stream.write_all(&part);
        stream
    });
    until("a refused body", || refusals(&client, "bodies") >= 1);
    drop(tunnels);
    until("room for a body", || client.put("/v1/kv/k", "v").status == 200);
}

#[test]
fn a_body_that_ends_early_is_not_stored() {
    let (_node, client) = start("sync", &["--memory"]);
    let mut stream = client.connect();
    stream.write_all(&client.request("PUT /v1/kv/k", &["Content-Length: 9"], b"half")).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    let response = Response::read(&mut BufReader::new(stream));
    assert!(response.is_none_or(|response| response.status == 400));
    assert_eq!(client.get("/v1/kv/k").status, 404);
}

#[test]
fn neither_watches_nor_idle_strangers_keep_probes_out() {
    let args = ["--memory", "--http-max-connections", "1", "--http-timeout", "1h"];
    let (mut node, client) = start("sync", &args);
    let mut watch = client.events("/v1/watch", &[]);
    let _others = [(); 3].map(|()| client.events("/v1/watch", &[]));
    client.get("/v1/watch").assert_error(507, "4 watchers");
    until("the end of that request", || {
        client.get("/metrics").text().contains("rs2p_http_connections 5\n")
    });
    let request = occupy(&client);
    let mut idle: Vec<_> = (0..65).map(|_| client.connect()).collect();
    assert_eq!(idle[0].read(&mut [0]).unwrap(), 0, "the oldest one is closed");
    client.get("/v1/status").assert_error(503, "--http-max-connections");
    assert_eq!(client.get("/healthz").status, 200);
    assert_eq!(refusals(&client, "connections"), 1);
    assert!(refusals(&client, "anonymous_connections") >= 2);
    node.ask("set k v");
    assert_eq!(watch.next().unwrap()["key"], "k");
    drop(request);
    until("room for a connection", || client.get("/v1/status").status == 200);
}

/// A busy machine can make any connection of this test look idle, so each is repeated.
#[test]
fn clients_that_stall_are_disconnected() {
    let (mut node, client) = start("sync", &["--memory", "--http-timeout", "500ms"]);
    let half_head = until("an answer to half a head", || {
        let mut stream = client.connect();
        stream.write_all(b"GET /healthz HTTP/1.1\r\n").ok()?;
        Response::read(&mut BufReader::new(stream))
    });
    half_head.assert_error(408, "--http-timeout");
    let half_body = until("an answer to half a body", || {
        client.try_send("PUT /v1/kv/k", &["Content-Length: 9"], b"half")
    });
    half_body.assert_error(408, "--http-timeout");
    assert!(refusals(&client, "slow_request") >= 2);

    node.ask(&format!("set k {}", "x".repeat(500_000)));
    let _unread = until("a connection that is not read", || {
        let mut stream = client.connect();
        stream.write_all(&client.request("GET /v1/kv/k", &[], b"").repeat(200)).ok()?;
        (stream.peek(&mut [0]).ok()? == 1).then_some(stream)
    });
    until("a refused reader", || refusals(&client, "slow_reader") > 0);
}

#[test]
fn a_client_that_has_closed_its_side_is_answered_and_counted() {
    let (_node, client) = start("chord", &["--memory", "--no-join", "--timeout", "300ms"]);
    let mut stream = client.connect();
    stream.write_all(&client.request("PUT /v1/kv/k", &[], b"v")).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(Response::read(&mut BufReader::new(stream)).unwrap().status, 504);
    assert!(client.get("/metrics").text().contains("errors_total{kind=\"timeout\"} 1\n"));
}
