//! Who may use the interface: tokens, hosts, origins and TLS.

use std::fs;
use std::io::{BufReader, Write as _};
use std::path::Path;
use std::sync::Arc;

use rs2p_testkit::{Http, Response};
use tempfile::TempDir;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{self, ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::client::{pem, refusals, start};
use crate::node::{Node, rs2p};

#[test]
fn a_node_keeps_a_private_token_in_its_folder_and_a_node_without_one_leaves_none() {
    let keeper = Node::start(&["--memory"]);
    let run = |option: &str| {
        let mut node = keeper.start_beside(&["sync", "--http", "0", option]);
        let (client, file) = (Http::of(&node), node.ready["http_token_file"].clone());
        assert_eq!(client.get("/v1/status").json()["http"], node.ask("status")["http"]);
        let file = Path::new(file.as_str().unwrap());
        #[cfg(unix)]
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&file.metadata().unwrap()) & 0o777, 0o600);
        node.quit();
        (client.token, file.exists())
    };
    let (first, temporary) = (run("--name=a"), run("--memory"));
    assert_eq!(run("--name=a"), (first.0.clone(), true));
    assert!(temporary.0 != first.0 && !temporary.1);
}

#[test]
fn only_the_whole_token_of_a_configuration_file_opens_v1() {
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("token"), "\u{feff}0123456789+/abc=\r\n").unwrap();
    let config = directory.path().join("node.toml");
    fs::write(&config, "http = 0\nhttp_token = 'token'\nhttp_host = ['one.test']").unwrap();
    let node = Node::start(&["--config", config.to_str().unwrap()]);
    let client = Http::of(&node);
    let send = |target: &str, token: &str| {
        let headers = [&format!("Authorization:{token}"), "Host: one.test"];
        client.send(&format!("GET {target}"), &headers, b"")
    };
    assert_eq!(send("/v1/status", "bearer 0123456789+/abc=").status, 200);
    for wrong in ["", "Bearer ", "Bearer 0123456789+/abc", "Bearer 0123456789+/abc==", "Basic eDp5"]
    {
        let refused = send("/v1/status", wrong);
        refused.assert_error(401, "rs2p status");
        assert!(refused.header("www-authenticate").starts_with("Bearer"));
    }
    assert_eq!(send("/v1/unknown", "").status, 401);
    assert_eq!(refusals(&client, "token"), 6);
}

#[test]
fn other_hosts_and_origins_are_refused_although_they_have_the_token() {
    let (_node, client) = start("mesh", &["--memory"]);
    for request in ["GET /v1/status", "GET /openapi.json"] {
        let send = |header: &str| client.send(request, &[header], b"");
        send("Host: other.test").assert_error(403, "--http-host");
        send("Origin: http://other.test").assert_error(403, "origins");
        assert_eq!(send("Host: localhost:1").status, 200);
        assert_eq!(send(&format!("Origin: http://{}", client.address)).status, 200);
    }
    assert_eq!((refusals(&client, "host"), refusals(&client, "origin")), (2, 2));
}

#[test]
fn with_a_certificate_the_port_serves_only_https() {
    let directory = TempDir::new().unwrap();
    let (certificate, [cert, key]) = certificate(&directory, "a");
    let (node, client) = start("mesh", &["--memory", &cert, &key]);
    assert!(node.ready["http"].as_str().unwrap().starts_with("https://"));
    assert_eq!(status_by_tls(&client, certificate).json()["id"], node.id);
    client.get("/v1/status").assert_error(403, "https://");
}

