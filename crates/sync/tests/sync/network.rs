//! A few nodes that know each other.

use std::time::Duration;

use rs2p_base::Identity;
use rs2p_mesh::{Context, MeshInit};
use rs2p_simnet::{Network, NodeIndex, Sim};
use rs2p_sync::{Replica, SyncConfig, SyncNode};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn mesh_init(address: rs2p_base::Endpoint, seed: u64, leasing: bool) -> MeshInit {
    MeshInit::new(if leasing { "sync1" } else { "sync0" }, address, seed)
}

/// Nodes that each know the first one, and have had time to find each other.
pub(crate) fn network(count: u32, config: &SyncConfig) -> Sim<SyncNode> {
    network_that(false, count, config)
}

/// A network without signatures, and one with them. To a replica, a trusting network is the same as a plain one.
pub(crate) fn networks(count: u32, config: &SyncConfig) -> [Sim<SyncNode>; 2] {
    [false, true].map(|signs| network_that(signs, count, config))
}

pub(crate) fn network_that(signs: bool, count: u32, config: &SyncConfig) -> Sim<SyncNode> {
    let mut sim = Sim::new(7, Network { encoded: true, ..Network::default() });
    for _ in 0..count {
        add_that(signs, &mut sim, config);
    }
    sim.run_for(10 * SECOND);
    sim
}

/// The new node signs if the first one does.
pub(crate) fn add(sim: &mut Sim<SyncNode>, config: &SyncConfig) -> NodeIndex {
    let signs = sim.machine(NodeIndex(0)).is_some_and(|first| first.mesh().signs());
    add_that(signs, sim, config)
}

/// Makes a node sign, with an identity that follows from its index.
pub(crate) fn signing(mut init: MeshInit, node: NodeIndex) -> MeshInit {
    let identity = Identity::from_secret([node.0 as u8; 32]);
    init.id = identity.id();
    init.config.signer = Some(identity);
    init
}

fn add_that(signs: bool, sim: &mut Sim<SyncNode>, config: &SyncConfig) -> NodeIndex {
    let first = sim.nodes().next().map(NodeIndex::address);
    let node = NodeIndex(sim.nodes().count() as u32);
    sim.add(|init| {
        let mesh_init = mesh_init(init.address, init.seed, config.leasing).seeds(first);
        let mesh_init = if signs { signing(mesh_init, node) } else { mesh_init };
        SyncNode::new(mesh_init, Replica::new(config.clone()))
    })
}

/// Calls an operation of a node that is up.
pub(crate) fn call<R>(
    sim: &mut Sim<SyncNode>,
    node: NodeIndex,
    act: impl FnOnce(&mut Replica, &mut Context<'_, Replica>) -> R,
) -> Option<R> {
    sim.call(node, |node, now| node.with(now, act))
}

/// What a node holds, with who wrote it and when.
pub(crate) fn held(sim: &Sim<SyncNode>, node: NodeIndex) -> Vec<(String, String, String)> {
    let sync = sim.machine(node).unwrap();
    let entry = |key: bytes::Bytes| {
        let entry = sync.entry(&key).unwrap();
        let (value, meta) = (entry.value.to_string(), format!("{:?}", entry.meta));
        (String::from_utf8_lossy(&key).into_owned(), value, meta)
    };
    sync.keys().into_iter().map(entry).collect()
}

pub(crate) fn agree(sim: &Sim<SyncNode>) -> bool {
    let mut nodes = sim.nodes().filter(|node| sim.is_up(*node));
    let first = held(sim, nodes.next().unwrap());
    nodes.all(|node| held(sim, node) == first)
}
