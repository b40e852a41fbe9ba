//! The exchanges of one put with the nodes that are to store its value.

use bytes::Bytes;
use tracing::debug;

use super::{Cause, Data, Put, Target};
use crate::codec::compact::Query;
use crate::codec::packet::{Answer, Ask, Contact, Decline, MAX_INLINE, TransferId};
use crate::dht::calls::Purpose;
use crate::dht::context::Context;
use crate::dht::store::Waiter;
use crate::error::{AskError, PutError, Unpublished};
use crate::event::{Copies, DhtEvent, StoreOutcome};
use crate::transfer::load::Way;

impl Put {
    /// Continues the search, then offers the value to further nodes. Returns `true` at the end.
    pub(super) fn advance(&mut self, cx: &mut Context) -> bool {
        if let Some(search) = &mut self.search {
            search.step(cx);
            if !search.is_done() {
                return false;
            }
            let lacks = |node: &&Contact| !search.has_offered(&node.id);
            self.targets = search.nearest().filter(lacks).copied().collect();
            if search.answers() == 0 {
                self.tally.add_unreached(search.asked());
            }
            self.search = None;
        }
        match self.data {
            Data::Reading => return false,
            Data::Unreadable => self.targets.clear(),
            Data::Unread | Data::Read(_) => {}
        }
        // A short value fits into one datagram, so it needs no transfer slot.
        let parallel = if self.is_short { cx.config.copies } else { cx.config.parallel };
        while self.in_flight.len() < parallel && !self.has_enough() {
            let Some(node) = self.next_target(cx) else { break };
            self.tally.start(&mut cx.out, node);
            let is_asked = self.cause.is_sweep()
                && !cx.peers.is_extended(&node.address)
                && !self.spares(cx, &node);
            self.offer(
                cx,
                Target { node, was_sent: false, is_second: false, has_renewed: false, is_asked },
            );
        }
        if self.in_flight.is_empty() {
            if self.has_enough() || self.targets.is_empty() {
                return true;
            }
            cx.load.wait(self.request);
        }
        false
    }

    /// The next node that lacks the value and is not busy with us.
    fn next_target(&mut self, cx: &mut Context) -> Option<Contact> {
        while let Some(first) = self.targets.front()
            && self.holders.get(&first.id) == Some(&true)
        {
            self.tally.add(&mut cx.out, *first, StoreOutcome::Had);
            self.targets.pop_front();
            if self.has_enough() {
                return None;
            }
        }
        let free = |node: &Contact| {
            let extended = cx.peers.is_extended(&node.address);
            let is_inline = self.pushed(cx, node).is_some() || extended && self.inline().is_some();
            is_inline || cx.load.has_room(node.address, Way::Sent, extended)
        };
        // A sweep has time to wait for the closest nodes.
        let choice = if self.cause.is_sweep() { self.missing() } else { usize::MAX };
        let at = self.targets.iter().take(choice).position(free)?;
        self.targets.remove(at)
    }

    /// Asks a node to store the value.
    fn offer(&mut self, cx: &mut Context, target: Target) {
        let node = target.node;
        cx.load.take(node.address, Way::Sent);
        self.in_flight.insert(node.id, target);
        if target.is_asked {
            return self.verify(cx, &node);
        }
        let is_extended = cx.peers.is_extended(&node.address);
        let timeouts = if is_extended { cx.config.timeouts } else { cx.config.store_timeouts };
        let to = (node.address, Some(node.id));
        let ask = match self.pushed(cx, &node).cloned() {
            Some(value) => Ask::Compact(Query::Push {
                stamp: cx.store.stamps().to_wire(self.stamp),
                id: self.id,
                value,
            }),
            None => self.question(false),
        };
        cx.call(to, &ask, timeouts, Purpose::Store(self.request));
    }

    /// The value, if it goes along with a request to store it.
    fn inline(&self) -> Option<&Bytes> {
        match &self.data {
            Data::Read(data) if self.is_short && self.size <= MAX_INLINE => Some(data),
            _ => None,
        }
    }

    /// The value, if a compact call brings it to this node.
    fn pushed(&self, cx: &Context, node: &Contact) -> Option<&Bytes> {
        match &self.data {
            Data::Read(data)
                if self.is_short && self.cause.is_sweep() && cx.knows_compact(node) =>
            {
                Some(data)
            }
            _ => None,
        }
    }

