//! The latest ticket of each node for each lock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rs2p_base::{Deadlines, NodeId, Time};

use super::messages::{Stage, Ticket};

/// Tickets of other nodes that count: for one lock, from one peer, and in all.
const MAX_PER_LOCK: usize = 1_024;
const MAX_PER_PEER: usize = 8_192;
const MAX_LIVE: usize = 32_768;
/// Tickets that have ended. They are kept for a while, so that late copies do not count again.
const MAX_ENDED: usize = 8_192;
const ENDED_FOR: Duration = Duration::from_secs(60);

/// A lock and an instance.
type Slot = (u64, u64);

#[derive(Debug, Default)]
pub(super) struct Tickets {
    live: BTreeMap<Slot, Entry>,
    ended: BTreeMap<Slot, Entry>,
    expiry: Deadlines<Slot>,
    removal: Deadlines<Slot>,
    per_peer: BTreeMap<NodeId, usize>,
    /// The highest token of all tickets that were removed.
    floor: u64,
    /// The locks whose tickets have changed.
    changed: BTreeSet<u64>,
}

#[derive(Debug)]
struct Entry {
    ticket: Ticket,
    /// The peer that brought it; `None` for a ticket of this node.
    via: Option<NodeId>,
    /// The last round that this node was asked about.
    asked: u64,
    highest: u64,
}

/// What became of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    New,
    Known,
    NoRoom,
}

impl Tickets {
    /// Stores a ticket, unless a later one is known. Tokens above `ceiling` do not raise later tokens.
    pub(super) fn store(
        &mut self,
        now: Time,
        ticket: Ticket,
        via: Option<NodeId>,
        ceiling: u64,
    ) -> Stored {
        let slot = (ticket.round.lock, ticket.round.instance);
        let known = self.live.get(&slot).or_else(|| self.ended.get(&slot));
        if known.is_some_and(|known| known.ticket.round.number >= ticket.round.number) {
            return Stored::Known;
        }
        let (asked, highest) = known.map_or((0, 0), |known| (known.asked, known.highest));
        let is_live = ticket.stage != Stage::Left;
        // A ticket stays in the share of the peer that brought it first.
        let via = match self.live.get(&slot) {
            Some(live) => live.via,
            None if is_live && via.is_some_and(|via| !self.has_room(slot.0, via)) => {
                return Stored::NoRoom;
            }
            None => via,
        };
        self.take_live(slot);
        self.changed.insert(slot.0);
        let token = if ticket.token <= ceiling { ticket.token } else { 0 };
        let entry = Entry { ticket, via, asked, highest: highest.max(token) };
        if is_live {
            self.ended.remove(&slot);
            self.removal.set(slot, None);
            self.expiry.set(slot, Some(now + ticket.lease));
            if let Some(via) = via {
                *self.per_peer.entry(via).or_default() += 1;
            }
            self.live.insert(slot, entry);
        } else {
            self.end(now, slot, entry);
        }
        Stored::New
    }

    /// Notes that this node was asked about a stored ticket. Returns whether that is the first time.
    pub(super) fn note_asked(&mut self, ticket: &Ticket) -> bool {
        let (slot, number) = ((ticket.round.lock, ticket.round.instance), ticket.round.number);
        let entry = self.live.get_mut(&slot).or_else(|| self.ended.get_mut(&slot));
        let Some(entry) = entry.filter(|entry| entry.asked < number) else { return false };
        entry.asked = number;
        true
    }

    /// The tickets that count for a lock.
    pub(super) fn of(&self, lock: u64) -> impl Iterator<Item = &Ticket> {
        self.live.range((lock, 0)..=(lock, u64::MAX)).map(|(_, entry)| &entry.ticket)
    }

    /// All tickets that count, each with the rest of its lease.
    pub(super) fn all(&self, now: Time) -> impl Iterator<Item = Ticket> {
        self.live.iter().filter_map(move |(slot, entry)| {
            Some(Ticket { lease: self.expiry.get(slot)?.since(now), ..entry.ticket })
        })
    }

