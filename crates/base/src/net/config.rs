//! Configuration of the tokio driver.

use std::sync::Arc;
use std::time::Duration;

use rs2p_wire::Limits;

/// Limits and timeouts of the tokio driver. `docs/limits.md` lists all limits of a node.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Limits for frames of peers, equal to [`LinkConfig::limits`](crate::LinkConfig::limits).
    /// `MeshBuilder` of `rs2p-mesh` copies them from there.
    pub limits: Limits,
    /// Accepts only broadcasts that their author has [signed](crate::Identity::sign) for this context, the
    /// id of the protocol. `MeshBuilder` of `rs2p-mesh` sets it. Default: accepts all.
    pub signed_for: Option<Arc<str>>,
    /// Maximum number of links, at which further peers are rejected. Twice as many sockets can be
    /// open, as closed links keep theirs for a moment. A link takes about 4 KiB. Default 1,024.
    pub max_links: usize,
    /// Maximum number of links that peers with one IPv4 address, or in one IPv6 /64 prefix, can open.
    /// Peers that have proved the network key do not count. Without a key, raise it if many nodes
    /// connect through one proxy or NAT. Loopback addresses are exempt, as programs on one machine
    /// often run many nodes, and need no protection from each other. Default 16.
    pub max_links_per_address: usize,
    /// Maximum number of accepted links without a handshake. A further link replaces the oldest one
    /// of the address that has the most, so that idle sockets cannot lock out other peers. Default
    /// 256.
    pub max_links_without_handshake: usize,
    /// Memory in bytes for incomplete frames of more than 16 KiB, on all links together. Further
    /// frames wait for memory; meanwhile, the node closes links whose frames stall. Default 32 MiB.
    pub receive_memory: usize,
    /// Maximum size of one link's send queue, in bytes before compression. A link that exceeds it
    /// is closed as [`SlowReader`](crate::CloseReason::SlowReader). Set it to a multiple of
    /// [`LinkConfig::soft_send_limit`](crate::LinkConfig::soft_send_limit), so that the node's own
    /// messages wait instead of closing a link. Default 16 MiB.
    pub hard_send_limit: usize,
    /// Memory in bytes for queued messages that go to a single peer, such as responses, on all
    /// links together. A link that needs more than the free remainder is closed as
    /// [`SlowReader`](crate::CloseReason::SlowReader). Default 64 MiB.
    pub send_memory: usize,
    /// How long a dial can take, including the resolution of a name. All addresses of the name are
    /// tried within it. Default 10 s.
    pub dial_timeout: Duration,
    /// How long a frame can take to arrive, plus one second for every 16 KiB. Default 60 s.
    pub frame_timeout: Duration,
    /// How long a closing link can take to write its queued frames. Default 5 s.
    pub flush_timeout: Duration,
    /// How long a closing link waits, after everything is written, for the peer to close its end.
    /// Closing with unread bytes would make the system discard what the peer has not read yet.
    /// Default 1 s.
    pub linger_timeout: Duration,
    /// How long a full event stream with [back-pressure](super::StreamConfig::backpressure) can
    /// delay the node's links and timers. The node receives nothing meanwhile, so keep it well
    /// below [`LinkConfig::keepalive_interval`](crate::LinkConfig::keepalive_interval). Default 1
    /// s.
    pub backpressure_timeout: Duration,
}

impl NetConfig {
    /// The slowest rate at which a frame can arrive, in bytes per second.
    const MIN_RATE: usize = 16 << 10;

    /// How long a frame of this length can take to arrive.
    pub(super) fn frame_deadline(&self, length: usize) -> Duration {
        self.frame_timeout + Duration::from_secs((length / Self::MIN_RATE) as u64)
    }
}

impl Default for NetConfig {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            signed_for: None,
            max_links: 1_024,
            max_links_per_address: 16,
            max_links_without_handshake: 256,
            receive_memory: 32 << 20,
            hard_send_limit: 16 << 20,
            send_memory: 64 << 20,
            dial_timeout: Duration::from_secs(10),
            frame_timeout: Duration::from_secs(60),
            flush_timeout: Duration::from_secs(5),
            linger_timeout: Duration::from_secs(1),
            backpressure_timeout: Duration::from_secs(1),
        }
    }
}
