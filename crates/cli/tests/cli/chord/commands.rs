//! Every command, what it answers with `--json`, and what it says when it cannot.

use serde_json::{Value, json};

use crate::node::{Node, output};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn what_one_node_sets_every_other_gets() {
    let mut nodes = Node::chord_ring(3);
    let saved = json!({ "reply": "set", "key": "colour", "replicas": 2 });
    nodes[0].ask_until("set colour 'dark green'", |it| *it == saved);
    for node in &mut nodes {
        let got = node.ask("get colour");
        assert_eq!(got, json!({ "reply": "get", "key": "colour", "value": "dark green" }));
        let absent = node.ask("get shape");
        assert_eq!(absent, json!({ "reply": "get", "key": "shape", "value": null }));
    }
    for node in nodes {
        node.quit();
    }
}

#[test]
fn del_pop_and_popitem_delete_keys() {
    let mut nodes = Node::chord_ring(2);
    let (first, rest) = nodes.split_at_mut(1);
    let (one, two) = (&mut first[0], &mut rest[0]);
    assert_eq!(
        one.ask("update a 1 b json:2 c json:[3]"),
        json!({ "reply": "update", "replicas": 2 })
    );
    assert_eq!(two.ask("del a"), json!({ "reply": "del", "key": "a", "replicas": 2 }));
    assert_eq!(two.ask("pop b"), json!({ "reply": "pop", "key": "b", "value": 2, "replicas": 2 }));
    assert_eq!(
        one.ask("popitem"),
        json!({ "reply": "popitem", "key": "c", "value": [3], "replicas": 2 })
    );
    assert_eq!(one.ask("len"), json!({ "reply": "len", "len": 0 }));
    assert_eq!(two.ask("get c")["value"], Value::Null);
}

#[test]
fn setdefault_keeps_a_value_and_clear_needs_a_prefix_or_all() {
    let mut node = Node::start_chord(&[]);
    assert_eq!(node.ask("setdefault a/1 first")["value"], "first");
    assert_eq!(node.ask("setdefault a/1 second")["value"], "first");
    node.ask("update a/2 x b y");
    assert_eq!(node.ask("ls a/")["keys"], json!(["a/1", "a/2"]));
    for line in ["clear", "clear ''"] {
        assert_eq!(node.ask(line)["kind"], "usage");
    }
    assert_eq!(node.ask("clear a/"), json!({ "reply": "clear", "deleted": 2 }));
    assert_eq!(node.ask("clear --all")["deleted"], 1);
}

#[test]
fn a_value_with_an_expiry_disappears() {
    let mut node = Node::start_chord(&[]);
    assert_eq!(node.ask("set a b --expire=0s")["kind"], "usage");
    node.ask("set lasting x --expire=1day");
    assert_eq!(node.ask("set brief x --expire=1s")["replicas"], 1);
    node.ask_until("keys", |it| it["keys"] == json!(["lasting"]));
}

#[test]
fn all_keys_and_values_are_returned_in_the_order_of_the_keys() {
    let mut node = Node::start_chord(&[]);
    assert_eq!(node.ask("keys"), json!({ "reply": "keys", "keys": [] }));
    assert_eq!(node.ask("copy"), json!({ "reply": "copy", "copy": {} }));
    assert_eq!(
        node.ask("update b 1 a json:{} hex:ff00 json:2"),
        json!({ "reply": "update", "replicas": 1 })
    );
    assert_eq!(node.ask("keys")["keys"], json!(["a", "b", { "bin": "ff00" }]));
    assert_eq!(node.ask("values"), json!({ "reply": "values", "values": [{}, "1", 2] }));
    let items = json!([["a", {}], ["b", "1"], [{ "bin": "ff00" }, 2]]);
    assert_eq!(node.ask("items"), json!({ "reply": "items", "items": items }));
    let copy = json!({ "a": {}, "b": "1", "hex:ff00": 2 });
    assert_eq!(node.ask("copy"), json!({ "reply": "copy", "copy": copy }));
    assert_eq!(node.ask("len"), json!({ "reply": "len", "len": 3 }));
}

#[test]
fn a_delta_is_merged_into_the_value_which_is_returned_whole() {
    let mut nodes = Node::chord_ring(2);
    let first = nodes[0].ask("delta place '{\"x\":1,\"y\":[2]}'");
    let expected =
        json!({ "reply": "delta", "key": "place", "value": { "x": 1, "y": [2] }, "replicas": 2 });
    assert_eq!(first, expected);
    let second = nodes[1].ask("delta place 'json:{\"x\":null,\"z\":{\"bin\":\"00ff\"}}'");
    assert_eq!(second["value"], json!({ "x": null, "y": [2], "z": { "bin": "00ff" } }));
    assert_eq!(nodes[0].ask("get place")["value"], second["value"]);
}

#[test]
fn a_command_that_fails_says_why_and_the_node_goes_on() {
    let mut node = Node::start_chord(&[]);
    node.ask("set text 1");
    let mut refused = |line: &str, reason: &str| {
        let answer = node.ask(line);
        assert_eq!((answer.as_object().unwrap().len(), &answer["command"]), (3, &json!(line)));
        let error = answer["error"].as_str().unwrap();
        assert!(error.contains(reason), "{line}: {error}");
    };
    refused("set a", "set KEY VALUE");
    refused("set a b c", "set KEY VALUE");
    refused("set a json:null", "delete the key instead");
    refused("set a json:{b", "single ones");
    refused("get hex:0g", "byte 0");
    refused("del nothing", "no such key");
    refused("pop hex:ff", "no key hex:ff");
    refused("update a 1 b", "`b` has no value");
    refused("update a 1 b json:x", "holds no JSON");
    refused("delta text '{}'", "not a map");
    refused("delta text 7", "no JSON object");
    refused(&format!("get {}", "x".repeat(2_000)), "over the limit of 1024");
    refused("set_signed a 1 b", "network with a key");
    refused("set_signed a first b", "not a sequence number");
    refused("get_signed 0 a", "id of a node");
    refused("get_signed 2Mi2nSPn35 a", "full id of a node");
    refused("join now", "join");
    refused("renew text", "no command `renew`");
    assert_eq!(node.ask("keys")["keys"], json!(["text"]), "nothing of it was carried out");
    assert_eq!(node.ask("pop text")["value"], "1");
    assert!(node.ask("popitem")["error"].as_str().unwrap().contains("no key"));
    node.quit();
}

