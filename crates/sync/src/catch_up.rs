//! Whether this node holds what its peers held when they connected.
//!
//! An rs2p peer has sent everything when a [comparison](crate::compare) with it has ended. Legacy peers send all
//! they hold at once, so a pause ends that.
//!
//! Silence is counted in steps. If this node's clock jumps, or its process is suspended, that counts as one step.

use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};
use rs2p_mesh::PeerInfo;

use crate::context::{Cx, Timer};
use crate::event::SyncEvent;
use crate::store::Store;

/// What this node still waits for.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    /// Peers that may hold something that this node has not received yet.
    pending: VecMap<NodeId, Pending>,
    /// Whether a peer that had caught up itself has sent everything, or all peers have.
    pub(crate) once: bool,
    /// Whether nothing is missing. A node without seeds begins like that.
    pub(crate) is_complete: bool,
    /// Whether the application was told.
    is_told: bool,
    /// Whether a write has waited in vain. Further ones wait only while a peer sends what it holds.
    #[cfg(feature = "plain")]
    pub(crate) has_waited: bool,
}

#[derive(Debug)]
struct Pending {
    connected: Time,
    /// For how long it had sent nothing that it held, at the time `counted`.
    silence: Duration,
    counted: Time,
    is_legacy: bool,
    /// Whether this node has dialled it.
    #[cfg_attr(not(feature = "plain"), expect(dead_code, reason = "only `SyncSocket` waits"))]
    is_outgoing: bool,
}

/// A fetch ends if the peer is silent for this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// A legacy peer that has sent nothing for so long has sent everything.
const PAUSE: Duration = Duration::from_millis(300);
/// How long a legacy peer may take to begin.
const BEGINS: Duration = Duration::from_millis(1_200);

impl CatchUp {
    /// A peer has sent something that it held.
    pub(crate) fn on_progress(&mut self, now: Time, peer: NodeId) {
        if let Some(pending) = self.pending.get_mut(&peer) {
            (pending.silence, pending.counted) = (Duration::ZERO, now);
        }
    }

    /// Whether this node has just joined, and does not know yet what others hold: it has not caught up with any of
    /// its peers, and has dialled one itself.
    #[cfg(feature = "plain")]
    pub(crate) fn is_joining(&self, store: &Store) -> bool {
        let pending = &self.pending;
        if self.has_waited && pending.is_empty() {
            return false;
        }
        let has_dialled = pending.values().any(|pending| pending.is_outgoing);
        !store.was_complete || (has_dialled && pending.len() >= store.sources.len())
    }

    pub(crate) fn on_connected(&mut self, cx: &mut Cx<'_>, peer: &PeerInfo, is_legacy: bool) {
        let now = cx.now();
        let (silence, is_outgoing) = (Duration::ZERO, peer.outgoing);
        let pending = Pending { connected: now, silence, counted: now, is_legacy, is_outgoing };
        self.pending.insert(peer.id, pending);
        cx.set_timer(Timer::CatchUp(peer.id), step(is_legacy));
    }

    pub(crate) fn stop_waiting(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if self.pending.remove(&peer).is_some() {
            cx.cancel_timer(Timer::CatchUp(peer));
        }
    }

    /// This node holds everything that the peer held when it connected.
    pub(crate) fn on_all_received(&mut self, cx: &mut Cx<'_>, peer: NodeId, is_caught_up: bool) {
        self.once |= is_caught_up;
        self.stop_waiting(cx, peer);
    }

    /// A peer may have been silent for a while.
    pub(crate) fn on_silence(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        let now = cx.now();
        let Some(pending) = self.pending.get_mut(&peer) else { return };
        let is_legacy = pending.is_legacy;
        pending.silence += now.since(pending.counted).min(step(is_legacy));
        pending.counted = now;
        let link = cx.mesh().link_to(peer);
        let heard = link.and_then(|link| Some(cx.mesh().link(link)?.last_heard()));
        // Legacy peers answer a handshake with a list of peers, and send what they hold after it.
        let is_late = is_legacy && heard.is_none_or(|heard| heard <= pending.connected);
        let limit = if is_late { BEGINS } else { timeout(is_legacy) };
        match limit.saturating_sub(pending.silence) {
            Duration::ZERO => self.on_all_received(cx, peer, is_legacy),
            left => cx.set_timer(Timer::CatchUp(peer), left.min(step(is_legacy))),
        }
    }

    /// Tells the application when there is nothing left to wait for.
    pub(crate) fn report(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        self.is_complete = self.pending.is_empty()
            && !store.table.has_unreported()
            && (self.once || !cx.mesh().expects_peers());
        if self.is_complete && !self.is_told {
            let peers = cx.mesh().peer_count();
            if peers > 0 {
                tracing::info!(
                    peers,
                    keys = store.table.len(),
                    "received everything that peers hold"
                );
            }
            self.once |= peers > 0;
            store.was_complete = true;
            cx.emit(SyncEvent::CaughtUp);
        }
        self.is_told = self.is_complete;
    }
}

fn step(is_legacy: bool) -> Duration {
    if is_legacy { PAUSE } else { TIMEOUT / 5 }
}

fn timeout(is_legacy: bool) -> Duration {
    if is_legacy { PAUSE } else { TIMEOUT }
}
