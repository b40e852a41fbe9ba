//! The fields of replies, errors and events, with their types.

use std::fs;

use serde_json::Value;

use super::{Listing, check};
use crate::node::Node;

#[test]
fn json_of_mesh_nodes_remains() {
    check_json("mesh", || {
        let (mut one, mut two) = pair("mesh");
        two.ask(&["send hello", "whisper hello", "request_peers"]);
        one.events(&["message"]);
        one.ask(&["reply hello", &format!("disconnect {}", two.node.id)]);
        one.events(&["disconnect"]);
        [one, two]
    });
}

#[test]
fn json_of_sync_nodes_remains() {
    check_json("sync", || {
        let (mut one, two) = pair("sync");
        one.ask(&["set a 1", "entry a", "renew a", "release a"]);
        one.ask(DICTIONARY);
        one.events(&["update", "delete"]);
        for verb in ["set b 1", "get b", "ls", "del b", "peers", "send hello", "status"] {
            one.run(&format!("{verb} --json"));
        }
        one.run("doctor --json");
        one.run("inspect protocol mesh Plaintext");
        one.run("inspect key hello");
        one.run(&format!("inspect frame {FRAME}"));
        [one, two]
    });
}

#[test]
fn json_of_chord_nodes_remains() {
    check_json("chord", || {
        let (mut one, mut two) = pair("chord");
        two.events(&["joined"]);
        one.node.await_replicas(2);
        one.ask(&["set a 1", "cas a 1 2", "cas a 1 3", "explain a", "ring", "status"]);
        one.ask(DICTIONARY);
        two.ask(&["join", "unjoin"]);
        [one, two]
    });
}

#[test]
fn json_of_kad_nodes_remains() {
    check_json("kad", || {
        let (mut one, mut two) = (Session::start("kad"), Session::start("kad"));
        two.ask(&[&format!("join {}", one.node.address), &format!("ping {}", one.node.address)]);
        two.ask(&["put hello", "table", "status", "id", "help", "nonsense"]);
        one.events(&["stored"]);
        one.ask(&["get", "find", "values"].map(|verb| format!("{verb} {HELLO}")));
        fs::write(two.node.directory().join("file"), "content").unwrap();
        let shared = two.ask(&["share file"]);
        two.events(&["sharing", "shared"]);
        one.ask(&[&format!("fetch '{}'", shared["magnet"].as_str().unwrap()), "values"]);
        two.ask(&["shared", "unshare file", &format!("withdraw {HELLO}"), "wait", "cancel"]);
        [one, two]
    });
}

fn check_json(layer: &str, run: impl Fn() -> [Session; 2]) {
    let observe = || run().into_iter().flat_map(|session| session.listing).collect();
    // A field that was null may have a value now.
    let has_value = |line: &str, observed: &Listing| {
        let field = line.strip_suffix("null");
        field.is_some_and(|field| observed.iter().any(|line| line.starts_with(field)))
    };
    check(&format!("json-{layer}"), observe, has_value);
}

/// Two connected nodes, after the commands that all nodes of a mesh have.
fn pair(layer: &str) -> (Session, Session) {
    let mut one = Session::start(layer);
    let node = Node::start_as(layer, &["--connect", &one.node.address]);
    let mut two = Session { node, listing: Listing::new() };
    one.events(&["connect"]);
    two.ask(&[&format!("connect {}", one.node.address)]);
    one.ask(&["id", "peers", "status", "help", "nonsense"]);
    (one, two)
}

/// A node, and the fields that it has printed, as `SOURCE: PATH TYPE`.
struct Session {
    node: Node,
    listing: Listing,
}

impl Session {
    fn start(layer: &str) -> Self {
        let node = Node::start_as(layer, &[]);
        let mut session = Self { node, listing: Listing::new() };
        let ready = session.node.ready.clone();
        session.note("event ready: ", &ready);
        session
    }

    /// Returns the last answer.
    fn ask(&mut self, commands: &[impl AsRef<str>]) -> Value {
        let mut answer = Value::Null;
        for command in commands.iter().map(AsRef::as_ref) {
            answer = self.node.ask(command);
            self.note(&format!("{}: ", command.split(' ').next().unwrap()), &answer);
        }
        answer
    }

    fn events(&mut self, names: &[&str]) {
        for name in names {
            let event = self.node.event(name);
            self.note(&format!("event {name}: "), &event);
        }
    }

    /// Runs the program beside the node.
    fn run(&mut self, line: &str) {
        let words: Vec<_> = line.split(' ').collect();
        let done = self.node.command(&words).output().unwrap();
        assert!(done.status.success() || words[0] == "doctor", "{done:?}");
        // Without JSON there are no fields.
        let answer = serde_json::from_slice(&done.stdout).unwrap_or_default();
        let name = words[..if words[0] == "inspect" { 2 } else { 1 }].join(" ");
        self.note(&format!("rs2p {name}: "), &answer);
    }

    fn note(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => "null".to_owned(),
            Value::Bool(_) => "boolean".to_owned(),
            Value::Number(number) if number.is_f64() => "number".to_owned(),
            Value::Number(_) => "integer".to_owned(),
            Value::String(_) if path.ends_with(": .reply") => value.to_string(),
            Value::String(_) => "string".to_owned(),
            Value::Array(items) => {
                items.iter().for_each(|item| self.note(&format!("{path}[]"), item));
                "array".to_owned()
            }
            Value::Object(fields) => {
                fields.iter().for_each(|(name, it)| self.note(&format!("{path}.{name}"), it));
                "object".to_owned()
            }
        };
        if !path.ends_with(' ') {
            self.listing.insert(format!("{path} {kind}"));
        }
    }
}

const DICTIONARY: &[&str] = &[
    "update b 2 c 3",
    r#"delta d '{"x":1}'"#,
    r#"set hex:ff 'json:{"bin":"00"}'"#,
    "get hex:ff",
    "get a",
    "ls",
    "keys",
    "values",
    "items",
    "copy",
    "len",
    "del d",
    "del hex:ff",
    "del absent",
    "pop b",
    "popitem",
];

/// The SHA-1 of `hello`.
const HELLO: &str = "aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d";

const FRAME: &str = "\
    0000002b7ec87d8ac4577e36a349f34e3328aee9a6dc559cbf09176640368a81e63749b69400c400ce59682f\
    02a178";