#[test]
fn a_read_that_fails_says_so_when_its_time_is_over_and_what_was_said_meanwhile_follows() {
    let mut node = Node::start_chord(&["--no-join", "--timeout", "300ms"]);
    node.say("get colour");
    node.say("set colour green");
    node.say("id");
    let mut answer = || node.wait("an answer", |line| line["event"].is_null());
    for command in ["get colour", "set colour green"] {
        let failed = answer();
        assert_eq!(failed["command"], command);
        assert!(failed["error"].as_str().unwrap().contains("no storing node"), "{failed}");
    }
    assert_eq!(answer()["reply"], "id");
}

#[test]
fn messages_go_between_nodes_of_a_dht_too() {
    let mut nodes = Node::chord_ring(2);
    let (first, rest) = nodes.split_at_mut(1);
    let (one, two) = (&mut first[0], &mut rest[0]);
    assert_eq!(two.ask("send hello")["reply"], "send");
    assert_eq!(one.event("message")["packets"], json!(["hello"]));
    assert_eq!(one.ask("reply 'hello yourself'")["reply"], "reply");
    assert_eq!(two.event("message")["packets"], json!(["hello yourself"]));
    assert_eq!(two.ask("peers")["peers"][0]["id"], one.id);
}

#[test]
fn a_node_of_another_network_means_status_8() {
    let one = Node::start_chord(&["--subnet", "library"]);
    let failed = output(&["chord", "--connect", &one.address]);
    assert_eq!(failed.status.code(), Some(8));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains("--subnet"), "{error}");
}

#[test]
fn cas_writes_only_if_the_key_has_the_expected_value() {
    let mut nodes = Node::chord_ring(2);
    let reply = nodes[0].ask("cas leader json:null ada");
    assert_eq!(reply, json!({ "reply": "cas", "key": "leader", "replicas": 2 }));
    for (old, new, status, value) in [
        ("--json-value null", "bob", 7, json!("ada")),
        ("ada", "bob", 0, json!("bob")),
        ("ada", "--json-value null", 7, json!("bob")),
        ("bob", "--json-value null", 0, Value::Null),
    ] {
        let line = format!("cas leader {old} {new}");
        let done = nodes[1].command(&Vec::from_iter(line.split(' '))).output().unwrap();
        assert_eq!(done.status.code(), Some(status), "{done:?}");
        assert_eq!(nodes[0].ask("get leader")["value"], value);
    }
}

#[test]
fn each_conditional_write_keeps_the_expiry_unless_it_names_one() {
    let mut nodes = Node::chord_ring(1);
    let node = &mut nodes[0];
    let created = ["cas", "leader", "--json-value", "null", "a", "--expire", "1h"];
    assert!(node.command(&created).output().unwrap().status.success());
    for (line, hours) in [
        ("cas leader a b", 1),
        ("set_if leader * c", 1),
        (r#"set_if leader 'json:"c"' d"#, 1),
        ("cas leader d e --expire=3h", 3),
        ("set_if leader * f --expire=2h", 2),
    ] {
        assert_eq!(node.ask(line)["key"], "leader", "{line}");
        let left = node.ask("ttl leader")["ttl_ms"].as_f64().expect(line);
        assert_eq!((left / 3_600_000.0).round() as u32, hours, "{line}");
    }
}

#[test]
fn an_update_with_a_key_or_a_value_over_the_limit_sets_nothing() {
    for layer in ["chord", "sync"] {
        let mut node = Node::start_as(layer, &["--memory"]);
        node.ask_until("update a old z old", |reply| reply["reply"] == "update");
        for (key, value) in [("k".repeat(70_000), "v".into()), ("k".into(), "v".repeat(1_100_000))]
        {
            let refused = node.ask(&format!("update a new {key} {value} z new"));
            assert_eq!(refused["kind"], "too_large", "{layer}: {refused}");
            assert!(!refused.to_string().contains("may be set"), "{layer}: {refused}");
            assert_eq!([&node.ask("get a")["value"], &node.ask("get z")["value"]], ["old", "old"]);
        }
    }
}

#[test]
fn only_the_author_changes_a_signed_record_and_only_with_a_higher_sequence_number() {
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("key").to_str().unwrap().to_owned();
    assert!(output(&["network", "new", &key]).status.success());
    let mut nodes = Node::chord_ring_with(2, &["--key", &key]);
    let author = nodes[0].id.clone();
    let get = format!("get_signed {author} version");
    let reply = |sequence: Option<u64>, value: Option<&str>| json!({ "reply": "get_signed", "key": "version", "sequence": sequence, "value": value });
    assert_eq!(nodes[1].ask(&get), reply(None, None));
    assert_eq!(nodes[0].ask("set_signed version 2 new")["replicas"], 2);
    let forged = nodes[1].ask(&format!("set rs2p:signed/{author}/version forged"));
    for rejected in [forged, nodes[0].ask("set_signed version 1 old")] {
        assert!(rejected["error"].as_str().unwrap().contains("signature"), "{rejected}");
    }
    assert_eq!(nodes[1].ask(&get), reply(Some(2), Some("new")));
}
