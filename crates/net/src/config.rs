//! Configuration of the tokio driver.

use std::sync::Arc;
use std::time::Duration;

use rs2p_wire::Limits;

use super::machine_memory::fit_memory;

/// Limits and timeouts of the tokio driver.
///
/// In the column *counter*, `limit` is the label of `rs2p_limit_exceeded_total`, and `reason` that
/// of `rs2p_links_closed_total`. A limit without a counter paces a peer, bounds a cache, or fails a
/// call.
///
/// # Links
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | links (`max_links`) | 1,024; in the program, twice `--max-peers` if that is more | twice the peers that a node accepts; about 4 KiB each | the peer is rejected, unless a link without a handshake can be closed instead | `rs2p_links_refused_total{limit="total"}` |
/// | links from one IPv4 address or IPv6 /64 prefix (`max_links_per_address`) | 16; loopback and peers that have proved the key are exempt | a household or an office | as above | `rs2p_links_refused_total{limit="address"}` |
/// | accepted links without a handshake | see `max_links_without_handshake` | peers send their handshake at once | the oldest one of the address with most of them is closed | `reason="displaced"` |
/// | time until the handshake (`LinkConfig::handshake_timeout`) | 10 s | several round trips on any line | the link is closed | `reason="no_handshake"` |
/// | data before the handshake | 8 frames, 64 KiB; no frame over 16 KiB, none compressed | legacy peers send one short frame at most | the link is closed | `reason="too_early"` |
/// | data before the handshake of an encrypted link | 48 bytes | the length of the message | if it is not authentic, the connection is closed | `rs2p_links_rejected_total` |
/// | warnings about rejected connections | one per minute; others are logged as information | scans of ports cause many | | `rs2p_links_rejected_total` |
/// | idle TCP connection | tested after 60 s, closed after 60 s without an answer | legacy peers answer no pings | the link is closed | `reason="io"` |
///
/// # Receiving
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | frame (`Limits::frame`) | 16 MiB | messages of a few megabytes | the link is closed before the frame is received | `reason="frame"` |
/// | decompressed frame (`Limits::decompressed`) | 16 MiB | as above | decompression stops, and the link is closed | `reason="frame"` |
/// | decompressed bytes of a link | 64 for each received byte, plus 256 KiB per second, up to 16 MiB | snappy never exceeds this ratio, text stays far below it | decompression stops, and the link is closed | `reason="decompression"` |
/// | large frames (over 1 MiB) that are decompressed at the same time | 1 | | the others wait | |
/// | frames over 16 KiB that arrive at the same time | see `receive_memory` | two frames of the largest size | the others wait, the oldest link first. Meanwhile, a frame that does not progress by 64 KiB per second costs its link | `reason="stalled"` |
/// | time for a frame to arrive (`frame_timeout`) | 60 s, plus 1 s for every 16 KiB | 128 kbit/s | the link is closed | `reason="stalled"` |
/// | nesting of a message (`Limits::depth`) | 64 levels; at most 256 | the recursion fits into any stack | the message is rejected | `rs2p_frames_malformed_total` |
/// | values of a message (`Limits::items`) | 1,000,000 | 40 bytes each when decoded | the message is rejected | `rs2p_frames_malformed_total` |
/// | work while the machine is locked | 512 inputs and outputs | a few hundred microseconds | other tasks get their turn | |
///
/// # Sending
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | send queue for messages of this node (`LinkConfig::soft_send_limit`) | 256 KiB | fits into the caches of a processor | the call waits, or returns `QueueFull` | |
/// | send queue in total | see `hard_send_limit` | one frame of the largest size | the link is closed | `reason="slow_reader"` |
/// | messages for single peers in all send queues | see `send_memory` | half of the memory that a node may need | a queue that is larger than what is still free costs its link | `reason="slow_reader"` |
/// | time for which a send queue can be full (`LinkConfig::slow_reader_timeout`) | 10 s | short interruptions of a line | the link is closed | `reason="slow_reader"` |
/// | time for compression | a quarter of the time of a link | at least three quarters of the rate without compression | frames are sent uncompressed | |
///
/// # Transports
///
/// The limits above hold over TCP, TLS, `ws` and `wss`, each with and without a key. Their tests
/// with sockets (`crates/net/tests/net/hostile.rs`) run over all eight. A transport passes bytes
/// on as they arrive, and adds only the buffers below to a link. What it has not sent yet still
/// counts towards the send queue.
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | time for the handshakes of TLS, WebSocket and encryption (`dial_timeout`) | 10 s together; the socket counts as a link without a handshake | several round trips on any line | the connection is closed | `limit="handshake_timeout"` |
/// | HTTP request or response of a WebSocket | 16 KiB | browsers add their cookies | the connection is closed | `rs2p_links_rejected_total` |
/// | origin of a web page (`WebSocket::allow_origins`) | loopback hosts | any page can open a WebSocket | status 403 | `rs2p_links_rejected_total` |
/// | unanswered pings of a WebSocket | 1 | RFC 6455 requires an answer to the latest only | earlier ones get no answer | |
/// | received bytes that a link holds | one record: 64 KiB with a key, and 18 KiB of TLS (64 KiB of a TLS handshake) | a record is only authentic as a whole | the link reads no further | |
/// | unsent bytes that a link holds | one record: 64 KiB with a key, and 16 KiB each for TLS and WebSocket | | the rest waits in the send queue | |
///
/// Records do not count towards `receive_memory`; the number of links bounds them. The table shows
/// the peak memory of a node whose peers send compression bombs and leave frames and records
/// unfinished (Linux on x86-64, `cargo test --test memory -- --nocapture`):
///
/// | transport | without a key, 928 peers | with a key, 512 peers that have it |
/// | --- | --- | --- |
/// | TCP | 57 MiB | 82 MiB |
/// | TLS | 73 MiB | 96 MiB |
/// | `ws` | 60 MiB | 84 MiB |
/// | `wss` | 67 MiB | 96 MiB |
///
/// With a key, each peer beyond the default of `max_peers` can add about 100 KiB, so that 900 peers
/// over TLS exceed 128 MiB.
///
/// **iroh** (feature `nat`) is not covered by these tests, nor by the 128 MiB. The limits of frames
/// and queues apply to its links, but QUIC has buffers below them, which hold at most 1.25 MB in
/// each direction, also for a peer that has not proved the key. By calculation, that limits a link
/// to 12.5 MB/s at a round trip of 100 ms. A connection has one stream and no datagrams. A
/// connection in its QUIC handshake counts as a link without a handshake. It counts for its IP
/// address, which is not verified at that point, or for its public key if it comes through a relay.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Limits for frames of peers, equal to [`LinkConfig::limits`](rs2p_base::LinkConfig::limits).
    /// `MeshBuilder` of `rs2p-mesh` copies them from there.
    pub limits: Limits,
    /// Accepts only broadcasts that their author has [signed](rs2p_base::Identity::sign) for one of these
    /// protocol ids, of which the first is the node's own. `MeshBuilder` of `rs2p-mesh` sets it. Default: accepts all.
    pub signed_for: Arc<[Arc<str>]>,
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
    /// frames wait for memory; meanwhile, the node closes links whose frames stall. Default 32 MiB,
    /// and at most a 16th of the machine's memory.
    pub receive_memory: usize,
    /// Maximum size of one link's send queue, in bytes before compression. A link that exceeds it
    /// is closed as [`SlowReader`](rs2p_base::CloseReason::SlowReader). Set it to a multiple of
    /// [`LinkConfig::soft_send_limit`](rs2p_base::LinkConfig::soft_send_limit), so that the node's own
    /// messages wait instead of closing a link. Default 16 MiB.
    pub hard_send_limit: usize,
    /// Memory in bytes for queued messages that go to a single peer, such as responses, on all
    /// links together. A link that needs more than the free remainder is closed as
    /// [`SlowReader`](rs2p_base::CloseReason::SlowReader). Default 64 MiB, and at most a quarter of the
    /// machine's memory.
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
    /// Default 1 s. If the node stops, it also waits one second for every 16 KiB that it has just
    /// written, up to [`flush_timeout`](Self::flush_timeout).
    pub linger_timeout: Duration,
    /// How long a full event stream with [back-pressure](super::StreamConfig::backpressure) can
    /// delay the node's links and timers. The node receives nothing meanwhile, so keep it well
    /// below [`LinkConfig::keepalive_interval`](rs2p_base::LinkConfig::keepalive_interval). Default 1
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
            signed_for: Arc::default(),
            max_links: 1_024,
            max_links_per_address: 16,
            max_links_without_handshake: 256,
            receive_memory: fit_memory(32 << 20, 16),
            hard_send_limit: 16 << 20,
            send_memory: fit_memory(64 << 20, 4),
            dial_timeout: Duration::from_secs(10),
            frame_timeout: Duration::from_secs(60),
            flush_timeout: Duration::from_secs(5),
            linger_timeout: Duration::from_secs(1),
            backpressure_timeout: Duration::from_secs(1),
        }
    }
}
