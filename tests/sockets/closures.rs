//! A user's closure can read its node, and fails only its own caller.

use rs2p::mesh::admin::Verdict;
use rs2p::mesh::{MeshSocket, Received, StreamConfig, Value};
use rs2p::sync::{Replica, SyncSocket};
use tokio::sync::mpsc;

use super::{LEASE, dictionaries, dictionary, panics, ring, soon};

fn text(message: &Received) -> String {
    message.packets()[0].as_str().unwrap().to_owned()
}

/// Makes every kind of read.
fn reads(node: &SyncSocket) -> bool {
    let mesh = node.mesh();
    let of_mesh = mesh.peers().is_ok() && mesh.status().is_ok() && mesh.advertised().is_ok();
    let is_there = mesh.is_ready().is_ok() && mesh.protocol::<Replica>().is_some();
    of_mesh && is_there && node.network_time().is_ok() && node.contains("limit").unwrap()
}

#[tokio::test]
async fn closures_of_calls_can_read_the_node() {
    let (node, dht) = (dictionary().await, ring().await);
    node.set("limit", 1).await.unwrap();
    let guard = dht.lock("job", LEASE).await.unwrap();
    let condition = |_: Option<&Value>| reads(&node) && guard.is_held();
    assert!(dht.set_if("count", 1, condition).await.unwrap().is_some());
    assert!(node.wait_for(|_| Some(reads(&node))).await.unwrap());
    assert!(dht.wait_for(|_| Some(dht.status().is_ok() && dht.successor().is_ok())).await.unwrap());
}

#[tokio::test]
async fn a_panic_in_the_closure_or_argument_of_a_call_reaches_only_its_caller() {
    struct BadKey;
    impl AsRef<[u8]> for BadKey {
        fn as_ref(&self) -> &[u8] {
            panic!("on purpose")
        }
    }
    let ((node, _peer), dht) = (dictionaries().await, ring().await);
    let guard = dht.lock("job", LEASE).await.unwrap();
    let packets = || (0..1).map(|_| -> Value { panic!("on purpose") });
    macro_rules! all_panic {
        ($handle:ident: $($call:expr),+) => {$({
            let $handle = $handle.clone();
            assert!(panics(async move { $call }).await, "{}", stringify!($call));
        })+};
    }
    all_panic!(node:
        node.wait_for(|_| -> Option<()> { panic!("on purpose") }).await,
        node.wait_for(|_| node.mesh().request_peers().ok()).await,
        node.get(BadKey),
        node.mesh().send(packets()).await,
        node.mesh().whisper(packets()).await,
        node.mesh().try_send(packets()),
        node.mesh().send_to(node.id(), packets()).await
    );
    all_panic!(dht:
        dht.set_if("key", 1, |_| panic!("on purpose")).await,
        dht.wait_for(|_| -> Option<()> { panic!("on purpose") }).await,
        dht.get(BadKey).await,
        dht.set(BadKey, 1).await,
        dht.del(BadKey).await,
        dht.watch(BadKey)
    );
    node.set("after", 1).await.unwrap();
    dht.set("after", 1).await.unwrap();
    assert!(guard.is_held());
    assert!(node.close().await.is_ok() && dht.close().await.is_ok());
}

#[tokio::test]
async fn the_closure_of_a_stream_can_read_the_node_and_its_panic_reaches_the_reader() {
    let node = dictionary().await;
    let (handle, reader) = (node.mesh().protocol::<Replica>().unwrap(), node.clone());
    let weigh =
        move |_: &_| usize::from(reader.get("b").unwrap().is_none_or(|_| panic!("on purpose")));
    let mut events = handle.subscribe(StreamConfig::default(), weigh).unwrap();
    for key in ["a", "b", "c"] {
        node.set(key, 1).await.unwrap();
    }
    assert!(events.recv().await.is_ok());
    assert!(panics(async move { while events.recv().await.is_ok() {} }).await);
    assert_eq!(node.len(), Ok(3));
}

#[tokio::test]
async fn a_hook_for_links_can_read_the_dictionary_and_refuses_a_link_if_it_panics() {
    let (node, known, stranger) = (dictionary().await, dictionary().await, dictionary().await);
    node.update([("limit".to_owned(), 1), (known.id().to_string(), 1)]).await.unwrap();
    let list = node.clone();
    let is_listed = move |id: String| reads(&list) && list.get(id).unwrap().unwrap() == 1.into();
    node.mesh().accept_links_if(move |peer| is_listed(peer.id.to_string())).unwrap();
    assert!(node.connect(stranger.address().unwrap()).await.is_err());
    assert_eq!(node.connect(known.address().unwrap()).await.unwrap(), known.id());
    soon(known.wait_for(|it| it.get("limit"))).await.unwrap();
    assert_eq!(stranger.len(), Ok(0));
}

#[tokio::test]
async fn hooks_and_handlers_for_messages_can_read_the_node_and_outlive_their_panics() {
    let (node, peer) = dictionaries().await;
    node.set("limit", 1).await.unwrap();
    let (reader, (taken, mut handled)) = (node.clone(), mpsc::unbounded_channel());
    let classify = move |message: &Received| {
        let is_bad = message.packets().first().is_some_and(|it| *it == "classify".into());
        assert!(!is_bad && reads(&reader), "on purpose");
        Verdict::Accept
    };
    node.mesh().classify_messages(classify).unwrap();
    let reader = node.clone();
    let takes = move |message: &Received| match message.packets().first().and_then(Value::as_str) {
        Some("takes") => panic!("on purpose"),
        Some("act" | "last") => reads(&reader),
        _ => false,
    };
    let act = move |_: MeshSocket, message: Received| {
        let taken = taken.clone();
        async move {
            assert_ne!(text(&message), "act", "on purpose");
            taken.send(text(&message)).unwrap();
        }
    };
    node.mesh().on_message(takes, act).unwrap();
    let messages = ["classify", "takes", "act", "last"].map(|text| [Value::from(text)]);
    peer.mesh().send_many(messages).await.unwrap();
    assert_eq!(soon(handled.recv()).await.unwrap(), "last");
    assert_eq!(text(&soon(node.mesh().recv()).await.unwrap()), "takes");
    peer.set("after", 1).await.unwrap();
    soon(node.wait_for(|it| it.get("after"))).await.unwrap();
}

#[tokio::test]
async fn a_closure_can_drop_guards_and_watches() {
    let (node, dht) = (dictionary().await, ring().await);
    let mut watch = Some(node.watch("").unwrap());
    node.wait_for(|_| watch.take().map(drop)).await.unwrap();
    let guard = dht.lock("job", LEASE).await.unwrap();
    dht.mesh().accept_links_if(move |_| guard.is_held()).unwrap();
    dht.mesh().accept_links_if(|_| true).unwrap();
    soon(dht.lock("job", LEASE)).await.unwrap().release().await;

    let mut both = Some((dht.lock("job", LEASE).await.unwrap(), dht.watch("").unwrap()));
    dht.wait_for(|_| both.take().map(drop)).await.unwrap();
    soon(dht.lock("job", LEASE)).await.unwrap().release().await;
}
