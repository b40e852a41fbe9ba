//! What users do with the dictionary.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_mesh::Context;
use rs2p_simnet::{NodeIndex, Span, Spread, World};
use rs2p_sync::{Replica, SyncNode, WriteError};
use serde::Deserialize;

use super::truth::{Key, Truth, WriteId, numbered, numbered_delta};
use crate::harness::locks::LockWorkload;
use crate::harness::population::Population;
use crate::harness::workload::{choose, number, short_text, size};

/// What users do: they write.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// Time between two writes in the network.
    pub(super) every: Spread<Span>,
    /// How many keys there are to write.
    pub(super) keys: Spread<u64>,
    /// Bytes of text in each value.
    #[serde(default = "short_text")]
    size: Spread<u64>,
    /// In how many of a hundred writes users let alone what others have leased: they leave it to
    /// the one who has.
    #[serde(default = "number::<90>")]
    respect: u32,
    /// How often what is written is a whole value, a change to one, the end of one, or the same
    /// once more: shares of their sum.
    #[serde(default = "number::<6>")]
    set: u32,
    #[serde(default = "number::<2>")]
    delta: u32,
    #[serde(default = "number::<1>")]
    delete: u32,
    #[serde(default = "number::<1>")]
    renew: u32,
    /// How long a node has to be there for its user to write. One that has just come has not heard
    /// of all leases yet.
    #[serde(default)]
    settled: Option<Spread<Span>>,
    /// With each write, a user also takes a lock. Only the simulator does that.
    #[serde(default)]
    pub(super) locks: Option<LockWorkload>,
}

/// What a user does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Set,
    Delta,
    Delete,
    Renew,
}

/// Who writes what.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) node: NodeIndex,
    pub(super) key: Key,
    pub(super) operation: Operation,
    pub(super) size: usize,
}

impl Workload {
    /// Who writes what next; `None` if no node can. `owner_of` returns the node that has the lease of a
    /// key, as a node knows it, and `has` whether a node holds a value.
    pub(super) fn plan(
        &self,
        nodes: &impl Population,
        rng: &mut Xoshiro256PlusPlus,
        owner_of: impl Fn(NodeIndex, Key) -> Option<NodeIndex>,
        has: impl Fn(NodeIndex, Key) -> bool,
    ) -> Option<Plan> {
        let seed = nodes.seed();
        let settled = self.settled.map_or(Span::default(), |settled| settled.draw(seed, "settled"));
        let since = nodes.now().checked_sub(settled.into())?;
        let is_free = |node| nodes.is_steady_since(node, since);
        let mut node = nodes.draw(rng, is_free)?;
        let keys = self.keys.draw(seed, "keys").clamp(1, Truth::MAX_KEYS.into());
        let key = rng.random_range(0..keys) as Key;
        let operation = self.operation(rng);
        let size = size(rng, self.size);
        let respects = rng.random_range(0..100) < self.respect;
        if (respects || operation == Operation::Renew)
            && let Some(owner) = owner_of(node, key).filter(|owner| is_free(*owner))
        {
            node = owner;
        }
        let operation = if has(node, key) || operation == Operation::Delta {
            operation
        } else {
            Operation::Set
        };
        Some(Plan { node, key, operation, size })
    }

    fn operation(&self, rng: &mut Xoshiro256PlusPlus) -> Operation {
        let shares = [
            (self.set, Operation::Set),
            (self.delta, Operation::Delta),
            (self.delete, Operation::Delete),
            (self.renew, Operation::Renew),
        ];
        choose(rng, &shares).unwrap_or(Operation::Set)
    }
}

impl Plan {
    /// Does it.
    pub(super) fn carry_out(
        self,
        world: &mut World<SyncNode>,
        number: WriteId,
        lease: Duration,
    ) -> Option<Result<(), WriteError>> {
        let name = Truth::name(self.key);
        let operate = |sync: &mut Replica, cx: &mut Context<'_, Replica>| match self.operation {
            Operation::Set => sync.set(cx, &name, numbered(number, self.size)),
            Operation::Delta => sync.apply_delta(cx, &name, &numbered_delta(number)).map(|_| ()),
            Operation::Delete => sync.del(cx, &name),
            Operation::Renew => sync.renew(cx, &name, lease),
        };
        world.call(self.node, |node, now| node.with(now, operate))
    }
}
