//! Tells a member with a bad line from a network that is slow for everybody.
//!
//! Large messages excuse a late reply, or no large value could cross a slow network. But if a user waits, and a ping
//! waits behind them, the node tries the line to another member with ballast. If that line would have carried any
//! backlog by now, the peer is suspect, whatever the cause. It learns of that, and withdraws until its own trials pass.
//!
//! A line that drops large packets stops each connection at the first one, so no such news arrives. A node that has
//! lost all members therefore dials them again. If a new connection works where the old one is silent, it withdraws too.
//!
//! The trial begins after 0.5 s without a pong. The peer is too slow when the ping has waited for
//! `CLOGGED` ticks, and `BACKLOG` times as long as the trial. The ring has to be able to spare the
//! peer, so this needs three replicas, and no other sick peer.

use std::time::Duration;

use bytes::Bytes;
use rand::Rng as _;
use rand::seq::IteratorRandom as _;
use rs2p_base::{LinkId, NodeId, Time};

use super::{Peer, Peers};
use crate::context::{Cx, Timer};
use crate::marks::Mark;
use crate::ring::message::{RING, RingMessage};
use crate::timeouts::{CLOGGED, LATE, RELAPSE, STALLED, SUSPECT, TICK};

/// One trial at a time.
#[derive(Debug, Default)]
pub(super) struct Trials {
    count: u64,
    running: Option<Trial>,
    last: Option<Tried>,
    /// The member that was last told that it is too slow, on which link, and when.
    told: Option<(NodeId, Option<LinkId>, Time)>,
}

/// What a trial sends, and gets back. The large ballast follows only if the small one was quick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ballast {
    Small,
    Large,
}

#[derive(Clone, Copy, Debug)]
struct Trial {
    with: NodeId,
    sent: Time,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The small ballast has this much time.
    Small { limit: Duration, last: Ballast },
    /// The small one has taken this long.
    Large { small: Duration },
}

#[derive(Clone, Copy, Debug)]
struct Tried {
    with: NodeId,
    ended: Time,
    took: Duration,
    /// `None` if it has failed.
    passed: Option<Ballast>,
}

impl Stage {
    fn limit(self) -> Duration {
        match self {
            Self::Small { limit, .. } => limit,
            // On a long line, 16 times the bytes take only a few more round trips.
            Self::Large { small } => (TICK * CLOGGED).max(small * 6),
        }
    }
}

impl Trials {
    fn send(&mut self, cx: &mut Cx<'_>, with: NodeId, stage: Stage) {
        // Links can compress their messages.
        let mut ballast = vec![0; if matches!(stage, Stage::Large { .. }) { LARGE } else { SMALL }];
        cx.rng.fill_bytes(&mut ballast);
        self.count += 1;
        self.running = Some(Trial { with, sent: cx.now, stage });
        cx.send(with, RING, &RingMessage::Trial { number: self.count, ballast: ballast.into() });
    }

    /// Whether another may begin. The pause is so many times as long as the last one.
    fn is_due(&mut self, now: Time, pause: u32) -> bool {
        if let Some(lost) = self.running.take_if(|it| now.since(it.sent) >= TICK * STALLED) {
            self.last = Some(Tried { with: lost.with, ended: now, took: TICK, passed: None });
        }
        let has_paused = |last: Tried| now.since(last.ended) >= (last.took * pause).max(TICK);
        self.running.is_none() && self.last.is_none_or(has_paused)
    }
}

