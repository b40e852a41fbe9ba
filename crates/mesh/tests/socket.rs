//! The async handle, over real sockets.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_base::{Endpoint, LinkConfig, NodeId};
use rs2p_mesh::admin::Verdict;
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{
    ErrorKind, Limits, MeshBuilder, MeshConfig, MeshEvent, MeshSocket, Received, SendError,
};
use rs2p_net::{Memory, RecvError, StreamConfig, Transport};
use rs2p_wire::Value;
use tokio::io::{AsyncReadExt, copy};
use tokio::time::timeout;

const SOON: Duration = Duration::from_secs(20);

async fn start() -> MeshSocket {
    MeshSocket::builder().start().await.unwrap()
}

async fn pair(builder: fn() -> MeshBuilder) -> (MeshSocket, MeshSocket) {
    let one = builder().start().await.unwrap();
    let other = builder().start().await.unwrap();
    let peer = timeout(SOON, one.connect(other.address().unwrap())).await.unwrap().unwrap();
    assert_eq!(peer, other.id());
    (one, other)
}

async fn text(socket: &MeshSocket) -> String {
    let message = timeout(SOON, socket.recv()).await.unwrap().unwrap();
    message.packets()[0].as_str().unwrap().to_owned()
}

rs2p_testkit::in_all_modes! {
    MeshSocket::builder;
    a_receipt_tells_the_id_and_the_peers,
    a_node_of_another_network_is_no_peer,
    messages_to_one_node_wait_for_room,
    seeds_are_dialled_until_they_are_there,
    the_status_tells_of_peers_traffic_and_problems,
    a_limit_for_frames_applies_to_what_is_sent_and_received,
    a_closed_node_says_so,
    a_node_with_a_new_address_announces_it_to_its_peers,
    a_banned_node_stays_away_until_it_is_wanted_again,
}

async fn a_receipt_tells_the_id_and_the_peers(builder: fn() -> MeshBuilder) {
    let (one, other) = pair(builder).await;
    let receipt = one.send(["hello".into()]).await.unwrap();
    assert_eq!(receipt.peers, 1);
    let message = timeout(SOON, other.recv()).await.unwrap().unwrap();
    assert_eq!((message.id(), message.sender_id()), (receipt.id, Some(one.id())));
}

#[tokio::test]
async fn without_peers_nothing_is_sent_and_that_is_told() {
    let alone = MeshSocket::builder().start().await.unwrap();
    let error = alone.send(["hello".into()]).await.unwrap_err();
    assert!(matches!(error.downcast_ref(), Some(SendError::NoPeers)));
    let error = alone.try_send(["hello".into()]).unwrap_err();
    assert!(matches!(error.downcast_ref(), Some(SendError::NoPeers)));
}

async fn a_node_of_another_network_is_no_peer(builder: fn() -> MeshBuilder) {
    let one = builder().subnet("one").start().await.unwrap();
    let other = builder().subnet("other").start().await.unwrap();
    let refused = timeout(SOON, one.connect(other.address().unwrap())).await.unwrap();
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::OtherNetwork);
    assert!(one.peers().unwrap().is_empty());
}

#[tokio::test]
async fn nobody_there_is_told_with_the_address() {
    let one = MeshSocket::builder().start().await.unwrap();
    let gone = MeshSocket::builder().start().await.unwrap();
    let address = gone.address().unwrap();
    gone.close().await.unwrap();
    let error = timeout(SOON, one.connect(address)).await.unwrap().unwrap_err();
    assert!(matches!(error.downcast_ref(), Some(ConnectError::Dial(_))));
    assert!(error.to_string().contains(&address.to_string()));
}

async fn messages_to_one_node_wait_for_room(builder: fn() -> MeshBuilder) {
    let link = LinkConfig { soft_send_limit: 2_000, ..LinkConfig::default() };
    let config = MeshConfig { link, ..MeshConfig::default() };
    let one = builder().mesh_config(config).start().await.unwrap();
    let inbox = StreamConfig { events: 4, ..StreamConfig::default() };
    let other = builder().inbox(inbox).start().await.unwrap();
    one.connect(other.address().unwrap()).await.unwrap();
    let to = other.id();
    let sending: Vec<_> = (0..50)
        .map(|number| {
            let one = one.clone();
            let packet = format!("{number:02}{}", "x".repeat(1_000));
            tokio::spawn(async move { one.send_to(to, [packet.into()]).await })
        })
        .collect();
    let mut heard = Vec::new();
    for _ in 0..50 {
        heard.push(text(&other).await[..2].to_owned());
    }
    heard.sort();
    assert_eq!(heard, (0..50).map(|number| format!("{number:02}")).collect::<Vec<_>>());
    for sent in sending {
        assert!(sent.await.unwrap().is_ok());
    }
}

