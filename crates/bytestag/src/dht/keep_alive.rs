//! Pings contacts after a period without incoming datagrams.

use rs2p_base::Time;
use rs2p_kad::Key;

use crate::codec::packet::Contact;
use crate::dht::context::Context;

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

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        if self.next.is_some_and(|at| at <= cx.now) {
            self.check(cx);
        }
    }

    /// Asks one contact if nothing has been heard for a while, then twice as many each time until
    /// one answers. Those that do not are dropped from the table, so a node that is cut off learns
    /// of it within seconds however many it knows.
    pub(crate) fn check(&mut self, cx: &mut Context) {
        let interval = cx.config.keep_alive;
        let due = self.heard + interval;
        if cx.table.is_empty() {
            self.next = None;
        } else if cx.now < due {
            self.asked = 0;
            self.next = Some(due);
        } else {
            let count = (self.asked * 2).max(1);
            self.asked = count;
            let anywhere = Key::random(&mut cx.rng);
            let chosen: Vec<Contact> = cx.table.closest(&anywhere).take(count).copied().collect();
            for node in &chosen {
                cx.check_contact(node);
            }
            let timeouts = cx.config.timeouts;
            self.next = Some(cx.now + timeouts[0] + timeouts[1] + timeouts[0]);
        }
    }
}