impl Peers {
    /// Whether a large message of a peer is arriving.
    pub(crate) fn is_receiving(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.flow.needs_ticks())
    }

    /// An operation waits for large messages to or from a peer.
    pub(crate) fn watch_line(&mut self, cx: &mut Cx<'_>, id: NodeId) {
        if self.is_sound(id)
            && let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.clogged.is_none())
        {
            peer.clogged = Some(0);
            cx.send(id, RING, &RingMessage::Ping);
            cx.wake(Timer::Peers, TICK);
        }
    }

    /// Keeps trying this node's own line. Returns whether that works, or no peer could tell.
    pub(crate) fn try_own_line(&mut self, cx: &mut Cx<'_>, ballast: Ballast) -> bool {
        let passed = self.trials.last.filter(|it| it.passed == Some(ballast)).map(|it| it.with);
        let is_fit = |id: &NodeId| self.is_sound(*id);
        let any = || self.members().filter(is_fit).choose(cx.rng);
        let Some(with) = passed.filter(is_fit).or_else(any) else { return true };
        let is_late =
            self.trials.running.is_some_and(|it| cx.now.since(it.sent) > it.stage.limit());
        if self.trials.is_due(cx.now, 2) {
            // If one of them has failed, the others need this node.
            for id in self.neighbours_of(cx, cx.id) {
                self.ping(cx, id);
            }
            self.trials.send(cx, with, Stage::Small { limit: TICK * SUSPECT, last: ballast });
        }
        passed.is_some() && !is_late
    }

    pub(in crate::ring) fn on_trial(cx: &mut Cx<'_>, from: NodeId, number: u64, ballast: Bytes) {
        if ballast.len() <= LARGE && cx.has_room(from) {
            cx.send(from, RING, &RingMessage::Tried { number, ballast });
        }
    }

    pub(in crate::ring) fn on_tried(&mut self, cx: &mut Cx<'_>, from: NodeId, number: u64) {
        let Trials { count, running, .. } = &mut self.trials;
        let Some(trial) = running.take_if(|it| it.with == from && number == *count) else { return };
        let took = cx.now.since(trial.sent).min(TICK * STALLED);
        let passed = match trial.stage {
            stage if took > stage.limit() => None,
            Stage::Small { last: Ballast::Large, .. } => {
                return self.trials.send(cx, from, Stage::Large { small: took });
            }
            Stage::Small { last: Ballast::Small, .. } => Some(Ballast::Small),
            Stage::Large { .. } => Some(Ballast::Large),
        };
        self.trials.last = Some(Tried { with: from, ended: cx.now, took, passed });
    }

    /// Makes a peer suspect until it has read that it is too slow. Returns `false` if the ring cannot spare it.
    pub(in crate::ring) fn on_slow(&mut self, cx: &mut Cx<'_>, id: NodeId) -> bool {
        let is_sick = |peer: &Peer| peer.is_failing || peer.is_member() && peer.is_suspect();
        let others_are_sick = self.peers.iter().any(|(other, peer)| *other != id && is_sick(peer));
        if others_are_sick || cx.config.replicas() < 3 {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&id).filter(|it| it.is_member()) else { return false };
        self.has_changed |= !peer.is_suspect();
        peer.owes = peer.owes.max(Some(SUSPECT));
        peer.is_deaf = true;
        peer.clogged = None;
        self.trials.told = Some((id, cx.mesh.link_to(id), cx.now));
        cx.send(id, RING, &RingMessage::Slow { id });
        cx.send(id, RING, &RingMessage::Ping);
        cx.wake(Timer::Peers, TICK);
        true
    }

    pub(super) fn redial_if_alone(&mut self, cx: &mut Cx<'_>) {
        if self.has_lost_all() {
            let members = self.peers.values().filter(|peer| peer.is_member());
            for address in members.filter_map(|it| it.address.clone()).take(cx.config.replicas()) {
                self.connects.insert(cx.mesh.redial(cx.now, address));
            }
        }
    }

    /// A message has arrived. Returns whether it is the first after all members fell silent, and has a new link.
    pub(crate) fn on_link_used(&mut self, id: NodeId, link: LinkId) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        peer.link.replace(link).is_some_and(|old| old != link)
            && peer.is_member()
            && self.has_lost_all()
    }

    /// Whether several peers are members, and all are suspect. A single one may have the bad line itself.
    fn has_lost_all(&self) -> bool {
        self.members().next().is_none()
            && self.peers.values().filter(|it| it.is_member()).count() > 1
    }

    /// The news that a member is too slow can be lost with its link. One that has read it announces that it is failing.
    pub(crate) fn repeat_slow(&mut self, cx: &mut Cx<'_>) {
        let Some((id, link, at)) = self.trials.told else { return };
        if self.is_failing(id) || cx.now.since(at) >= RELAPSE {
            self.trials.told = None;
        } else if self.is_admitted(id) && cx.mesh.link_to(id) != link {
            self.trials.told = Some((id, cx.mesh.link_to(id), at));
            cx.send(id, RING, &RingMessage::Slow { id });
        }
    }

    pub(super) fn check_lines(&mut self, cx: &mut Cx<'_>) {
        for peer in self.peers.values_mut() {
            peer.clogged = peer.clogged.map(|ticks| ticks + 1).filter(|ticks| *ticks <= STALLED);
        }
        let clogged = self.peers.iter().filter_map(|(id, peer)| Some((peer.clogged?, *id)));
        let Some((ticks, id)) = clogged.max() else { return };
        cx.wake(Timer::Peers, TICK);
        let (waited, others) = (TICK * ticks, self.neighbours_of(cx, id));
        let is_fresh = |it: &Tried| {
            it.passed == Some(Ballast::Large) && it.with != id && cx.now.since(it.ended) <= waited
        };
        if let Some(other) = self.trials.last.filter(is_fresh) {
            if ticks >= CLOGGED && waited >= other.took * BACKLOG && self.on_slow(cx, id) {
                tracing::warn!(peer = %id, "the line to a member is far slower than another");
                cx.counts.marks.hit(Mark::ThinLine);
                for to in others {
                    cx.send(to, RING, &RingMessage::Slow { id });
                }
            }
        } else if ticks >= LATE
            && self.trials.is_due(cx.now, BACKLOG)
            && let Some(with) = others.into_iter().choose(cx.rng)
        {
            self.trials.send(cx, with, Stage::Small { limit: TICK, last: Ballast::Large });
        }
    }
}

/// Bytes of ballast. Even the small one needs packets of full size.
const SMALL: usize = 4 << 10;
const LARGE: usize = 64 << 10;
/// The longest backlog of a link, 2 MiB, in trials.
const BACKLOG: u32 = 16;
