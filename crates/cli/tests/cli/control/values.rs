//! On the command line, options choose a file, JSON or text. The content of a value never does.

use std::fs;

use rs2p_testkit::{Process, feed};
use serde_json::{Value, json};

use super::run;
use crate::node::Node;

/// Texts that the prompt, or an option, would read as something else.
const TEXTS: [&str; 9] =
    ["@notes", "@-", "@@", "-", "json:1", "json:", "--json", "--file", "--file=notes"];

fn ring() -> Node {
    let node = Node::chord_ring_with(1, &["--memory"]).remove(0);
    fs::write(node.directory().join("notes"), "secret").unwrap();
    node
}

fn succeeds(node: &Node, args: &[&str]) -> String {
    let (status, data, error) = run(node, args);
    assert_eq!(status, Some(0), "{args:?}: {error}");
    data
}

fn refusal(node: &Node, line: &str) -> String {
    let (status, _, error) = run(node, &Vec::from_iter(line.split(' ')));
    assert_eq!(status, Some(2), "{line}: {error}");
    error
}

fn value(node: &mut Node, key: &str) -> Value {
    node.ask(&format!("get {key}"))["value"].take()
}

#[test]
fn each_command_refuses_a_value_that_could_name_a_file_or_a_type() {
    let mut node = ring();
    for line in [
        "set k VALUE",
        "setdefault k VALUE",
        "update a 1 k VALUE",
        "cas k VALUE new",
        "cas k old VALUE",
        "keep k VALUE",
        "set_signed k 1 VALUE",
        "send VALUE",
        "whisper VALUE",
        "reply VALUE",
        "send_to node VALUE",
        "delta k VALUE",
        "patch k VALUE",
        "put VALUE",
        "set_record k VALUE",
    ] {
        for word in ["@notes", "json:{}", "-"] {
            let error = refusal(&node, &line.replace("VALUE", word));
            let (is_object, is_text) = (
                line.starts_with("delta") || line.starts_with("patch"),
                line.starts_with("put") || line.starts_with("set_record"),
            );
            assert!(error.contains("--file PATH"), "{line}: {error}");
            assert_eq!(error.contains("--text TEXT"), !is_object, "{line}: {error}");
            assert_eq!(error.contains("--json-value JSON"), !is_text, "{line}: {error}");
        }
    }
    assert_eq!(succeeds(&node, &["len"]), "0\n");
    succeeds(&node, &["set", "@key", "a@b json:1"]);
    assert_eq!(value(&mut node, "@key"), "a@b json:1");
}

#[test]
fn any_text_is_stored_as_it_is_and_cas_accepts_what_get_prints() {
    let mut node = ring();
    for text in TEXTS {
        succeeds(&node, &["set", "k", "--text", text]);
        assert_eq!(value(&mut node, "k"), text);
        let printed = succeeds(&node, &["get", "k"]);
        succeeds(&node, &["cas", "k", "--text", printed.trim_end(), "--text", text]);
        fs::write(node.directory().join("old"), succeeds(&node, &["get", "--raw", "k"])).unwrap();
        succeeds(&node, &["cas", "k", "--file", "old", "--json-value", "-1"]);
        assert_eq!(value(&mut node, "k"), -1);
    }
}

#[test]
fn an_option_stands_in_the_place_of_one_value() {
    let mut node = ring();
    let line = "update a --json-value [1] b 2 c --file notes d --text @notes e --json-value 5";
    succeeds(&node, &Vec::from_iter(line.split(' ')));
    let values = ["a", "b", "c", "d", "e"].map(|key| value(&mut node, key));
    assert_eq!(json!(values), json!([[1], "2", "secret", "@notes", 5]));

    for (line, remedy) in [
        ("set --text k v", "in the place of KEY"),
        ("update --file notes k", "in the place of KEY"),
        ("keep --text k v", "in the place of KEY"),
        ("set k --file notes 10m", "too many values"),
        ("set k v --text w", "too many values"),
        ("keep k v --text w", "too many values"),
        ("set k --file=notes", "two words"),
        ("keep k --json-value=1", "two words"),
        ("cas k --file - --file -", "only one value"),
        ("send hello --file notes", "before the text"),
        ("send hello -n office", "before the text"),
        ("send hello json:1", "--json-value"),
    ] {
        let error = refusal(&node, line);
        assert!(error.contains(remedy), "{line}: {error}");
    }
    assert_eq!(succeeds(&node, &["len"]), "5\n");

    let _keeper = Process::start(&mut node.command(&["keep", "kept", "--json-value", "[7]"]));
    node.ask_until("get kept", |reply| reply["value"] == json!([7]));
}

#[test]
fn a_delta_is_read_from_a_file_as_an_editor_saves_it() {
    let mut node = ring();
    fs::write(node.directory().join("delta"), "\u{feff}{\r\n  \"a\": 1\r\n}\r\n").unwrap();
    succeeds(&node, &["delta", "k", "--file", "delta"]);
    succeeds(&node, &["delta", "k", "--json-value", r#"{"b":2}"#]);
    assert_eq!(value(&mut node, "k"), json!({ "a": 1, "b": 2 }));
}

#[test]
fn a_message_has_the_types_that_its_options_give() {
    let (one, mut two) = Node::pair();
    succeeds(&one, &["send", "--text", "json:1", "--json-value", "2", "for", "@ada", "-"]);
    let expected = json!(["json:1", 2, "for", "@ada", "-"]);
    two.wait("the message", |line| line["packets"] == expected);
}

#[test]
fn a_kad_node_publishes_a_file_only_if_an_option_names_it() {
    let node = Node::start_as("kad", &[]);
    fs::write(node.directory().join("notes"), "secret").unwrap();
    for (option, word, stored) in
        [("--text", "@notes", "@notes"), ("--file", "notes", "secret"), ("--file", "-", "@input")]
    {
        let input = if word == "-" { stored } else { "" };
        let done = feed(&mut node.command(&["put", option, word, "--json"]), input);
        let reply: Value = serde_json::from_slice(&done.stdout).unwrap();
        assert_eq!(succeeds(&node, &["get", reply["key"].as_str().unwrap()]), stored);
    }
}
