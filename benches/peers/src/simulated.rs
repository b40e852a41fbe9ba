//! Presence in the simulator, with 10 to 80 ms of latency, for networks of any size.

use std::collections::BTreeSet;
use std::time::Duration;

use rs2p_mesh::{MeshInit, MeshNode, NodeEvent, Presence};
use rs2p_simnet::{Crash, Network, NodeIndex, Sim};

use crate::Result;
use crate::presence::METADATA;

type Members = Sim<MeshNode<Presence<String>>>;

pub(crate) fn measure(nodes: u32) -> Result<()> {
    if nodes < 6 {
        return Err("use at least 6 nodes".into());
    }
    println!("\n{nodes} simulated members:\n\n| figure | value |\n| --- | ---: |");
    let mut sim = Members::new(1, Network::default());
    for _ in 0..nodes {
        let presence = Presence::new(&METADATA.to_owned())?;
        sim.add(|init| {
            let seeds = init.seeds(1);
            MeshNode::new(MeshInit::new("presence", init.address, init.seed).seeds(seeds), presence)
        });
        sim.run_for(Duration::from_millis(10));
    }
    let (start, mut last_join) = (sim.elapsed(), sim.elapsed());
    sim.run_until(start + WARM_UP, |sim, _, event| {
        if let NodeEvent::Protocol(_) = event {
            last_join = sim.elapsed();
        }
    });
    if !sim.all(|node| node.members().len() == nodes as usize) {
        return Err("a list is incomplete".into());
    }
    println!("| all lists are complete, after the last start | {:.1?} |", last_join - start);
    let bytes = sim.counts().bytes;
    println!("| bytes / node in the first {WARM_UP:?} | {} |", bytes / u64::from(nodes));

    sim.run_for(IDLE);
    let idle = (sim.counts().bytes - bytes) / IDLE.as_secs() / u64::from(nodes);
    println!("| idle bytes / node / s, with those of the mesh | {idle} |");
    crash(&mut sim, nodes)
}

/// A process and a host fail at the same time.
fn crash(sim: &mut Members, nodes: u32) -> Result<()> {
    let mut victims = Vec::new();
    for (node, how, name) in
        [(nodes / 2, Crash::Process, "crashed process"), (nodes / 3, Crash::Host, "silent host")]
    {
        let id = sim.machine(NodeIndex(node)).ok_or("a node is down")?.id();
        sim.crash(NodeIndex(node), how);
        victims.push((id, name, BTreeSet::new()));
    }
    let start = sim.elapsed();
    while !victims.is_empty() {
        let (node, event) = sim.next_event(start + IDLE).ok_or("a crash has gone unnoticed")?;
        let NodeEvent::Protocol(id) = event else { continue };
        let index = victims.iter().position(|it| it.0 == id).ok_or("a wrong member has changed")?;
        let (_, name, noticed) = &mut victims[index];
        noticed.insert(node);
        if noticed.len() == nodes as usize - 2 {
            println!("| all have removed a {name} | {:.1?} |", sim.elapsed() - start);
            victims.remove(index);
        }
    }
    Ok(())
}

const WARM_UP: Duration = Duration::from_secs(80);
const IDLE: Duration = Duration::from_secs(60);
