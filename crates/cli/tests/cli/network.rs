//! Encrypted networks.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use super::node::{Node, output};

#[test]
fn only_nodes_with_the_key_of_a_network_connect() {
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (key, other) = (path("a key"), path("other"));
    for file in [&key, &other] {
        let created = output(&["network", "new", file]);
        assert!(created.status.success(), "{created:?}");
        assert!(String::from_utf8(created.stdout).unwrap().contains("rs2p sync --key"));
    }

    let mut one = Node::start_sync(&["--key", &key]);
    let mut two = Node::start_sync(&["--key", &key, "--connect", &one.address]);
    assert_eq!(two.ask("set colour green")["reply"], "set");
    one.wait("the update", |line| line["key"] == "colour");
    assert_eq!(one.ask("status")["encryption"], "noise");

    for (options, reason) in
        [(vec![], "closed"), (vec!["--key", &*other], "has another network key, or none")]
    {
        let command = ["sync", "--fail-fast", "--connect", &one.address];
        let refused = output(&[&command[..], &options].concat());
        let error = String::from_utf8(refused.stderr).unwrap();
        assert_eq!(refused.status.code(), Some(3), "{error}");
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(one.ask("peers")["peers"].as_array().unwrap().len(), 1);

    one.say("quit");
    let (_, log) = one.end();
    assert!(log.contains("rejected a connection"), "{log}");

    let mut plain = Node::start(&[]);
    assert_eq!(plain.ask("status")["encryption"], json!("plaintext"));
}

#[test]
fn a_new_network_trusts_its_members_and_refuses_one_that_signs() {
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (trusting, signing) = (path("trusting"), path("signing"));
    assert!(output(&["network", "new", &trusting]).status.success());
    assert!(output(&["network", "new", "--signed", &signing]).status.success());
    assert!(fs::read_to_string(&signing).unwrap().contains("\nformat 2\nmembers sign\n"));
    assert_eq!(Node::start_sync(&["--key", &signing]).ask("status")["signed"], true);

    let text = fs::read_to_string(&trusting).unwrap();
    fs::write(&signing, text.replace("members trusted", "members sign")).unwrap();
    for (here, there, reason) in [
        (&trusting, &signing, "`members sign` there"),
        (&signing, &trusting, "`members sign` here"),
    ] {
        let mut node = Node::start_sync(&["--key", there]);
        assert_eq!(node.ask("status")["signed"], *there == signing);
        let refused = output(&["sync", "--fail-fast", "--key", here, "--connect", &node.address]);
        let error = String::from_utf8(refused.stderr).unwrap();
        assert!(refused.status.code() == Some(8) && error.contains(reason), "{error}");
        let report = String::from_utf8(output(&["doctor", &node.address, "--key", here]).stdout);
        assert!(report.as_ref().unwrap().contains(reason), "{report:?}");
        node.say("quit");
        let (_, log) = node.end();
        assert!(log.contains("differ in their kind"), "{log}");
    }
}

#[test]
fn a_seed_with_the_key_of_a_network_introduces_its_nodes() {
    let directory = TempDir::new().unwrap();
    let key = directory.path().join("key").to_str().unwrap().to_owned();
    assert!(output(&["network", "new", &key]).status.success());
    let seed = Node::start_as("seed", &["--key", &key]);
    let start = || Node::start_sync(&["--key", &key, "--bootstrap", &seed.address]);
    let (mut one, mut two) = (start(), start());
    assert_eq!(one.ask("set colour green")["reply"], "set");
    two.wait("the update", |line| line["key"] == "colour");
}

#[test]
fn another_transport_is_named_by_both_sides() {
    let mut listens = Node::start_sync(&[]);
    let refused =
        output(&["sync", "--fail-fast", "--transport", "tls", "--connect", &listens.address]);
    let error = String::from_utf8(refused.stderr).unwrap();
    assert!(error.contains("does not speak TLS"), "{error}");
    listens.say("quit");
    let (_, log) = listens.end();
    assert!(log.contains("it speaks TLS"), "{log}");
}

#[test]
fn the_doctor_reaches_a_node_with_a_key_only_with_that_key() {
    let directory = TempDir::new().unwrap();
    let key = directory.path().join("key").to_str().unwrap().to_owned();
    assert!(output(&["network", "new", &key]).status.success());
    let node = Node::start_sync(&["--key", &key]);
    let examined = output(&["doctor", &node.address, "--key", &key]);
    let report = String::from_utf8(examined.stdout).unwrap();
    assert!(examined.status.success() && report.contains("in the default network"), "{report}");
    let examined = output(&["doctor", &node.address]);
    let report = String::from_utf8(examined.stdout).unwrap();
    assert!(!examined.status.success() && report.contains("add --key FILE"), "{report}");
}

#[test]
fn a_key_is_private_and_never_overwritten() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("key");
    let name = file.to_str().unwrap();
    assert!(output(&["network", "new", name]).status.success());
    let text = fs::read_to_string(&file).unwrap();
    let again = output(&["network", "new", name]);
    assert_eq!(again.status.code(), Some(1));
    assert!(String::from_utf8(again.stderr).unwrap().contains("exists already"));
    assert_eq!(fs::read_to_string(&file).unwrap(), text);
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt as _;
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn a_file_without_a_key_is_refused_with_the_reason() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("key");
    let name = file.to_str().unwrap();
    for (text, reason) in [
        (None, "No such file"),
        (Some(""), "it contains no network key"),
        (Some("# a comment\nsecret\n"), "line 2 is no network key"),
    ] {
        if let Some(text) = text {
            fs::write(&file, text).unwrap();
        }
        let refused = output(&["mesh", "--key", name]);
        let error = String::from_utf8(refused.stderr).unwrap();
        assert_eq!(refused.status.code(), Some(2), "{error}");
        assert!(error.contains(reason) && error.contains(name), "{error}");
        assert!(!error.contains("secret") && !error.contains("network new"), "{error}");
    }
}

