//! Code that a newcomer writes compiles, and does what it seems to do.

use std::future::poll_fn;
use std::pin::Pin;

use futures_core::Stream;
use rs2p_mesh::{Endpoint, MeshSocket, MessageId, NodeId, SendError, Value, from_packet, sim};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use super::{SECOND, eventually, mesh};

#[test]
fn ids_and_addresses_travel_in_typed_messages() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Job {
        owner: NodeId,
        at: [Endpoint; 2],
        cause: MessageId,
    }
    sim::run(1, async |sim| {
        let [one, two] = mesh(&sim).await;
        let at = ["[::1]:1", "h0:2"].map(|it| it.parse().unwrap());
        let job = Job { owner: one.id(), at, cause: [0xa7; 32].into() };
        one.send_to(two.id(), &job).await.unwrap();
        assert_eq!(two.recv().await.unwrap().parse(), Ok(job));
    });
    for text in ["0".repeat(63), "0".repeat(65), "é".repeat(64)] {
        assert!(from_packet::<MessageId>(text.as_str().into()).is_err());
        assert!(from_packet::<NodeId>(text.into()).is_err());
    }
}

#[test]
fn a_task_sends_a_borrowed_batch() {
    sim::run(1, async |sim| {
        let ([node, _peer], keys) = (mesh(&sim).await, vec![String::new(); 2]);
        let sent = tokio::spawn(async move {
            node.send_many(keys.iter().map(|it| [Value::from(it.as_str())])).await
        });
        assert_eq!(sent.await.unwrap().unwrap(), 2);
    });
}

#[test]
fn a_socket_is_a_stream_that_blocks_no_other_reader() {
    sim::run(1, async |sim| {
        let [node, peer] = mesh(&sim).await;
        let (mut stream, reader) = (node.clone(), node.clone());
        let mut next = async || poll_fn(|cx| Pin::new(&mut stream).poll_next(cx)).await;
        let other = tokio::spawn(async move { reader.recv().await });
        sleep(SECOND).await;
        assert!(timeout(SECOND, next()).await.is_err());
        peer.send(&1).await.unwrap();
        assert_eq!(eventually(other).await.unwrap().unwrap().parse(), Ok(1));
        peer.send(&2).await.unwrap();
        assert_eq!(next().await.unwrap().unwrap().parse(), Ok(2));
        node.close().await.unwrap();
        assert!(next().await.is_none());
    });
}

#[test]
fn a_message_to_the_own_id_fails_at_once() {
    sim::run(1, async |sim| {
        let [node, _peer] = mesh(&sim).await;
        assert!(matches!(
            node.send_to(node.id(), []).await.unwrap_err().downcast_ref(),
            Some(SendError::OwnId)
        ));
    });
}

#[test]
fn a_node_starts_on_the_port_of_a_dropped_one_but_not_of_a_running_one() {
    sim::run(1, async |_| {
        let start = || MeshSocket::builder().listen("0.0.0.0:4444").start();
        drop(start().await.unwrap());
        let _running = start().await.unwrap();
        assert!(start().await.is_err());
    });
}

#[test]
fn a_message_arrives_although_main_returns_right_after_it() {
    let lasting = Runtime::new().unwrap();
    for round in 0..10 {
        for mut main in [Builder::new_current_thread(), Builder::new_multi_thread()] {
            let reader = lasting.block_on(MeshSocket::builder().start()).unwrap();
            main.worker_threads(2).enable_all().build().unwrap().block_on(async {
                let node = MeshSocket::builder().start().await.unwrap();
                node.connect(reader.address().unwrap()).await.unwrap();
                node.send(&round).await.unwrap();
            });
            assert_eq!(lasting.block_on(eventually(reader.recv())).unwrap().parse(), Ok(round));
        }
    }
}