    /// No token of this lock that this node has seen is higher.
    pub(super) fn highest_token(&self, lock: u64) -> u64 {
        let slots = (lock, 0)..=(lock, u64::MAX);
        let entries = self.live.range(slots.clone()).chain(self.ended.range(slots));
        entries.map(|(_, entry)| entry.highest).fold(self.floor, u64::max)
    }

    /// The locks whose tickets have changed since the last call.
    pub(super) fn take_changed(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.changed)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    pub(super) fn next_expiry(&self) -> Option<Time> {
        self.expiry.next()
    }

    /// Ends the tickets that were not renewed, and returns their nodes.
    pub(super) fn expire(&mut self, now: Time) -> Vec<NodeId> {
        while let Some(slot) = self.removal.pop_due(now) {
            self.forget(slot);
        }
        let mut nodes = Vec::new();
        while let Some(entry) = self.expiry.pop_due(now).and_then(|slot| self.take_live(slot)) {
            nodes.push(entry.ticket.node);
            self.changed.insert(entry.ticket.round.lock);
            self.end(now, (entry.ticket.round.lock, entry.ticket.round.instance), entry);
        }
        nodes
    }

    fn has_room(&self, lock: u64, via: NodeId) -> bool {
        self.live.len() < MAX_LIVE
            && self.per_peer.get(&via).is_none_or(|count| *count < MAX_PER_PEER)
            && self.of(lock).count() < MAX_PER_LOCK
    }

    fn take_live(&mut self, slot: Slot) -> Option<Entry> {
        let entry = self.live.remove(&slot)?;
        self.expiry.set(slot, None);
        if let Some(via) = entry.via
            && let Some(count) = self.per_peer.get_mut(&via)
        {
            *count -= 1;
            if *count == 0 {
                self.per_peer.remove(&via);
            }
        }
        Some(entry)
    }

    fn end(&mut self, now: Time, slot: Slot, entry: Entry) {
        if self.ended.len() >= MAX_ENDED
            && let Some(oldest) = self.removal.pop_due(now + ENDED_FOR)
        {
            self.forget(oldest);
        }
        self.removal.set(slot, Some(now + ENDED_FOR));
        self.ended.insert(slot, entry);
    }

    fn forget(&mut self, slot: Slot) {
        if let Some(entry) = self.ended.remove(&slot) {
            self.floor = self.floor.max(entry.highest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::locking::messages::Round;

    const NOW: Time = Time::from_secs(1_000);
    const LEASE: Duration = Duration::from_secs(30);

    fn store(tickets: &mut Tickets, slot: (usize, usize), peer: u8, stage: Stage) -> Stored {
        let node = NodeId::from_bytes([peer; NodeId::BYTES]);
        let round = Round { lock: slot.0 as u64, instance: slot.1 as u64, number: 1 };
        let ticket = Ticket { round, node, stage, turn: 0, token: 7, lease: LEASE };
        tickets.store(NOW, ticket, Some(node), u64::MAX)
    }

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn waiters_are_limited_for_each_lock_for_each_peer_and_in_all() {
        let mut tickets = Tickets::default();
        let mut fill = |slots: &mut dyn Iterator<Item = (usize, usize)>, peer| {
            let stored = slots.map(|slot| store(&mut tickets, slot, peer, Stage::Waiting));
            stored.filter(|outcome| *outcome == Stored::New).count()
        };
        assert_eq!(fill(&mut (0..2_000).map(|instance| (0, instance)), 0), MAX_PER_LOCK);
        let mut others = |peer: u8| fill(&mut (1..10_000).map(|lock| (lock, peer.into())), peer);
        assert_eq!([1, 2, 3].map(&mut others), [MAX_PER_PEER; 3]);
        assert_eq!(others(4), MAX_LIVE - 3 * MAX_PER_PEER - MAX_PER_LOCK);

        assert_eq!(tickets.expire(NOW + LEASE).len(), MAX_LIVE);
        assert!(tickets.per_peer.is_empty());
        assert_eq!(tickets.ended.len(), MAX_ENDED);
        assert_eq!(tickets.highest_token(0), 7, "the tokens of forgotten tickets still count");
    }
}
