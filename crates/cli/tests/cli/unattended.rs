//! Services and scripts: what their logs hold, what their exit status shows, and commands that are cut off.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};

use rs2p_testkit::{Http, Process, feed, until};
use tempfile::TempDir;

use crate::node::{Node, reserved_address, rs2p};
use crate::url::tunnel::Tunnel;

#[test]
fn the_log_of_a_node_has_its_peers_and_no_values_at_any_level() {
    for (layer, write) in [
        ("sync", "set password hunter2"),
        ("chord", "set password hunter2"),
        ("mesh", "send hunter2"),
    ] {
        let mut writer = Node::start_as(layer, &["--memory"]);
        let home = TempDir::new().unwrap();
        let args = [layer, "-vvv", "--memory", "--connect", &writer.address];
        let service = Process::start(&mut rs2p(&home, &args));
        until("the peer in the log", || service.errors().contains(&format!("+ {:.10}", writer.id)));
        let received = || {
            let asked = if layer == "mesh" { ["status", "--json"] } else { ["get", "password"] };
            let text = String::from_utf8(rs2p(&home, &asked).output().unwrap().stdout).unwrap();
            text.contains("hunter2") || text.contains(r#""delivered":1"#)
        };
        assert_eq!(writer.ask(write)["error"], serde_json::Value::Null);
        until("the value", received);
        assert!(rs2p(&home, &["stop"]).status().unwrap().success());
        let (_, output, log) = service.end();
        assert!(output.is_empty() && log.contains("listens on"), "{output:?}\n{log}");
        assert!(!log.contains("hunter2"), "{layer}: {log}");
    }
}

#[test]
fn a_lost_write_is_logged_without_its_value() {
    let mut one = Node::start_sync(&["--memory", "-v"]);
    let mut two = Node::start_sync(&["--memory", "-v"]);
    one.ask("set password hunter1");
    two.ask("set password hunter2");
    one.ask(&format!("connect {}", two.address));
    let log = || one.process.errors() + &two.process.errors();
    until("the conflict", || log().contains("lost a conflict"));
    assert!(log().contains("password") && !log().contains("hunter"), "{}", log());
}

#[test]
fn a_script_gets_changes_only_after_watch() {
    let mut writer = Node::start_sync(&["--memory"]);
    let home = TempDir::new().unwrap();
    let args = ["sync", "-q", "--memory", "--connect", &writer.address];
    let mut script = Process::with_input(&mut rs2p(&home, &args));
    script.say("watch");
    script.say("id");
    script.line();
    writer.ask("set colour green");
    until("the change", || script.errors().contains(r#"colour = "green""#));

    let done = feed(&mut writer.command(&["attach"]), "del colour\nlen\n");
    let text = String::from_utf8(done.stdout).unwrap();
    assert!(done.status.success() && !text.contains("colour"), "{text}");
}

#[test]
fn the_status_of_a_script_does_not_depend_on_json() {
    let node = Node::start_sync(&["--name", "node", "--memory"]);
    let nodes = format!("{},{}", node.address, reserved_address());
    for command in [
        &["sync", "--memory"][..],
        &["sync", "--memory", "--fail-fast", "--connect", &nodes],
        &["attach", "-n", "node"],
    ] {
        for (script, expected) in
            [("get absent\nquit\n", 0), ("del absent\nid\nquit\n", 4), ("nonsense\nquit\n", 2)]
        {
            for json in [None, Some("--json")] {
                let done = feed(node.command(command).args(json), script);
                assert_eq!(done.status.code(), Some(expected), "{command:?} {json:?} {script}");
            }
        }
    }
}

#[test]
fn a_command_that_is_cut_off_is_not_run() {
    let mut node = Node::start_sync(&["--name", "node", "--memory", "--http", "127.0.0.1:0"]);
    node.ask("set limit old");

    let done = feed(&mut node.command(&["attach"]), "set whole 1\nset limit 25");
    let error = String::from_utf8(done.stderr).unwrap();
    assert!(!done.status.success() && error.contains("newline"), "{error}");
    assert_eq!(node.ask("get whole")["value"], "1");

    #[cfg(unix)]
    {
        let path = node.ready["socket"].as_str().unwrap();
        let mut socket = std::os::unix::net::UnixStream::connect(path).unwrap();
        socket.write_all(b"set limit 25").unwrap();
        socket.shutdown(std::net::Shutdown::Write).unwrap();
        let answer = BufReader::new(socket).lines().next().unwrap().unwrap();
        assert!(answer.contains("cut off"), "{answer}");
    }

    // The line was to go on in the next message.
    let mut tunnel = Tunnel::open(&Http::of(&node));
    tunnel.write_all(b"set limit 25").unwrap();
    tunnel.end_input();
    let answer = BufReader::new(tunnel).lines().next().unwrap().unwrap();
    assert!(answer.contains("cut off"), "{answer}");
    assert_eq!(node.ask("get limit")["value"], "old");

    let args = ["sync", "--memory", "--end-with-input"];
    let done = feed(&mut node.command(&args), "set a 1\nget a");
    assert_eq!((done.status.code(), &done.stdout[..]), (Some(2), &b""[..]));
}

#[test]
fn a_file_needs_no_last_newline_and_neither_does_quit() {
    let node = Node::start_sync(&["--memory"]);
    let path = node.directory().join("script");
    fs::write(&path, "set a 1\r\nset b 2").unwrap();
    let done = node.command(&["attach"]).stdin(fs::File::open(path).unwrap()).output().unwrap();
    assert!(done.status.success());
    let done = feed(&mut node.command(&["attach"]), "get b\nquit");
    assert!(done.status.success());
    assert_eq!(String::from_utf8(done.stdout).unwrap(), "\"2\"\n", "only the answer");
}

#[test]
fn no_switch_of_http_takes_an_empty_value() {
    let mut node = Node::start_sync(&["--memory", "--http", "127.0.0.1:0"]);
    node.ask("set job theirs");
    let http = Http::of(&node);
    for request in [
        "PUT /v1/kv/job?force=",
        "DELETE /v1/kv/job?force=",
        "DELETE /v1/kv?prefix=j&force=",
        "DELETE /v1/kv?all=",
        "PUT /v1/ttl/job?expire=1s&force=",
        "GET /v1/kv?values=",
        "GET /v1/kv/job?verbatim=",
        "GET /v1/watch?current=",
    ] {
        http.send(request, &[], b"").assert_error(400, "true or false");
    }
    assert_eq!(node.ask("get job")["value"], "theirs");
}

#[test]
fn no_switch_of_a_node_takes_an_empty_value() {
    let home = TempDir::new().unwrap();
    for (flag, variable, file, place) in [
        ("--memory=", "RS2P_CONNECT", "", "--memory"),
        ("-q", "RS2P_MEMORY", "", "RS2P_MEMORY"),
        ("-q", "RS2P_CONNECT", "memory = ''", "node.toml:1"),
        ("-q", "RS2P_CONNECT", "memory = []", "node.toml:1"),
    ] {
        fs::write(home.path().join("node.toml"), file).unwrap();
        let mut node = rs2p(&home, &["sync", "--config", "node.toml", flag]);
        let done = feed(node.env(variable, ""), "quit\n");
        let error = String::from_utf8(done.stderr).unwrap();
        assert!(done.status.code() == Some(2) && error.contains(place), "{place}: {error}");
    }
}
