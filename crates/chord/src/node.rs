//! Wires the modules together. This is the whole path of a request:
//!
//! ```text
//! client ─► calls ─► dispatch ─► (peers: on_message ─► dispatch) ─► server
//!   ▲                                                                  │
//!   └────── calls ◄─ deliver ◄── (peers: on_message ─► deliver) ◄── answer
//! ```
//!
//! # Design
//!
//! - **The ring proposes an owner, and a lease authorises it.** Views of the ring differ after a
//!   pause, a restart or a partition, so they cannot decide which node may answer.
//!   `Lease::may_answer` is the only place that checks it.
//! - **One home orders a key**, without clocks. The cost is that the key is unavailable while its
//!   owner is replaced.
//! - **The predecessors of an owner are its replicas.** Legacy peers assign a point to the node at
//!   or before it, not to the next one as published, so the predecessor takes over from a failed
//!   owner.
//! - **Requests contain their route**, at 48 bytes per hop. Relays keep no state, and an answer can
//!   avoid a failed relay.
//! - **Pings detect failures**, because a failed machine does not close its links, and the
//!   keep-alive of the mesh takes a minute.
//! - **Silent seeds never lead to a ring.** A node whose seeds are unreachable would report every
//!   key as absent.
//! - **The ring is model-checked.** A test explores all orders in which five nodes join, fail, ask
//!   and receive answers, to a depth of twelve. It assumes that a node never loses all of its
//!   successors at once.

mod chord;
mod creation;
mod health;
mod lifecycle;
mod locks;
mod operations;
mod records;
mod recovery;
mod replicas;
mod standing;
mod view;
#[cfg(feature = "plain")]
mod walks;
mod watches;

use rs2p_base::{NodeId, Time};
use rs2p_mesh::{PeerInfo, PeerKind, Received};
use rs2p_wire::{MainFlag, SubFlag};

pub use self::chord::{Chord, ChordNode};
use self::lifecycle::Lifecycle;
use self::standing::Standing;
use crate::client::Client;
use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::error::Refusal;
use crate::expiries::{Expiries, UnknownTime};
use crate::handoff::Handoff;
use crate::legacy::{Effect, Legacy};
use crate::locks::{Grants, Requests};
use crate::marks::Mark;
use crate::mirrors::{LossMessage, Mirrors};
use crate::parked::Parked;
use crate::replica::{REPLICA, Replica, ReplicaMessage};
use crate::ring::{CAPABILITY, Member, Neighbours, Peers, RING, Reach, RingMessage};
use crate::route::{
    self, Answer, Caller, Calls, Completed, Fingers, Locator, LockAnswer, NextHop, Op, REPLY,
    REQUEST, Reply, Request, Route,
};
use crate::server;
use crate::space::Wire;
use crate::tombstones::Tombstones;
use crate::watch::{Publisher, Watches};
use crate::withheld::Withheld;

#[derive(Debug, Default)]
struct Node {
    /// `None` until the node has started.
    id: Option<NodeId>,
    lifecycle: Lifecycle,
    standing: Standing,
    client: Client,
    locks: Requests,
    grants: Grants,
    expiries: Expiries,
    watches: Watches,
    publisher: Publisher,
    parked: Parked,
    handoff: Handoff,
    tombstones: Tombstones,
    withheld: Withheld,
    replica: Replica,
    mirrors: Mirrors,
    legacy: Legacy,
    calls: Calls,
    fingers: Fingers,
    locator: Locator,
    member: Member,
    peers: Peers,
}

