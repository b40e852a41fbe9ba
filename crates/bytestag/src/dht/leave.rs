//! Announces a graceful shutdown to peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use rs2p_base::Time;

use crate::codec::packet::{self, Ask, Contact};
use crate::dht::machine::Dht;
use crate::dht::maintenance::since_epoch;

/// Addresses that were sent a question, or asked one as rs2p nodes: they may have this node in their
/// tables. Those that have answered as legacy peers are not among them.
#[derive(Debug, Default)]
pub(crate) struct Informed {
    /// With the number of the latest datagram to or from each.
    latest: BTreeMap<SocketAddr, u64>,
    by_number: BTreeSet<(u64, SocketAddr)>,
    count: u64,
}

impl Informed {
    pub(crate) fn note(&mut self, address: SocketAddr) {
        self.count += 1;
        if let Some(before) = self.latest.insert(address, self.count) {
            self.by_number.remove(&(before, address));
        }
        self.by_number.insert((self.count, address));
        if self.latest.len() > MAX_INFORMED
            && let Some((_, oldest)) = self.by_number.pop_first()
        {
            self.latest.remove(&oldest);
        }
    }

    pub(crate) fn forget(&mut self, address: SocketAddr) {
        if let Some(number) = self.latest.remove(&address) {
            self.by_number.remove(&(number, address));
        }
    }
}

impl Dht {
    /// Announces this node's shutdown, so that peers do not wait for its responses.
    ///
    /// Each peer that may have this node as a contact gets one unacknowledged datagram. Legacy
    /// peers detect the shutdown by timeout, like a crash. Afterwards, the node ignores all input.
    pub fn leave(&mut self) {
        self.has_left = true;
        if self.config.is_client {
            return;
        }
        let leave = packet::request(&self.id, &Ask::Leave, None, None);
        let addresses: Vec<_> = self.informed.latest.keys().copied().collect();
        for address in addresses {
            self.send(address, leave.clone());
        }
    }

    /// A node says that it stops. Anyone can say that in its name, so it is asked: one that answers
    /// is back in the table at once.
    pub(crate) fn on_leave(&mut self, now: Time, node: &Contact) {
        if self.table.get(&node.id).is_some_and(|known| known.address != node.address) {
            return;
        }
        let was_known = self.table.remove(since_epoch(now), &node.id);
        if was_known.is_some() {
            let ping = self.newcomer_ping(now, node);
            self.send(node.address, ping);
            // It is not tried again: where nobody else is known, that would never end.
            self.on_removed(now);
        }
    }
}

/// Addresses that are told of a departure at most: as many datagrams as a socket buffers.
const MAX_INFORMED: usize = 256;
