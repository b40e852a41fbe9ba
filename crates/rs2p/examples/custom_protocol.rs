//! A custom protocol on the mesh: all nodes of a network add to one counter.
//!
//! `cargo run --example custom_protocol`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

// ANCHOR: use
use std::error::Error;

use rs2p_mesh::{Context, MaxMap, MeshSocket, NodeId, PeerInfo, Protocol, Received};
// ANCHOR_END: use

// ANCHOR: protocol
/// A counter that all nodes of a network share.
struct Counter {
    /// How much each node has added. Limited to 1,000 nodes, because peers can invent ids.
    totals: MaxMap<NodeId, u64>,
    /// Whether peers lack some of the totals.
    unsent: bool,
}

impl Counter {
    fn new() -> Self {
        Self { totals: MaxMap::new(1_000), unsent: false }
    }

    fn add(&mut self, cx: &mut Context<'_, Self>, count: u64) {
        let own = self.totals.local_mut(cx.id());
        *own = own.saturating_add(count);
        self.unsent = true;
    }

    fn sum(&self) -> u64 {
        self.totals.values().copied().fold(0, u64::saturating_add)
    }
}

impl Protocol for Counter {
    const NAME: &'static str = "counter";
    type Event = u64;
    type Timer = ();

    fn on_connected(&mut self, _cx: &mut Context<'_, Self>, _peer: &PeerInfo) {
        self.unsent = true; // the new peer does not have our totals yet
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, message: &Received) {
        let Ok(totals) = message.parse::<Vec<(NodeId, u64)>>() else { return };
        for (id, total) in totals {
            self.totals.merge(id, total);
        }
        cx.emit(self.sum());
    }

    /// Called after each operation and event, and when a queue has room again.
    fn flush(&mut self, cx: &mut Context<'_, Self>) {
        if self.unsent {
            self.unsent = cx.broadcast(&Vec::from_iter(self.totals.iter())).is_err();
        }
    }
}
// ANCHOR_END: protocol

// ANCHOR: main
#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let one = MeshSocket::builder().host(Counter::new()).await?;
    let seed = one.mesh().address();
    let two = MeshSocket::builder().seeds(seed).host(Counter::new()).await?;

    one.with(|counter, cx| counter.add(cx, 40))?;
    two.with(|counter, cx| counter.add(cx, 2))?;
    for node in [one, two] {
        let sum = node.wait_for(|counter| Some(counter.sum()).filter(|sum| *sum == 42)).await?;
        println!("sum: {sum}");
    }
    Ok(())
}
// ANCHOR_END: main

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_nodes_count_together() {
        main().unwrap();
    }

    // ANCHOR: simulate
    use std::time::Duration;

    use rs2p_mesh::{MeshInit, MeshNode};
    use rs2p_simnet::{Network, Sim};

    #[test]
    fn a_node_that_joins_late_receives_all_totals() {
        let mut sim = Sim::new(1, Network::default());
        for number in 1..=10 {
            let node = sim.add(|init| {
                let mesh = MeshInit::new("counter", init.address, init.seed).seeds(init.first);
                MeshNode::new(mesh, Counter::new())
            });
            sim.call(node, |node, now| node.with(now, |counter, cx| counter.add(cx, number)));
            sim.run_for(Duration::from_secs(10));
        }
        assert!(
            sim.wait_for(Duration::from_secs(60), |sim| sim.all(|counter| counter.sum() == 55))
        );
    }
    // ANCHOR_END: simulate
}