impl Node {
    /// `None` if the message is malformed.
    fn on_message(&mut self, cx: &mut Cx<'_>, received: &Received) -> Option<()> {
        if self.standing.is_late(cx.now) {
            cx.timers.set(Timer::Standing, None);
            self.review_standing(cx);
        }
        let from = received.neighbour();
        let packet = received.message().elements(&cx.limits()).ok()?.nth(1)?;
        let is_broadcast = received.kind() == MainFlag::Broadcast;
        let is_from_peer = !is_broadcast && is_from_peer(cx, received);
        if is_from_peer {
            self.peers.update_addresses(cx, from, received.link());
            if self.peers.on_link_used(from, received.link()) {
                self.on_slow(cx);
            }
        }
        let is_direct = is_from_peer && self.peers.on_heard(cx, from, received.message().time());
        match received.sub_flag()? {
            SubFlag::Other(RING) if is_direct => match Wire::read(packet)? {
                RingMessage::Present { members } if self.peers.is_live_member(from) => {
                    self.standing.on_present(&self.peers, members);
                }
                RingMessage::Slow { id } if id == cx.id && self.peers.has_joined(from) => {
                    self.on_slow(cx)
                }
                RingMessage::Time { number, millis } => {
                    self.expiries.clocks.on_time(cx, from, number, millis)
                }
                message => {
                    self.lifecycle.on_message(cx, &mut self.member, &mut self.peers, from, message)
                }
            },
            SubFlag::Handshake if is_direct => {
                self.peers.on_role(from, packet.text_bytes()? == b"0")
            }
            // One of the two nodes may have missed a hello.
            _ if is_direct && !self.peers.is_admitted(from) => {
                self.lifecycle.admission.introduce(cx, from, true)
            }
            _ if self.peers.contains(from) && !self.peers.is_admitted(from) => {}
            SubFlag::Other(REQUEST) if is_direct => {
                let Some(mut request) = Request::read(packet) else {
                    // A later release may have sent it, whose client should not wait for its timeout.
                    let mut route = Route::read(packet.as_array()?.next()?)?;
                    route.visit(from, cx.id)?;
                    self.answer(cx, route, Answer::Unsupported);
                    return None;
                };
                request.route.visit(from, cx.id)?;
                // Only members get such requests, so the peer has missed that this node has left.
                if request.to.is_none() && self.standing.has_withdrawn() {
                    cx.send(from, RING, &RingMessage::Pong { is_member: false });
                }
                if matches!(request.op, Op::Write { .. }) && self.peers.is_belated(cx, from) {
                    cx.counts.marks.hit(Mark::Belated);
                    self.answer(cx, request.route, Answer::NotReady);
                } else {
                    self.dispatch(cx, request, None);
                }
            }
            SubFlag::Other(REPLY) if is_direct => self.deliver(cx, Reply::read(packet)?),
            SubFlag::Other(REPLICA) if is_direct => match LossMessage::read(packet) {
                Some(losses) if self.member.ring().is_some() => self.mirrors.on_message(cx, losses),
                Some(_) => {}
                None => self.on_replica_message(cx, from, Wire::read(packet)?),
            },
            SubFlag::Other(_) => return None,
            SubFlag::Handshake if is_broadcast => {}
            _ => {
                let (legacy, calls, view) = self.legacy();
                legacy.on_message(cx, calls, view, received)?;
            }
        }
        Some(())
    }

