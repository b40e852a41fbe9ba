//! A client and a node on sockets share a dictionary.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::{Duration, SystemTime};

use rs2p_base::{Endpoint, Identity, NetworkKey, Time};
use rs2p_mesh::{MeshInit, NodeEvent};
use rs2p_net::{Connection, Memory, Transport as _};
use rs2p_sync::{Replica, SyncConfig, SyncEvent, SyncSocket};
use rs2p_web::{Action, Client};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};

/// A client whose stream is one of `network`.
struct Page {
    client: Client<Replica>,
    network: Memory,
    server: Endpoint,
    stream: Option<Connection>,
    updates: Vec<(String, Option<String>)>,
}

impl Page {
    fn new(network: Memory, server: Endpoint, key: Option<NetworkKey>) -> Self {
        let mut init = MeshInit::new("", server.clone(), 1);
        let encryption = if key.is_some() { "noise" } else { "Plaintext" };
        init.network = Replica::network("sync", encryption, true);
        let (sync, identity) = (Replica::new(SyncConfig::default()), Identity::generate().unwrap());
        let client = Client::new(init, sync, server.clone(), identity, key);
        Self { client, network, server, stream: None, updates: Vec::new() }
    }

    /// Runs until `is_done`.
    async fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let end = Instant::now() + Duration::from_secs(20);
        while !is_done(self) {
            assert!(Instant::now() < end, "too late, {} updates", self.updates.len());
            while let Some(action) = self.client.poll(now()) {
                self.act(action).await;
            }
            let mut chunk = [0; 1_000];
            let read = async {
                match &mut self.stream {
                    Some(stream) => stream.reader.read(&mut chunk).await.unwrap_or(0),
                    None => std::future::pending().await,
                }
            };
            match timeout(Duration::from_millis(20), read).await {
                Ok(0) => {
                    self.stream = None;
                    self.client.closed(now(), "the end");
                }
                Ok(length) => self.client.received(now(), &chunk[..length]),
                Err(_) => self.client.handle_timeout(now()),
            }
        }
    }

    async fn act(&mut self, action: Action<SyncEvent>) {
        match action {
            Action::Open => match self.network.dial(&self.server, Instant::now()).await {
                Ok(stream) => {
                    self.stream = Some(stream);
                    self.client.opened(now());
                }
                Err(error) => self.client.closed(now(), &error.to_string()),
            },
            Action::Send(bytes) => {
                // The node may have closed the stream since the last read, which then says so.
                if let Some(stream) = &mut self.stream {
                    let _ = stream.writer.write_all(&bytes).await;
                }
            }
            Action::Close => self.stream = None,
            Action::Event(NodeEvent::Protocol(SyncEvent::Update { key, value, .. })) => {
                let key = String::from_utf8(key.to_vec()).unwrap();
                self.updates.push((key, value.as_str().map(ToOwned::to_owned)));
            }
            Action::Event(_) => {}
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
fn now() -> Time {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    Time::from_millis(since.unwrap().as_millis().try_into().unwrap())
}

async fn shares_a_dictionary(key: Option<NetworkKey>) {
    let network = Memory::new();
    let start = || {
        let builder = SyncSocket::builder().transport(network.clone());
        let builder = builder.listen("127.0.0.1:80".parse::<Endpoint>().unwrap());
        match &key {
            Some(key) => builder.key(key.clone()),
            None => builder,
        }
    };
    let node = start().start().await.unwrap();
    let large = "large ".repeat(30_000);
    node.set("from the node", &*large).await.unwrap();

    let server = Endpoint::from(node.address().unwrap());
    let mut page = Page::new(network.clone(), server, key.clone());
    page.run_until(|page| !page.updates.is_empty()).await;
    assert!(page.updates == [("from the node".to_owned(), Some(large.clone()))]);

    page.client.with(now(), |sync, cx| sync.set(cx, "from the page", &*large)).unwrap();
    page.run_until(|_| node.contains("from the page").unwrap()).await;

    // What is written while the node is away arrives once it is back.
    node.close().await.unwrap();
    page.run_until(|page| !page.client.is_connected()).await;
    page.client.with(now(), |sync, cx| sync.set(cx, "meanwhile", "offline")).unwrap();
    let node = start().start().await.unwrap();
    page.run_until(|_| node.contains("meanwhile") == Ok(true)).await;
}

#[tokio::test]
async fn a_page_and_a_node_share_a_dictionary() {
    shares_a_dictionary(None).await;
}

#[tokio::test]
async fn a_page_with_the_network_key_is_a_member_of_the_network() {
    let key: NetworkKey = "1".repeat(64).parse().unwrap();
    for key in [key.clone(), key.clone().with_signatures(true), key.with_signatures(false)] {
        shares_a_dictionary(Some(key)).await;
    }
}

#[tokio::test]
async fn a_page_with_another_key_stays_outside() {
    let network = Memory::new();
    let key = |digit: &str| digit.repeat(64).parse::<NetworkKey>().unwrap();
    let node = SyncSocket::builder().transport(network.clone()).key(key("1"));
    let node = node.start().await.unwrap();
    node.set("a", "secret").await.unwrap();
    let server = Endpoint::from(node.address().unwrap());
    let mut page = Page::new(network, server, Some(key("2")));
    let end = Instant::now() + Duration::from_secs(1);
    page.run_until(|_| Instant::now() > end).await;
    assert!(!page.client.is_connected() && page.updates.is_empty());
}