    pub(super) fn read(&mut self, cx: &mut Context) {
        self.data = Data::Reading;
        if let Some(data) = cx.store.read(cx.now, self.id, Waiter::Put(self.request), &mut cx.out) {
            self.on_read(cx, data.ok());
        }
    }

    pub(super) fn on_read(&mut self, cx: &mut Context, data: Option<Bytes>) {
        // The value may have been withdrawn meanwhile.
        self.data = data
            .filter(|_| cx.store.values().get(&self.id).is_some())
            .map_or(Data::Unreadable, Data::Read);
        for (target, transfer, is_extended) in std::mem::take(&mut self.granted) {
            self.transfer(cx, target, transfer, is_extended);
        }
    }

    /// Sends the value to a node that has agreed to store it.
    fn transfer(
        &mut self,
        cx: &mut Context,
        target: Target,
        transfer: TransferId,
        is_extended: bool,
    ) {
        match &self.data {
            Data::Read(data) => {
                let (name, job) = ((target.node.address, transfer), (self.request, target.node.id));
                cx.transfers.send(cx.now, &cx.config, name, is_extended, data.clone(), job);
            }
            Data::Unreadable => self.settle(cx, target, StoreOutcome::Silent),
            Data::Reading => self.granted.push((target, transfer, is_extended)),
            Data::Unread => {
                self.granted.push((target, transfer, is_extended));
                self.read(cx);
            }
        }
    }

    /// A legacy peer has answered whether it has the value.
    pub(super) fn on_asked(&mut self, cx: &mut Context, target: Target, answer: &Answer) {
        self.learn(cx, &target.node, answer);
        if self.holders.get(&target.node.id) == Some(&true) {
            return self.settle(cx, target, StoreOutcome::Had);
        }
        self.release(cx, target);
        self.offer(cx, Target { is_asked: false, ..target });
    }

    /// Ends the exchange with a node.
    pub(super) fn settle(&mut self, cx: &mut Context, target: Target, outcome: StoreOutcome) {
        self.release(cx, target);
        self.tally.end(&mut cx.out, target.node, outcome);
    }

    /// Frees the place that the exchange with a node takes.
    fn release(&mut self, cx: &mut Context, target: Target) {
        self.in_flight.remove(&target.node.id);
        cx.load.give_back(target.node.address, Way::Sent);
    }

    pub(super) fn on_store_answer(&mut self, cx: &mut Context, target: Target, answer: &Answer) {
        let node = target.node;
        self.note_reason(answer.declined);
        match &answer.transfer {
            // It has it, and may have noted that it was published again: legacy peers do not.
            None if self.holders.contains_key(&node.id) => {
                self.settle(cx, target, StoreOutcome::Had)
            }
            _ if answer.kept && self.data == Data::Unread => {
                self.settle(cx, target, StoreOutcome::Had)
            }
            _ if answer.kept => self.settle(cx, target, StoreOutcome::Stored),
            None if answer.report.is_some() => self.settle(cx, target, StoreOutcome::Refused),
            None if answer.token.is_some() && self.inline().is_some() && !target.has_renewed => {
                self.release(cx, target);
                self.offer(cx, Target { has_renewed: true, ..target });
            }
            Some(transfer) if !cx.transfers.is_used(node.address, transfer) => {
                self.transfer(cx, target, transfer.clone(), answer.extended);
            }
            // It was slow to file what it was sent first, and refuses what it has by now.
            None if target.is_second => self.verify(cx, &node),
            // It was not asked before, and also refuses a value that it has.
            None if self.spares(cx, &node) => self.verify(cx, &node),
            _ => self.settle(cx, target, StoreOutcome::Refused),
        }
    }

    /// Checks whether a legacy peer stored the value, because it sends no confirmation (rule 6 in
    /// `docs/protocol/bytestag.md`).
    pub(super) fn verify(&mut self, cx: &mut Context, node: &Contact) {
        if self.spares(cx, node) {
            // It answers a request for no bytes with the end marker if it has the value.
            let nothing = (self.id, self.size as u64);
            let transfer = cx.request_value(self.request, (node.address, false), nothing);
            self.probes.insert(transfer, node.id);
            return;
        }
        let (key, index) = (self.id.key, Some(self.id.index));
        let ask = Ask::FindValue { key, index, wants_nodes: false };
        cx.ask(node, &ask, Purpose::Verify(self.request));
    }

    /// Whether a `findval` for the value could hang the node.
    fn spares(&self, cx: &Context, node: &Contact) -> bool {
        self.id.may_name_file(self.size) && !cx.peers.is_extended(&node.address)
    }

