//! Code that a newcomer writes compiles in each crate.

use futures_util::{SinkExt as _, StreamExt as _};
use rs2p::bytestag::{DhtNode, Magnet};
use rs2p::kad::Key;
use rs2p::wire::{FrameCodec, IdEncoding, Limits, MainFlag, Message, Value};
use tokio_util::codec::Framed;

use super::{LEASE, dictionaries, ring, soon};

#[tokio::test]
async fn a_task_passes_borrowing_iterators() {
    let ((dictionary, peer), ring) = (dictionaries().await, ring().await);
    let keys = ["a".to_owned()];
    let task = tokio::spawn(async move {
        let (mesh, value) = (dictionary.mesh(), Value::from(1));
        mesh.whisper(keys.iter().map(|it| it.as_str().into())).await.unwrap();
        mesh.send_to(peer.id(), keys.iter().map(|it| it.as_str().into())).await.unwrap();
        dictionary.update(keys.iter().map(|it| (it.as_str(), 1))).await.unwrap();
        dictionary
            .apply_delta("b", keys.iter().map(|it| (it.as_str().into(), value.clone())))
            .await
            .unwrap();
        ring.update(keys.iter().map(|it| (it.as_str(), 1))).await.unwrap();
        ring.apply_delta("b", keys.iter().map(|it| (it.as_str().into(), value.clone())))
            .await
            .unwrap();
        assert_eq!(ring.get_many(keys.iter().map(|it| it.as_str())).await.unwrap(), [Some(value)]);
        let dht = DhtNode::builder().listen_on("127.0.0.1:0").start().await.unwrap();
        assert!(dht.join(keys.iter().map(|it| it.as_str())).await.is_err(), "it lacks a port");
    });
    soon(task).await.unwrap();
}

#[tokio::test]
async fn the_halves_of_a_framed_echo_messages() {
    let limits = Limits::default();
    let streams: [_; 2] = tokio::io::duplex(1_024).into();
    let [mut near, far] = streams.map(|it| Framed::new(it, FrameCodec::new(limits)));
    tokio::spawn(async move {
        let (mut sink, mut stream) = far.split();
        while let Some(Ok(Ok(message))) = stream.next().await {
            sink.send(message).await.unwrap();
        }
    });
    let message =
        Message::encode(MainFlag::Whisper, IdEncoding::Str, "2sei", 1, &[], &limits).unwrap();
    near.send(&message).await.unwrap();
    assert_eq!(soon(near.next()).await.unwrap().unwrap(), Ok(message));
    futures_util::SinkExt::<Message>::close(&mut near).await.unwrap();
}

#[tokio::test]
async fn a_typed_key_ends_with_its_guard() {
    let ports = ring().await.typed::<u16>("ports/");
    let guard = ports.set_ephemeral("web", &80, LEASE).await.unwrap();
    let mut watch = ports.watch().unwrap();
    assert_eq!(soon(watch.next()).await.unwrap().unwrap().value, Some(80));
    drop(guard);
    assert_eq!(soon(watch.next()).await.unwrap().unwrap().value, None);
}

#[test]
fn keys_and_links_are_text_in_json() {
    let key = Key::from([0xa7; 20]);
    let magnet: Magnet = format!("magnet:?xt=urn:sha1:{}", key.to_base32()).parse().unwrap();
    let json = serde_json::to_value((key, &magnet)).unwrap();
    assert_eq!(json, serde_json::json!(["a7".repeat(20), magnet.to_string()]));
    assert_eq!(serde_json::from_value::<(Key, Magnet)>(json).unwrap(), (key, magnet));
    assert!(serde_json::from_value::<Key>("a7".into()).is_err());
    assert!(serde_json::from_value::<rs2p::files::Link>("a7".into()).is_err());
}
