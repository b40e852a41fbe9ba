//! The side of a comparison that asks, and that stages the answers.
//!
//! **Several peers.** A node fetches from one peer at a time, as long as that peer sends something
//! every 200 ms, and for 30 s at most. Each 64 KiB of staged records add a second to both times, up
//! to a silence of 5 s. After such a silence, the node asks an empty question. If that one is
//! completed before the pending one, a message was lost, and the fetch begins again. No silence
//! ends a fetch: only the peer's answer does, or the end of the link.
//!
//! **Lasting differences.** If a fetch brings nothing although the replicas differ, the next one
//! waits for one second, and then for twice as long, up to a minute. After rejected records, it
//! waits one second for each 16 KiB that it has received, unless the node has gained room. While
//! neither replica changes, it waits for an hour. Both nodes report the cause in their status.
//!
//! A first fetch reaches the store in batches, because one transaction would need several times the
//! memory of its records. Only such a fetch can be undone after a crash: the node drops the records
//! of other owners.

use std::time::Duration;

use rs2p_base::NodeId;
use rs2p_wire::Message;

use super::exchange::Exchange;
use super::fetch::{Fetch, QUIET, TIMEOUT, max_staged};
use super::history::{Outcome, PAUSE};
use super::staged::Staged;
use super::{Comparisons, Fetched, Occasion};
use crate::context::{Cx, Timer, clock, has_bulk_room, limits};
use crate::difference::DifferenceCause;
use crate::merkle::Part;
use crate::messages::{self, Question};
use crate::store::Store;

impl Comparisons {
    /// Fetches what a peer has, if its replica differs from this one and no other peer is sending.
    pub(super) fn fetch_if_different(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let (now, root) = (cx.now(), store.table.tree.hash(Part::ALL));
        let has_turn = |exchange: &Exchange| {
            let Some(fetch) = &exchange.fetch else { return false };
            cx.mesh().link(exchange.link).is_some_and(|link| fetch.has_turn(now, link.last_heard()))
        };
        let is_anyone_sending = self.exchanges.values().any(has_turn);
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        if exchange.fetch.is_some() || exchange.theirs.is_none() {
            return;
        }
        if exchange.theirs == Some(root) {
            self.on_same(cx, store, peer);
            return;
        }
        let wait = exchange.history.wait(now, store, exchange.standing(root));
        let wait = if is_anyone_sending { wait.max(QUIET) } else { wait };
        let is_due = exchange.is_due || !store.withheld.is_empty();
        let wait = if is_due { wait } else { wait.max(self.in_flight.wait(now)) };
        if wait > Duration::ZERO {
            cx.set_timer(Timer::Fetch(peer), wait);
            return;
        }
        store.counts.different += 1;
        tracing::debug!(%peer, "the replicas differ");
        let fetch = exchange.fetch.insert(Fetch::new(now, exchange.horizon.clone()));
        let questions = fetch.next_questions(&store.table.tree, &limits(cx));
        exchange.lacks_value = false;
        if exchange.sent_horizon.time() != store.horizon.time() {
            self.send_state(cx, store, peer, Occasion::Notice);
        }
        self.ask(cx, peer, &questions);
    }

    /// Asks the next questions of a fetch.
    fn ask(&mut self, cx: &mut Cx<'_>, peer: NodeId, questions: &[Question]) {
        let Some(Exchange { link, fetch: Some(fetch), .. }) = self.exchanges.get_mut(&peer) else {
            return;
        };
        self.questions += 1;
        fetch.question = self.questions;
        messages::send_questions(cx, *link, self.questions, questions);
        cx.set_timer(Timer::Fetch(peer), TIMEOUT);
    }

    /// A peer has passed on a late broadcast, or a delta to a value that this node lacks. The entries of a map are
    /// scattered, so it takes a comparison to find them. Each further delta would ask for one, and they would fill a
    /// slow line.
    pub(crate) fn fetch_missing(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else {
            // The peer is a legacy one. Others may have the key as well.
            return self.plan_spreading(cx);
        };
        if !std::mem::replace(&mut exchange.lacks_value, true) && exchange.fetch.is_none() {
            self.compare_with(cx, store, peer);
        }
        if cx.timer(Timer::Missing).is_none() {
            self.repaired_when_missing = store.counts.repaired;
            cx.set_timer(Timer::Missing, PAUSE);
        }
    }

    /// Turns to all peers if no record has come since one was [missing](Self::fetch_missing). The first peer can lack
    /// it too, or its link can have failed in one direction.
    pub(crate) fn on_missing_due(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        if store.counts.repaired == self.repaired_when_missing {
            self.compare_with_all(cx, store);
        }
    }

    /// Asks questions that belong to no fetch, if the link has room.
    fn ask_aside(&mut self, cx: &mut Cx<'_>, peer: NodeId, questions: &[Question]) -> bool {
        let link = self.exchanges.get(&peer).map(|exchange| exchange.link);
        let Some(link) = link.filter(|link| has_bulk_room(cx, *link)) else { return false };
        self.questions += 1;
        messages::send_questions(cx, link, self.questions, questions);
        true
    }

    /// A peer has answered the question with this number.
    pub(super) fn on_answered(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        number: u64,
    ) -> Option<Fetched> {
        let exchange = self.exchanges.get_mut(&peer)?;
        let fetch = exchange.fetch.as_mut().filter(|fetch| number >= fetch.question)?;
        // Peers answer in order, so the answer to an earlier question is lost.
        let is_lost = number > fetch.question;
        if is_lost || fetch.is_partial {
            self.give_up(cx, store, peer);
            return None;
        }
        fetch.heard = cx.now();
        let questions = fetch.next_questions(&store.table.tree, &limits(cx));
        if questions.is_empty() {
            return Some(Fetched { messages: fetch.take_staged(), is_last: true });
        }
        self.ask(cx, peer, &questions);
        None
    }

