//! Users that take locks, and the invariant that a lock has one holder.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_base::RequestId;
use rs2p_simnet::{Broken, NodeIndex, Span, Spread, World};
use rs2p_sync::{LockState, SyncNode};
use serde::Deserialize;

use crate::harness::population::Population as _;

pub(super) const EXCLUSIVE: &str = "a lock has one holder, and each a higher token";
/// The keys of locks begin with it.
pub(super) const PREFIX: &str = "lock/";

/// How users take locks, beside their writes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LockWorkload {
    keys: u32,
    /// How many requests are open at a time.
    users: usize,
    lease: Spread<Span>,
    /// For how long a holder works.
    work: Spread<Span>,
}

/// All times are since the start of the run.
#[derive(Debug, Default)]
pub(super) struct Locks {
    /// By node, life of the node, and request.
    users: BTreeMap<(NodeIndex, u64, RequestId), User>,
    last_tokens: BTreeMap<u32, u64>,
}

#[derive(Debug)]
struct User {
    key: u32,
    work: Duration,
    /// When it releases the lock, once it has had an answer.
    ends: Option<Duration>,
    /// Until when it counts on the lock, also if its node is paused or has crashed.
    deadline: Duration,
}

impl Locks {
    /// Ends the requests whose work is done, and begins another one.
    pub(super) fn act(
        &mut self,
        world: &mut World<SyncNode>,
        workload: Option<&LockWorkload>,
        rng: &mut Xoshiro256PlusPlus,
    ) {
        let now = world.sim.elapsed();
        self.users.retain(|(node, life, request), user| {
            if !world.sim.is_up(*node) || world.sim.lives(*node) != *life {
                return user.deadline > now;
            }
            let unlock =
                |node: &mut SyncNode, now| node.with(now, |sync, cx| sync.unlock(cx, *request));
            user.ends.is_none_or(|ends| ends > now) || world.call(*node, unlock).is_none()
        });
        let Some(workload) = workload.filter(|it| self.users.len() < it.users) else { return };
        let Some(node) = world.draw(rng, |_| true) else { return };
        let key = rng.random_range(0..workload.keys.max(1));
        let [lease, work] =
            [workload.lease, workload.work].map(|it| it.draw(rng.random(), "lock").into());
        let lock = |node: &mut SyncNode, now| {
            node.with(now, |sync, cx| sync.lock(cx, format!("{PREFIX}{key}"), lease, None))
        };
        if let Some(Ok(request)) = world.call(node, lock) {
            let user = User { key, work, ends: None, deadline: Duration::ZERO };
            self.users.insert((node, world.sim.lives(node), request), user);
        }
    }

    /// A request has a new state. Returns whether it has just got its lock.
    pub(super) fn on_state(
        &mut self,
        world: &World<SyncNode>,
        node: NodeIndex,
        request: RequestId,
        state: &LockState,
    ) -> Result<bool, Broken> {
        let (now, id) = (world.sim.elapsed(), (node, world.sim.lives(node), request));
        let Some(user) = self.users.get_mut(&id) else { return Ok(false) };
        let LockState::Held { token, until } = *state else {
            (user.ends, user.deadline) = (Some(now), now);
            return Ok(false);
        };
        user.deadline = now + until.since(world.sim.clock_of(node));
        let (key, is_new) = (user.key, user.ends.is_none());
        user.ends.get_or_insert(now + user.work);
        let mut others = self.users.iter().filter(|(other, _)| **other != id);
        if let Some(((other, ..), _)) = others.find(|(_, it)| it.key == key && it.deadline > now) {
            return Err(Broken::at(
                node,
                format!("it holds lock {key}, and so does node {}", other.0),
            ));
        }
        if is_new && let Some(last) = self.last_tokens.insert(key, token).filter(|it| *it >= token)
        {
            return Err(Broken::at(
                node,
                format!("its token {token} for lock {key} follows {last}"),
            ));
        }
        Ok(is_new)
    }
}
