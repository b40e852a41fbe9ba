//! Counters, times to live, and several keys at once.

use serde_json::json;

use super::client::start;

#[test]
fn a_counter_adds_and_keeps_its_first_expiry() {
    let (_node, client) = start("chord", &["--memory"]);
    let add = |query: &str| client.send(&format!("POST /v1/counters/a/b{query}"), &[], b"");
    assert_eq!(add("?expire=1h").json()["value"], 1);
    assert_eq!(add("?by=-3&expire=2h").json()["value"], -2);
    let ttl = client.get("/v1/ttl/a/b").json()["ttl_ms"].as_u64().unwrap();
    assert!((3_500_000..=3_601_000).contains(&ttl), "{ttl}");
    client.put("/v1/kv/a/b", "41");
    assert_eq!(add("").json()["value"], 42);
    add("?by=1.5").assert_error(400, "integer");
    client.send("POST /v1/counters/a", &["If-Match: *"], b"").assert_error(400, "no condition");
}

#[test]
fn a_holder_renews_its_key_only_while_that_has_its_value() {
    for layer in ["sync", "chord"] {
        let (_node, client) = start(layer, &["--memory"]);
        let own = format!("If-Match: {}", client.put("/v1/kv/a?expire=1m", "here").header("etag"));
        let renew = || client.send("PUT /v1/ttl/a?expire=1h", &[&own], b"");
        assert_eq!(renew().status, 200);
        assert!(client.get("/v1/ttl/a").json()["ttl_ms"].as_u64() > Some(3_500_000));
        assert_eq!(client.put("/v1/ttl/a?expire=never", "").status, 200);
        assert_eq!(
            client.get("/v1/ttl/a").json(),
            json!({ "reply": "ttl", "key": "a", "ttl_ms": null })
        );
        client.put("/v1/kv/a", "other");
        renew().assert_error(412, "another value");
        client.send("DELETE /v1/kv/a", &[], b"");
        renew().assert_error(404, "no key");
        client.put("/v1/ttl/a", "").assert_error(400, "`expire` is missing");
    }
}

#[test]
fn several_keys_come_in_the_order_of_the_request_without_the_absent_ones() {
    for layer in ["sync", "chord"] {
        let (mut node, client) = start(layer, &["--memory"]);
        let pairs = Vec::from_iter((0..100).map(|key| format!("{key} v{key}")));
        node.ask(&format!("update {}", pairs.join(" ")));
        let query = Vec::from_iter((0..200).rev().map(|key| format!("key={key}"))).join("&");
        let items = (0..100).rev().map(|key| json!([key.to_string(), format!("v{key}")]));
        assert_eq!(
            client.get(&format!("/v1/values?{query}")).json()["items"],
            json!(Vec::from_iter(items))
        );
        client.get("/v1/values").assert_error(400, "1 to 10000 keys");
    }
}