    pub(super) fn on_verified(&mut self, cx: &mut Context, target: Target, has_it: bool) {
        let outcome = match (target.was_sent, has_it) {
            (true, true) => StoreOutcome::Stored,
            (false, true) => StoreOutcome::Had,
            (false, false) => StoreOutcome::Refused,
            (true, false) if target.is_second => StoreOutcome::Silent,
            (true, false) => {
                self.release(cx, target);
                return self.offer(cx, Target { is_second: true, ..target });
            }
        };
        self.settle(cx, target, outcome);
    }

    pub(super) fn end(self, cx: &mut Context) {
        let (request, id, copies) = (self.request, self.id, self.tally.copies());
        let Copies { stored, had, refused, silent } = copies;
        match self.cause {
            Cause::Cache => return,
            Cause::Replicator => {
                return cx.store.on_checked(cx.now, id, self.stamp, self.tally.holders());
            }
            Cause::Direct(address) => {
                let reason = self.declined.unwrap_or(Unpublished::Refused);
                let error =
                    if refused > 0 { AskError::Refused(reason) } else { AskError::Lost(address) };
                let result = if stored + had > 0 { Ok(stored > 0) } else { Err(error) };
                return cx.out.emit(DhtEvent::Offered { request, result });
            }
            Cause::Publisher if self.data == Data::Unreadable && stored + had == 0 => {
                return cx.store.reschedule(cx.now, id, Err(Unpublished::Unreadable));
            }
            Cause::Publisher | Cause::User | Cause::Republish { .. } => {}
        }
        let (attempt, result) = if stored + had > 0 {
            (Ok((self.stamp, self.tally.holders())), Ok(copies))
        } else {
            let reason = match refused {
                _ if cx.table.is_empty() => Unpublished::Alone,
                0 => Unpublished::Silent,
                _ => self.declined.unwrap_or(Unpublished::Refused),
            };
            debug!(id = %self.id, %reason, "no node has accepted a value");
            (Err(reason), Err(PutError::Nowhere { refused, silent }))
        };
        if self.cause.renews() {
            if stored + had + refused > 0 {
                cx.store.set_refused(id, refused > stored + had);
            }
            cx.store.reschedule(cx.now, id, attempt);
        }
        cx.out.emit(match self.cause {
            Cause::Republish { .. } => {
                DhtEvent::Republished { request, result: result.map(|_| self.tally.placement()) }
            }
            Cause::User => DhtEvent::Published { request: Some(request), id, result },
            _ => DhtEvent::Published { request: None, id, result },
        });
    }

    /// Whether a node stores the value, which comes along if it is short.
    pub(super) fn question(&self, wants_nodes: bool) -> Ask {
        Ask::Store {
            id: self.id,
            size: self.size as i64,
            stamp: i64::try_from(self.stamp.as_secs()).unwrap_or(i64::MAX),
            value: self.inline().cloned(),
            wants_nodes,
        }
    }

    /// Takes in what a node says of the value during the search.
    pub(super) fn learn(&mut self, cx: &mut Context, node: &Contact, answer: &Answer) {
        self.note_reason(answer.declined);
        let offered = self.search.as_mut().filter(|search| search.has_offered(&node.id));
        if let Some(search) = offered {
            if !answer.kept && answer.token.is_some() {
                return search.renew_offer(&node.id);
            }
            let outcome = if answer.kept { StoreOutcome::Stored } else { StoreOutcome::Refused };
            return self.tally.add(&mut cx.out, *node, outcome);
        }
        let entries = answer.entries.as_deref().unwrap_or_default();
        if let Some(entry) = entries.iter().find(|entry| entry.id == self.id) {
            // Without a time stamp it is the node's own.
            let is_older = entry.stamp.is_some_and(|stamp| stamp < self.stamp.as_secs() as f64);
            self.holders.insert(node.id, !(self.cause.renews() && is_older));
        }
    }

    /// Keeps the first reason for a refusal. A node that is only busy is worth an early retry.
    pub(super) fn note_reason(&mut self, declined: Option<Decline>) {
        let reason = declined.map(Unpublished::from);
        self.declined = reason.filter(|it| *it == Unpublished::Busy).or(self.declined).or(reason);
    }

    fn has_enough(&self) -> bool {
        self.missing() == 0
    }

    fn missing(&self) -> usize {
        let Copies { stored, had, .. } = self.tally.copies();
        self.wanted.saturating_sub(stored + had + self.in_flight.len())
    }
}
