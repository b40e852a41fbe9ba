//! A node stops, whatever it is doing at that moment.

use std::sync::mpsc;
use std::time::Duration;

use rs2p_base::Time;
use rs2p_net::{Memory, NetConfig, StreamConfig, Tcp};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::net::talk::Heard;
use crate::net::{Running, SOON, dial, greeting, stranger, talk};

/// A link's task that waits for a slow reader must notice the end at any point of its loop, so
/// threads race here. A task that misses it spins for ever and stops its whole runtime: hence the
/// thread apart, which a failed test leaves behind.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_stops_at_any_moment_while_its_reader_is_slow() {
    const ROUNDS: usize = 400;
    let (done, outcome) = mpsc::channel();
    std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(3).enable_all().build().unwrap();
        let flood = flood();
        runtime.block_on(async {
            for round in 0..ROUNDS {
                stop_while_congested(&flood, round % 30).await;
                done.send(()).unwrap();
            }
        });
    });
    // The deadline detects a round that hangs, not a slow machine.
    (0..ROUNDS).for_each(|_| outcome.recv_timeout(SOON).unwrap());
}

/// Otherwise the thread would wait for itself, hence again a thread apart.
#[test]
fn a_closure_within_a_node_that_uses_the_same_node_panics_and_stops_it() {
    let (done, outcome) = mpsc::channel();
    let thread = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let node = Running::start(Memory::new(), talk(1), NetConfig::default()).await.node;
            let again = node.clone();
            let call = || node.call(|_, _| again.call(|_, _| ()).is_ok());
            let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(call)).unwrap_err();
            done.send((panic, node.call(|_, _| ()))).unwrap();
        });
    });
    let (panic, afterwards) = outcome.recv_timeout(SOON).unwrap();
    assert!(panic.downcast::<&str>().unwrap().contains("used the same node"));
    assert!(afterwards.is_err());
    thread.join().unwrap();
}

/// A byte that arrives at a closed socket makes the system discard all that it has not sent yet.
#[tokio::test]
async fn a_shutdown_waits_beyond_the_linger_for_a_peer_that_has_much_to_read() {
    let config = NetConfig {
        flush_timeout: SOON,
        linger_timeout: Duration::from_millis(1),
        ..NetConfig::default()
    };
    let mut node = Running::start(Tcp, talk(1), config).await;
    let mut peer = stranger(&node).await;
    let Heard::Connected { link, .. } = node.next().await else { panic!("no link") };
    let letters = (0..500_000_u64).map(|number| number.pow(3) % 1_000_003 % 26);
    let text = String::from_iter(letters.map(|letter| char::from(b'a' + letter as u8)));
    node.say(link, &text);

    let mut shutdown = std::pin::pin!(node.node.shutdown());
    assert!(timeout(Duration::from_millis(300), &mut shutdown).await.is_err());
    peer.write_all(&[0]).await.unwrap();
    let mut received = Vec::new();
    peer.read_to_end(&mut received).await.unwrap();
    assert!(received.len() > text.len() / 2, "{}", received.len());
    drop(peer);
    timeout(SOON, shutdown).await.unwrap();
}

/// Other systems discard what has arrived before a reset.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_cannot_write_to_a_peer_any_more_reads_its_last_messages() {
    const TEXTS: usize = 50;
    let config =
        NetConfig { backpressure_timeout: SOON, flush_timeout: SOON, ..NetConfig::default() };
    let mut node = Running::start(Tcp, talk(1), config).await;
    let paced = StreamConfig { events: 2, backpressure: true, ..StreamConfig::default() };
    let is_text = |event: &Heard| matches!(event, Heard::Text(_)).then_some(());
    let mut texts = node.node.subscribe(paced, is_text, |()| 0).unwrap();
    let mut peer = stranger(&node).await;
    let Heard::Connected { link, .. } = node.next().await else { panic!("no link") };
    let author = talk(9);
    let mut frames = Vec::new();
    for number in 0..TEXTS {
        let message = author.message(Time::from_secs(1), &format!("{number:1000}"));
        frames.extend_from_slice(message.frame().plain());
    }
    peer.write_all(&frames).await.unwrap();
    // The node's handshake is unread, so this resets the connection.
    peer.readable().await.unwrap();
    drop(peer);

    for _ in 0..TEXTS {
        timeout(SOON, texts.recv()).await.unwrap().unwrap();
        // The link ends with the last text.
        let _ = node.node.call(|talk, now| talk.say(now, link, "lost")).unwrap();
        tokio::task::yield_now().await;
    }
}

/// Floods a node with texts, reads some of them, and stops it.
async fn stop_while_congested(flood: &[u8], read: usize) {
    let network = Memory::new();
    let config = NetConfig { linger_timeout: Duration::from_millis(1), ..NetConfig::default() };
    let node = Running::start(network.clone(), talk(1), config).await;
    let paced = StreamConfig { events: 2, backpressure: true, ..StreamConfig::default() };
    let is_text = |event: &Heard| matches!(event, Heard::Text(_)).then_some(());
    let mut texts = node.node.subscribe(paced, is_text, |()| 0).unwrap();
    let mut peer = dial(&network, node.address).await;
    peer.writer.write_all(flood).await.unwrap();
    for _ in 0..read {
        texts.recv().await.unwrap();
    }
    node.node.shutdown().await;
}

/// A handshake, and what follows it.
fn flood() -> Vec<u8> {
    let peer = talk(9);
    let texts = (0..30).map(|number| peer.message(Time::from_secs(1), &number.to_string()));
    let frames = texts.flat_map(|message| message.frame().plain().to_vec());
    greeting().into_iter().chain(frames).collect()
}
