//! Remembers which members have left the ring on purpose, also after their links have closed.
//!
//! A group waits for an absent replica before it copies the records to another one, but not for one that has left.
//! Safety does not depend on this file: a wrong entry only starts a copy early.

use std::collections::VecDeque;

use rs2p_base::NodeId;

/// The nodes whose last hello has said that they have left, the earliest first.
#[derive(Debug, Default)]
pub(super) struct Departures(VecDeque<NodeId>);

impl Departures {
    pub(super) fn on_hello(&mut self, id: NodeId, has_left: bool) {
        self.0.retain(|departed| *departed != id);
        if !has_left {
            return;
        }
        if self.0.len() == MAX_DEPARTURES {
            self.0.pop_front();
        }
        self.0.push_back(id);
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.0.contains(&id)
    }
}

const MAX_DEPARTURES: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> NodeId {
        NodeId::from_bytes([number as u8; NodeId::BYTES])
    }

    #[test]
    fn a_node_that_returns_has_not_left() {
        let mut departures = Departures::default();
        departures.on_hello(id(1), true);
        assert!(departures.contains(id(1)));
        departures.on_hello(id(1), false);
        assert!(!departures.contains(id(1)));
    }

    #[test]
    fn the_earliest_departure_is_forgotten_first() {
        let mut departures = Departures::default();
        for number in 0..=MAX_DEPARTURES {
            departures.on_hello(id(number), true);
        }
        assert_eq!([0, 1].map(|number| departures.contains(id(number))), [false, true]);
    }
}
