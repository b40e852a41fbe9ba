//! What a node owes one peer of the broadcasts that it has not sent it.
//!
//! The peer learns of every broadcast: by its payload, else by its id, and if the payload is gone, by the head
//! of its series. It never gets more payloads than a flood would have sent it.

use std::collections::VecDeque;
use std::ops::Range;

use rs2p_base::{Fanout, LinkId, Time};

use super::backpressure::{has_room_for_ids, has_room_to_relay};
use super::ledger::{Head, Ledger, NOTHING};
use super::recent::{Kept, Recent};
use super::seen::{Prefix, prefix};
use super::word::{Offered, Word};
use crate::context::Cx;

/// The most ids that are remembered as the peer's. Others are merely offered in vain.
const MAX_KNOWN: usize = 4_096;
/// The most runs of places that a peer can wait for. It learns of others by their heads.
const MAX_RUNS: usize = 4_096;

#[derive(Debug, Default)]
pub(super) struct Offering {
    /// The places of the broadcasts that the peer has yet to hear of.
    owed: Places,
    /// Ids that the peer has offered itself.
    known: Vec<Prefix>,
    /// The places that the peer has asked for.
    asked: Places,
    /// The weight that was offered, and not sent.
    credit: usize,
    /// The places before this one are older than the link, and were never offered.
    recallable: u64,
    /// The peer knows the heads of this version of the ledger.
    version: u64,
    owes_heads: bool,
    has_summarized: bool,
    has_compared: bool,
    /// The peer's summary, until this node answers it.
    summary: Option<Vec<u64>>,
}

impl Offering {
    /// Begins the comparison of what the two nodes have known before their link.
    pub(super) fn begin(&mut self, recent: &Recent, ledger: &Ledger) {
        self.recallable = recent.places().end;
        // The peer can have compared while the link was waiting to become its own.
        self.owes_heads = self.has_compared;
        if !self.has_compared {
            self.version = ledger.version();
        }
    }

    pub(super) fn summarize(&mut self, cx: &mut Cx, now: Time, link: LinkId, summary: Vec<u64>) {
        if !std::mem::replace(&mut self.has_summarized, true) {
            Word::Summary(summary).send(cx, now, link);
        }
    }

    pub(super) fn on_summary(&mut self, summary: Vec<u64>) {
        if !self.has_compared {
            self.summary = Some(summary);
        }
    }

    /// `None` unless a summary of the peer waits.
    pub(super) fn peer_has_heads(&self) -> Option<bool> {
        self.summary.as_ref().map(|summary| *summary != NOTHING)
    }

    /// Answers the peer's summary, if one waits.
    pub(super) fn compare(&mut self, cx: &mut Cx, now: Time, link: LinkId, ledger: &Ledger) {
        if let Some(summary) = self.summary.take() {
            self.has_compared = true;
            send_heads(cx, now, link, &ledger.heads_unlike(&summary));
            self.summarize(cx, now, link, ledger.summary());
        }
    }

    pub(super) fn on_recall(&mut self, recent: &Recent, since: Time) {
        let mut earlier = Places::default();
        for place in recent.places().start..std::mem::take(&mut self.recallable) {
            if recent.get(place).is_some_and(|kept| kept.written >= Some(since)) {
                earlier.push(place);
            }
        }
        earlier.0.append(&mut self.owed.0);
        self.owed = earlier;
    }

    pub(super) fn on_offered(&mut self, offered: &Offered) {
        if self.known.len() < MAX_KNOWN && !self.owed.0.is_empty() {
            self.known.extend(offered.ids.iter().map(|(_, id)| *id));
        }
    }

