//! What users do with the dictionary.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_mesh::Context;
use rs2p_simnet::{NodeIndex, Span, Spread, World};
use rs2p_sync::{Replica, SyncNode, WriteError, WriteOptions};
use serde::Deserialize;

use super::truth::{Key, Truth, WriteId, numbered, numbered_delta, part};
use crate::harness::locks::LockWorkload;
use crate::harness::population::Population;
use crate::harness::workload::{choose, is_in_swarm, number, short_text, size};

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
    /// The shares of expiring values, releases, and deltas that remove an entry. Only the simulator does these.
    #[serde(default)]
    expire: u32,
    #[serde(default)]
    release: u32,
    #[serde(default)]
    remove: u32,
    /// Each value that expires draws its time to live from this.
    #[serde(default = "an_hour_at_most")]
    ttl: Spread<Span>,
    /// Whether the seed leaves out some kinds of operation, and the users of some nodes.
    #[serde(default)]
    pub(super) swarm: bool,
    /// Each write has to reach the core within this time.
    #[serde(default)]
    pub(super) within: Option<Span>,
    /// Whether operators drop the records that their nodes withhold.
    #[serde(default)]
    pub(super) drops_withheld: bool,
    /// How long a node has to be there for its user to write. One that has just come has not heard
    /// of all leases yet.
    #[serde(default)]
    settled: Option<Spread<Span>>,
    /// With each write, a user also takes a lock. Only the simulator does that.
    #[serde(default)]
    pub(super) locks: Option<LockWorkload>,
}

fn an_hour_at_most() -> Spread<Span> {
    Spread::between(Span::from_secs(2), Span::from_secs(3_600))
}

/// What a user does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Set,
    Delta,
    /// A delta that removes an entry.
    Remove,
    Delete,
    Renew,
    Release,
    /// Sets a value with this time to live.
    Expire(Duration),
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
        let is_free = |node: NodeIndex| {
            nodes.is_steady_since(node, since)
                && (node.0 == 0 || self.includes(seed, "user", node.0))
        };
        let mut node = nodes.draw(rng, is_free)?;
        let keys = self.keys.draw(seed, "keys").clamp(1, Truth::MAX_KEYS.into());
        let key = rng.random_range(0..keys) as Key;
        let operation = self.operation(seed, rng)?;
        let size = size(rng, self.size);
        let respects = rng.random_range(0..100) < self.respect;
        if (respects || matches!(operation, Operation::Renew | Operation::Release))
            && let Some(owner) = owner_of(node, key).filter(|owner| is_free(*owner))
        {
            node = owner;
        }
        let needs_value = !matches!(operation, Operation::Delta | Operation::Expire(_));
        let operation = if needs_value && !has(node, key) { Operation::Set } else { operation };
        Some(Plan { node, key, operation, size })
    }

    /// Whether users do something in the run with this seed.
    pub(super) fn includes(&self, seed: u64, what: &str, number: u32) -> bool {
        !self.swarm || is_in_swarm(seed, what, number)
    }

    /// `None` if all shares are zero.
    fn operation(&self, seed: u64, rng: &mut Xoshiro256PlusPlus) -> Option<Operation> {
        let ttl = if self.expire > 0 { self.ttl.draw(rng.random(), "ttl") } else { Span(0) };
        let mut shares = [
            (self.set, Operation::Set),
            (self.delta, Operation::Delta),
            (self.delete, Operation::Delete),
            (self.renew, Operation::Renew),
            (self.release, Operation::Release),
            (self.expire, Operation::Expire(ttl.into())),
            (self.remove, Operation::Remove),
        ];
        for ((share, _), number) in shares.iter_mut().zip(0..).skip(1) {
            *share *= u32::from(self.includes(seed, "operation", number));
        }
        choose(rng, &shares)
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
            Operation::Remove => {
                sync.patch(cx, &name, &numbered_delta(number)[..1], &[part(number).into()])
            }
            Operation::Delete => sync.del(cx, &name),
            Operation::Renew => sync.renew(cx, &name, lease),
            Operation::Release => sync.release(cx, &name),
            Operation::Expire(ttl) => {
                let options = WriteOptions::new().expire_after(ttl);
                sync.set_with(cx, &name, numbered(number, self.size), &options)
            }
        };
        world.call(self.node, |node, now| node.with(now, operate))
    }
}
