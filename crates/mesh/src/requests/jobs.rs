//! The received requests of one service, which its askers share fairly.

use std::collections::{BTreeMap, VecDeque};

use rs2p_base::{NodeId, Time};
use rs2p_wire::{Value, memory_size};

/// Requests that wait for the handler, and the count of those that it runs.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// How many more calls of the handler may start.
    free: usize,
    /// The cost of all requests that wait or run.
    cost: usize,
    askers: BTreeMap<NodeId, Asker>,
    /// The askers with waiting requests, in the order of their turns.
    turns: VecDeque<NodeId>,
}

#[derive(Debug, Default)]
struct Asker {
    waiting: VecDeque<(Ticket, Value)>,
    cost: usize,
}

/// Identifies a received request until it is answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ticket {
    pub(crate) asker: NodeId,
    pub(crate) deadline: Time,
    pub(super) number: u64,
    cost: usize,
}

impl Ticket {
    pub(super) fn new(asker: NodeId, number: u64, deadline: Time, value: &Value) -> Self {
        Self { asker, deadline, number, cost: memory_size(value).max(MIN_COST) }
    }
}

impl Jobs {
    pub(super) fn new(concurrency: usize) -> Self {
        Self { free: concurrency, ..Self::default() }
    }

    /// Queues a request if its asker uses less than what is still free, so that room for others remains.
    pub(super) fn admit(&mut self, ticket: Ticket, value: Value) -> bool {
        if self.cost + self.askers.get(&ticket.asker).map_or(0, |asker| asker.cost) >= MAX_COST {
            return false;
        }
        let asker = self.askers.entry(ticket.asker).or_default();
        if asker.waiting.is_empty() {
            self.turns.push_back(ticket.asker);
        }
        asker.waiting.push_back((ticket, value));
        asker.cost += ticket.cost;
        self.cost += ticket.cost;
        true
    }

    /// Takes the next request to run, of an asker that `is_ready`. Expired requests are dropped.
    pub(super) fn start(
        &mut self,
        now: Time,
        is_ready: impl Fn(NodeId) -> bool,
    ) -> Option<(Ticket, Value)> {
        while self.free > 0 {
            let turn = self.turns.iter().position(|id| is_ready(*id))?;
            let id = self.turns.remove(turn)?;
            let waiting = &mut self.askers.get_mut(&id)?.waiting;
            let (ticket, value) = waiting.pop_front()?;
            if !waiting.is_empty() {
                self.turns.push_back(id);
            }
            self.free -= 1;
            if ticket.deadline > now {
                return Some((ticket, value));
            }
            self.finish(ticket);
        }
        None
    }

    pub(super) fn finish(&mut self, ticket: Ticket) {
        self.free += 1;
        self.cost -= ticket.cost;
        match self.askers.get_mut(&ticket.asker) {
            Some(asker) if asker.cost > ticket.cost => asker.cost -= ticket.cost,
            _ => _ = self.askers.remove(&ticket.asker),
        }
    }
}

/// In bytes.
const MAX_COST: usize = 64 << 20;
/// Limits small requests to 8,192, and those of one asker to 4,096.
const MIN_COST: usize = 8 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn askers_leave_room_for_others_and_expired_requests_leave_nothing() {
        let (mut jobs, deadline) = (Jobs::new(1), Time::from_secs(1));
        let admitted = Vec::from_iter((0..20).map(|asker| {
            let ticket = Ticket::new(NodeId::from_words([asker; 6]), 0, deadline, &Value::Nil);
            (0..9_000).take_while(|_| jobs.admit(ticket, Value::Nil)).count()
        }));
        assert_eq!(admitted[..3], [4_096, 2_048, 1_024]);
        assert_eq!(admitted.iter().sum::<usize>(), 8_192);
        assert!(jobs.start(deadline, |_| true).is_none());
        assert_eq!((jobs.free, jobs.cost, jobs.askers.len(), jobs.turns.len()), (1, 0, 0, 0));
    }
}