    pub(super) fn on_asked(&mut self, recent: &Recent, places: &[u64]) {
        for place in places {
            match recent.get(*place).map(Kept::weight) {
                Some(weight) if weight <= self.credit && self.asked.0.len() < MAX_RUNS => {
                    self.credit -= weight;
                    self.asked.push(*place);
                }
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
        self.owes_heads || !self.owed.0.is_empty()
    }

    pub(super) fn is_serving(&self) -> bool {
        !self.asked.0.is_empty()
    }

    /// Replaces the ids of broadcasts that are gone by their heads.
    pub(super) fn expire(&mut self, recent: &Recent) {
        let first = recent.places().start;
        self.owes_heads |= self.owed.drop_before(first) | self.asked.drop_before(first);
    }

    /// Sends the payloads that the peer has asked for, as far as its queue has room.
    pub(super) fn serve(&mut self, cx: &mut Cx, now: Time, link: LinkId, recent: &Recent) {
        while let Some(place) = self.asked.0.front().map(|run| run.start) {
            match recent.get(place).map(|kept| &kept.message) {
                Some(message) if !has_room_to_relay(cx, link, message) => return,
                Some(message) => cx.links.send(now, link, &mut Fanout::new(message.clone())),
                None => self.owes_heads = true,
            }
            self.asked.next();
        }
    }

    /// Sends the ids that are owed, as far as the peer's queue has room.
    pub(super) fn offer_ids(&mut self, cx: &mut Cx, now: Time, link: LinkId, recent: &Recent) {
        self.expire(recent);
        let mut known = std::mem::take(&mut self.known);
        known.sort_unstable();
        while !self.owed.0.is_empty() && has_room_for_ids(cx, link) {
            if let Some(offered) = self.next_batch(recent, &known) {
                self.credit = (self.credit + offered.weight).min(2 * Recent::MAX_WEIGHT);
                Word::Have(offered).send(cx, now, link);
            }
        }
    }

    /// Sends the heads if they are owed, and the peer's queue has room.
    pub(super) fn offer_heads(&mut self, cx: &mut Cx, now: Time, link: LinkId, ledger: &Ledger) {
        if self.owes_heads && has_room_for_ids(cx, link) {
            send_heads(cx, now, link, &Vec::from_iter(ledger.heads_since(self.version)));
            (self.owes_heads, self.version) = (false, ledger.version());
        }
    }

    /// Sends these broadcasts unasked, and the heads, unless the peer has been sent every payload.
    #[cfg(feature = "plain")]
    pub(super) fn send_last_words(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        words: &[&Kept],
        ledger: &Ledger,
    ) {
        if self.owes() || self.credit > 0 || self.is_serving() {
            for Kept { message, .. } in words {
                if has_room_to_relay(cx, link, message) {
                    cx.links.send(now, link, &mut Fanout::new(message.clone()));
                }
            }
            self.owe_heads();
            self.offer_heads(cx, now, link, ledger);
        }
    }

    /// Takes at least one owed place. Returns `None` if the peer has all that were taken.
    fn next_batch(&mut self, recent: &Recent, known: &[Prefix]) -> Option<Offered> {
        let mut offered = Offered { base: self.owed.0.front()?.start, ..Offered::default() };
        while offered.ids.len() < Word::MAX_ITEMS
            && let Some(run) = self.owed.0.front()
            && let Ok(offset) = u16::try_from(run.start.wrapping_sub(offered.base))
            && let Some(kept) = self.owed.next().and_then(|place| recent.get(place))
        {
            let id = prefix(&kept.message.id());
            if known.binary_search(&id).is_err() {
                offered.weight += kept.weight();
                offered.ids.push((offset, id));
            }
        }
        (!offered.ids.is_empty()).then_some(offered)
    }
}

fn send_heads(cx: &mut Cx, now: Time, link: LinkId, heads: &[Head]) {
    heads.chunks(Word::MAX_ITEMS).for_each(|heads| Word::Heads(heads.into()).send(cx, now, link));
}

/// A queue of places, in runs.
#[derive(Debug, Default)]
struct Places(VecDeque<Range<u64>>);

impl Places {
    fn push(&mut self, place: u64) {
        match self.0.back_mut() {
            Some(run) if run.end == place => run.end += 1,
            _ => self.0.push_back(place..place + 1),
        }
    }

    fn next(&mut self) -> Option<u64> {
        let place = self.0.front_mut()?.next();
        self.0.pop_front_if(|run| run.is_empty());
        place
    }

    /// Drops the leading places that are lower than `first`, and returns whether there were any.
    fn drop_before(&mut self, first: u64) -> bool {
        let has_any = self.0.front().is_some_and(|run| run.start < first);
        while self.0.pop_front_if(|run| run.end <= first).is_some() {}
        if let Some(run) = self.0.front_mut() {
            run.start = run.start.max(first);
        }
        has_any
    }
}
