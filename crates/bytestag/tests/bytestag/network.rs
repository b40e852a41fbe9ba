//! A simulated network of nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Machine as _, RequestId};
use rs2p_bytestag::{
    Copies, Dht, DhtConfig, DhtEvent, Found, GetError, Got, Key, PutError, ValueId,
};
use rs2p_simnet::{Network, NodeIndex, Sim};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// A network, and what its nodes have told and nobody has asked for yet.
pub(crate) struct Net {
    pub(crate) sim: Sim<Dht>,
    told: BTreeMap<(NodeIndex, RequestId), DhtEvent>,
    /// The events of single stores.
    pub(crate) stores: Vec<DhtEvent>,
}

impl Net {
    pub(crate) fn new(seed: u64, network: Network) -> Self {
        Self { sim: Sim::new(seed, network), told: BTreeMap::new(), stores: Vec::new() }
    }

    /// So many nodes, which have come one after the other by way of another.
    pub(crate) fn settled(nodes: usize, seed: u64, config: &DhtConfig) -> Self {
        Self::settled_within(nodes, seed, config, Network::default())
    }

    pub(crate) fn settled_within(
        nodes: usize,
        seed: u64,
        config: &DhtConfig,
        network: Network,
    ) -> Self {
        let mut net = Self::new(seed, network);
        for _ in 0..nodes {
            net.add(config);
            net.run_for(SECOND / 10);
        }
        net.run_for(20 * SECOND);
        net
    }

    pub(crate) fn add(&mut self, config: &DhtConfig) -> NodeIndex {
        let known = self.sim.nodes().last();
        self.add_by(known, config)
    }

    /// A node that joins by another.
    pub(crate) fn add_by(&mut self, known: Option<NodeIndex>, config: &DhtConfig) -> NodeIndex {
        let node = self.sim.add(|init| {
            let seeds = known.into_iter().map(|known| known.address_v4().into()).collect();
            let config = DhtConfig { seeds, ..config.clone() };
            let id = Key::try_from(&sha1(init.seed)[..]).unwrap();
            Dht::new(id, config, init.seed)
        });
        self.sim.call(node, |dht, now| dht.start(now));
        node
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        let until = self.sim.elapsed() + time;
        while let Some((node, event)) = self.sim.next_event(until) {
            if matches!(event, DhtEvent::StoreStarted { .. } | DhtEvent::StoreEnded { .. }) {
                self.stores.push(event);
            } else if let Some(request) = Dht::completes(&event) {
                self.told.insert((node, request), event);
            }
        }
    }

    pub(crate) fn wait(&mut self, node: NodeIndex, request: RequestId) -> DhtEvent {
        for _ in 0..30_000 {
            if let Some(event) = self.told.remove(&(node, request)) {
                return event;
            }
            self.run_for(SECOND / 100);
        }
        panic!("an operation that never ends");
    }

    pub(crate) fn put(
        &mut self,
        node: NodeIndex,
        value: impl Into<Bytes>,
    ) -> Result<(ValueId, Copies), PutError> {
        let value = value.into();
        let (request, id) = self.sim.call(node, |dht, now| dht.put(now, None, value)).unwrap()?;
        match self.wait(node, request) {
            DhtEvent::Published { result, .. } => result.map(|copies| (id, copies)),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn get(&mut self, node: NodeIndex, id: ValueId) -> Result<Got, GetError> {
        let get = |dht: &mut Dht, now| dht.get(now, id.key, Some(id.index), []);
        let request = self.sim.call(node, get).unwrap();
        match self.wait(node, request) {
            DhtEvent::Got { result, .. } => result,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn find(&mut self, node: NodeIndex, key: Key) -> Found {
        let request = self.sim.call(node, |dht, now| dht.find(now, key)).unwrap();
        match self.wait(node, request) {
            DhtEvent::Found { found, .. } => found,
            other => panic!("{other:?}"),
        }
    }

    /// The ids of all nodes that are up, nearest to a key first.
    pub(crate) fn nearest(&self, key: &Key) -> Vec<Key> {
        let up = self.sim.nodes().filter(|node| self.sim.is_up(*node));
        let mut ids: Vec<_> = up.map(|node| self.sim.machine(node).unwrap().id()).collect();
        ids.sort_unstable_by_key(|id| key.distance(id));
        ids
    }

    /// How many nodes have a value.
    pub(crate) fn copies(&self, id: &ValueId) -> usize {
        let up = self.sim.nodes().filter(|node| self.sim.is_up(*node));
        up.filter(|node| self.sim.machine(*node).unwrap().has(id)).count()
    }
}

pub(crate) fn sha1(seed: u64) -> [u8; 20] {
    *ValueId::of(&seed.to_be_bytes()).key.as_bytes()
}
