//! What a node owes one peer of the broadcasts that it has not sent it.
//!
//! The peer learns of every broadcast: by its payload, else by its id, and if the payload is gone, by the head
//! of its series. It never gets more payloads than a flood would have sent it.

use std::collections::VecDeque;
use std::ops::Range;

use rs2p_base::{Fanout, LinkId, Time};

use super::backpressure::{has_room_for_ids, has_room_to_relay};
use super::control::{ControlMessage, OfferBatch};
use super::ledger::{EMPTY_SUMMARY, Head, Ledger};
use super::recent::{Kept, Recent};
use super::seen::{Prefix, prefix};
use crate::context::Cx;

/// The most ids that are remembered as the peer's. Others are merely offered in vain.
const MAX_KNOWN: usize = 4_096;
/// The most runs of places that a peer can wait for. It learns of others by their heads.
const MAX_RUNS: usize = 4_096;

/// The sending side of one link. A *place* is the index of a broadcast in [`Recent`].
#[derive(Debug, Default)]
pub(super) struct Offering {
    /// The places of the broadcasts that the peer has yet to hear of.
    owed: Places,
    /// Ids that the peer has offered itself.
    known: Vec<Prefix>,
    /// The places that the peer has asked for.
    requested: Places,
    /// The weight that was offered, and not requested yet. The peer can request no more.
    credit: usize,
    /// The places before this one are older than the link, and were never offered.
    recallable: u64,
    /// The peer knows the heads of this version of the ledger.
    version: u64,
    /// Whether the peer lacks a broadcast of which this node can send neither the payload nor the id.
    owes_heads: bool,
    has_sent_summary: bool,
    has_answered_summary: bool,
    /// The peer's summary, until this node answers it.
    summary: Option<Vec<u64>>,
    /// If the link began as a second one: the heads at that time.
    first_heads: Option<Vec<Head>>,
}

impl Offering {
    /// Begins the comparison of what the two nodes have known before their link.
    pub(super) fn begin(&mut self, recent: &Recent, ledger: &Ledger) {
        self.recallable = recent.places().end;
        // The peer can have compared while the link was waiting to become its own.
        self.owes_heads = self.has_answered_summary;
        if !self.has_answered_summary && self.first_heads.is_none() {
            self.version = ledger.version();
        }
    }

    /// The link carries no broadcasts until it replaces another. A node that has restarted has to expect them anyway.
    pub(super) fn begin_waiting(&mut self, ledger: &Ledger) {
        self.first_heads = Some(ledger.heads_since(0).collect());
    }

    pub(super) fn send_summary_once(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        summary: Vec<u64>,
    ) {
        if !self.has_sent_summary {
            self.has_sent_summary = true;
            ControlMessage::Summary(summary).send(cx, now, link);
        }
    }

    /// Keeps the summary of the peer. It gets one answer on each link.
    pub(super) fn on_summary(&mut self, summary: Vec<u64>) {
        if !self.has_answered_summary {
            self.summary = Some(summary);
        }
    }

    /// Returns `None` unless a summary of the peer waits.
    pub(super) fn peer_has_heads(&self) -> Option<bool> {
        self.summary.as_ref().map(|summary| *summary != EMPTY_SUMMARY)
    }

    /// Answers the peer's summary, if one waits.
    pub(super) fn answer_summary(&mut self, cx: &mut Cx, now: Time, link: LinkId, ledger: &Ledger) {
        if let Some(summary) = self.summary.take() {
            self.has_answered_summary = true;
            match self.first_heads.take() {
                Some(first) if summary == EMPTY_SUMMARY => {
                    send_heads(cx, now, link, &first);
                    self.owes_heads = true;
                }
                _ => send_heads(cx, now, link, &ledger.heads_unlike(&summary)),
            }
            self.send_summary_once(cx, now, link, ledger.summary());
        }
    }

    /// Owes the peer the ids of the numbered broadcasts that are older than the link, ahead of all others.
    pub(super) fn on_recall(&mut self, recent: &Recent) {
        // Only the first recall on a link is answered.
        let end = std::mem::take(&mut self.recallable);
        let mut earlier = Places::default();
        for place in recent.places().start..end {
            if recent.get(place).is_some_and(|kept| kept.is_numbered) {
                earlier.push(place);
            }
        }
        earlier.0.append(&mut self.owed.0);
        self.owed = earlier;
    }

    /// Notes which broadcasts the peer has, so that they are not offered back to it.
    pub(super) fn on_offered(&mut self, batch: &OfferBatch) {
        if self.known.len() < MAX_KNOWN && !self.owed.is_empty() {
            self.known.extend(batch.ids.iter().map(|(_, id)| *id));
        }
    }

    /// Queues the requested payloads for [`serve`](Self::serve).
    pub(super) fn on_request(&mut self, recent: &Recent, places: &[u64]) {
        for place in places {
            match recent.get(*place).map(Kept::weight) {
                Some(weight) if weight <= self.credit && self.requested.0.len() < MAX_RUNS => {
                    self.credit -= weight;
                    self.requested.push(*place);
                }
                // The broadcast is gone, or the peer requests too much.
                _ => self.owes_heads = true,
            }
        }
    }

    pub(super) fn owe(&mut self, place: u64) {
        self.owed.push(place);
    }

