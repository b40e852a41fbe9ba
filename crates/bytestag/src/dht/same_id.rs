//! Detects another node with this node's id, the result of a copied store or a cloned machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use rs2p_base::{Deadlines, Time};
use rs2p_kad::Key;
use tracing::{info, warn};

use crate::codec::packet::{Ask, Contact};
use crate::dht::calls::Purpose;
use crate::dht::machine::Dht;
use crate::event::DhtEvent;

/// What is known of addresses at which this node's id was seen.
///
/// Most of them are the node's own: peers report it in every answer. So each is pinged, and the node
/// that receives its own question is alone under its id.
#[derive(Debug, Default)]
pub(crate) struct SameId {
    /// Addresses that were looked into, and when.
    checked: BTreeMap<SocketAddr, Time>,
    /// Those that are to be.
    waiting: Deadlines<SocketAddr>,
    /// Addresses at which this node has reached itself.
    own: BTreeSet<SocketAddr>,
    other: Option<Other>,
}

#[derive(Clone, Copy, Debug)]
struct Other {
    address: SocketAddr,
    next_check: Time,
    /// Checks without an answer.
    missed: u32,
}

impl SameId {
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.other.map(|other| other.next_check).into_iter().chain(self.waiting.next()).min()
    }

    /// Where the other node is, as long as it answers.
    pub(crate) fn other(&self) -> Option<SocketAddr> {
        self.other.map(|other| other.address)
    }

    pub(crate) fn is_own(&self, address: &SocketAddr) -> bool {
        self.own.contains(address)
    }

    fn note_own(&mut self, address: SocketAddr) {
        self.own.insert(address);
        if self.own.len() > MAX_CHECKED {
            self.own.pop_first();
        }
    }

    /// Whether an address is to be looked into now.
    fn begin_check(&mut self, now: Time, address: SocketAddr) -> bool {
        let is_other = self.other.is_some_and(|other| other.address == address);
        if is_other || self.is_own(&address) {
            return false;
        }
        self.checked.retain(|_, at| now.since(*at) < CHECK_AGAIN);
        let is_new = self.checked.len() < MAX_CHECKED && !self.checked.contains_key(&address);
        if is_new {
            self.checked.insert(address, now);
        }
        is_new
    }
}

impl Dht {
    /// This node's id is said to be at an address, or something came from there under it.
    pub(crate) fn on_own_id(&mut self, now: Time, address: SocketAddr) {
        let is_reachable = self.config.ip_versions.reach(&address);
        if is_reachable && self.same_id.begin_check(now, address) {
            self.same_id.waiting.set(address, Some(now + CHECK_AFTER));
        }
    }

    fn ping_own_id(&mut self, now: Time, address: SocketAddr) {
        self.call(now, (address, None), &Ask::Ping, self.config.timeouts, Purpose::SameId);
    }

    /// A request came under this node's id. Whether it is one of its own, which has come back to it.
    pub(crate) fn is_own_request(&mut self, request_id: Option<Key>) -> bool {
        let Some(to) = request_id.and_then(|request_id| self.calls.asked(&request_id)) else {
            return false;
        };
        self.same_id.note_own(to);
        true
    }

    /// An answer came from an address under this node's id.
    pub(crate) fn on_same_id(&mut self, now: Time, address: SocketAddr) {
        if self.same_id.is_own(&address) {
            return;
        }
        let is_new = self.same_id.other.is_none();
        let next_check = now + CHECK_OTHER;
        self.same_id.other = Some(Other { address, next_check, missed: 0 });
        if is_new {
            warn!(%address, "another node runs under this node's id: was its file copied?");
            self.tell(DhtEvent::SameId { address });
        }
    }

    /// Pings the addresses at which this node's id was seen.
    pub(crate) fn check_same_id(&mut self, now: Time) {
        while let Some(address) = self.same_id.waiting.pop_due(now) {
            self.ping_own_id(now, address);
        }
        let Some(other) = self.same_id.other.as_mut().filter(|other| other.next_check <= now)
        else {
            return;
        };
        let address = other.address;
        other.next_check = now + CHECK_OTHER;
        other.missed += 1;
        if other.missed > 2 {
            self.same_id.other = None;
            info!(%address, "the other node with this node's id is gone");
        } else {
            self.ping_own_id(now, address);
        }
    }
}

/// Nodes that claim an id whose holder answers at another address.
#[derive(Debug, Default)]
pub(crate) struct Claims(BTreeMap<(Key, SocketAddr), Time>);

impl Claims {
    /// Whether the holder is to be asked once more. Each datagram of such a node would have it pinged
    /// otherwise.
    pub(crate) fn begin_check(&mut self, now: Time, by: &Contact) -> bool {
        if self.0.len() >= MAX_CLAIMS {
            self.0.retain(|_, at| now.since(*at) < CLAIM_AGAIN);
        }
        let claim = (by.id, by.address);
        let is_due = self.0.get(&claim).is_none_or(|at| now.since(*at) >= CLAIM_AGAIN);
        if is_due && self.0.len() < MAX_CLAIMS {
            self.0.insert(claim, now);
        }
        is_due
    }
}

const MAX_CLAIMS: usize = 1_024;

/// How long a claim is left alone after the holder was asked.
const CLAIM_AGAIN: Duration = Duration::from_secs(10);

/// Addresses that are remembered.
const MAX_CHECKED: usize = 64;

/// How long after an address was reported it is pinged: what this node is busy with comes first.
const CHECK_AFTER: Duration = Duration::from_secs(15);

/// How long an address that did not answer is left alone.
const CHECK_AGAIN: Duration = Duration::from_secs(600);

/// How often to look whether the other node still answers.
const CHECK_OTHER: Duration = Duration::from_secs(60);