#[cfg(target_os = "linux")]
#[test]
fn off_loopback_v1_needs_tls_or_an_option_and_other_paths_do_not() {
    use rs2p_testkit::Namespace;
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let start = |args: &[&str]| {
        let node = Node::start(&[&["--memory", "--http", "10.9.0.1:0"], args].concat());
        (Http::of(&node), node)
    };
    let (client, _node) = start(&[]);
    client.get("/v1/status").assert_error(403, "--http-insecure");
    assert_eq!(client.send("GET /healthz", &["Host: any.test"], b"").status, 200);
    assert_eq!(refusals(&client, "tls"), 1);

    let (client, _node) = start(&["--http-insecure"]);
    assert_eq!(client.get("/v1/status").status, 200);
    assert_eq!(client.send("GET /v1/status", &["Host: any.test"], b"").status, 403);

    let directory = TempDir::new().unwrap();
    let (certificate, [cert, key]) = certificate(&directory, "a");
    let (client, _node) = start(&[&cert, &key]);
    assert_eq!(status_by_tls(&client, certificate).status, 200);
}

#[test]
fn wrong_options_end_the_program_before_the_node_starts() {
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("short"), "secret").unwrap();
    let (_, [cert, key]) = certificate(&directory, "a");
    let (_, [_, other_key]) = certificate(&directory, "b");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = format!("--http={}", taken.local_addr().unwrap());
    for (args, status, reason) in [
        (&["--http=0", "--http-token=short"][..], 2, "16 to 4096"),
        (&["--http=0", "--http-token=absent"], 2, "token file absent"),
        (&["--http=0", &cert], 2, "both"),
        (&["--http=0", "--http-cert=short", &key], 2, "certificate chain"),
        (&["--http=0", &cert, &other_key], 2, "key of the first certificate"),
        (&["--http=0", "--http-host=a.test:80"], 2, "without scheme and port"),
        (&[&taken], 1, "cannot serve HTTP"),
    ] {
        let done = rs2p(&directory, &[&["mesh", "--memory"], args].concat()).output().unwrap();
        let error = String::from_utf8(done.stderr).unwrap();
        assert_eq!(done.status.code(), Some(status), "{error}");
        assert!(error.contains(reason) && !error.contains("listens on"), "{error}");
    }
}

/// A certificate for `localhost`, and the options that name its files.
fn certificate(directory: &TempDir, name: &str) -> (CertificateDer<'static>, [String; 2]) {
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let write = |option: &str, label: &str, der: &[u8]| {
        let path = directory.path().join(format!("{name}.{option}"));
        fs::write(&path, pem(label, der)).unwrap();
        format!("--http-{option}={}", path.display())
    };
    let cert = write("cert", "CERTIFICATE", pair.cert.der());
    let key = write("key", "PRIVATE KEY", &pair.signing_key.serialize_der());
    (pair.cert.der().clone(), [cert, key])
}

fn status_by_tls(client: &Http, certificate: CertificateDer<'static>) -> Response {
    by_tls(client, certificate, "GET /v1/status", &[])
}

#[expect(deprecated, reason = "the program is built with ring")]
fn by_tls(
    client: &Http,
    certificate: CertificateDer<'static>,
    request: &str,
    headers: &[&str],
) -> Response {
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
    let tls = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(tls, client.connect());
    stream.write_all(&client.request(request, headers, b"")).unwrap();
    Response::read(&mut BufReader::new(stream)).unwrap()
}

