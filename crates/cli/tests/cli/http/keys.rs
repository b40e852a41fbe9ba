//! `/v1/kv` on both kinds of dictionary.

use rs2p_testkit::{Http, until};
use serde_json::json;

use super::client::start;
use crate::node::{Node, reserved_address};

fn on_both(test: impl Fn(&mut Node, &Http)) {
    for layer in ["sync", "chord"] {
        let (mut node, client) = start(layer, &["--memory"]);
        test(&mut node, &client);
        node.quit();
    }
}

#[test]
fn keys_and_values_come_back_byte_for_byte_and_never_as_html() {
    on_both(|node, client| {
        let (text, binary) = ("text/plain; charset=utf-8", "application/octet-stream");
        let all_bytes: Vec<u8> = (0..=255).collect();
        for (sent_as, value, served_as) in [
            ("", &all_bytes[..], binary),
            ("", b"", text),
            ("", b"json:null", text),
            ("", "\u{feff}a\r\n\0".as_bytes(), text),
            (binary, b"text", binary),
            ("text/html", b"<html><script></script>", text),
        ] {
            let header = format!("Content-Type:{sent_as}");
            let written = client.send("PUT /v1/kv/a/b%20c+%ff", &[&header], value);
            let read = client.send("GET /v1/kv/a%2Fb%20c+%FF", &["Accept: text/html"], b"");
            assert_eq!((read.status, &read.body[..]), (200, value));
            assert_eq!(read.header("content-type"), served_as);
            assert_eq!(read.header("etag"), written.header("etag"));
            assert_eq!(read.header("x-content-type-options"), "nosniff");
            assert!(read.header("content-security-policy").contains("sandbox"));
        }
        assert_eq!(node.ask("keys")["keys"], json!([{ "bin": hex::encode(b"a/b c+\xff") }]));
        assert_eq!(client.put("/v1/kv/hex:00", "x").json()["key"], "hex:00");
        assert_eq!(client.send("DELETE /v1/kv/hex:00", &[], b"").status, 200);
        client.get("/v1/kv/hex:00").assert_error(404, "no key");
        client.get("/v1/kv/100%").assert_error(400, "%25");
    });
}

#[test]
fn json_is_stored_as_the_value_that_commands_see() {
    on_both(|node, client| {
        let put = |body: &str| {
            let header = "Content-Type: application/json; charset=utf-8";
            client.send("PUT /v1/kv/k", &[header], body.as_bytes())
        };
        let value = json!({ "a": [1, 0.1, { "bin": "00" }] });
        assert_eq!(put(&value.to_string()).status, 200);
        assert_eq!(node.ask("get k")["value"], value);
        put("{a:1}").assert_error(400, "column 2");
        assert_eq!(client.get("/v1/kv/k").json(), value);
        node.ask("set k 7");
        assert_eq!(client.send("GET /v1/kv/k", &["Accept: application/json"], b"").json(), "7");
    });
}

#[test]
fn pages_list_each_key_of_a_prefix_once_although_their_cursors_are_deleted() {
    on_both(|node, client| {
        let keys: Vec<_> = (10..30).map(|number| format!("a b/{number}")).collect();
        let pairs: Vec<_> = keys.iter().map(|key| format!("'{key}' x")).collect();
        node.ask(&format!("update a x b x {}", pairs.join(" ")));
        let (mut listed, mut after, mut pages) = (Vec::new(), String::new(), 0);
        loop {
            let page = client.get(&format!("/v1/kv?prefix=a+b/&limit=5{after}")).json();
            listed.extend(serde_json::from_value::<Vec<String>>(page["keys"].clone()).unwrap());
            pages += 1;
            let Some(next) = page["next"].as_str() else { break };
            after = format!("&after={next}");
            if pages == 2 {
                assert_eq!(node.ask(&format!("del {next}"))["reply"], "del");
            }
        }
        listed.sort();
        assert_eq!((listed, pages), (keys, 4));
        client.get("/v1/kv?limit=0").assert_error(400, "1 to 10000");
    });
}

