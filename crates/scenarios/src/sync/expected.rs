//! Tells the [model](super::model) what users have done, and lets it judge the replicas.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_simnet::{NodeIndex, World};
use rs2p_sync::SyncNode;
use rs2p_wire::Value;

use super::model::{Change, Map, Model};
use super::truth::{Key, NUMBER, Truth, WriteId, bits, part};
use super::users::{Operation, Plan};

/// The models of all keys.
#[derive(Debug, Default)]
pub(super) struct Expected {
    keys: BTreeMap<Key, Model>,
    /// The latest second that a clock has shown. Without a true clock, no design orders writes before that second.
    latest: u64,
}

impl Expected {
    pub(super) fn read_clocks(&mut self, world: &World<SyncNode>) {
        let clocks = world.sim.nodes().map(|node| world.sim.clock_of(node).as_secs());
        self.latest = clocks.fold(self.latest, u64::max);
    }

    /// A node has acknowledged a write, after its user had `seen` these.
    pub(super) fn note(
        &mut self,
        world: &World<SyncNode>,
        plan: Plan,
        id: WriteId,
        seen: BTreeSet<WriteId>,
    ) {
        self.read_clocks(world);
        let Some(sync) = world.machine(plan.node) else { return };
        let clock = sync.mesh().network_time(world.sim.clock_of(plan.node));
        // Without leases, a key that changes hands within a second is dated ahead, for legacy peers.
        let date = sync.entry(Truth::name(plan.key)).map_or(0, |it| it.meta.timestamp);
        self.latest = self.latest.max(clock.as_secs()).max(date.min(clock.as_secs() + 2));
        let first = clock.min(world.sim.now()).as_secs();
        let mut change = Change { seen, ..Change::default() };
        match plan.operation {
            Operation::Renew | Operation::Release => {}
            Operation::Delete => change.is_whole = true,
            Operation::Set | Operation::Expire(_) => {
                (change.is_whole, change.writes) = (true, [NUMBER.into()].into());
            }
            Operation::Delta => change.writes = [NUMBER.into(), part(id)].into(),
            Operation::Remove => {
                (change.writes, change.removes) = ([NUMBER.into()].into(), [part(id)].into());
            }
        }
        if let Operation::Expire(ttl) = plan.operation {
            change.expiry = Some(first + ttl.as_secs());
        }
        self.keys.entry(plan.key).or_default().note(id, change, first..=self.latest);
    }

    /// The keys whose value on the first of these nodes no user expects, each with the reason.
    pub(super) fn judge(
        &self,
        world: &World<SyncNode>,
        nodes: &[NodeIndex],
        truth: &Truth,
    ) -> Vec<(Key, String)> {
        let (counting, now) = (bits(nodes.iter().copied()), self.latest + Truth::TOLERANCE);
        let judge = |(key, model): (&Key, &Model)| {
            let value = numbers(world, *nodes.first()?, *key);
            Some((*key, model.judge(&value, now, |id| truth.is_known(id, &counting)).err()?))
        };
        self.keys.iter().filter_map(judge).collect()
    }
}

/// The entries of a node's value that are numbers of writes.
pub(super) fn numbers(world: &World<SyncNode>, node: NodeIndex, key: Key) -> Map {
    let value = world.machine(node).and_then(|sync| sync.get(Truth::name(key)));
    let number = |(name, value): &(Value, Value)| {
        Some((name.as_str()?.to_owned(), value.as_u64()?.try_into().ok()?))
    };
    value.iter().filter_map(Value::as_map).flatten().filter_map(number).collect()
}