#[test]
fn the_dashboard_gets_the_refusals_and_the_names_of_the_members() {
    let (_node, client) = start("sync", &["--name", "north"]);
    assert_eq!(client.send("GET /v1/kv", &["Origin: http://other.test"], b"").status, 403);
    assert_eq!(client.get("/v1/status").json()["http_refusals"]["origin"], 1);
    assert_eq!(client.get("/v1/members").json()["members"][0]["name"], "north");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_token_file_that_can_be_read_grants_no_more_than_it_lists() {
    const TOKEN: &str = "a-token-of-an-application";
    let (commented, rule) = (format!("#{TOKEN}"), "#".repeat(20));
    let texts =
        ["", &commented, &rule, &format!("{TOKEN} readonly"), "a text\nwith-a-long-word-in-it"];
    let nodes = texts.map(|text| {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, TOKEN).unwrap();
        let (node, client) = start("mesh", &["--http-token", file.path().to_str().unwrap()]);
        assert_eq!(client.get("/v1/status").status, 200);
        fs::write(&file, text).unwrap();
        (node, client, text, file)
    });
    for (mut node, client, text, _file) in nodes {
        node.ask_until("health", |it| it["warnings"].to_string().contains("admits no client"));
        for token in text.lines().chain([TOKEN]) {
            assert_eq!(client.clone().with_token(token).get("/v1/status").status, 401, "{text}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_secret_is_refused_in_each_other_role() {
    let (node, client) = start("mesh", &[]);
    let path = |name: &str| node.directory().join(name);
    assert!(node.command(&["network", "new", "key"]).output().unwrap().status.success());
    fs::write(path("token"), &client.token).unwrap();
    fs::rename(path("key.admin"), path("boss")).unwrap();
    // The files of 0.1.1.
    let admin = fs::read_to_string(path("boss")).unwrap();
    fs::write(path("key.admin"), admin.rsplit(' ').next().unwrap()).unwrap();
    fs::write(path("http-token"), "1f".repeat(32)).unwrap();
    for (file, own, cause) in [
        ("key", "--key", "contains a network key"),
        ("boss", "", "administrator"),
        ("key.admin", "", "administrator"),
        ("token", "--http-token", "contains an HTTP token"),
        ("http-token", "--http-token", "contains an HTTP token"),
    ] {
        for role in ["--key", "--http-token", "--http-key=x --http-cert"] {
            if role != own {
                let line = format!("mesh --memory --end-with-input --http=0 {role} {file}");
                let done =
                    rs2p_testkit::feed(&mut node.command(&Vec::from_iter(line.split(' '))), "");
                let error = String::from_utf8(done.stderr).unwrap();
                assert!(done.status.code() == Some(2) && error.contains(cause), "{line}: {error}");
            }
        }
    }
    assert!(
        node.command(&["network", "revoke", "key", &node.id]).output().unwrap().status.success()
    );
    let error =
        String::from_utf8(node.command(&["salvage", "key"]).output().unwrap().stderr).unwrap();
    assert!(error.contains("not an rs2p store") && !error.contains("away"), "{error}");
}

#[test]
fn a_certificate_from_windows_serves_its_names_and_gives_way_to_no_invalid_one() {
    let directory = TempDir::new().unwrap();
    let [cert, key] = ["cert", "key"].map(|it| directory.path().join(it).display().to_string());
    let pair = rcgen::KeyPair::generate().unwrap();
    let text = format!("\u{feff}{}", pem("PRIVATE KEY", &pair.serialize_der()));
    fs::write(&key, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    let issue = |age: u64| {
        let days = |count: u64| std::time::Duration::from_secs(count * 86_400);
        let mut params =
            rcgen::CertificateParams::new(["localhost".into(), "own.test".into()]).unwrap();
        #[expect(clippy::disallowed_methods, reason = "the node judges by the real time")]
        let now = std::time::SystemTime::now();
        params.not_before = (now - days(age)).into();
        params.not_after = params.not_before + days(6);
        let issued = params.self_signed(&pair).unwrap();
        fs::write(&cert, format!("\u{feff}{}", pem("CERTIFICATE", issued.der()))).unwrap();
        issued.der().clone()
    };
    let valid = issue(1);
    let (mut node, client) = start("mesh", &["--http-cert", &cert, "--http-key", &key]);
    issue(7);
    node.ask_until("health", |it| it["warnings"].to_string().contains("has expired"));
    assert!(!node.ask("health")["warnings"].to_string().contains("replace its files"));
    let get = |request, host| by_tls(&client, valid.clone(), request, &[host]);
    assert_eq!(get("GET /v1/status", "Host: Own.test:4480").status, 200);
    get("GET /v1/status", "Host: other.test").assert_error(403, "--http-host");
    let metrics = String::from_utf8(get("GET /metrics", "Host: own.test").body).unwrap();
    assert!(metrics.contains("\nrs2p_http_certificate_lifetime_seconds 518400"), "{metrics}");
}