#[test]
fn a_conditional_write_applies_only_to_the_value_that_it_names() {
    let (_node, client) = start("chord", &["--memory"]);
    let send = |method: &str, header: &str, body: &str| {
        client.send(&format!("{method} /v1/kv/k"), &[header], body.as_bytes())
    };
    send("PUT", "If-Match: *", "a").assert_error(412, "has no value");
    let first = send("PUT", "If-None-Match: *", "a").header("etag").to_owned();
    let refused = send("PUT", "If-None-Match: *", "b");
    assert_eq!((refused.status, refused.json()["etag"].to_string()), (412, first.clone()));
    assert_eq!(send("GET", &format!("If-None-Match: {first}"), "").status, 304);
    let second = send("PUT", &format!("If-Match: {first}"), "b").header("etag").to_owned();
    for method in ["PUT", "DELETE", "GET"] {
        send(method, &format!("If-Match: {first}"), "").assert_error(412, "another value");
    }
    send("PUT", "If-Match: unquoted", "c").assert_error(400, "double quotes");
    assert_eq!(client.get("/v1/kv/k").text(), "b");
    assert_eq!(send("DELETE", &format!("If-Match: {first}, {second}"), "").status, 200);
    assert_eq!(client.get("/v1/kv/k").status, 404);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn concurrent_conditional_writes_lose_no_increment() {
    fn increment(client: &Http) {
        until("an increment", || {
            let read = client.get("/v1/kv/count");
            let next = (read.text().parse::<u32>().unwrap() + 1).to_string();
            let condition = format!("If-Match: {}", read.header("etag"));
            let written = client.send("PUT /v1/kv/count", &[&condition], next.as_bytes());
            assert!([200, 412].contains(&written.status), "{}", written.text());
            written.status == 200
        });
    }
    let ring = Node::chord_ring_with(2, &["--memory", "--http", "0", "--timeout", "1m"]);
    let clients = [Http::of(&ring[0]), Http::of(&ring[1])];
    assert_eq!(clients[0].put("/v1/kv/count", "0").status, 200);
    std::thread::scope(|scope| {
        for client in clients.iter().chain(&clients) {
            scope.spawn(|| (0..5).for_each(|_| increment(client)));
        }
    });
    assert_eq!(clients[1].get("/v1/kv/count").text(), "20");
}

#[test]
fn each_write_decides_whether_its_value_expires() {
    on_both(|node, client| {
        client.put("/v1/kv/lasting?expire=1day", "x");
        client.put("/v1/kv/lasting", "y");
        assert_eq!(client.put("/v1/kv/plain?expire=1s", "x").status, 200);
        until("the expiry", || client.get("/v1/kv").json()["keys"] == json!(["lasting"]));
        assert_eq!(node.ask("export_page")["lines"], json!([r#"{"key":"lasting","value":"y"}"#]));
        client.put("/v1/kv/k?expire=soon", "x").assert_error(400, "90s");
        client.put("/v1/kv/k?ttl=1s", "x").assert_error(400, "expire");
    });
}

#[test]
fn a_node_that_has_not_reached_its_network_does_not_pass_a_listing_as_complete() {
    let (_node, client) = start("sync", &["--connect", &reserved_address().to_string()]);
    let listing = client.get("/v1/kv");
    listing.assert_error(503, "keys may be missing");
    assert!(listing.header("rs2p-warning").contains("no node is reached"));
}

#[test]
fn a_key_that_the_node_may_lack_is_not_absent() {
    let (mut node, client) = start("sync", &["--connect", &reserved_address().to_string()]);
    // Each request waits for the network, so they wait at the same time.
    std::thread::scope(|scope| {
        for request in ["GET /v1/kv/a", "DELETE /v1/kv?all"] {
            scope.spawn(|| client.send(request, &[], b"").assert_error(503, "has not received"));
        }
        for line in ["get a", "entry a", "del a", "pop a", "popitem"] {
            assert_eq!(node.ask(line)["kind"], "incomplete", "{line}");
        }
    });
}

#[test]
fn a_put_stores_the_whole_document_and_returns_its_tag() {
    on_both(|_, client| {
        let put = client.send(
            "PUT /v1/kv/k",
            &["Content-Type: application/json"],
            br#"{"port":80,"host":"a"}"#,
        );
        client
            .send("PUT /v1/kv/k", &["Content-Range: bytes 1-1/2"], b"x")
            .assert_error(400, "whole");
        client
            .send("PUT /v1/kv/k", &["Content-Encoding: gzip"], b"x")
            .assert_error(415, "Encoding");
        client.put("/v1/kv/k?verbatim", "{").assert_error(400, "JSON");
        assert_eq!(client.get("/v1/kv/k").header("etag"), put.header("etag"));
        for document in
            ["null", r#"{"bin":"CAFE"}"#, r#"{"bin":"cli.js"}"#, "[1e999, 99999999999999999999]"]
        {
            assert_eq!(client.put("/v1/kv/k?verbatim", document).status, 200);
            let read = client.get("/v1/kv/k?verbatim");
            assert_eq!(
                (&*read.text(), read.header("content-type")),
                (document, "application/json")
            );
        }
    });
}

#[test]
fn a_prefix_is_read_in_byte_order_and_deleted() {
    on_both(|node, client| {
        node.ask("update a/c 3 a/a 1 b 4 a/b 2");
        let first = client.get("/v1/kv?prefix=a/&values&limit=2").json();
        assert_eq!(first["items"], json!([["a/a", "1"], ["a/b", "2"]]));
        let second = client
            .get(&format!("/v1/kv?prefix=a/&values&after={}", first["next"].as_str().unwrap()))
            .json();
        assert_eq!(json!([second["items"], second["next"]]), json!([[["a/c", "3"]], null]));
        assert_eq!(node.ask("items b")["items"], json!([["b", "4"]]));
        assert_eq!(client.send("DELETE /v1/kv?prefix=a/", &[], b"").json()["deleted"], 3);
        assert_eq!(node.ask("keys")["keys"], json!(["b"]));
    });
}

#[test]
fn neither_an_empty_switch_nor_a_condition_deletes_a_prefix() {
    let (_node, client) = start("sync", &["--memory"]);
    client.put("/v1/kv/a", "1");
    client.send("DELETE /v1/kv?all=", &[], b"").assert_error(400, "true or false");
    client.send("DELETE /v1/kv?prefix=a", &["If-Match: \"00\""], b"").assert_error(400, "one key");
    assert_eq!(client.get("/v1/kv/a").status, 200);
}

#[test]
fn a_patch_sets_and_removes_entries_and_takes_no_condition() {
    let (mut node, client) = start("sync", &["--memory"]);
    let patch =
        |headers: &[&str], body: &str| client.send("PATCH /v1/kv/map", headers, body.as_bytes());
    patch(&[], r#"{"a":null}"#).assert_error(404, "no key");
    assert_eq!(patch(&[], r#"{"a":1,"b":2,"bin":{"c":null}}"#).status, 200);
    assert_eq!(patch(&[], r#"{"a":null,"d":4}"#).json(), json!({"reply": "patch", "key": "map"}));
    patch(&[], "[1]").assert_error(400, "object");
    patch(&["If-Match: *"], r#"{"e":5}"#).assert_error(400, "no condition");
    patch(&["Content-Type: application/merge-patch+json"], "{}").assert_error(400, "top-level");
    client.put("/v1/kv/text", "{}");
    client.send("PATCH /v1/kv/text", &[], b"{}").assert_error(400, "not a map");
    node.ask(r#"patch map '{"b":null}' --force"#);
    assert_eq!(node.ask("get map")["value"], json!({"bin": {"c": null}, "d": 4}));
}

#[tokio::test]
async fn the_rust_client_removes_an_entry() {
    use rs2p_wire::Value;

    let (mut node, http) = start("sync", &["--memory"]);
    node.ask(r#"delta map '{"a":1,"b":2}'"#);
    let builder = rs2p_client::Client::builder().node(node.ready["http"].as_str().unwrap());
    let client = builder.token(http.token).connect().await.unwrap();
    client.patch("map", Value::Map(vec![("a".into(), Value::Nil)])).await.unwrap();
    assert_eq!(node.ask("get map")["value"], json!({"b": 2}));
}
