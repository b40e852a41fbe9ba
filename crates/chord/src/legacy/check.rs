//! Brings one slot of an owner in sync with the legacy peers that consider it theirs.
//!
//! The user of such a peer writes the slot without a message. The owner therefore stores a *marker*
//! beside the value, which names the record that the peer last had. If the marker is current and
//! the value differs, the user has changed it. If the marker is not, the peer has missed a write.

use std::task::Poll;

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_mesh::PeerKind;

use super::links::Barrier;
use super::message::{is_same, marker, marker_slot};
use super::view::{DONE, Effect, Io};
use super::vote::{Ballot, Vote};
use crate::context::Cx;
use crate::route::{Answer, Change, Op, Route};
use crate::space::{Rank, Record, Slot};

#[derive(Debug)]
pub(super) struct Check {
    slot: Slot,
    phase: Phase,
    /// Whether the other tables could be found when the peers had answered.
    had_key: bool,
    copies: Vec<PeerCopy>,
    /// Requests that arrived before the check began.
    waiting: Vec<(Route, Op)>,
}

#[derive(Debug)]
enum Phase {
    /// The peers return their values.
    Peeking,
    /// Those with another value return it again, with its marker.
    Reading,
    Voting(Box<Vote>),
    /// The node stores what a legacy peer has written, in a record of this rank.
    Importing(Option<Rank>),
    /// The peers store the record of this rank.
    Writing(Option<Rank>),
}

/// What the owner knows about the peers beforehand. Legacy peers are slow, so each message counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prior {
    Unknown,
    /// They have the marker of the record.
    Marked,
    /// The record has just been written, so it replaces whatever they have.
    Outdated,
}

/// What a peer has in the slot. A field is `None` while it is being read.
#[derive(Debug)]
struct PeerCopy {
    barrier: Barrier,
    is_awaited: bool,
    /// Otherwise it probably forwards the slot to a nearer peer.
    is_holder: bool,
    value: Option<Ballot>,
    marker: Option<Ballot>,
}

impl PeerCopy {
    fn wait_for(&mut self, barrier: Option<Barrier>) {
        self.barrier = barrier.unwrap_or(self.barrier);
        self.is_awaited = true;
    }

    /// Its content, if that is later than the owner's record.
    fn change(&self, held: Option<&Record>) -> Option<&Ballot> {
        let (value, found) = self.value.as_ref().zip(self.marker.as_ref())?;
        let Some(held) = held else { return value.is_some().then_some(value) };
        let is_later = match found {
            Some(_) => *found == marker(held),
            // The owner only has a copy of unknown age.
            None => value.is_some() && held.rank() == Record::default().rank(),
        };
        (is_later && !is_same(value.as_ref(), held.value.as_ref())).then_some(value)
    }
}

impl Check {
    /// `peers` are those before the slot, beginning with the nearest.
    pub(super) fn start(
        cx: &mut Cx<'_>,
        io: &mut Io<'_>,
        slot: Slot,
        held: Option<&Record>,
        peers: &[NodeId],
        prior: Prior,
        waiting: Vec<(Route, Op)>,
    ) -> Self {
        let all_have_room = || peers.iter().all(|peer| cx.has_room(*peer));
        let written = match held {
            Some(held) if prior == Prior::Outdated && !held.is_tombstone() && all_have_room() => {
                Some(held)
            }
            _ => None,
        };
        let known = if prior == Prior::Marked { held.and_then(marker) } else { None };
        let (mut copies, mut kinds) = (Vec::new(), Vec::new());
        cx.counts.dropped += peers.len().saturating_sub(MAX_PEERS) as u64;
        for &peer in peers.iter().take(MAX_PEERS) {
            // py2p nodes connect to each other. js2p nodes often cannot: they refuse a second port
            // on a host, and the same port on a second host.
            let kind = io.links.kind(peer);
            let is_holder = kind == Some(PeerKind::Js2p) || !kinds.contains(&kind);
            kinds.push(kind);
            let barrier = match written {
                _ if !is_holder && held.is_some() => None,
                // A marker without its value would make the previous value look like a new write.
                Some(record) => {
                    io.links.store(cx, peer, slot, record.value.as_ref()).and_then(|_| {
                        io.links.store(cx, peer, marker_slot(slot), marker(record).as_ref())
                    })
                }
                None => io.links.peek(cx, peer, slot),
            };
            let marker = Some(known.clone());
            copies.extend(barrier.map(|barrier| PeerCopy {
                barrier,
                is_awaited: true,
                is_holder,
                value: None,
                marker,
            }));
        }
        let phase = written.map_or(Phase::Peeking, |record| Phase::Writing(Some(record.rank())));
        Self { slot, phase, had_key: false, copies, waiting }
    }