    /// Forwards a request, or serves it. `first` overrides the choice of the next hop.
    fn dispatch(&mut self, cx: &mut Cx<'_>, request: Request, first: Option<NodeId>) {
        let mut hop = first.map_or_else(
            || route::next_hop(cx.id, &self.member, &self.peers, &request),
            NextHop::Peer,
        );
        if hop == NextHop::Local
            && let Some(peer) =
                self.replica.detour(request.to.unwrap_or_else(|| request.op.point()))
            && self.peers.reach(peer) == Reach::Live
            && !request.route.hops.contains(&peer)
        {
            hop = NextHop::Peer(peer);
        }
        // The member to which the ring assigns the point may be too sick to claim it, or even to say so.
        if request.route.is_retry
            && !matches!(request.op, Op::Find { .. })
            && self.replica.lease().is_some_and(|it| it.range.contains(request.op.point()))
            && self.confirmed_lease().is_some()
            && !matches!(hop, NextHop::Peer(peer) if self.peers.is_transferring(cx.now, peer))
        {
            hop = NextHop::Local;
        }
        // The last member can still have to write mirrors for the legacy peers that take over.
        if hop == NextHop::None
            && matches!(request.op, Op::Offer { .. })
            && self.replica.lease().is_some_and(|lease| lease.range.from == lease.range.to)
        {
            hop = NextHop::Local;
        }
        match (hop, &request.op) {
            // A legacy peer may have the key.
            (_, Op::Check { .. }) if self.legacy.is_present() => {
                self.answer(cx, request.route, Answer::Checked { has_value: true });
            }
            (NextHop::Local | NextHop::Peer(_), Op::Find { point, wants_neighbours: true })
                if self.peers.is_restless(cx.now, *point) && !self.replica.may_need(*point) =>
            {
                self.answer(cx, request.route, Answer::NotReady);
            }
            (NextHop::Peer(peer), _) => self.forward(cx, peer, request),
            (NextHop::Local, Op::Find { point, wants_neighbours: true })
                if !self.admits(cx.now, *point) =>
            {
                self.answer(cx, request.route, Answer::NotReady);
            }
            (NextHop::Local, Op::Find { wants_neighbours, .. }) => {
                let neighbours = if *wants_neighbours {
                    self.member.neighbours()
                } else {
                    Neighbours::default()
                };
                self.answer(cx, request.route, Answer::Found { neighbours });
            }
            (NextHop::Local, op) if self.mirrors.delays(cx, &mut self.calls, &self.replica, op) => {
                self.answer(cx, request.route, Answer::NotReady);
            }
            (NextHop::Local, Op::Lock { .. }) => {
                let Request { route, op, .. } = request;
                if let Some((route, op)) = self.grants.intercept(cx, &mut self.replica, route, op) {
                    self.serve(cx, route, op);
                }
            }
            (NextHop::Local, Op::Watch { poll }) => {
                let poll = poll.clone();
                self.publisher.serve(cx, &self.peers, &mut self.replica, request.route, poll);
            }
            (NextHop::Local, _) => {
                let Request { route, mut op, .. } = request;
                match self.expiries.before(cx, &mut self.peers, &mut self.replica, &mut op) {
                    Ok(expired) => expired.iter().for_each(|key| self.legacy.on_expired(cx, key)),
                    Err(UnknownTime) => return self.answer(cx, route, Answer::NotReady),
                }
                let (legacy, _, view) = self.legacy();
                if let Some((route, op)) = legacy.intercept(cx, view, route, op) {
                    self.serve(cx, route, op);
                }
            }
            (NextHop::None, _) if request.route.hops.len() == 1 => {
                let is_lone_client = self.lifecycle.is_lone_client(&self.peers)
                    && cx.config.partition == Partition::Availability;
                if !(is_lone_client && self.legacy.serve_without_ring(cx, &request)) {
                    let reason = self.lifecycle.no_route(&self.peers);
                    self.calls.on_unrouted(cx, request.route.number, reason);
                }
            }
            _ => self.answer(cx, request.route, Answer::NotReady),
        }
    }

    /// Whether a node may learn now that its place is in this member's range.
    /// A member that lacks both a lease and a quorum admits its known replicas at once.
    fn admits(&mut self, now: Time, id: NodeId) -> bool {
        let is_ready = self.replica.lease().is_some();
        // The successor looks itself up.
        !self.member.range().is_some_and(|range| range.contains(id))
            || !is_ready && self.replica.may_need(id)
            || self.locator.admit(now, is_ready)
    }

    fn serve(&mut self, cx: &mut Cx<'_>, route: Route, op: Op) {
        if let Some((route, op)) = self.parked.admit_request(&mut self.replica, route, op) {
            server::serve(cx, &self.peers, &mut self.replica, route, op);
        }
    }

