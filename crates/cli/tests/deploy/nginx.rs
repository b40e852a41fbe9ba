//! The dashboard and `/v1` behind a real nginx.

use std::fs;
use std::io::BufRead as _;
use std::process::Command;

use rs2p_testkit::{Http, Node, Process, rs2p, run};
use tempfile::TempDir;

use crate::https::Https;
use crate::sandbox::{PROGRAM, ROOT, create_secrets, is_inside, until};

#[test]
#[ignore = "needs other programs: cargo xtask ci deploy runs it"]
fn keys_tags_watches_commands_and_the_dashboard_pass_the_proxy() {
    if !is_inside() {
        return;
    }
    let home = TempDir::new().unwrap();
    let mut node = Node::start(&mut rs2p(PROGRAM, &home, &["sync", "--http", "4480"]));
    let secrets = home.path().join("nginx/rs2p");
    fs::create_dir_all(&secrets).unwrap();
    create_secrets(&secrets);
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|it| format!("{it}_temp_path {it};"))
        .concat();
    let config = format!(
"daemon off; master_process off; user root; pid pid; error_log stderr; events {{}}
        http {{ access_log off; gzip on; gzip_types *; {paths} include {ROOT}/deploy/nginx/rs2p.conf; }}");
    fs::write(home.path().join("nginx/nginx.conf"), config).unwrap();
    let _nginx = Process::spawn(
        Command::new("nginx").args(["-c", "nginx/nginx.conf", "-p"]).arg(home.path()),
    );
    let token = Http::of(&node).token;
    let proxy = Https::new("127.0.0.1:443", "localhost", &secrets, &token);
    assert!(until("the page", || proxy.read("/rs2p/")).contains("dashboard/main.js"));
    let get = |path| {
        let headers = ["Origin: https://localhost:443", "Accept-Encoding: gzip"];
        proxy.send(&format!("GET /rs2p/{path}"), &headers, "").unwrap()
    };
    assert_eq!([get("dashboard/main.js").status, get("v1/status").status], [200; 2]);

    let watch = proxy.open("GET /rs2p/v1/watch?prefix=%2Fa&current", &[], "").unwrap();
    let written = proxy.send("PUT /rs2p/v1/kv/%2Fa//b", &[], &"x".repeat(100)).unwrap();
    assert!(watch.lines().take(60).any(|line| line.unwrap().contains("\"/a//b\"")));
    let tags = [get("v1/kv/%2Fa//b"), written].map(|it| {
        it.head.to_lowercase().lines().find(|it| it.starts_with("etag: \"")).unwrap().to_owned()
    });
    assert_eq!(tags[0], tags[1]);
    run(rs2p(PROGRAM, &home, &["-n", "https://localhost/rs2p", "set", "c", "1"])
        .env("RS2P_TOKEN", &token)
        .env("RS2P_CA", secrets.join("tls.crt")));
    assert_eq!(node.ask("get c")["value"], "1");
}
