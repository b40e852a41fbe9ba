//! Decides which broadcasts of other nodes are delivered and relayed: see `docs/protocol/mesh.md`.
//!
//! Each broadcast costs every node of the network. Age, size and number are therefore limited here,
//! and not only by the limits of a link.

use std::time::Duration;

use rs2p_base::{NodeId, Time};
use rs2p_wire::{Message, SubFlag};

use crate::duplicates::DUPLICATE;
use crate::machine::Mesh;
use crate::seen::Seen;

/// How many new broadcasts a peer has passed to this node lately: the time at which its budget is
/// unused again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BroadcastBudget(Duration);

impl BroadcastBudget {
    /// A peer that has sent none for so long can send as many at once.
    const BURST: Duration = Duration::from_secs(2);

    /// Whether there is budget for another one, which takes this time.
    fn take(&mut self, now: Time, interval: Duration) -> bool {
        let now = Duration::from_millis(now.as_millis());
        let next = self.0.max(now) + interval;
        let is_within = next <= now + Self::BURST;
        if is_within {
            self.0 = next;
        }
        is_within
    }
}

impl Mesh {
    /// Whether a broadcast is worth a look at its payload: see [`admit_broadcast`](Self::admit_broadcast).
    pub(crate) fn is_broadcast_expected(&mut self, now: Time, message: &Message) -> bool {
        let is_oversized =
            message.body().len() > self.bounds.max_broadcast || expands_too_far(message);
        let reason = if is_oversized {
            &mut self.counts.oversized
        } else if is_for_neighbours(message) {
            &mut self.counts.malformed
        } else if self.is_expired(now, message) {
            &mut self.counts.expired
        } else {
            return true;
        };
        *reason += 1;
        false
    }

    /// Whether a broadcast of another node is new, and within the budget of the peer that it came from.
    pub(crate) fn admit_broadcast(&mut self, now: Time, from: NodeId, message: &Message) -> bool {
        let (clock, written, id) = (self.network_time(now).as_secs(), message.time(), message.id());
        match self.seen.look(now, clock, written, &id) {
            Seen::Yes => {
                self.counts.duplicates += 1;
                return false;
            }
            Seen::Maybe => {
                self.counts.expired += 1;
                return false;
            }
            Seen::No => {}
        }
        // A node with a single peer relays nothing.
        if self.peers.len() > 1
            && let Some(peer) = self.peers.get_mut(&from)
            && !peer.budget.take(now, self.bounds.broadcast_interval)
        {
            self.counts.over_rate += 1;
            return false;
        }
        let is_new = self.seen.insert(now, clock, written, &id);
        if is_new && let Some(peer) = self.peers.get_mut(&from) {
            peer.news = peer.news.saturating_add(1);
        }
        is_new
    }
}

/// Whether a message of few bytes would cost the network many: other links can be without compression, so
/// each relay would send its whole length.
fn expands_too_far(message: &Message) -> bool {
    let (plain, wire) = (message.frame().plain().len(), message.frame().wire_len());
    plain > FREE_EXPANSION && plain / MAX_EXPANSION > wire
}

/// A broadcast can decompress to so many times its length on the wire.
const MAX_EXPANSION: usize = 64;
/// Broadcasts of up to so many bytes can decompress to any multiple of their length.
const FREE_EXPANSION: usize = 64 << 10;

/// Whether the message is meant for a direct peer only: a peers list, a request for one, or a
/// probe. Legacy peers drop a neighbour that relays a list or such a request.
fn is_for_neighbours(message: &Message) -> bool {
    match message.sub_flag() {
        Some(SubFlag::Peers | DUPLICATE) => true,
        Some(SubFlag::Request) => message.payload_len() < 3,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_can_send_two_seconds_worth_at_once_and_then_as_many_as_the_rate_allows() {
        let interval = Duration::from_millis(10);
        let mut budget = BroadcastBudget::default();
        let mut taken =
            |at| (0..1_000).filter(|_| budget.take(Time::from_millis(at), interval)).count();
        assert_eq!([taken(9_000), taken(9_000), taken(9_100), taken(60_000)], [200, 0, 10, 200]);
    }
}