/// Listens on behalf of the node at `to`, and passes a little of its link on whenever the thread is free.
async fn slow_way(network: &Memory, to: Endpoint) -> Endpoint {
    const AT_ONCE: u64 = 600;
    let mut listener = network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let address = listener.local_addr().unwrap().into();
    let soon = tokio::time::Instant::now() + SOON;
    let mut far = network.dial(&to, soon).await.unwrap();
    tokio::spawn(async move {
        let mut near = listener.accept().await.unwrap().opening.await.unwrap();
        let back = tokio::spawn(async move { copy(&mut far.reader, &mut near.writer).await });
        while copy(&mut (&mut near.reader).take(AT_ONCE), &mut far.writer).await.unwrap() > 0 {
            tokio::task::yield_now().await;
        }
        back.abort();
    });
    address
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_busy_sender_leaves_time_to_the_links_of_its_thread() {
    const MESSAGES: u32 = 2_000;
    let network = Memory::new();
    let start = || MeshSocket::builder().transport(network.clone());
    let link = LinkConfig { soft_send_limit: 10_000, ..LinkConfig::default() };
    let config = MeshConfig { link, ..MeshConfig::default() };
    let sender = start().mesh_config(config).start().await.unwrap();
    let mut receiving = Vec::new();
    for number in 0..4 {
        let receiver = start().start().await.unwrap();
        let mut address = receiver.address().unwrap().into();
        if number == 0 {
            address = slow_way(&network, address).await;
        }
        sender.connect(address).await.unwrap();
        receiving.push(tokio::spawn(async move {
            for _ in 0..MESSAGES {
                receiver.recv().await.unwrap();
            }
            receiver
        }));
    }
    for number in 0..MESSAGES {
        let receipt = sender.send([vec![0; 1_000].into(), number.into()]).await.unwrap();
        assert_eq!((receipt.peers, receipt.skipped), (4, 0), "message {number}");
    }
    for receiver in receiving {
        timeout(SOON, receiver).await.unwrap().unwrap();
    }
}

async fn seeds_are_dialled_until_they_are_there(builder: fn() -> MeshBuilder) {
    let network = Memory::new();
    let seed: Endpoint = "127.0.0.1:4444".parse().unwrap();
    let early = builder()
        .transport(network.clone())
        .listen("127.0.0.1:1".parse::<Endpoint>().unwrap())
        .seeds([seed.clone()])
        .start()
        .await
        .unwrap();
    let mut events = early.events().unwrap();
    let late = builder().transport(network).listen(seed).start().await.unwrap();
    loop {
        if let MeshEvent::Connected(peer) = timeout(SOON, events.recv()).await.unwrap().unwrap() {
            assert_eq!(peer.id, late.id());
            break;
        }
    }
}

async fn the_status_tells_of_peers_traffic_and_problems(builder: fn() -> MeshBuilder) {
    let (one, other) = pair(builder).await;
    one.whisper(["x".repeat(1_000).into()]).await.unwrap();
    text(&other).await;
    let (status, traffic) = other.status().unwrap();
    assert_eq!((status.peers, status.outgoing, status.counts.delivered), (1, 0, 1));
    assert!(traffic.frames_received >= 2);
    let unknown = NodeId::from_bytes([7; 48]);
    assert!(!one.disconnect(unknown).unwrap());
    assert!(one.disconnect(other.id()).unwrap());
    assert!(one.peers().unwrap().is_empty());
}

async fn a_limit_for_frames_applies_to_what_is_sent_and_received(builder: fn() -> MeshBuilder) {
    let limits = Limits { frame: 100_000, ..Limits::default() };
    let link = LinkConfig { limits, ..LinkConfig::default() };
    let config = MeshConfig { link, ..MeshConfig::default() };
    let small = builder().mesh_config(config).start().await.unwrap();
    let other = builder().start().await.unwrap();
    other.connect(small.address().unwrap()).await.unwrap();
    // Bytes that cannot be compressed.
    let packet: Vec<u8> = (0..200_000_u64).map(|n| ((n * n * 40_503) >> 12) as u8).collect();
    let error = small.send([packet.clone().into()]).await.unwrap_err();
    assert!(error.to_string().contains("100000"), "{error}");
    let mut events = small.events().unwrap();
    other.send([packet.into()]).await.unwrap();
    let end = loop {
        if let MeshEvent::Disconnected { reason, .. } =
            timeout(SOON, events.recv()).await.unwrap().unwrap()
        {
            break reason;
        }
    };
    assert!(end.to_string().contains("100000"), "{end}");
}

async fn a_closed_node_says_so(builder: fn() -> MeshBuilder) {
    let (one, other) = pair(builder).await;
    let clone = one.clone();
    one.close().await.unwrap();
    assert_eq!(clone.peers().unwrap_err().kind(), ErrorKind::Stopped);
    assert!(clone.recv().await.is_err());
    let mut events = other.events().unwrap();
    while !other.peers().unwrap().is_empty() {
        timeout(SOON, events.recv()).await.unwrap().unwrap();
    }
}

async fn a_node_with_a_new_address_announces_it_to_its_peers(builder: fn() -> MeshBuilder) {
    let (one, other) = pair(builder).await;
    let new: Endpoint = "192.0.2.7:4444".parse().unwrap();
    let address = Some(new.clone());
    other
        .node()
        .call(|node, now| node.with_mesh(now, |mesh| mesh.set_advertised(now, address)))
        .unwrap();
    // No event tells of it.
    let moved = async {
        while !one.peers().unwrap().iter().any(|peer| peer.address == new) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(SOON, moved).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_may_use_its_own_node() {
    let [one, two] = [start().await, start().await];
    two.connect(one.address().unwrap().to_string().as_str()).await.unwrap();
    let is_question = |message: &Received| message.bytes().is_some_and(|it| it.starts_with(b"?"));
    let answer = async |node: MeshSocket, message: Received| {
        let peers = node.peers().unwrap().len() as u64;
        assert_eq!(node.try_send([peers.into()]).unwrap().peers, 1);
        node.reply(&message, ["answer".into()]).await.unwrap();
    };
    one.on_message(is_question, answer).unwrap();
    two.send_bytes("?").await.unwrap();
    two.send_bytes("no question").await.unwrap();
    let received = timeout(SOON, async { [two.recv().await.unwrap(), two.recv().await.unwrap()] });
    let [first, second] = received.await.unwrap();
    assert_eq!(first.packets(), [1.into()]);
    assert_eq!(second.bytes().unwrap(), "answer");
    let other = timeout(SOON, one.recv()).await.unwrap().unwrap();
    assert_eq!(other.bytes().unwrap(), "no question");
}

#[tokio::test]
async fn an_inbox_that_nobody_reads_holds_up_nobody() {
    let inbox = StreamConfig { events: 1_024, ..StreamConfig::default() };
    let [one, two] = [MeshSocket::builder().inbox(inbox).start().await.unwrap(), start().await];
    one.add_seed(two.address().unwrap()).unwrap();
    timeout(SOON, one.joined(1)).await.unwrap().unwrap();
    let mut events = one.events().unwrap();
    for batch in 0..6_u64 {
        let numbers = 500 * batch..500 * (batch + 1);
        for number in numbers.clone() {
            two.send([number.into()]).await.unwrap();
        }
        // The stream of events is read, so nothing of it is lost.
        for number in numbers {
            let event = async {
                loop {
                    if let MeshEvent::Message(received) = events.recv().await.unwrap() {
                        return received;
                    }
                }
            };
            assert_eq!(timeout(SOON, event).await.unwrap().packets(), [number.into()]);
        }
    }
    assert_eq!(one.recv().await.unwrap_err(), RecvError::Lagged(3_000 - 1_024).into());
    assert_eq!(one.recv().await.unwrap().packets(), [(3_000 - 1_024_u64).into()]);
}

#[cfg(feature = "serde")]
#[tokio::test]
async fn values_of_any_type_with_serde_can_be_sent() {
    #[derive(Debug, PartialEq, serde::Deserialize, serde::Serialize)]
    struct Order {
        item: String,
        count: u32,
    }
    let [one, two] = [start().await, start().await];
    two.connect(one.address().unwrap()).await.unwrap();
    let order = Order { item: "tea".into(), count: 2 };
    two.send(&order).await.unwrap();
    two.send(["something else".into()]).await.unwrap();
    let received = timeout(SOON, one.recv_many(1)).await.unwrap().unwrap();
    assert_eq!(received[0].parse::<Order>().unwrap(), order);
    let other = timeout(SOON, one.recv()).await.unwrap().unwrap();
    let error = other.parse::<Order>().unwrap_err().to_string();
    assert!(error.starts_with("the message has another form than expected: "), "{error}");
}

async fn a_banned_node_stays_away_until_it_is_wanted_again(builder: fn() -> MeshBuilder) {
    let (one, two) = pair(builder).await;
    let hour = Duration::from_secs(3_600);
    one.ban(two.id(), hour).unwrap();
    assert!(one.peers().unwrap().is_empty());
    // The node there may only learn after its handshake that it is not wanted.
    let _ = timeout(SOON, two.connect(one.address().unwrap())).await.unwrap();
    assert!(one.peers().unwrap().is_empty());
    assert!(one.unban(two.id()).unwrap() && !one.unban(two.id()).unwrap());
    timeout(SOON, one.connect(two.address().unwrap())).await.unwrap().unwrap();
    timeout(SOON, two.joined(1)).await.unwrap().unwrap();

    one.classify_messages(|message| match message.bytes().as_deref() {
        Some(b"spam") => Verdict::Ignore,
        _ => Verdict::Accept,
    })
    .unwrap();
    two.send(["spam".into()]).await.unwrap();
    two.send(["news".into()]).await.unwrap();
    assert_eq!(text(&one).await, "news");
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn many_messages_arrive_in_order_also_if_they_exceed_the_send_queue() {
    let (one, two) = (start().await, start().await);
    one.connect(two.address().unwrap()).await.unwrap();
    let reader = tokio::spawn(async move {
        for number in 0..2_000_u64 {
            assert_eq!(two.recv().await.unwrap().packets()[0].as_u64(), Some(number));
        }
    });
    let messages = (0..2_000_u64).map(|number| [number.into(), Value::Binary(vec![7; 20_000])]);
    assert_eq!(one.send_many(messages).await.unwrap(), 2_000);
    reader.await.unwrap();
    assert_eq!(one.send_many(std::iter::empty::<[Value; 1]>()).await.unwrap(), 0);
}