    pub(super) fn owe_heads(&mut self) {
        self.owes_heads = true;
    }

    pub(super) fn owes(&self) -> bool {
        self.owes_heads || !self.owed.is_empty()
    }

    pub(super) fn is_serving(&self) -> bool {
        !self.requested.is_empty()
    }

    /// Replaces the ids of broadcasts that are gone by their heads.
    pub(super) fn expire(&mut self, recent: &Recent) {
        let first = recent.places().start;
        let was_owed = self.owed.drop_before(first);
        let was_requested = self.requested.drop_before(first);
        if was_owed || was_requested {
            self.owes_heads = true;
        }
    }

    /// Sends the payloads that the peer has asked for, as far as its queue has room.
    pub(super) fn serve(&mut self, cx: &mut Cx, now: Time, link: LinkId, recent: &Recent) {
        while let Some(place) = self.requested.first() {
            match recent.get(place).map(|kept| &kept.message) {
                Some(message) if !has_room_to_relay(cx, link, message) => return,
                Some(message) => cx.links.send(now, link, &mut Fanout::new(message.clone())),
                None => self.owes_heads = true,
            }
            self.requested.pop();
        }
    }

    /// Sends the ids that are owed, as far as the peer's queue has room.
    pub(super) fn offer_ids(&mut self, cx: &mut Cx, now: Time, link: LinkId, recent: &Recent) {
        debug_assert!(
            self.owed.0.back().is_none_or(|run| run.end <= recent.places().end),
            "a broadcast is kept before its id is offered"
        );
        self.expire(recent);
        let mut known = std::mem::take(&mut self.known);
        known.sort_unstable();
        while !self.owed.is_empty() && has_room_for_ids(cx, link) {
            if let Some(batch) = self.next_batch(recent, &known) {
                self.credit = (self.credit + batch.weight).min(2 * Recent::MAX_WEIGHT);
                ControlMessage::Offer(batch).send(cx, now, link);
            }
        }
    }

    /// Sends the heads if they are owed, and the peer's queue has room.
    pub(super) fn offer_heads(&mut self, cx: &mut Cx, now: Time, link: LinkId, ledger: &Ledger) {
        if self.owes_heads && has_room_for_ids(cx, link) {
            send_heads(cx, now, link, &Vec::from_iter(ledger.heads_since(self.version)));
            self.owes_heads = false;
            self.version = ledger.version();
        }
    }

    /// Sends these broadcasts unasked, and the heads, unless the peer has been sent every payload.
    #[cfg(feature = "net")]
    pub(super) fn push_before_close(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        latest: &[&Kept],
        ledger: &Ledger,
    ) {
        let may_lack_payloads = self.owes() || self.credit > 0 || self.is_serving();
        if !may_lack_payloads {
            return;
        }
        for Kept { message, .. } in latest {
            if has_room_to_relay(cx, link, message) {
                cx.links.send(now, link, &mut Fanout::new(message.clone()));
            }
        }
        self.owe_heads();
        self.offer_heads(cx, now, link, ledger);
    }

    /// Takes at least one owed place. Returns `None` if the peer has all that were taken.
    fn next_batch(&mut self, recent: &Recent, known: &[Prefix]) -> Option<OfferBatch> {
        let mut batch = OfferBatch { base: self.owed.first()?, ..OfferBatch::default() };
        while batch.ids.len() < ControlMessage::MAX_ITEMS {
            let Some(place) = self.owed.first() else { break };
            // An offset has two bytes, so a place that is too far from the base begins the next batch.
            let Ok(offset) = u16::try_from(place.wrapping_sub(batch.base)) else { break };
            self.owed.pop();
            let Some(kept) = recent.get(place) else { break };
            let id = prefix(&kept.message.id());
            if known.binary_search(&id).is_err() {
                batch.weight += kept.weight();
                batch.ids.push((offset, id));
            }
        }
        if batch.ids.is_empty() { None } else { Some(batch) }
    }
}

fn send_heads(cx: &mut Cx, now: Time, link: LinkId, heads: &[Head]) {
    for chunk in heads.chunks(ControlMessage::MAX_ITEMS) {
        ControlMessage::Heads(chunk.into()).send(cx, now, link);
    }
}

/// A queue of places, in runs of consecutive ones.
#[derive(Debug, Default)]
struct Places(VecDeque<Range<u64>>);

impl Places {
    fn push(&mut self, place: u64) {
        match self.0.back_mut() {
            Some(run) if run.end == place => run.end += 1,
            _ => self.0.push_back(place..place + 1),
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn first(&self) -> Option<u64> {
        self.0.front().map(|run| run.start)
    }

    fn pop(&mut self) -> Option<u64> {
        let place = self.0.front_mut()?.next();
        debug_assert!(place.is_some(), "no run is empty");
        self.0.pop_front_if(|run| run.is_empty());
        place
    }

    /// Drops the leading places that are lower than `first`, and returns whether there were any.
    fn drop_before(&mut self, first: u64) -> bool {
        let has_any = self.first().is_some_and(|place| place < first);
        while self.0.pop_front_if(|run| run.end <= first).is_some() {}
        if let Some(run) = self.0.front_mut() {
            run.start = run.start.max(first);
        }
        has_any
    }
}
