//! The limits that refuse peers, and their reports.

use std::net::SocketAddr;

use rs2p_base::{LimitReport, PeerLimit, Time};
use tracing::warn;

use crate::dht::machine::Dht;

impl Dht {
    /// Returns the limits that have refused peers or their values within the last 15 minutes. The
    /// node also logs a warning for each, at most every ten minutes.
    #[must_use]
    pub fn limits(&self, now: Time) -> Vec<LimitReport> {
        self.limits.current(now)
    }

    pub(crate) fn report_limit(&mut self, now: Time, limit: &'static PeerLimit, peer: SocketAddr) {
        if let Some(report) = self.limits.note(now, limit, Some(peer.into())) {
            warn!("{report}");
        }
    }

    /// Reports that there is no room for a value, unless the node is meant to store none.
    pub(crate) fn report_full(&mut self, now: Time, peer: SocketAddr) {
        if self.config.capacity > 0 && self.config.max_values > 0 {
            let is_count = self.values.foreign_count().0 >= self.config.max_values;
            self.report_limit(now, if is_count { &VALUES } else { &CAPACITY }, peer);
        }
    }

    /// Reports the transfers for which a datagram of `peer` has found no place.
    pub(crate) fn report_transfers(&mut self, now: Time, peer: SocketAddr) {
        if self.uploads.take_refused() {
            self.report_limit(now, &UPLOADS, peer);
        }
        if self.downloads.take_refused() {
            self.report_limit(now, &INCOMING, peer);
        }
    }
}

pub(crate) const RATE: PeerLimit = PeerLimit::new(
    "rate",
    "dropped a datagram, because its address sends too many",
    "block the address, unless many nodes share it (in Rust: `DhtConfig::rate`)",
);

pub(crate) const PER_PREFIX: PeerLimit = PeerLimit::new(
    "per_prefix",
    "left a node out of the routing table, which has enough nodes of its network",
    "that node can still use this one (in Rust: `TableConfig::per_prefix`)",
);

pub(crate) const VALUES_PER_KEY: PeerLimit = PeerLimit::new(
    "max_values_per_key",
    "refused a value, because its key has too many",
    "block the address if it invents descriptions of files (in Rust: \
     `DhtConfig::max_values_per_key`)",
);

pub(crate) const STREAMS: PeerLimit = PeerLimit::new(
    "streams",
    "refused a download, because this node sends too many values at once",
    "the peer can retry, or ask another holder",
);

const UPLOADS: PeerLimit = PeerLimit::new(
    "uploads",
    "ignored a download of a legacy peer, because this node sends too many values at once",
    "the peer can retry, or ask another holder (in Rust: `DhtConfig::uploads`)",
);

const INCOMING: PeerLimit = PeerLimit::new(
    "incoming",
    "refused a value, because this node receives too many at once",
    "other nodes can store it (in Rust: `DhtConfig::incoming`)",
);

const CAPACITY: PeerLimit = PeerLimit::new(
    "capacity",
    "refused a value, because the room for values of other nodes is full",
    "raise --capacity (in Rust: `DhtConfig::capacity`)",
);

const VALUES: PeerLimit = PeerLimit::new(
    "max_values",
    "refused a value, because this node stores too many",
    "add nodes to the network (in Rust: `DhtConfig::max_values`)",
);
