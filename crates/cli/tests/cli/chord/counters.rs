//! `incr` and `cas` take what a user has typed, and what `get` has printed.

use serde_json::json;

use crate::node::Node;

#[test]
fn a_counter_can_be_set_and_keeps_its_expiry() {
    let mut node = Node::chord_ring_with(1, &["--memory"]).remove(0);
    node.ask("set n 5 --expire=1h");
    assert_eq!(node.ask("incr n")["value"], 6);
    assert!(node.ask("ttl n")["ttl_ms"].is_u64());
    assert_eq!(node.ask("cas n 6 0")["reply"], "cas");
    assert_eq!(node.ask("incr n -2")["value"], -2);
    assert!(node.ask("ttl n")["ttl_ms"].is_u64());
}

#[test]
fn cas_accepts_what_get_prints_and_compares_json_with_its_type() {
    let mut node = Node::chord_ring_with(1, &["--memory"]).remove(0);
    let run = |node: &Node, args: &[&str]| node.command(args).output().unwrap();
    let file = node.directory().join("old");
    for value in ["-7", "1.0", "true", r#"{"b":[1,null],"a":"x"}"#, r#""a\n""#, r#"{"bin":"6869"}"#]
    {
        let set = json!(["set", "k", format!("json:{value}")]).to_string();
        node.ask(&set);
        let printed = String::from_utf8(run(&node, &["get", "k"]).stdout).unwrap();
        assert_eq!(node.ask("cas k 1 new")["kind"], "conflict", "{value}");
        let swap = json!(["cas", "k", printed.trim_end(), "new"]).to_string();
        assert_eq!(node.ask(&swap)["reply"], "cas", "{value}");
        assert_eq!(node.ask(&swap)["kind"], "conflict", "{value}");
        node.ask(&set);
        std::fs::write(&file, printed).unwrap();
        let done = run(&node, &["cas", "k", "--file", file.to_str().unwrap(), "new"]);
        assert!(done.status.success(), "{value}: {done:?}");
    }
    node.ask("set k json:1");
    assert_eq!(node.ask(r#"cas k 'json:"1"' new"#)["kind"], "conflict");
    node.ask("set k 1");
    assert_eq!(node.ask("cas k json:1 new")["kind"], "conflict");
    assert_eq!(node.ask("cas absent null new")["kind"], "conflict");
}