    pub(super) fn on_retrieved(&mut self, from: NodeId, slot: Slot, value: &Ballot) {
        let (Phase::Peeking | Phase::Reading, Some(copy)) =
            (&self.phase, self.copies.iter_mut().find(|copy| copy.barrier.peer == from))
        else {
            return;
        };
        // A peer that forwards the slot answers both with nil first, and again later.
        if slot == self.slot {
            copy.is_awaited &= matches!(self.phase, Phase::Reading);
            copy.value.get_or_insert_with(|| value.clone());
        } else if slot == marker_slot(self.slot) && copy.value.is_some() {
            copy.marker.get_or_insert_with(|| value.clone());
        }
    }

    /// Returns whether the request belongs to this check.
    pub(super) fn on_completed(&mut self, number: u64, answer: Option<&Answer>) -> bool {
        if let Phase::Voting(vote) = &mut self.phase {
            vote.on_completed(number, answer)
        } else {
            false
        }
    }

    /// Ends with the rank of the record that the peers have. Poll it again after its effects.
    pub(super) fn poll(
        &mut self,
        cx: &mut Cx<'_>,
        io: &mut Io<'_>,
        held: Option<&Record>,
    ) -> Poll<Option<Rank>> {
        while !self.copies.iter().any(|copy| copy.is_awaited && io.links.is_pending(copy.barrier)) {
            let content = match &mut self.phase {
                Phase::Peeking => {
                    self.read_markers(cx, io, held);
                    self.phase = Phase::Reading;
                    continue;
                }
                Phase::Reading => {
                    self.copies
                        .retain(|copy| !copy.is_awaited || io.links.has_passed(copy.barrier));
                    if io.view.is_leaving {
                        // These peers keep what their users have written.
                        self.copies.retain(|copy| copy.change(held).is_none());
                    }
                    self.had_key = held.is_some_and(|held| held.key.is_some());
                    let value = held.and_then(|held| held.value.as_ref());
                    let stored = self.waiting.iter().rev().find_map(|(_, op)| proposal(op));
                    let stored =
                        stored.filter(|stored| self.had_key && !is_same(stored.as_ref(), value));
                    let found = stored
                        .or_else(|| self.copies.iter().find_map(|copy| copy.change(held)).cloned());
                    let key = match (held, &found) {
                        (Some(held), Some(_)) => held.key.clone(),
                        (None, None) => self.key(),
                        _ => None,
                    };
                    if let Some(key) = key
                        && self.slot.is_home()
                    {
                        self.phase = Phase::Voting(Box::new(Vote::new(key, held, found)));
                        continue;
                    }
                    found
                }
                Phase::Voting(vote) => std::task::ready!(vote.poll(cx, io.calls, self.slot, held)),
                &mut Phase::Importing(rank) => {
                    if !self.waits_for_room(cx, io) {
                        self.finish(cx, io, held, held.map(Record::rank) >= rank);
                    }
                    continue;
                }
                Phase::Writing(rank) => return Poll::Ready(*rank),
            };
            let record = self.import(held, content);
            self.phase = Phase::Importing(record.as_ref().map(Record::rank));
            if let Some(record) = record {
                // No call has this number, so the answer is dropped.
                let route =
                    Route { number: 0, is_retry: false, hops: vec![cx.id], is_urgent: false };
                io.effects.push_back(Effect::Serve(route, Op::Offer { slot: self.slot, record }));
                break;
            }
        }
        Poll::Pending
    }

