//! `rs2p export`, `rs2p import` and `rs2p backup`, on nodes with a key and a store.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use rs2p_testkit::{DEADLINE, feed, until_within};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::{Node, reserved_address, rs2p};

/// A network key, and room for files.
struct Network {
    directory: TempDir,
    key: String,
}

impl Network {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        assert_eq!(pipe(rs2p(&directory, &["network", "new", "key"]), b"").0, 0);
        let key = directory.path().join("key").to_str().unwrap().to_owned();
        Self { directory, key }
    }

    fn start(&self, layer: &str, args: &[&str]) -> Node {
        Node::start_as(layer, &[&["--key", &self.key], args].concat())
    }
}

/// Runs a command with this input: its exit status, its output and its errors.
fn pipe(mut command: Command, input: &[u8]) -> (i32, String, String) {
    let done = feed(&mut command, input);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (done.status.code().unwrap(), text(done.stdout), text(done.stderr))
}

#[track_caller]
fn succeeds(node: &Node, args: &[&str], input: &str) -> String {
    let (status, output, error) = pipe(node.command(args), input.as_bytes());
    assert_eq!(status, 0, "{args:?}: {error}");
    output
}

#[track_caller]
fn fails(node: &Node, args: &[&str], input: &str, expected: i32, causes: &[&str]) {
    let (status, _, error) = pipe(node.command(args), input.as_bytes());
    assert_eq!(status, expected, "{args:?}: {error}");
    assert!(causes.iter().all(|cause| error.contains(cause)), "{causes:?}: {error}");
}

fn import(node: &Node, flags: &[&str], input: &str) -> [u64; 3] {
    let summary = succeeds(node, &[&["import", "-", "--json"], flags].concat(), input);
    let summary: Value = serde_json::from_str(&summary).unwrap();
    ["written", "unchanged", "expired"].map(|name| summary[name].as_u64().unwrap())
}

fn records(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().filter(|line| line.starts_with("{\"key\"")).collect();
    lines.sort_unstable();
    lines
}

