//! Spreads tickets to all nodes, and collects their answers.
//!
//! A question travels as an echo wave: each node passes it to its other peers, and answers the peer that asked first
//! when all of them have answered. So the answer covers the whole network, whatever its shape, without a list of members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng as _;
use rs2p_base::{Deadlines, NodeId, Time};
use rs2p_mesh::PeerInfo;

use super::messages::{Answer, Message, Nodes, Round, Stage, Ticket};
use super::peers::{Peers, name};
use super::tickets::{Stored, Tickets};
use super::token;
use crate::context::Cx;

/// Open waves: of one peer, and in all.
const MAX_PER_PEER: usize = 2_048;
const MAX_WAVES: usize = 8_192;
/// The awaited nodes of a question that the next question repeats.
const MAX_INHERITED: usize = 256;
/// A wave that takes longer is denied.
const WAVE_TIMEOUT: Duration = Duration::from_secs(60);
/// While a timeout runs, the node wakes up this often. A gap of twice this time shows that it was paused.
const TICK: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Waves {
    pub(super) tickets: Tickets,
    pub(super) peers: Peers,
    /// Replies to the tickets of this node: `None` confirms that a peer has stored one.
    pub(super) replies: Vec<(Round, Option<Answer>)>,
    /// Whether a tick has passed, or a peer has left. Both can concern any lock.
    pub(super) needs_review: bool,
    instance: Option<u64>,
    rounds: u64,
    open: BTreeMap<Round, Wave>,
    checks: Deadlines<Round>,
    tick: Option<Time>,
}

#[derive(Debug)]
struct Wave {
    /// The peer that asked; `None` for a wave of this node.
    parent: Option<NodeId>,
    pending: BTreeSet<NodeId>,
    answer: Answer,
    lease: Duration,
    ends: Time,
}

impl Waves {
    /// The identity of the next ticket of this node.
    pub(super) fn next_round(&mut self, cx: &mut Cx<'_>, lock: u64) -> Round {
        self.rounds += 1;
        Round { lock, instance: self.instance(cx), number: self.rounds }
    }

    pub(super) fn instance(&mut self, cx: &mut Cx<'_>) -> u64 {
        *self.instance.get_or_insert_with(|| cx.rng().next_u64())
    }

    /// Sends a ticket of this node to all nodes. If it `asks`, their answer arrives in `replies`.
    pub(super) fn publish(&mut self, cx: &mut Cx<'_>, ticket: Ticket, asks: bool) {
        self.tickets.store(cx.now(), ticket, None, u64::MAX);
        if asks {
            self.begin(cx, ticket, None, &Nodes::new())
        } else {
            self.forward(cx, ticket, None)
        }
    }

    /// The tickets for a lock of all instances but one. Those of revoked nodes do not count.
    pub(super) fn rivals(&self, cx: &mut Cx<'_>, lock: u64, instance: u64) -> Vec<Ticket> {
        let others = self.tickets.of(lock).filter(|ticket| ticket.round.instance != instance);
        others.filter(|ticket| !cx.mesh().is_revoked(ticket.node)).copied().collect()
    }