    fn on_replica_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: ReplicaMessage) {
        if let Some(message) = self.parked.admit_message(cx, self.replica.store(), from, message) {
            self.replica.on_message(cx, &mut self.peers, from, message);
        }
    }

    /// Continues with the messages and requests for which the disk is ready.
    fn unpark(&mut self, cx: &mut Cx<'_>) {
        if self.replica.store_mut().take_progress() {
            for (from, message) in self.parked.take_messages(self.replica.store()) {
                self.on_replica_message(cx, from, message);
            }
            for (route, op) in self.parked.take_requests(self.replica.store()) {
                self.serve(cx, route, op);
            }
        }
    }

    fn forward(&mut self, cx: &mut Cx<'_>, peer: NodeId, request: Request) {
        let is_sent = route::forward(cx, &mut self.peers, peer, &request);
        if !is_sent {
            self.answer(cx, request.route.clone(), Answer::NotReady);
        } else if request.route.hops.len() == 1 {
            self.calls.on_sent(request.route.number, peer);
        }
        if (!is_sent || matches!(request.op, Op::Inquire { .. }))
            && self.peers.is_transferring(cx.now, peer)
        {
            self.peers.watch_line(cx, peer);
            self.answer(cx, request.route, Answer::Pending { is_moving: true });
        }
    }

    fn answer(&mut self, cx: &mut Cx<'_>, route: Route, mut answer: Answer) {
        self.grants.name_holder(cx, &mut answer);
        if matches!(answer, Answer::Refused { reason: Refusal::Full })
            && self.replica.store().is_overfull(cx)
            && self.standing.may_withdraw(&self.peers)
        {
            answer = Answer::NotReady;
        }
        let may_dial = route.hops.len() > 2 || matches!(answer, Answer::Found { .. });
        let address = cx.mesh.local().advertised().filter(|_| may_dial).cloned();
        self.deliver(cx, Reply { route, address, answer });
    }

    fn deliver(&mut self, cx: &mut Cx<'_>, reply: Reply) {
        if reply.route.hops.first() == Some(&cx.id) {
            match reply.answer {
                Answer::Lock { answer: LockAnswer::Next { ticket } } => {
                    self.locks.on_next(cx, &mut self.calls, ticket)
                }
                _ => self.calls.on_reply(cx, reply),
            }
        } else {
            route::send_reply(cx, &mut self.peers, &reply);
        }
    }

    fn on_completed(&mut self, cx: &mut Cx<'_>, mut call: Completed) {
        if let (Caller::Client | Caller::Replica | Caller::Mirrors, Ok(reply)) =
            (call.caller, &call.result)
        {
            self.fingers.add_shortcut(cx, &mut self.peers, reply);
        }
        match call.caller {
            Caller::Client if self.locks.has_made(&call) => {
                self.locks.on_completed(cx, &mut self.calls, call)
            }
            Caller::Client => {
                if let Ok(reply) = &mut call.result {
                    self.grants.name_holder(cx, &mut reply.answer);
                }
                let owner = call.result.as_ref().ok().and_then(|it| it.route.hops.last());
                let may_share = !self.legacy.is_present()
                    && owner.is_some_and(|id| *id == cx.id || self.peers.contains(*id));
                if let Some(call) = self.legacy.on_result(cx, &mut self.calls, call) {
                    self.client.on_completed(cx, &mut self.calls, call, may_share);
                }
            }
            Caller::Legacy => self.legacy.on_completed(cx, &mut self.calls, &call),
            Caller::Replica if matches!(call.op, Op::Supersede { .. }) => {
                self.replica.on_superseded(cx, &mut self.calls, &call)
            }
            Caller::Replica if matches!(call.op, Op::Write { .. }) => {
                self.withheld.on_completed(cx, &mut self.replica, call)
            }
            Caller::Replica => {
                self.handoff.on_completed(cx, &mut self.calls, &mut self.replica, &call)
            }
            Caller::Mirrors => self.mirrors.on_completed(cx, &mut self.replica, call),
            Caller::Watch => self.watches.on_completed(
                cx,
                call,
                self.legacy.is_present(),
                self.replica.lacks_records(),
            ),
            Caller::Fingers => self.fingers.on_completed(cx, &mut self.peers, &call),
            Caller::Locator => Locator::on_completed(cx, &mut self.member, &mut self.peers, call),
        }
    }

    /// Passes the effects of each module to the next one, until there are none.
    fn flush(&mut self, cx: &mut Cx<'_>) {
        loop {
            if let Some((route, answer)) =
                self.replica.poll_answer().or_else(|| self.grants.poll_answer())
            {
                self.answer(cx, route, answer);
            } else if let Some(call) = self.calls.poll_completed() {
                self.on_completed(cx, call);
            } else if let Some(effect) = self.legacy.poll_effect() {
                match effect {
                    Effect::Serve(route, op) => self.serve(cx, route, op),
                    Effect::Answer(route, answer) => self.answer(cx, route, answer),
                    Effect::Complete(call) => {
                        self.client.on_completed(cx, &mut self.calls, *call, false)
                    }
                }
            } else if let Some((route, poll)) = self.publisher.poll_released(&mut self.replica) {
                self.publisher.serve(cx, &self.peers, &mut self.replica, route, poll);
            } else if self.peers.take_changed() {
                self.lifecycle.on_peers_changed(cx, &mut self.peers);
                self.peers.repeat_slow(cx);
                self.member.review(cx, &mut self.peers);
                self.locator.review(cx, &self.member, &self.peers, &mut self.calls);
                self.replica.on_peers_changed();
                self.mirrors.on_peers_changed(cx, &self.peers);
                self.calls.on_peers_changed(cx, &self.peers);
            } else {
                self.lifecycle.awaits_disk = self.standing.awaits_disk(cx, &mut self.replica);
                self.lifecycle.review(
                    cx,
                    &mut self.member,
                    &mut self.peers,
                    &mut self.replica,
                    &mut self.legacy,
                );
                self.unpark(cx);
                let has_legacy = self.legacy.is_present();
                self.replica.flush(cx, &mut self.peers, &self.member, has_legacy);
                if self.replica.take_should_make_way() && self.standing.on_lacking(cx) {
                    self.review_standing(cx);
                    continue;
                }
                let Self { handoff, peers, calls, replica, standing, .. } = self;
                handoff.flush(cx, peers, calls, replica, standing.has_withdrawn());
                self.withheld.flush(cx, calls, replica, self.lifecycle.admission.settings().id);
                self.mirrors.flush(cx, &mut self.calls, &mut self.replica, has_legacy);
                self.watches.flush(cx, &mut self.calls);
                if let Some((request, first)) = self.calls.poll_request(cx, &self.peers) {
                    self.dispatch(cx, request, first);
                } else if let Some(request) = self.grants.poll_parked(cx.now, &self.replica) {
                    self.dispatch(cx, request, None);
                } else if let Some((route, answer)) = self.replica.poll_answer() {
                    self.answer(cx, route, answer);
                } else if let Some((from, fetch)) = self.parked.poll_fetch(cx, self.replica.store())
                {
                    self.replica.on_message(cx, &mut self.peers, from, fetch);
                } else if !self.flush_legacy(cx) && !self.publisher.is_due(&mut self.replica) {
                    self.standing.flush(cx, &self.replica);
                    self.tombstones.flush(cx, &self.replica);
                    self.grants.flush(cx, &self.replica);
                    return self.expiries.flush(cx, &self.replica);
                }
            }
        }
    }

    /// Returns whether there are new effects or requests.
    fn flush_legacy(&mut self, cx: &mut Cx<'_>) -> bool {
        let (legacy, calls, view) = self.legacy();
        legacy.flush(cx, calls, view);
        legacy.has_effects() || calls.has_unsent()
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        let Self { replica, legacy, calls, fingers, locator, member, peers, .. } = self;
        match timer {
            Timer::Peers => peers.on_timer(cx),
            Timer::Stabilise => member.stabilise(cx, peers),
            Timer::Locate => locator.locate(cx, member, peers, calls),
            Timer::Listen => self.lifecycle.on_listened(cx, peers),
            Timer::Redial => self.lifecycle.needs_redials = true,
            Timer::Finger => fingers.refresh(cx, member, peers, calls),
            Timer::Requests => calls.on_timer(cx, peers),
            Timer::Replica => replica.on_tick(cx, peers),
            Timer::Mirrors => self.mirrors.on_tick(cx, peers, replica),
            // The flush that follows sends them.
            Timer::Rounds => {}
            Timer::Handoff => self.handoff.on_timer(),
            Timer::Leave => self.handoff.begin_with_full_window(),
            Timer::Legacy => legacy.on_timer(cx),
            Timer::Expiry => {
                for key in self.expiries.on_timer(cx, peers, replica) {
                    legacy.on_expired(cx, &key);
                }
            }
            Timer::Locks => self.locks.on_timer(cx, calls),
            Timer::Ephemeral => self.client.on_timer(cx, calls),
            Timer::Grants => self.grants.on_tick(cx, replica),
            Timer::Standing => self.review_standing(cx),
            Timer::Purge => self.tombstones.purge(cx, replica),
            Timer::Heartbeat => {
                self.expiries.on_heartbeat(cx, peers, replica);
                self.lifecycle.admission.on_heartbeat(cx, peers);
                legacy.on_heartbeat(cx);
                replica.on_heartbeat(cx, peers, calls);
                self.tombstones.on_heartbeat(cx, replica);
                self.withheld.on_heartbeat(replica);
                self.handoff.on_heartbeat(self.standing.has_withdrawn());
                self.mirrors.on_heartbeat(cx, replica);
                self.publisher.on_heartbeat(cx.now, replica);
                self.watches.on_heartbeat(cx);
                peers.release_unused(cx);
                fingers.prune_shortcuts(peers);
                cx.wake_around(Timer::Heartbeat, cx.config.stabilise());
            }
        }
    }

    /// The node has to withdraw before its next pong makes peers send it requests again.
    fn on_slow(&mut self, cx: &mut Cx<'_>) {
        if self.standing.on_slow() {
            self.review_standing(cx);
        }
    }

    fn review_standing(&mut self, cx: &mut Cx<'_>) {
        let groups = self.groups();
        if self.standing.on_tick(cx, &mut self.peers, &mut self.replica, groups) {
            let problem =
                self.standing.problem(&self.peers, &self.replica).map(|it| it.to_string());
            tracing::warn!(problem, "leaving this node's range to the other members");
            cx.counts.marks.hit(Mark::Withdrawn);
            self.member.leave(cx);
            self.replica.resign(cx.id);
        }
        self.lifecycle.has_withdrawn = self.standing.has_withdrawn();
    }

    fn on_connected(&mut self, cx: &mut Cx<'_>, peer: &PeerInfo) {
        let Some(handshake) = cx.mesh.link(peer.link).and_then(|link| link.peer()).cloned() else {
            return;
        };
        if peer.kind == PeerKind::Rs2p && handshake.can(CAPABILITY) {
            self.peers.on_connected(cx, peer.id, &handshake);
            self.lifecycle.admission.introduce(cx, peer.id, false);
            self.standing.on_connected(cx, peer.id);
            self.legacy.on_rs2p_connected(cx, peer.id);
        } else {
            self.legacy.on_connected(cx, peer, handshake.address.clone());
        }
        self.peers.keep_room(cx);
    }

    fn on_disconnected(&mut self, now: Time, peer: NodeId) {
        self.peers.on_disconnected(now, peer);
        self.lifecycle.admission.generations.on_disconnected(peer);
        self.parked.on_disconnected(peer);
        self.replica.on_disconnected(peer);
        self.legacy.on_disconnected(peer);
    }
}

/// Whether a message is from the peer itself, and not from another node with the same id.
fn is_from_peer(cx: &Cx<'_>, received: &Received) -> bool {
    let instance = |link| cx.mesh.link(link).and_then(|link| link.peer()?.instance);
    // A peer can have two links for a moment.
    let is_same = |link| link == received.link() || instance(link) == instance(received.link());
    cx.mesh.link_to(received.neighbour()).is_some_and(is_same)
}
