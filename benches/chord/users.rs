//! Users that write and read, some at a time.

use std::time::Instant;

use rs2p::chord::ChordSocket;
use rs2p::wire::Value;

use crate::load::{Load, run};

/// Writes each key once, by one node after the other.
pub(crate) async fn puts(
    nodes: &[ChordSocket],
    count: usize,
    at_once: usize,
    bytes: usize,
) -> Load {
    let value = Value::Binary(vec![7; bytes]);
    run(nodes, count, at_once, move |node, number| {
        let value = value.clone();
        async move { node.set(key(number), value).await.is_ok() }
    })
    .await
}

/// Reads each key once, by another node than that which wrote it.
pub(crate) async fn gets(nodes: &[ChordSocket], count: usize, at_once: usize) -> Load {
    gets_of(nodes, count, count, at_once).await
}

/// Reads so many times, each of `keys` keys in turn.
pub(crate) async fn gets_of(
    nodes: &[ChordSocket],
    keys: usize,
    count: usize,
    at_once: usize,
) -> Load {
    run(nodes, count, at_once, move |node, number| async move {
        let number = (number + 5) % keys;
        matches!(node.get(key(number)).await, Ok(Some(_)))
    })
    .await
}

/// What sockets cost that do nothing but send a value to and fro.
pub(crate) async fn floor(count: usize, at_once: usize, bytes: usize) -> Load {
    let begin = Instant::now();
    let each = (count / at_once) as u32;
    let pairs = (0..at_once).map(|_| tokio::spawn(crate::floor::round_trips(bytes, each)));
    let mut times = Vec::with_capacity(count);
    for pair in pairs.collect::<Vec<_>>() {
        times.extend(pair.await.unwrap());
    }
    times.sort_unstable();
    Load { times, failed: 0, took: begin.elapsed() }
}

fn key(number: usize) -> String {
    format!("key {number}")
}