    /// Returns `false` if the message exceeds a limit.
    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) -> bool {
        self.peers.on_heard(from);
        match message {
            Message::Ticket(ticket) => return self.on_ticket(cx, from, ticket),
            Message::Ask(ticket, awaited) => return self.on_ask(cx, from, ticket, &awaited),
            Message::Ack(round) => self.on_ack(cx, from, round),
            Message::Answer(round, answer) => {
                self.on_ack(cx, from, round);
                self.on_answer(cx, from, round, answer);
            }
            Message::Goodbye(peers) => self.peers.on_goodbye(cx.now(), from, peers),
        }
        true
    }

    pub(super) fn on_connected(&mut self, cx: &mut Cx<'_>, peer: &PeerInfo) {
        self.peers.on_connected(peer.id, &peer.address);
        for ticket in self.tickets.all(cx.now()) {
            Message::Ticket(ticket).send(cx, peer.id);
        }
    }

    pub(super) fn on_disconnected(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.peers.on_disconnected(cx.now(), peer);
        self.needs_review = true;
        let waiting = self.open.iter().filter(|(_, wave)| wave.pending.contains(&peer));
        // The answers of the nodes behind it are lost.
        for round in waiting.map(|(round, _)| *round).collect::<Vec<_>>() {
            self.on_answer(cx, peer, round, Answer::denied());
        }
    }

    pub(super) fn say_goodbye(&self, cx: &mut Cx<'_>) {
        let peers = self.peers.ids();
        let goodbye = Message::Goodbye(peers.iter().copied().map(name).collect());
        for peer in peers {
            goodbye.send(cx, peer);
        }
    }

    /// Handles everything that is due.
    pub(super) fn advance(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        for node in self.tickets.expire(now) {
            // It owed a renewal, so the time since its last message counts towards its timeout.
            if let Some(link) = cx.mesh().link_to(node)
                && let Some(heard) = cx.mesh().link(link).map(|link| link.last_heard())
            {
                self.peers.expect(node, heard);
            }
        }
        if let Some(tick) = self.tick.take_if(|tick| *tick <= now) {
            if now.since(tick) > TICK {
                self.peers.restart_timeouts(now);
            }
            self.peers.prune(now);
            self.needs_review = true;
        }
        while let Some(round) = self.checks.pop_due(now) {
            self.check(cx, round);
        }
    }

    /// When to call [`advance`](Self::advance) again.
    pub(super) fn next_deadline(&mut self, now: Time) -> Option<Time> {
        if self.peers.is_waiting() || !self.tickets.is_empty() {
            self.tick.get_or_insert(now + TICK);
        }
        [self.tick, self.checks.next(), self.tickets.next_expiry()].into_iter().flatten().min()
    }

    fn store(&mut self, cx: &Cx<'_>, from: NodeId, ticket: Ticket) -> Stored {
        if self.instance == Some(ticket.round.instance) {
            return Stored::Known;
        }
        self.tickets.store(cx.now(), ticket, Some(from), token::ceiling(cx))
    }

    fn on_ticket(&mut self, cx: &mut Cx<'_>, from: NodeId, ticket: Ticket) -> bool {
        match self.store(cx, from, ticket) {
            Stored::NoRoom => return false,
            Stored::New => self.forward(cx, ticket, Some(from)),
            Stored::Known => {}
        }
        if ticket.excludes() {
            Message::Ack(ticket.round).send(cx, from);
        }
        true
    }

    fn on_ask(&mut self, cx: &mut Cx<'_>, from: NodeId, ticket: Ticket, awaited: &Nodes) -> bool {
        let of_peer = || self.open.values().filter(|wave| wave.parent == Some(from)).count();
        let is_full = self.open.len() >= MAX_WAVES
            || (self.open.len() >= MAX_PER_PEER && of_peer() >= MAX_PER_PEER);
        let stored = self.store(cx, from, ticket);
        if is_full || stored == Stored::NoRoom {
            if stored == Stored::New {
                self.forward(cx, ticket, Some(from));
            }
            Message::Answer(ticket.round, Answer::denied()).send(cx, from);
            return false;
        }
        let is_own = self.instance == Some(ticket.round.instance);
        if is_own || self.open.contains_key(&ticket.round) || !self.tickets.note_asked(&ticket) {
            // The peer that asked first gets the answer of this node.
            Message::Answer(ticket.round, Answer::default()).send(cx, from);
            return true;
        }
        self.begin(cx, ticket, Some(from), awaited);
        if self.open.contains_key(&ticket.round) {
            Message::Ack(ticket.round).send(cx, from);
        }
        true
    }

    fn on_ack(&mut self, cx: &Cx<'_>, from: NodeId, round: Round) {
        self.peers.on_reply(cx.now(), from, round);
        if self.instance == Some(round.instance) {
            self.replies.push((round, None));
        }
    }

    fn on_answer(&mut self, cx: &mut Cx<'_>, from: NodeId, round: Round, answer: Answer) {
        if let Some(wave) = self.open.get_mut(&round)
            && wave.pending.remove(&from)
        {
            wave.answer.merge(answer);
            self.check(cx, round);
        }
    }

    fn forward(&mut self, cx: &mut Cx<'_>, ticket: Ticket, from: Option<NodeId>) {
        for peer in self.peers.ids().into_iter().filter(|peer| Some(*peer) != from) {
            Message::Ticket(ticket).send(cx, peer);
            if ticket.excludes() {
                self.peers.expect(peer, cx.now());
            }
        }
    }

    /// Judges a ticket, and asks the other peers, except those that are `awaited` nearer to the origin.
    fn begin(&mut self, cx: &mut Cx<'_>, ticket: Ticket, parent: Option<NodeId>, awaited: &Nodes) {
        let (now, Ticket { round, lease, .. }) = (cx.now(), ticket);
        let mut answer = Answer::default();
        if ticket.stage == Stage::Claiming {
            let highest = self.tickets.highest_token(round.lock);
            let has_rival =
                self.rivals(cx, round.lock, round.instance).iter().any(Ticket::excludes);
            answer = Answer {
                is_denied: has_rival || ticket.token < highest,
                is_mixed: cx.mesh().peer_count() > self.peers.len(),
                highest,
                reached: [name(cx.id())].into(),
                missing: self.peers.missing(now, lease),
            };
        }
        let others = self.peers.ids().into_iter().filter(|peer| Some(*peer) != parent);
        let (told, asked): (Vec<_>, Vec<_>) =
            others.partition(|peer| awaited.contains(&name(*peer)));
        for peer in told {
            // Its timeout runs here, too, so that the next wave can go around it on all paths.
            Message::Ticket(ticket).send(cx, peer);
            if ticket.excludes() {
                self.peers.on_asked(now, peer, round);
            }
        }
        let mut pending = BTreeSet::new();
        for &peer in &asked {
            self.peers.on_asked(now, peer, round);
            if self.peers.timeout(now, peer, lease, parent.is_none()) > now {
                pending.insert(peer);
            }
        }
        // A node that lags, and asked these again, would add its lag once more.
        let inherited = awaited.iter().copied().take(MAX_INHERITED);
        let question =
            Message::Ask(ticket, pending.iter().copied().map(name).chain(inherited).collect());
        for peer in asked {
            question.send(cx, peer);
        }
        self.open.insert(round, Wave { parent, pending, answer, lease, ends: now + WAVE_TIMEOUT });
        self.check(cx, round);
    }

    /// Ends a wave if all peers have answered, or one has timed out.
    fn check(&mut self, cx: &mut Cx<'_>, round: Round) {
        let now = cx.now();
        let Some(wave) = self.open.get(&round) else { return };
        let timeout =
            |peer: &NodeId| self.peers.timeout(now, *peer, wave.lease, wave.parent.is_none());
        let timeouts = wave.pending.iter().map(timeout);
        let next = timeouts.min().map(|timeout| timeout.min(wave.ends)).filter(|next| *next > now);
        self.checks.set(round, next);
        if next.is_none()
            && let Some(Wave { parent, pending, mut answer, .. }) = self.open.remove(&round)
        {
            // Nodes behind a silent peer may have answered to it. The next wave goes around it.
            answer.is_denied |= !pending.is_empty();
            match parent {
                Some(parent) => Message::Answer(round, answer).send(cx, parent),
                None => self.replies.push((round, Some(answer))),
            }
        }
    }
}
