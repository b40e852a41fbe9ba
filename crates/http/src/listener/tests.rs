//! A server and its client in the test's own process.

use clap::{Args as _, FromArgMatches as _};
use rs2p_control::connection::{Connection, Protocol};
use rs2p_control::error::ErrorKind;
use rs2p_host::config::options::SyncOptions;
use rs2p_host::config::url::Access;
use rs2p_host::start::{self, layers};

use super::*;

#[tokio::test]
async fn a_client_by_url_has_the_rights_of_its_token_until_the_server_stops() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let [writer, reader, stranger] = ["a", "b", "c"].map(|digit| digit.repeat(32));
    let command =
        SyncOptions::augment_args(clap::Command::new("node")).mut_args(|arg| arg.env(None));
    let matches = command.get_matches_from([
        "node",
        "--memory",
        "--subnet=test",
        "--listen",
        "127.0.0.1:0",
        "--http",
        "127.0.0.1:0",
    ]);
    let mut options = SyncOptions::from_arg_matches(&matches).unwrap();
    options.mesh.node.http.http_token =
        Some(file("tokens", &format!("{writer}\n{reader} read-only\n")));

    let home = Home::nowhere("test".to_owned());
    let listener = Listener::bind(&options.mesh.node.http, &home).await.unwrap().unwrap();
    let (plan, url) = (layers::sync(&options).unwrap(), listener.access().url);
    let layer = (plan.start)(None).await.unwrap();
    let server = listener.serve(start::host(&plan.settings, layer, &home, None), &[]);

    let ask = async |token: &str, words: &[&str]| {
        let dialer = crate::dialer(Access {
            token_file: Some(file("own", token)),
            ca: None,
            allow_http: false,
        });
        let mut node =
            Connection::open_url(&url, &dialer, Duration::from_secs(30), Protocol::Records).await?;
        node.ask(words, |_| {}).await?.check().cloned()
    };
    ask(&writer, &["set", "colour", "green"]).await.unwrap();
    assert!(ask(&reader, &["set", "colour", "red"]).await.is_err());
    assert_eq!(ask(&reader, &["get", "colour"]).await.unwrap().get("value").unwrap(), "green");
    assert_eq!(ask(&stranger, &["get", "colour"]).await.unwrap_err().kind, ErrorKind::Usage);
    server.stop().await;
    assert_eq!(ask(&writer, &["len"]).await.unwrap_err().kind, ErrorKind::Unreachable);
}
