//! Pings contacts after a period without incoming datagrams.

use rs2p_base::Time;
use rs2p_kad::Key;

use crate::codec::packet::{Ask, Contact};
use crate::dht::calls::Purpose;
use crate::dht::machine::Dht;

/// When other nodes were last heard of, and how the silence since is looked into.
///
/// Without these checks, a node that receives no requests would detect an outage only at its user's
/// next operation.
#[derive(Debug, Default)]
pub(crate) struct KeepAlive {
    heard: Time,
    next: Option<Time>,
    /// How many contacts were asked last.
    asked: usize,
}

impl KeepAlive {
    pub(crate) const fn poll_timeout(&self) -> Option<Time> {
        self.next
    }

    /// Another node has sent something.
    pub(crate) const fn on_heard(&mut self, now: Time) {
        self.heard = now;
    }
}

impl Dht {
    /// Asks one contact if nothing has been heard for a while, then twice as many each time until
    /// one answers. Those that do not are dropped from the table, so a node that is cut off learns
    /// of it within seconds however many it knows.
    pub(crate) fn keep_alive(&mut self, now: Time) {
        let interval = self.config.keep_alive;
        let due = self.keep_alive.heard + interval;
        if self.table.is_empty() {
            self.keep_alive.next = None;
        } else if now < due {
            self.keep_alive.asked = 0;
            self.keep_alive.next = Some(due);
        } else {
            let count = (self.keep_alive.asked * 2).max(1);
            self.keep_alive.asked = count;
            let anywhere = Key::random(&mut self.rng);
            let chosen: Vec<Contact> = self.table.closest(&anywhere).take(count).copied().collect();
            for node in &chosen {
                self.check_contact(now, node);
            }
            let timeouts = self.config.timeouts;
            self.keep_alive.next = Some(now + timeouts[0] + timeouts[1] + timeouts[0]);
        }
    }

    /// Asks a node something, to see whether it answers. Not a ping: an rs2p node adds to its answer
    /// from which address the question came.
    pub(crate) fn check_contact(&mut self, now: Time, node: &Contact) {
        let to = (node.address, Some(node.id));
        let ask = Ask::FindNode { key: self.id };
        self.call(now, to, &ask, self.config.timeouts, Purpose::KeepAlive);
    }
}