    fn waits_for_room(&mut self, cx: &Cx<'_>, io: &mut Io<'_>) -> bool {
        self.copies.iter_mut().any(|copy| {
            let barrier = io.links.congestion(cx, copy.barrier.peer);
            barrier.inspect(|barrier| copy.wait_for(Some(*barrier))).is_some()
        })
    }

    /// Updates the peers, and releases the requests. What could not be imported stays on the peers.
    fn finish(
        &mut self,
        cx: &mut Cx<'_>,
        io: &mut Io<'_>,
        held: Option<&Record>,
        is_imported: bool,
    ) {
        if is_imported && let Some(held) = held {
            self.export(cx, io, held);
        }
        let is_protected = self.had_key || held.is_some_and(|held| held.version.counter > 0);
        io.effects.extend(self.waiting.drain(..).map(|(route, op)| {
            match is_protected && proposal(&op).is_some() {
                // The vote has decided on it.
                true => Effect::Answer(route, if is_imported { DONE } else { Answer::NotReady }),
                false => Effect::Serve(route, op),
            }
        }));
        self.phase = Phase::Writing(held.map(Record::rank));
    }

    fn read_markers(&mut self, cx: &mut Cx<'_>, io: &mut Io<'_>, held: Option<&Record>) {
        self.copies.retain(|copy| copy.value.is_some());
        let Some(held) = held else { return };
        for copy in &mut self.copies {
            if copy.value.take_if(|value| !is_same(value.as_ref(), held.value.as_ref())).is_some() {
                copy.marker = None;
                io.links.retrieve(cx, copy.barrier.peer, self.slot);
                copy.wait_for(io.links.retrieve(cx, copy.barrier.peer, marker_slot(self.slot)));
            }
        }
    }

    /// The record with a new content, or with the key that it has lacked.
    fn import(&self, held: Option<&Record>, content: Option<Ballot>) -> Option<Record> {
        let Some(held) = held else {
            return Some(Record { key: self.key(), value: content?, ..Record::default() });
        };
        let key = held.key.clone().or_else(|| self.key());
        (content.is_some() || key != held.key).then(|| Record {
            key,
            expiry: if content.is_none() { held.expiry } else { None },
            value: content.unwrap_or_else(|| held.value.clone()),
            tie: held.tie.saturating_add(1),
            ..held.clone()
        })
    }

    fn export(&mut self, cx: &mut Cx<'_>, io: &mut Io<'_>, held: &Record) {
        for copy in self.copies.iter_mut().filter(|copy| copy.is_holder) {
            let Some((value, found)) = copy.value.take().zip(copy.marker.take()) else { continue };
            let (peer, marker) = (copy.barrier.peer, marker(held));
            if !is_same(value.as_ref(), held.value.as_ref()) {
                let Some(barrier) = io.links.store(cx, peer, self.slot, held.value.as_ref()) else {
                    continue;
                };
                copy.wait_for(Some(barrier));
            }
            if found != marker {
                copy.wait_for(io.links.store(cx, peer, marker_slot(self.slot), marker.as_ref()));
            }
        }
    }

    fn key(&self) -> Option<Bytes> {
        let mut keys = self.waiting.iter().filter_map(|(_, op)| match op {
            Op::Get { key, .. } | Op::Write { key, .. } => key.as_ref(),
            _ => None,
        });
        keys.find(|key| Slot::of(self.slot.table(), key) == self.slot).cloned()
    }
}

/// The content that a legacy peer stores in a home.
pub(super) fn proposal(op: &Op) -> Option<Ballot> {
    match op {
        Op::Write { slot, .. } if !slot.is_home() => None,
        Op::Write { key: None, change: Change::Set { value }, .. } => Some(Some(value.clone())),
        Op::Write { key: None, change: Change::Delete, .. } => Some(None),
        _ => None,
    }
}

const MAX_PEERS: usize = 8;
