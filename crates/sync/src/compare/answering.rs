//! The side of a comparison that answers, and that finds the records to withhold.

use std::time::Duration;

use rs2p_base::NodeId;

use super::exchange::Exchange;
use super::{Comparisons, Occasion};
use crate::context::{Cx, Timer, has_bulk_room};
use crate::key::position;
use crate::merkle::Part;
use crate::messages::Question;
use crate::record::Record;
use crate::store::Store;

impl Comparisons {
    pub(super) fn on_questions(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        number: u64,
        questions: Vec<Question>,
    ) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        if questions.iter().any(|question| question.part == Part::ALL) {
            exchange.written_when_asked = store.counts.written;
        }
        if exchange.answers.push(number, questions) {
            self.answer_more(cx, store);
        } else {
            store.counts.malformed += 1;
        }
    }

    /// Sends peers more of what they asked for, as far as there is room on their links.
    pub(crate) fn answer_more(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let changed = store.take_changed();
        let (mut replaced, mut asking) = (Vec::new(), Vec::new());
        for exchange in self.exchanges.values_mut() {
            exchange.answers.on_changes(store, &changed);
        }
        for (peer, exchange) in self.exchanges.iter() {
            if let Some(link) = cx.mesh().link_to(*peer).filter(|link| *link != exchange.link) {
                replaced.push((*peer, link));
            }
            if !exchange.answers.is_empty() && self.checker.is_none_or(|checker| checker == *peer) {
                asking.push(*peer);
            }
        }
        for peer in asking {
            while let Some(Exchange { link, answers, horizon, .. }) = self.exchanges.get_mut(&peer)
                && !answers.is_empty()
                && has_bulk_room(cx, *link)
            {
                if let Some(number) = answers.send_next(cx, store, *link, horizon) {
                    self.send_state(cx, store, peer, Occasion::Answer(number));
                }
            }
        }
        // What was under way on the other link may be lost.
        for (peer, link) in replaced {
            let Some(exchange) = self.exchanges.get_mut(&peer) else { continue };
            let old = std::mem::replace(exchange, Exchange::new(link));
            exchange.is_interrupted = old.is_interrupted || old.fetch.is_some();
            exchange.answers.has_withheld = old.answers.has_withheld;
            exchange.details = old.details;
            exchange.horizon = old.horizon;
            exchange.claimed_time = old.claimed_time;
            self.send_state(cx, store, peer, Occasion::Request);
        }
    }

    /// Whether the node is finding out which records to withhold. Until then, it sends none to other peers.
    pub(crate) fn is_checking(&self) -> bool {
        self.checker.is_some()
    }

    /// The peer has taken too long.
    pub(crate) fn end_check(&mut self) {
        self.checker = None;
    }

    /// A new peer may have forgotten deletions that this node has missed.
    pub(super) fn plan_check(&mut self, cx: &mut Cx<'_>, store: &Store, peer: NodeId) {
        let is_later = |exchange: &Exchange| exchange.horizon.time() > store.horizon.time();
        if self.exchanges.get(&peer).is_some_and(is_later)
            && store.table.len() > 0
            && cx.now() >= self.next_check
        {
            self.checker = Some(peer);
            self.next_check = cx.now() + BETWEEN_CHECKS;
            cx.set_timer(Timer::Check, LONGEST_CHECK);
        }
    }

    /// A peer has this record. If it rejects that of this node as too old, that one is as good as missing there.
    pub(crate) fn on_version_of(
        &mut self,
        store: &mut Store,
        peer: NodeId,
        key: &[u8],
        theirs: &Record,
    ) {
        if let Some(exchange) = self.exchanges.get_mut(&peer)
            && let Some(fetch) =
                exchange.fetch.as_ref().filter(|running| running.horizon.time() > 0)
            && let Some(own) = store.table.get(key).filter(|record| record.live().is_some())
            && fetch.horizon.bars(&own, theirs)
        {
            exchange.answers.has_withheld = true;
            store.withheld.suspect(&exchange.horizon, &[position(key)], false);
        }
    }

    /// When both nodes have fetched, the suspects that the peer's records have not replaced are those that it lacks.
    pub(super) fn confirm_suspects(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        if !exchange.was_fetched {
            return;
        }
        self.checker.take_if(|checker| *checker == peer);
        if !exchange.has_fetched || exchange.fetch.is_some() {
            return;
        }
        exchange.was_fetched = false;
        let is_relevant =
            exchange.answers.has_withheld || store.withheld.is_settled_by(&exchange.horizon);
        if is_relevant && store.confirm_withheld(cx, Some(&exchange.horizon)) {
            self.plan_spreading(cx);
        }
    }
}

/// Other peers wait for no longer than this, and no more often, whatever a peer claims.
const LONGEST_CHECK: Duration = Duration::from_secs(30);
const BETWEEN_CHECKS: Duration = Duration::from_secs(600);