#[test]
fn a_revoked_node_is_excluded_by_all_once_one_node_has_the_list() {
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (key, new) = (path("key"), path("new key"));
    assert!(output(&["network", "new", &key]).status.success());
    let mut one = Node::start_sync(&["--key", &key]);
    let mut stolen = Node::start_sync(&["--key", &key, "--connect", &one.address]);
    one.event("connect");
    assert_eq!(stolen.event("connect")["peer"], one.id);

    fs::copy(&key, &new).unwrap();
    let refused = output(&["network", "revoke", &new, &stolen.id]);
    assert!(String::from_utf8(refused.stderr).unwrap().contains("new key.admin"));
    fs::copy(path("key.admin"), path("new key.admin")).unwrap();
    let revoked = output(&["network", "revoke", &new, &stolen.id]);
    assert!(revoked.status.success(), "{revoked:?}");

    let _informed = Node::start_sync(&["--key", &new, "--connect", &one.address]);
    assert_eq!(one.event("disconnect")["peer"], stolen.id);
    assert_eq!(stolen.event("disconnect")["peer"], one.id);
}

#[test]
fn a_node_accepts_websockets_of_its_network_beside_others() {
    let directory = TempDir::new().unwrap();
    let key = directory.path().join("key").to_str().unwrap().to_owned();
    assert!(output(&["network", "new", &key]).status.success());
    let mut node = Node::start_sync(&["--key", &key, "--websocket", "127.0.0.1:0"]);
    let mut over_tcp = Node::start_sync(&["--key", &key, "--connect", &node.address]);
    let websocket = node.ask("status")["websocket"].as_str().unwrap().to_owned();
    let options = ["--key", &key, "--transport", "ws", "--connect", &websocket];
    let mut over_websocket = Node::start_sync(&options);
    over_websocket.event("connect");
    assert_eq!(over_websocket.ask("set colour green")["reply"], "set");
    over_tcp.wait("the update", |line| line["key"] == "colour");
}

/// The status with which a node answers a web page.
fn status_for_page(address: &str, origin: &str) -> String {
    let mut page = TcpStream::connect(address).unwrap();
    page.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {address}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
         Origin: {origin}\r\n\r\n"
    );
    page.write_all(request.as_bytes()).unwrap();
    let mut line = [0; 12];
    page.read_exact(&mut line).unwrap();
    String::from_utf8_lossy(&line[9..]).into_owned()
}

#[test]
fn only_local_and_allowed_web_pages_connect() {
    let allow = ["--allow-origin", "https://a.example", "--allow-origin", "https://b.example/"];
    for (listen, field) in
        [(["--websocket", "127.0.0.1:0"], "websocket"), (["--transport", "ws"], "listen")]
    {
        let mut node = Node::start_sync(&[&listen[..], &allow].concat());
        let address = node.ask("status")[field].as_str().unwrap().to_owned();
        for own in ["http://localhost:3000", "https://a.example", "https://b.example"] {
            assert_eq!(status_for_page(&address, own), "101", "{own}");
        }
        assert_eq!(status_for_page(&address, "https://other.example"), "403");
        assert_eq!(node.event("network")["fault"], "foreign_origin");
        let problems = node.ask("status")["problems"].to_string();
        assert!(problems.contains("https://other.example"), "{problems}");
        assert!(problems.contains("--allow-origin"), "{problems}");
    }
    let wrong = output(&["sync", "--allow-origin", "a.example"]);
    assert_eq!(wrong.status.code(), Some(2));
    assert!(String::from_utf8(wrong.stderr).unwrap().contains("begins with its scheme"));
}

/// glibc resolves this name without a lookup.
#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn a_node_warns_if_the_name_that_it_listens_on_is_only_local() {
    for layer in ["mesh", "kad"] {
        let mut node = Node::start_as(layer, &["--listen", "0x7f000101:0"]);
        node.ask("quit");
        let (_, log) = node.end();
        assert!(log.contains("means 127.0.1.1:0 here, which other machines cannot reach"), "{log}");
        Node::start_as(layer, &["--listen", "localhost:0"]).quit();
    }
}