    /// A peer has sent records. Returns those to apply now; [`on_applied`](Self::on_applied) has to follow.
    pub(crate) fn on_records(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        message: &Message,
    ) -> Option<Fetched> {
        let exchange = self.exchanges.get_mut(&peer)?;
        let Some(fetch) = &mut exchange.fetch else {
            if exchange.is_interrupted {
                self.plan_spreading(cx);
                return None;
            }
            // Records that arrive outside a fetch are applied at once.
            return Some(Fetched { messages: Staged::of(message), is_last: false });
        };
        fetch.heard = cx.now();
        fetch.stage(message);
        self.catch_up.on_progress(cx.now(), peer);
        let is_retry = exchange.is_interrupted;
        let staged = |exchange: &Exchange| exchange.fetch.as_ref().map_or(0, Fetch::staged_bytes);
        let limit = max_staged(store);
        if self.exchanges.values().map(staged).sum::<usize>() <= limit {
            return None;
        }
        let fetch = self.exchanges.get_mut(&peer)?.fetch.as_mut()?;
        // The peer has more than this node has room for, or slow fetches would displace each other for ever.
        if fetch.staged_bytes() > limit || is_retry {
            return Some(Fetched { messages: fetch.take_staged(), is_last: false });
        }
        let (largest, _) = self.exchanges.iter().max_by_key(|(_, exchange)| staged(exchange))?;
        self.give_up(cx, store, *largest);
        None
    }

    /// The records of a [`Fetched`] were applied.
    pub(crate) fn on_applied(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        is_last: bool,
        outcome: Outcome,
    ) {
        if outcome.taken > 0 {
            self.catch_up.on_progress(cx.now(), peer);
            let is_new = self
                .exchanges
                .get(&peer)
                .is_some_and(|exchange| !exchange.has_fetched && !exchange.is_same);
            if is_new && store.table.tree.slots.has_overlays() {
                // A map from a new peer can have more than the delta that is under way.
                self.in_flight.on_news();
            }
            self.look_for_news(cx);
        }
        let Some(fetch) =
            self.exchanges.get_mut(&peer).and_then(|exchange| exchange.fetch.as_mut())
        else {
            return;
        };
        fetch.outcome.taken += outcome.taken;
        fetch.outcome.rejection = fetch.outcome.rejection.or(outcome.rejection);
        if is_last {
            self.end_fetch(cx, store, peer);
        }
    }

    /// Everything that the peer had is here, as far as it was accepted.
    fn end_fetch(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let (now, root) = (cx.now(), store.table.tree.hash(Part::ALL));
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        let Some(fetch) = exchange.fetch.take() else { return };
        exchange.is_interrupted = false;
        exchange.has_fetched = true;
        if exchange.theirs == Some(root) {
            self.on_same(cx, store, peer);
        } else {
            // The peer lacks something, or rejects it, or one of the two has written meanwhile.
            let (standing, is_idle) = (exchange.standing(root), exchange.has_peer_fetched());
            if fetch.outcome.rejection.is_none() && standing.withheld.is_none() {
                exchange.is_due = false;
                exchange.pass_horizon_to(store, clock(cx));
            }
            let result = (fetch.outcome, fetch.received);
            exchange.history.on_completed(now, store, standing, result, is_idle);
            exchange.is_same = false;
            let wait = exchange.history.wait(now, store, standing);
            cx.set_timer(Timer::Fetch(peer), wait.max(PAUSE));
            if fetch.outcome.rejection == Some(DifferenceCause::FromTheFuture) {
                self.catch_up.on_rejected_future(cx, peer);
            } else {
                self.catch_up.on_all_received(cx, peer, exchange.is_caught_up);
            }
        }
        self.confirm_suspects(cx, store, peer);
        self.send_state(cx, store, peer, Occasion::Completed);
        self.log_difference(store, peer);
        if self.exchanges.get(&peer).is_some_and(|exchange| exchange.lacks_value) {
            self.compare_with(cx, store, peer);
        }
        // It is the turn of the others.
        let others = self.peers().into_iter().filter(|other| *other != peer);
        for peer in others {
            self.fetch_if_different(cx, store, peer);
        }
    }

    /// Drops what a fetch has brought, because it can be a part of an update. The next fetch begins after a pause.
    fn give_up(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        exchange.fetch = None;
        exchange.is_interrupted = true;
        exchange.history.on_given_up(cx.now(), store);
        self.send_state(cx, store, peer, Occasion::Notice);
        cx.set_timer(Timer::Fetch(peer), PAUSE);
    }

    /// It is time to fetch from a peer, or it has been silent.
    pub(crate) fn on_fetch_due(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let Some(fetch) = self.exchanges.get(&peer).and_then(|exchange| exchange.fetch.as_ref())
        else {
            return self.fetch_if_different(cx, store, peer);
        };
        let mut left = (fetch.heard + TIMEOUT).since(cx.now());
        if left.is_zero() {
            // The answer to an empty question shows whether the peer is slow, or a message is lost.
            self.ask_aside(cx, peer, &[]);
            left = TIMEOUT;
        }
        cx.set_timer(Timer::Fetch(peer), left);
    }
}
