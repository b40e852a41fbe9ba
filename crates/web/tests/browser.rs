//! A page in Chromium shares a dictionary with a node.

#![expect(clippy::expect_used, clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::process::{Command, Stdio};
use std::time::Duration;

use rs2p_base::NetworkKey;
use rs2p_sync::SyncSocket;
use rs2p_wire::Value;
use tokio::net::TcpListener;
use tokio::time::timeout;

#[path = "../examples/todo_page.rs"]
#[expect(dead_code, reason = "the example has a `main` function")]
mod example;

const SOON: Duration = Duration::from_secs(60);

/// A browser that has opened a page. Dropping it ends it.
struct Browser(
    std::process::Child,
    #[expect(dead_code, reason = "deleted at the end")] tempfile::TempDir,
);

impl Browser {
    fn open(url: &str) -> Self {
        let profile = tempfile::tempdir().unwrap();
        let mut command = Command::new("chromium");
        command.args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"]);
        command.args(["--disable-background-networking", "--disable-component-update"]);
        command.arg("--disable-sync");
        // It refuses to run as root with its sandbox.
        #[cfg(unix)]
        if nix::unistd::geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        command.arg(format!("--user-data-dir={}", profile.path().display())).arg(url);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Self(child.expect("Chromium is installed"), profile)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo xtask web --test runs it"]
async fn a_page_and_a_node_share_a_dictionary() {
    let key: NetworkKey = "1".repeat(64).parse().unwrap();
    let node = SyncSocket::builder().subnet("test").key(key).start().await.unwrap();
    // The dictionary orders maps by their keys.
    let value: Value = vec![
        (Value::from("nothing"), Value::Nil),
        ("numbers".into(), Value::Array(vec![1.into(), (-2.5).into(), (1_u64 << 40).into()])),
        ("text".into(), "grün".into()),
        ("yes".into(), true.into()),
    ]
    .into();
    node.set("from the node", value.clone()).await.unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let page = include_str!("browser.html");
    let served = node.clone();
    tokio::spawn(async move { example::serve(listener, served, page).await.unwrap() });
    let _browser = Browser::open(&url);

    let report = node.wait_for(|sync| sync.get("report"));
    let report = timeout(SOON, report).await.unwrap().unwrap();
    assert_eq!(node.get("from the page").unwrap().unwrap(), value);
    assert_eq!(node.get("bytes").unwrap().unwrap(), Value::Binary(vec![0, 255]));
    assert!(!node.contains("deleted").unwrap());
    let field = |name: &str| {
        let fields = report.as_map().unwrap();
        fields.iter().find(|(key, _)| key.as_str() == Some(name)).unwrap().1.clone()
    };
    assert!(field("refused").as_str().unwrap().contains("lease"), "{report}");
    let keys = ["bytes", "from the node", "from the page"].map(Value::from);
    assert_eq!((field("keys"), field("connected")), (Value::Array(keys.into()), true.into()));
}