fn numbered(count: usize, value: &str) -> String {
    (0..count)
        .map(|it| format!("{}\n", json!({ "key": format!("key/{it}"), "value": value })))
        .collect()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn all_types_go_from_a_dictionary_through_a_ring_and_back() {
    let types = r#"{"key":"","value":"007"}
{"key":"--force","value":"two\nlines"}
{"key":"hex:ff","value":{"bin":"00ff"}}
{"key":{"bin":"ff"},"value":{"$map":[["bin","00ff"]]}}
{"key":"integers","value":[18446744073709551615,-9223372036854775808,null,true]}
{"key":"floats","value":[94.52706955539223,1.0,-0.0,{"$f32":0.5},{"$f64":"7ff8000000000000"},{"$f32":"ff800000"}]}
{"key":"others","value":{"$map":[[1,{"ext":{"type":5,"data":"01"}}],[{"bin":"61"},{"a":{}}]]}}
"#;
    // Several pages and batches.
    let all = types.to_owned() + &numbered(40, &"x".repeat(20_000));
    let network = Network::new();
    let mut text = all.clone();
    for layer in ["sync", "chord", "sync"] {
        let node = network.start(layer, &[]);
        assert_eq!(import(&node, &[], &text), [47, 0, 0]);
        text = succeeds(&node, &["export"], "");
        assert!(records(&text) == records(&all), "{layer}: {:.2000}", records(&text).join("\n"));
        assert!(text.ends_with("{\"export\":\"end\",\"records\":47}\n"));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_ring_exports_the_keys_of_all_its_members() {
    let nodes = Node::chord_ring(3);
    let all = numbered(600, "x");
    assert_eq!(import(&nodes[0], &[], &all), [600, 0, 0]);
    assert_eq!(records(&succeeds(&nodes[1], &["export"], "")), records(&all));
}

#[test]
fn the_last_record_of_a_key_wins() {
    let text: String = (0..100).map(|it| format!("{{\"key\":\"a\",\"value\":{it}}}\n")).collect();
    for layer in ["sync", "chord"] {
        let mut node = Node::start_as(layer, &["--memory"]);
        assert_eq!(import(&node, &[], &text), [100, 0, 0]);
        assert_eq!(node.ask("get a")["value"], 99);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_terminal_shows_progress_and_a_summary() {
    let node = Node::start_sync(&[]);
    fs::write(node.directory().join("in"), numbered(3, "x")).unwrap();
    for (verb, file) in [("import", "in"), ("export", "out")] {
        let size = nix::pty::Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
        let pty = nix::pty::openpty(Some(&size), None).unwrap();
        let status = node.command(&[verb, file]).env("TERM", "xterm").stderr(pty.slave).status();
        assert!(status.unwrap().success());
        let (mut screen, mut shown) = (BufReader::new(fs::File::from(pty.master)), String::new());
        while !shown.contains(&format!("{verb}ed 3 keys")) {
            assert!(screen.read_line(&mut shown).unwrap() > 0, "{shown:?}");
        }
        assert!(shown.contains(&format!("{verb}ing")), "{shown:?}");
    }
}

#[test]
fn expiry_is_kept_and_never_dropped_silently() {
    let later = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + 86_400;
    let kept = json!({ "key": "session", "value": 1, "expires": later }).to_string();
    let text = format!("{{\"key\":\"old\",\"value\":1,\"expires\":1000}}\n{kept}\n");
    let network = Network::new();
    let sync = network.start("sync", &[]);
    assert_eq!(import(&sync, &[], &text), [1, 0, 1]);
    assert_eq!(import(&sync, &[], &text), [0, 1, 1]);
    assert_eq!(records(&succeeds(&sync, &["export"], "")), [&kept]);
    let chord = network.start("chord", &[]);
    assert_eq!(import(&chord, &[], &text), [1, 0, 1]);
    assert_eq!(records(&succeeds(&chord, &["export"], "")), [&kept]);
    for mut node in [sync, chord] {
        assert_eq!(import(&node, &["--drop-expiry"], &text), [1, 0, 1]);
        assert_eq!(records(&succeeds(&node, &["export"], "")), [r#"{"key":"session","value":1}"#]);
        assert_eq!(node.ask("len")["len"], 1);
    }
}

#[test]
fn a_signed_record_stays_valid_and_never_goes_back() {
    let network = Network::new();
    let mut author = network.start("chord", &[]);
    author.ask("set_signed name 1 first");
    let text = succeeds(&author, &["export"], "");
    let (mut other, read) = (network.start("chord", &[]), format!("get_signed {} name", author.id));
    fails(&other, &["import", "-"], &text.replace("[1,", "[2,"), 1, &["line 2", "signature"]);
    assert_eq!(import(&other, &[], &text), [1, 0, 0]);
    assert_eq!(other.ask(&read)["value"], "first");
    author.ask("set_signed name 2 second");
    assert_eq!(import(&author, &[], &text), [0, 1, 0]);
    assert_eq!(author.ask(&read)["value"], "second");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_import_respects_leases_and_limits_and_takes_no_long_leases() {
    let network = Network::new();
    let mut owner = network.start("sync", &[]);
    owner.ask("update key/0 x key/2 mine");
    let mut node = network.start("sync", &["--connect", &owner.address, "--max-value", "1K"]);
    let causes = ["line 3", "leased", "imported 0 keys"];
    fails(&node, &["import", "-"], &numbered(4, "x"), 7, &causes);
    assert_eq!(import(&node, &["--force"], &numbered(4, "x")), [3, 1, 0]);
    let mut lease = |key: &str| {
        node.ask("set own 1 10m");
        import(&node, &[], r#"{"key":"own","value":2}"#);
        let entry = node.ask(&format!("entry {key}"));
        entry["lease_end"].as_u64().unwrap() - entry["timestamp"].as_u64().unwrap()
    };
    assert_eq!(lease("key/3"), 2);
    assert!((300..=601).contains(&lease("own")));
    let large = json!({ "key": "large", "value": "x".repeat(2_000) }).to_string();
    fails(&node, &["import", "-"], &large, 1, &["line 1", "the limit is 1024"]);
}

#[test]
fn import_reads_saved_files_and_names_the_line_of_an_error() {
    let mut node = Network::new().start("sync", &[]);
    let file = node.directory().join("data.jsonl");
    let text = format!("{{\"export\":\"begin\",\"format\":1}}\n{}", numbered(2, "é"));
    fs::write(&file, &text).unwrap();
    fails(&node, &["import", "data.jsonl"], "", 1, &["data.jsonl: line 3", "truncated", "0 keys"]);
    fs::write(&file, numbered(2, "é") + "\n{\"key\":\"a\",}\n").unwrap();
    fails(&node, &["import", "data.jsonl"], "", 1, &["line 4", "column 12", "imported 0 keys"]);
    assert_eq!(node.ask("len")["len"], 0, "a file is checked before anything is written");
    fails(&node, &["import", "-"], &text, 1, &["truncated", "imported 0 keys"]);
    fails(&node, &["import", "-", "--force"], &text, 1, &["truncated", "imported 2 keys"]);
    fails(&node, &["import", "-"], "", 1, &["empty"]);
    fails(&node, &["import", "absent"], "", 1, &["absent"]);

    // A line was deleted in an editor, and PowerShell has written the file.
    let text = format!("\u{feff}{text}\n \n{{\"export\":\"end\",\"records\":3}}").replace('é', "ü");
    let utf16 =
        text.replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    fs::write(&file, utf16).unwrap();
    fails(&node, &["import", "data.jsonl"], "", 1, &["imported 0 keys", "its export had 3"]);
    fails(
        &node,
        &["import", "data.jsonl", "--force"],
        "",
        0,
        &["imported 2 keys", "its export had 3"],
    );
    assert_eq!(node.ask("copy")["copy"], json!({ "key/0": "ü", "key/1": "ü" }));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_lacks_records_fails_to_export_and_keeps_the_last_file() {
    let network = Network::new();
    let mut full = network.start("sync", &[]);
    full.ask(&format!("update small x large {}", "x".repeat(2_000)));
    let args = ["--connect", &full.address.clone(), "--max-value", "1K"];
    let mut node = network.start("sync", &args);
    let file = node.directory().join("data.jsonl");
    fs::write(&file, "the last export").unwrap();
    fails(&node, &["export", "data.jsonl"], "", 1, &["incomplete", "--max-value", "--force"]);
    assert_eq!(fs::read_to_string(&file).unwrap(), "the last export");
    let names = fs::read_dir(node.directory()).unwrap().map(|it| it.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().contains("export")).count(), 0);
    succeeds(&node, &["export", "data.jsonl", "--force"], "");
    assert_eq!(records(&fs::read_to_string(&file).unwrap()), [r#"{"key":"small","value":"x"}"#]);
    assert!(node.ask("copy")["incomplete"].is_string());

    let script = [&["sync", "-q", "--memory", "--key", &network.key][..], &args].concat();
    for command in ["copy", "items", "values"] {
        let input = format!("{command}\nquit\n");
        let (status, _, error) = pipe(rs2p(&network.directory, &script), input.as_bytes());
        assert!(status == 1 && error.contains("keys may be missing"), "{status}: {error}");
    }

    // Without the large value, the next comparison finds that nothing is missing.
    full.ask("del large");
    until_within(2 * DEADLINE, "an export", || !node.ask("export_page")["error"].is_string());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_has_not_reached_its_network_exports_and_imports_nothing() {
    let closed = reserved_address();
    // Each command waits for the network first.
    std::thread::scope(|scope| {
        for (layer, args, cause) in [
            ("sync", &["export"][..], "not received"),
            ("sync", &["import", "-"], "not received"),
            ("chord", &["export", "--force"], "no storing node"),
        ] {
            scope.spawn(move || {
                let mut options = vec!["--connect".to_owned(), closed.to_string()];
                options.extend((layer == "chord").then(|| "--timeout=1s".to_owned()));
                let node =
                    Node::start_as(layer, &Vec::from_iter(options.iter().map(String::as_str)));
                fails(&node, args, &numbered(1, "x"), 1, &[cause]);
            });
        }
    });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_export_fails_if_its_node_or_its_output_does() {
    let mut node = Network::new().start("sync", &[]);
    // More than a pipe and a page hold.
    import(&node, &[], &numbered(10, &"x".repeat(100_000)));
    let store = node.ask("status")["sync"]["store"].as_str().unwrap().to_owned();
    if cfg!(unix) {
        fails(&node, &["export", &store], "", 1, &["in use"]);
    }
    if cfg!(target_os = "linux") {
        for args in [&["export"][..], &["get", "key/0"]] {
            let done = node.command(args).stdout(fs::File::create("/dev/full").unwrap()).output();
            assert_eq!(done.unwrap().status.code(), Some(1), "{args:?}");
        }
    }
    let begin = || {
        let mut command = node.command(&["export"]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        (child, output)
    };
    let (mut unread, _) = begin();
    assert_eq!(unread.wait().unwrap().code(), Some(1));
    let (mut child, mut output) = begin();
    node.kill();
    let mut rest = String::new();
    output.read_to_string(&mut rest).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(3));
    assert!(!rest.contains("\"end\""));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_backup_of_a_running_node_restores_its_id_and_data() {
    let network = Network::new();
    for layer in ["sync", "chord"] {
        let mut node = network.start(layer, &[]);
        let all = numbered(20, "x");
        import(&node, &[], &all);
        let status = node.ask("status");
        assert!(status[layer]["store_bytes"].as_u64().unwrap() > 0);
        assert!(succeeds(&node, &["status"], "").contains("iB)\n"));
        // The path is relative to the caller, whose directory is not the node's.
        let mut backup = node.command(&["backup", layer]);
        backup.current_dir(&network.directory);
        assert_eq!(pipe(backup, b"").0, 0);
        let file = network.directory.path().join(layer).to_str().unwrap().to_owned();
        fails(&node, &["backup", &file], "", 1, &["exists already"]);
        node.ask("set later 1");
        let id = node.id.clone();
        node.kill();

        let restored = network.start(layer, &["--store", &file]);
        assert_eq!(restored.id, id);
        assert_eq!(records(&succeeds(&restored, &["export"], "")), records(&all));
        let mut node = network.start(layer, &["--memory"]);
        fails(&node, &["backup", "none"], "", 1, &["no store"]);
        assert_eq!(node.ask("status")[layer]["store_bytes"], Value::Null);
    }
    fails(&Node::start(&[]), &["export"], "", 2, &["needs a sync or chord node"]);
}

#[test]
fn a_script_ends_with_the_status_of_its_first_failed_command() {
    let directory = TempDir::new().unwrap();
    let status = |flag, script: &str| {
        pipe(rs2p(&directory, &["sync", "--memory", flag]), script.as_bytes()).0
    };
    assert_eq!(status("-q", "del a\nnonsense\nset a 1\nquit\n"), 4);
    assert_eq!(status("-q", "nonsense\nstop\n"), 2);
    assert_eq!(status("-q", "get absent\nquit\n"), 0);
    assert_eq!(status("--json", "del a\nquit\n"), 4);
}

#[test]
fn get_raw_adds_no_newline() {
    let node = Node::start_sync(&[]);
    for text in ["token", "token\n"] {
        succeeds(&node, &["set", "file", "--file", "-"], text);
        assert_eq!(succeeds(&node, &["get", "--raw", "file"], ""), text);
    }
}

#[test]
fn exports_of_etcd_and_consul_are_imported_whole_or_not_at_all() {
    let mut node = Node::start_sync(&["--memory"]);
    let etcd =
        r#"{"header":{"revision":2},"kvs":[{"key":"YQ==","value":"/wA=","lease":7}],"count":1}"#;
    let permanent = ["import", "-", "--drop-expiry"];
    fails(&node, &["import", "-"], etcd, 1, &["--drop-expiry"]);
    fails(&node, &permanent, &etcd.replace(":1}", ":2}"), 1, &["--limit"]);
    fails(&node, &permanent, &etcd[..etcd.len() - 1], 1, &["EOF"]);
    assert_eq!(node.ask("len")["len"], 0);
    succeeds(&node, &permanent, etcd);
    let consul = serde_json::json!([{ "key": "b/", "flags": 0, "value": "" }, { "key": "c", "flags": 0, "value": "MQo=" }]);
    succeeds(&node, &["import", "-"], &format!("{consul:#}"));
    assert_eq!(
        node.ask("copy")["copy"],
        serde_json::json!({ "a": { "bin": "ff00" }, "b/": "", "c": "1\n" })
    );
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn leased_keys_can_be_left_out_and_too_large_a_value_stops_an_import_before_it_writes() {
    let export = |triples: usize| {
        let kvs = json!([
            { "key": "YQ==", "value": "eA==" },
            { "key": "Yg==", "lease": 7 },
            { "key": "Yw==", "value": "eHh4".repeat(triples) },
        ]);
        json!({ "header": {}, "kvs": kvs, "count": 3 }).to_string()
    };
    for layer in ["sync", "chord"] {
        let mut node = Node::start_as(layer, &["--memory"]);
        let args = ["import", "-", "--skip-leased"];
        fails(&node, &args, &export(400_000), 1, &["key c:", "imported 0 keys"]);
        assert_eq!(node.ask("len")["len"], 0);
        fails(&node, &args, &export(1_000), 0, &["imported 2 keys, skipped 1 as leased"]);
        assert_eq!(succeeds(&node, &["ls"], ""), "a\nc\n");
    }
}

#[test]
fn a_forced_import_of_an_edited_export_reports_the_missing_records() {
    let node = Node::start_sync(&["--memory"]);
    let edited = numbered(1, "x") + r#"{"export":"end","records":2}"#;
    let args = ["import", "-", "--json", "--force"];
    fails(&node, &args, &edited, 0, &["warning", "its export had 2"]);
    assert!(succeeds(&node, &args, &edited).contains(r#""announced":2"#));
}

#[cfg(target_os = "linux")]
#[test]
fn json_at_a_terminal_has_the_same_values_and_no_control_characters() {
    let node = Node::start_sync(&["--memory"]);
    let value = "é\u{7f}\u{9b}\u{202e}";
    succeeds(&node, &["set", "a", value], "");
    let script = node.directory().join("script");
    fs::write(&script, "get a\nquit\n").unwrap();
    for args in [&["get", "a", "--json"][..], &["attach", "--json"], &["export"]] {
        let pty = nix::pty::openpty(None, None).unwrap();
        let input = fs::File::open(&script).unwrap();
        assert!(node.command(args).stdin(input).stdout(pty.slave).status().unwrap().success());
        let mut lines = BufReader::new(fs::File::from(pty.master)).lines().map(Result::unwrap);
        let line = lines.find(|it| it.contains('é')).unwrap();
        assert!(line.contains(r"é\u007f\u009b\u202e"), "{line:?}");
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["value"], value);
    }
}
