//! The ring that is measured.

use rs2p::chord::{ChordSocket, NetworkKey};

/// Starts members, and waits until each has the lease of its final range. With `has_key`, they are in a
/// trusting network.
pub(crate) async fn start(count: usize, has_key: bool) -> Vec<ChordSocket> {
    let mut nodes: Vec<ChordSocket> = Vec::with_capacity(count);
    let key = NetworkKey::generate().unwrap().with_signatures(false);
    for _ in 0..count {
        let builder = ChordSocket::builder().creates(nodes.is_empty());
        let builder = if has_key { builder.key(key.clone()) } else { builder };
        let node = builder.start().await.unwrap();
        if let Some(first) = nodes.first() {
            node.connect(first.address().unwrap()).await.unwrap();
        }
        nodes.push(node);
    }
    let mut ids: Vec<_> = nodes.iter().map(ChordSocket::id).collect();
    ids.sort_unstable();
    for node in &nodes {
        let at = ids.binary_search(&node.id()).unwrap();
        let (next, last) = (ids[(at + 1) % count], ids[(at + count - 1) % count]);
        let is_stable = || {
            let status = node.status().unwrap();
            status.predecessor == Some(last)
                && status.lease.is_some_and(|lease| lease.range.to == next)
                && status.replicas == [node.id(), last, ids[(at + count - 2) % count]]
        };
        for _ in 0..300 {
            if is_stable() {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        assert!(is_stable(), "the ring is not stable after 30 s");
    }
    nodes
}
