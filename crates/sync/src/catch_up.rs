//! Whether this node holds what its peers held when they connected.
//!
//! An rs2p peer has sent everything when a [comparison](crate::compare) with it has ended, however long that takes.
//! The link notices a peer that has died. Legacy peers send all they hold at once, and mark no end, so a pause ends that.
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
    /// A peer that had the dictionary while this node had nothing, and that has left before it had sent it. Other nodes
    /// that are still catching up cannot stand in for it.
    lost_source: Option<NodeId>,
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
    /// Whether this node held nothing when the peer connected.
    was_empty: bool,
    /// Whether the peer held something then.
    is_source: bool,
    /// Whether this node has dialled it.
    #[cfg_attr(not(feature = "plain"), expect(dead_code, reason = "only `SyncSocket` waits"))]
    is_outgoing: bool,
}

/// How long peers get to correct the clock of a node that has rejected their records.
const CORRECTION: Duration = Duration::from_secs(5);
/// A legacy peer that has sent nothing for so long has sent everything.
const PAUSE: Duration = Duration::from_millis(300);
/// How long a legacy peer may take to begin.
const BEGINS: Duration = Duration::from_millis(1_200);

impl CatchUp {
    /// A peer has sent something that it held.
    pub(crate) fn on_progress(&mut self, now: Time, peer: NodeId) {
        if let Some(pending) = self.pending.get_mut(&peer) {
            pending.silence = Duration::ZERO;
            pending.counted = now;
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

    pub(crate) fn on_connected(
        &mut self,
        cx: &mut Cx<'_>,
        store: &Store,
        peer: &PeerInfo,
        is_legacy: bool,
    ) {
        let pending = Pending {
            connected: cx.now(),
            silence: Duration::ZERO,
            counted: cx.now(),
            is_legacy,
            was_empty: store.table.len() + store.table.dead() == 0,
            is_source: false,
            is_outgoing: peer.outgoing,
        };
        self.pending.insert(peer.id, pending);
        if is_legacy {
            cx.set_timer(Timer::CatchUp(peer.id), PAUSE);
        }
    }

    /// An rs2p peer has described its replica for the first time.
    pub(crate) fn on_first_state(&mut self, cx: &mut Cx<'_>, peer: NodeId, is_empty: bool) {
        if is_empty && self.once {
            // A question would wait behind all that the peer is fetching.
            self.stop_waiting(cx, peer);
        } else if let Some(pending) = self.pending.get_mut(&peer) {
            pending.is_source = !is_empty;
        }
    }

    /// A peer has sent everything, but some records are dated in the future. This node's clock may be behind, so it
    /// waits a little longer.
    pub(crate) fn on_rejected_future(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if self.pending.contains_key(&peer) && cx.timer(Timer::CatchUp(peer)).is_none() {
            self.on_progress(cx.now(), peer);
            cx.set_timer(Timer::CatchUp(peer), step(false));
        }
    }

    pub(crate) fn on_disconnected(&mut self, cx: &mut Cx<'_>, store: &Store, peer: NodeId) {
        let is_source = |pending: &Pending| pending.is_source && pending.was_empty;
        if !store.was_complete && self.pending.get(&peer).is_some_and(is_source) {
            self.lost_source = Some(peer);
        }
        self.stop_waiting(cx, peer);
    }

    fn stop_waiting(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if self.pending.remove(&peer).is_some() {
            cx.cancel_timer(Timer::CatchUp(peer));
        }
    }

    /// This node holds everything that the peer held when it connected.
    pub(crate) fn on_all_received(&mut self, cx: &mut Cx<'_>, peer: NodeId, is_caught_up: bool) {
        self.once |= is_caught_up;
        self.lost_source.take_if(|source| *source == peer);
        self.stop_waiting(cx, peer);
    }

    /// A legacy peer may have paused, or the wait for a correction of the clock may be over.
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
            && (self.once || (self.lost_source.is_none() && !cx.mesh().expects_peers()));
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
    if is_legacy { PAUSE } else { CORRECTION / 5 }
}

fn timeout(is_legacy: bool) -> Duration {
    if is_legacy { PAUSE } else { CORRECTION }
}
