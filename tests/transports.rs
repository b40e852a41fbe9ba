//! Every protocol over every transport, and what happens if two nodes use different ones.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rs2p::base::NetworkKey;
use rs2p::base::net::{Memory, Tcp, Tls, Transport, WebSocket};
use rs2p::chord::ChordSocket;
use rs2p::mesh::{MeshSocket, Topics};
use rs2p::sync::SyncSocket;
use tokio::time::timeout;

const SOON: Duration = Duration::from_secs(30);

/// A transport, and whether the network has a key.
#[derive(Clone)]
struct Way {
    name: &'static str,
    transport: Arc<dyn Transport>,
    key: Option<NetworkKey>,
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        if self.key.is_some() { f.write_str(" with a key") } else { Ok(()) }
    }
}

fn ways() -> Vec<Way> {
    let tls = || Tls::unverified(Tcp).unwrap();
    let transports: [(&str, Arc<dyn Transport>); 5] = [
        ("memory", Arc::new(Memory::new())),
        ("tcp", Arc::new(Tcp)),
        ("tls", Arc::new(tls())),
        ("ws", Arc::new(WebSocket::new(Tcp))),
        ("wss", Arc::new(WebSocket::new(tls()))),
    ];
    let key: NetworkKey = "7".repeat(64).parse().unwrap();
    let each = transports.into_iter().flat_map(|(name, transport)| {
        [None, Some(key.clone())].map(|key| Way { name, transport: transport.clone(), key })
    });
    each.collect()
}

/// The builder of a node of any protocol.
macro_rules! node {
    ($socket:ident, $way:expr) => {{
        let builder = $socket::builder().transport($way.transport.clone());
        match &$way.key {
            Some(key) => builder.key(key.clone()),
            None => builder,
        }
    }};
}

/// More than a record of TLS or Noise, and than a message of WebSocket that this node sends.
const LARGE: usize = 300_000;

async fn messages_and_topics_pass(way: &Way) {
    let one = node!(MeshSocket, way).host(Topics::default()).await.unwrap();
    let two = node!(MeshSocket, way).host(Topics::default()).await.unwrap();
    let (node, other) = (one.mesh(), two.mesh());
    node.connect(other.address().unwrap()).await.unwrap();
    other.joined(1).await.unwrap();
    let mut news = one.events().unwrap();
    one.with(|topics, _| topics.subscribe("news")).unwrap();
    two.with(|topics, cx| topics.publish(cx, "news", ["hello".into()])).unwrap().unwrap();
    assert_eq!(news.recv().await.unwrap().packets[0].as_str(), Some("hello"));
    let large = "large ".repeat(LARGE / 6);
    for text in ["small", &large] {
        for (from, to) in [(node, other), (other, node)] {
            from.send([text.into()]).await.unwrap();
            assert_eq!(to.recv().await.unwrap().packets()[0].as_str(), Some(text));
        }
    }
}

async fn a_dictionary_is_shared(way: &Way) {
    let one = node!(SyncSocket, way).start().await.unwrap();
    let two = node!(SyncSocket, way).start().await.unwrap();
    one.set("before", "1").await.unwrap();
    two.connect(one.address().unwrap()).await.unwrap();
    let large = "large ".repeat(LARGE / 6);
    two.set("after", large.as_str()).await.unwrap();
    for (node, key, expected) in [(&two, "before", "1"), (&one, "after", &large)] {
        let value = node.wait_for(|sync| sync.get(key)).await.unwrap();
        assert_eq!(value.as_str(), Some(expected));
    }
}

async fn a_dht_stores_and_finds(way: &Way) {
    let one = node!(ChordSocket, way).start().await.unwrap();
    let two = node!(ChordSocket, way).creates(false).start().await.unwrap();
    two.connect(one.address().unwrap()).await.unwrap();
    two.joined().await.unwrap();
    one.set("key", "value").await.unwrap();
    assert_eq!(two.get("key").await.unwrap().unwrap().as_str(), Some("value"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn every_protocol_works_over_every_transport() {
    for way in ways() {
        let all = async {
            tokio::join!(
                messages_and_topics_pass(&way),
                a_dictionary_is_shared(&way),
                a_dht_stores_and_finds(&way),
            )
        };
        assert!(timeout(SOON, all).await.is_ok(), "{way}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_different_transports_say_so() {
    let ways: Vec<Way> = ways().into_iter().filter(|way| way.name != "memory").collect();
    for listens in &ways {
        let listening = node!(MeshSocket, listens).start().await.unwrap();
        for dials in &ways {
            let same_key = dials.key.is_some() == listens.key.is_some();
            if same_key && dials.name == listens.name {
                continue;
            }
            let dialling = node!(MeshSocket, dials).start().await.unwrap();
            let connected = dialling.connect(listening.address().unwrap());
            let error = timeout(SOON, connected).await.unwrap().unwrap_err().to_string();
            let case = format!("{dials} dials {listens}: {error}");
            let is_about = ["does not speak", "it speaks", "network key", "another transport"];
            assert!(is_about.iter().any(|words| error.contains(words)), "{case}");
        }
    }
}
