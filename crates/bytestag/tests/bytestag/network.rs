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
pub(crate) type Net = rs2p_testkit::Net<Results>;

#[derive(Default)]
pub(crate) struct Results {
    told: BTreeMap<(NodeIndex, RequestId), DhtEvent>,
    /// The events of single stores.
    pub(crate) stores: Vec<DhtEvent>,
}

impl rs2p_testkit::Fixture for Results {
    type Node = Dht;

    fn on_event(net: &mut Net, node: NodeIndex, event: DhtEvent) {
        if matches!(event, DhtEvent::StoreStarted { .. } | DhtEvent::StoreEnded { .. }) {
            net.stores.push(event);
        } else if let Some(request) = Dht::completes(&event) {
            net.told.insert((node, request), event);
        }
    }
}

#[rs2p_testkit::ext(DhtNet)]
pub(crate) impl Net {
    fn new(seed: u64, network: Network) -> Self {
        Self::of(Sim::new(seed, network), Results::default())
    }

    /// So many nodes, which have come one after the other by way of another.
    fn settled(nodes: usize, seed: u64, config: &DhtConfig) -> Self {
        Self::settled_within(nodes, seed, config, Network::default())
    }

    fn settled_within(nodes: usize, seed: u64, config: &DhtConfig, network: Network) -> Self {
        let mut net = Self::new(seed, network);
        for _ in 0..nodes {
            net.add(config);
            net.run_for(SECOND / 10);
        }
        net.run_for(20 * SECOND);
        net
    }

    fn add(&mut self, config: &DhtConfig) -> NodeIndex {
        let known = self.sim.nodes().last();
        self.add_by(known, config)
    }

    /// A node that joins by another.
    fn add_by(&mut self, known: Option<NodeIndex>, config: &DhtConfig) -> NodeIndex {
        let node = self.sim.add(|init| {
            let seeds = known.into_iter().map(|known| known.address_v4().into()).collect();
            let config = DhtConfig { seeds, ..config.clone() };
            let id = Key::try_from(&sha1(init.seed)[..]).unwrap();
            Dht::new(id, config, init.seed)
        });
        self.sim.call(node, |dht, now| dht.start(now));
        node
    }

    fn run_for(&mut self, time: Duration) {
        self.advance(time);
    }

    fn wait(&mut self, node: NodeIndex, request: RequestId) -> DhtEvent {
        self.result_within(300 * SECOND, |seen| seen.told.remove(&(node, request)))
    }

    fn put(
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

    fn get(&mut self, node: NodeIndex, id: ValueId) -> Result<Got, GetError> {
        let get = |dht: &mut Dht, now| dht.get(now, id.key, Some(id.index), []);
        let request = self.sim.call(node, get).unwrap();
        match self.wait(node, request) {
            DhtEvent::Got { result, .. } => result,
            other => panic!("{other:?}"),
        }
    }

    fn find(&mut self, node: NodeIndex, key: Key) -> Found {
        let request = self.sim.call(node, |dht, now| dht.find(now, key)).unwrap();
        match self.wait(node, request) {
            DhtEvent::Found { found, .. } => found,
            other => panic!("{other:?}"),
        }
    }

    /// The ids of all nodes that are up, nearest to a key first.
    fn nearest(&self, key: &Key) -> Vec<Key> {
        let up = self.sim.nodes().filter(|node| self.sim.is_up(*node));
        let mut ids: Vec<_> = up.map(|node| self.sim.machine(node).unwrap().id()).collect();
        ids.sort_unstable_by_key(|id| key.distance(id));
        ids
    }

    /// How many nodes have a value.
    fn copies(&self, id: &ValueId) -> usize {
        let up = self.sim.nodes().filter(|node| self.sim.is_up(*node));
        up.filter(|node| self.sim.machine(*node).unwrap().has(id)).count()
    }
}

pub(crate) fn sha1(seed: u64) -> [u8; 20] {
    *ValueId::of(&seed.to_be_bytes()).key.as_bytes()
}
