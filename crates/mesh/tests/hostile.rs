//! Hostile peers on real sockets: honest nodes go on as if they were not there.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot be set up fails")]

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rs2p_base::{Capability, Endpoint, Handshake, LinkConfig, NetworkId, NodeId, Time};
use rs2p_mesh::{MeshConfig, MeshEvent, MeshSocket};
use rs2p_wire::{IdEncoding, Limits, MainFlag, Message, SubFlag, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Each test would hang, or wait for a minute, if a stranger had its way.
const LIMIT: Duration = Duration::from_secs(60);

#[expect(clippy::disallowed_methods, reason = "frames of a peer carry the time of the machine")]
fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Time::from_millis(u64::try_from(since.as_millis()).unwrap())
}

/// Connects to a node under this id, and waits until the node has answered.
async fn stranger(to: SocketAddr, id: NodeId, address: Option<Endpoint>) -> TcpStream {
    let handshake = Handshake {
        id,
        protocol: NetworkId::new("mesh", "Plaintext").protocol_id().to_string().into(),
        address,
        methods: [rs2p_mesh::Mesh::VERSION.code()].into(),
        capabilities: [Capability::RS2P].into(),
        instance: None,
        encoding: IdEncoding::Bin,
        opening: false,
    };
    let greeting = handshake.encode(now(), &Limits::default()).unwrap();
    let mut stream = TcpStream::connect(to).await.unwrap();
    stream.write_all(greeting.frame().plain()).await.unwrap();
    stream.read_u32().await.unwrap();
    stream
}

#[tokio::test]
async fn connecting_to_an_address_leads_to_the_node_there_and_not_to_who_claims_it() {
    let honest = MeshSocket::builder().start().await.unwrap();
    let victim = MeshSocket::builder().start().await.unwrap();
    let address = honest.address().unwrap();
    let attacker = MeshSocket::builder().advertise(address).start().await.unwrap();
    attacker.connect(victim.address().unwrap()).await.unwrap();
    assert_eq!(victim.connect(address).await.unwrap(), honest.id());
}

#[tokio::test]
async fn who_claims_the_id_of_a_peer_does_not_get_its_messages() {
    let victim = MeshSocket::builder().start().await.unwrap();
    let honest = MeshSocket::builder().start().await.unwrap();
    honest.connect(victim.address().unwrap()).await.unwrap();
    let _thief = stranger(victim.address().unwrap(), honest.id(), None).await;
    victim.send_to(honest.id(), ["for honest eyes only".into()]).await.unwrap();
    let message = tokio::time::timeout(LIMIT, honest.recv()).await.unwrap().unwrap();
    assert_eq!(message.packets()[0].as_str(), Some("for honest eyes only"));
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_peer_that_does_not_read_does_not_stop_a_sender() {
    // It would be waited for, for as long as this.
    let link = LinkConfig {
        slow_reader_timeout: 10 * LIMIT,
        compression: Vec::new(),
        ..LinkConfig::default()
    };
    let config = MeshConfig { link, ..MeshConfig::default() };
    let node = MeshSocket::builder().mesh_config(config).start().await.unwrap();
    let honest = MeshSocket::builder().start().await.unwrap();
    honest.connect(node.address().unwrap()).await.unwrap();
    let _deaf = stranger(node.address().unwrap(), NodeId::from_bytes([3; 48]), None).await;
    let (count, size) = (2_000_u32, 16 << 10);
    let sending = async {
        for number in 0..count {
            node.send([Value::Binary(vec![7; size]), number.into()]).await.unwrap();
        }
    };
    let receiving = async {
        for number in 0..count {
            let message = honest.recv().await.unwrap();
            assert_eq!(message.packets()[1].as_u64(), Some(number.into()));
        }
    };
    tokio::time::timeout(LIMIT, async { tokio::join!(sending, receiving) }).await.unwrap();
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn peers_that_read_at_about_the_same_speed_miss_nothing() {
    let node = MeshSocket::builder().start().await.unwrap();
    let (count, size) = (10_000_u32, 1 << 10);
    let mut receiving = Vec::new();
    for _ in 0..5 {
        let peer = MeshSocket::builder().start().await.unwrap();
        peer.connect(node.address().unwrap()).await.unwrap();
        receiving.push(tokio::spawn(async move {
            let mut left = count as usize;
            while left > 0 {
                left -= peer.recv_many(64).await.unwrap().len();
            }
            peer
        }));
    }
    let all = async {
        for number in 0..count {
            node.send([Value::Binary(vec![7; size]), number.into()]).await.unwrap();
        }
        for receiver in receiving {
            receiver.await.unwrap();
        }
    };
    tokio::time::timeout(LIMIT, all).await.unwrap();
}

#[tokio::test]
async fn lists_of_peers_do_not_displace_messages_among_the_events() {
    let node = MeshSocket::builder().start().await.unwrap();
    let honest = MeshSocket::builder().start().await.unwrap();
    honest.connect(node.address().unwrap()).await.unwrap();
    let mut events = node.events().unwrap();
    let address = node.address().unwrap();
    let mut stranger = stranger(address, NodeId::from_bytes([3; 48]), None).await;
    for round in 0..20_u32 {
        honest.send([round.into()]).await.unwrap();
        for list in 0..40 {
            let entry = |number: u32| {
                let [_, a, b, c] = (round * 4_000 + list * 100 + number).to_be_bytes();
                let address = Value::Array(vec![format!("11.{a}.{b}.{c}").into(), 4_000.into()]);
                Value::Array(vec![address, IdEncoding::Bin.value("2sei")])
            };
            let payload = [SubFlag::Peers.into(), Value::Array((0..64).map(entry).collect())];
            let (kind, encoding, limits) = (MainFlag::Whisper, IdEncoding::Bin, Limits::default());
            let time = now().as_secs();
            let list = Message::encode(kind, encoding, "2sei", time, &payload, &limits).unwrap();
            stranger.write_all(list.frame().plain()).await.unwrap();
        }
    }
    let messages = async {
        let mut next = 0;
        while next < 20 {
            // An error would say how many events are missing.
            if let MeshEvent::Message(received) = events.recv().await.unwrap() {
                assert_eq!(received.packets()[0].as_u64(), Some(next));
                next += 1;
            }
        }
    };
    tokio::time::timeout(LIMIT, messages).await.unwrap();
}
