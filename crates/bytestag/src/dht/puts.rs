//! Publishes a value: finds the closest nodes that lack it, then transfers it to each.

mod tally;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_kad::Key;
use tracing::debug;

use self::tally::Tally;
use crate::codec::packet::{Answer, Ask, Contact, MAX_INLINE, TransferId};
use crate::codec::value::{ValueId, sha1_of};
use crate::contents::Record;
use crate::dht::calls::{Purpose, Searcher};
use crate::dht::context::Context;
use crate::dht::search::{Response, Search, Wants};
use crate::dht::store::Waiter;
use crate::error::{AskError, PutError, Unpublished};
use crate::event::{Copies, DhtEvent, StoreOutcome};
use crate::transfer::downloads::Ended;
use crate::transfer::load::Way;
use crate::transfer::uploads::{Job, Outcome};

/// The values being published: for the user, by schedule, or to cache them.
#[derive(Debug, Default)]
pub(crate) struct Puts {
    running: BTreeMap<RequestId, Box<Put>>,
    /// Puts of the user that wait for the disk.
    reading: BTreeSet<RequestId>,
    /// Whether new puts emit an event for each node.
    reports: bool,
}

/// A value being published.
#[derive(Debug)]
struct Put {
    request: RequestId,
    id: ValueId,
    data: Bytes,
    stamp: Time,
    cause: Cause,
    /// Whether the value goes along with the request to store it.
    is_short: bool,
    search: Option<Search>,
    /// The nodes that already have the value, and whether their timestamp is current. The others
    /// receive the new one.
    holders: BTreeMap<Key, bool>,
    /// The nodes to store it on next, nearest first; empty until the search is done.
    targets: VecDeque<Contact>,
    in_flight: BTreeMap<Key, Target>,
    /// The nodes that were asked for the end of the value, by transfer: see [`Put::verify`].
    probes: BTreeMap<TransferId, Key>,
    tally: Tally,
    /// A reason that a node gave for its refusal.
    declined: Option<Unpublished>,
    wanted: usize,
}

/// Why a value is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// The user wants it.
    User,
    /// The user wants it on one node, at this address.
    Direct(SocketAddr),
    /// The user wants it for a value that is here: this node's own, or another's.
    Republish { is_own: bool },
    /// It is this node's own, and it is time.
    Publisher,
    /// It is another's, and it is time.
    Replicator,
    /// It was fetched, and a node near to it lacks it.
    Cache,
}

#[derive(Clone, Copy, Debug)]
struct Target {
    node: Contact,
    /// The value was transferred to it.
    was_sent: bool,
    /// It lost the value on the way once.
    is_second: bool,
    /// It has sent a new token instead of storing the value.
    has_renewed: bool,
}

impl Puts {
    /// Keeps a value of the user, and begins to publish it.
    pub(crate) fn start(
        &mut self,
        cx: &mut Context,
        key: Option<Key>,
        value: Bytes,
    ) -> Result<(RequestId, ValueId), PutError> {
        let index = sha1_of(&value);
        let id = ValueId { key: key.unwrap_or(index), index };
        let size = value.len() as u64;
        let record = Record { size, stamp: cx.now, lives: cx.config.expire, original: true };
        let kept = cx.store.keep_own(id, record, &value);
        kept.map_err(|error| PutError::Contents(error.to_string()))?;
        let request = cx.next_request();
        self.publish(cx, request, id, value, Cause::User);
        Ok((request, id))
    }

    /// Begins to publish a value that is here, for the user.
    pub(crate) fn start_held(&mut self, cx: &mut Context, request: RequestId, id: ValueId) {
        self.reading.insert(request);
        if let Some(data) = cx.store.read(cx.now, id, Waiter::Put(request), &mut cx.out) {
            self.on_read(cx, request, id, data.ok());
        }
    }

    /// Such a value was read, or cannot be. It may have been removed meanwhile.
    pub(crate) fn on_read(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        id: ValueId,
        data: Option<Bytes>,
    ) {
        self.reading.remove(&request);
        if let Some(data) = data.filter(|_| cx.store.values().get(&id).is_some()) {
            let cause = Cause::Republish { is_own: cx.store.values().is_original(&id) };
            self.publish(cx, request, id, data, cause);
        } else {
            cx.out.emit(DhtEvent::Republished { request, result: Err(PutError::Absent(id)) });
        }
    }

    /// Stores a value of the user on one node, which has just answered whether it has the value.
    pub(crate) fn store_at(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        value: (ValueId, Time),
        data: Bytes,
        (node, answer): (Contact, &Answer),
    ) {
        let mut put = self.new_put(cx, request, value, data, Cause::Direct(node.address));
        put.learn(cx, &node, answer);
        self.run(cx, Put { targets: VecDeque::from([node]), wanted: 1, ..put });
    }

    pub(crate) const fn report_stores(&mut self, reports: bool) {
        self.reports = reports;
    }

    /// Republishes and replicates the values that are due, if the node has a contact.
    pub(crate) fn start_due(&mut self, cx: &mut Context) {
        if cx.table.is_empty() {
            return;
        }
        while let Some(id) = cx.store.begin_republication(cx.now) {
            if let Some(data) = cx.store.read(cx.now, id, Waiter::Republication, &mut cx.out) {
                self.republish(cx, id, data.ok());
            }
        }
        while let Some(id) = cx.store.begin_replication(cx.now) {
            if let Some(data) = cx.store.read(cx.now, id, Waiter::Replication, &mut cx.out) {
                self.replicate(cx, id, data.ok());
            }
        }
    }

    /// An own value that is due was read, or cannot be. It may have been withdrawn meanwhile.
    pub(crate) fn republish(&mut self, cx: &mut Context, id: ValueId, data: Option<Bytes>) {
        if let Some(data) = data.filter(|_| cx.store.values().is_original(&id)) {
            let request = cx.next_request();
            self.publish(cx, request, id, data, Cause::Publisher);
        } else {
            cx.store.end_republication();
            cx.store.reschedule(cx.now, id, Err(Unpublished::Unreadable), &mut cx.rng);
        }
    }

    /// The same for a value of another node, which may have expired meanwhile.
    pub(crate) fn replicate(&mut self, cx: &mut Context, id: ValueId, data: Option<Bytes>) {
        if let Some(data) = data.filter(|_| cx.store.values().record(&id).is_some()) {
            let request = cx.next_request();
            self.publish(cx, request, id, data, Cause::Replicator);
        } else {
            cx.store.end_replication(cx.now, id, &mut cx.rng);
        }
    }

    /// When [`start_due`](Self::start_due) has something to do.
    pub(crate) fn next_due(cx: &Context) -> Option<Time> {
        cx.store.next_due().filter(|_| !cx.table.is_empty())
    }

    /// Stores one more copy of a value that was fetched, which lives no longer than the others.
    pub(crate) fn cache(
        &mut self,
        cx: &mut Context,
        (id, stamp): (ValueId, Time),
        data: Bytes,
        node: Contact,
    ) {
        let request = cx.next_request();
        let put = self.new_put(cx, request, (id, stamp), data, Cause::Cache);
        self.run(cx, Put { targets: VecDeque::from([node]), wanted: 1, ..put });
    }

    /// Does what can be done now for the put with this id, if there is one, and ends it if nothing
    /// is left.
    pub(crate) fn advance(&mut self, cx: &mut Context, request: RequestId) {
        let is_over = self.running.get_mut(&request).is_some_and(|put| put.advance(cx));
        if is_over && let Some(put) = self.running.remove(&request) {
            put.end(cx);
        }
    }

    /// A node has answered the search, or has not answered.
    pub(crate) fn on_response(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        node: &Contact,
        response: Response<'_>,
    ) {
        let Some(put) = self.running.get_mut(&request) else { return };
        if let Response::Answer(answer) = response {
            put.learn(cx, node, answer);
        }
        if let Some(search) = &mut put.search {
            search.on_response(cx, node, response);
        }
        self.advance(cx, request);
    }

    /// A node has answered whether it stores the value, or has not answered.
    pub(crate) fn on_offered(&mut self, cx: &mut Context, job: Job, answer: Option<&Answer>) {
        let Some((put, target)) = self.find(job) else { return };
        match answer {
            Some(answer) => put.on_store_answer(cx, target, answer),
            None => put.settle(cx, target, StoreOutcome::Silent),
        }
        self.advance(cx, job.0);
    }

    /// The transfer of the value to a node has ended.
    pub(crate) fn on_sent(&mut self, cx: &mut Context, job: Job, outcome: Outcome) {
        let Some((put, target)) = self.find(job) else { return };
        match outcome {
            Outcome::Sent => {
                put.in_flight.insert(job.1, Target { was_sent: true, ..target });
                return put.verify(cx, &target.node);
            }
            Outcome::Kept => put.settle(cx, target, StoreOutcome::Stored),
            Outcome::Refused => put.settle(cx, target, StoreOutcome::Refused),
            Outcome::Lost => put.settle(cx, target, StoreOutcome::Silent),
        }
        self.advance(cx, job.0);
    }

    /// A legacy peer has listed its values after it was sent this one, or has not answered.
    pub(crate) fn on_verified(&mut self, cx: &mut Context, job: Job, answer: Option<&Answer>) {
        let Some((put, target)) = self.find(job) else { return };
        match answer {
            Some(answer) => {
                let has_it = answer.entries.iter().flatten().any(|entry| entry.id == put.id);
                put.on_verified(cx, target, has_it);
            }
            None => put.settle(cx, target, StoreOutcome::Silent),
        }
        self.advance(cx, job.0);
    }

    pub(crate) fn is_running(&self, request: RequestId) -> bool {
        self.running.contains_key(&request)
    }

    /// A legacy peer has sent the end of the value, or nothing.
    pub(crate) fn on_probed(&mut self, cx: &mut Context, request: RequestId, ended: &Ended) {
        let probed =
            self.running.get_mut(&request).and_then(|it| it.probes.remove(&ended.transfer));
        let Some((put, target)) = probed.and_then(|node| self.find((request, node))) else {
            return;
        };
        put.on_verified(cx, target, ended.is_whole && ended.refusal.is_none());
        self.advance(cx, request);
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len() + self.reading.len()
    }

    /// Sets out to store a value on the nodes nearest to its key.
    fn publish(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        id: ValueId,
        data: Bytes,
        cause: Cause,
    ) {
        let record = cx.store.values().record(&id).filter(|_| !cause.renews());
        let stamp = record.map_or(cx.now, |record| record.stamp);
        let mut put = self.new_put(cx, request, (id, stamp), data, cause);
        let owner = (Searcher::Put, put.request);
        let wants = if id.may_name_file(put.data.len()) {
            Wants::FilePlacement(id.index)
        } else {
            Wants::Placement(id.index)
        };
        put.search = Some(if put.is_short {
            Search::offering(cx, owner, (id.key, wants), put.question(true))
        } else {
            Search::new(cx, owner, id.key, wants)
        });
        self.run(cx, put);
    }

    fn new_put(
        &self,
        cx: &Context,
        request: RequestId,
        (id, stamp): (ValueId, Time),
        data: Bytes,
        cause: Cause,
    ) -> Put {
        let is_users = matches!(cause, Cause::User | Cause::Direct(_) | Cause::Republish { .. });
        Put {
            request,
            id,
            is_short: data.len() <= MAX_INLINE && cx.config.extended,
            data,
            stamp,
            cause,
            search: None,
            holders: BTreeMap::new(),
            targets: VecDeque::new(),
            in_flight: BTreeMap::new(),
            probes: BTreeMap::new(),
            tally: Tally::new(is_users.then_some(request), id, self.reports),
            declined: None,
            wanted: cx.config.copies,
        }
    }

    fn run(&mut self, cx: &mut Context, put: Put) {
        let request = put.request;
        self.running.insert(request, Box::new(put));
        self.advance(cx, request);
    }

    /// The put and the target that a request or a transfer belongs to.
    fn find(&mut self, (request, node): Job) -> Option<(&mut Put, Target)> {
        let put = self.running.get_mut(&request)?;
        let target = *put.in_flight.get(&node)?;
        Some((put, target))
    }
}

impl Cause {
    /// Whether holders with an older timestamp are to take that of this put.
    const fn renews(self) -> bool {
        !matches!(self, Self::Replicator | Self::Cache | Self::Republish { is_own: false })
    }
}

impl Put {
    /// Continues the search, then offers the value to further nodes. Returns `true` at the end.
    fn advance(&mut self, cx: &mut Context) -> bool {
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
        // A short value fits into one datagram, so it needs no transfer slot.
        let parallel = if self.is_short { cx.config.copies } else { cx.config.parallel };
        while self.in_flight.len() < parallel && !self.has_enough() {
            let Some(node) = self.next_target(cx) else { break };
            self.tally.start(&mut cx.out, node);
            self.offer(cx, Target { node, was_sent: false, is_second: false, has_renewed: false });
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
            self.is_short && extended || cx.load.has_room(node.address, Way::Sent, extended)
        };
        let at = self.targets.iter().position(free)?;
        self.targets.remove(at)
    }

    /// Asks a node to store the value.
    fn offer(&mut self, cx: &mut Context, target: Target) {
        let node = target.node;
        cx.load.take(node.address, Way::Sent);
        self.in_flight.insert(node.id, target);
        let is_extended = cx.peers.is_extended(&node.address);
        let timeouts = if is_extended { cx.config.timeouts } else { cx.config.store_timeouts };
        let to = (node.address, Some(node.id));
        cx.call(to, &self.question(false), timeouts, Purpose::Store(self.request));
    }

    /// Ends the exchange with a node.
    fn settle(&mut self, cx: &mut Context, target: Target, outcome: StoreOutcome) {
        self.release(cx, target);
        self.tally.end(&mut cx.out, target.node, outcome);
    }

    /// Frees the place that the exchange with a node takes.
    fn release(&mut self, cx: &mut Context, target: Target) {
        self.in_flight.remove(&target.node.id);
        cx.load.give_back(target.node.address, Way::Sent);
    }

    fn on_store_answer(&mut self, cx: &mut Context, target: Target, answer: &Answer) {
        let node = target.node;
        self.note_reason(answer);
        match &answer.transfer {
            // It has it, and may have noted that it was published again: legacy peers do not.
            None if self.holders.contains_key(&node.id) => {
                self.settle(cx, target, StoreOutcome::Had)
            }
            _ if answer.kept => self.settle(cx, target, StoreOutcome::Stored),
            None if answer.token.is_some() && self.is_short && !target.has_renewed => {
                self.release(cx, target);
                self.offer(cx, Target { has_renewed: true, ..target });
            }
            Some(transfer) if !cx.transfers.is_used(node.address, transfer) => {
                let (name, job) = ((node.address, transfer.clone()), (self.request, node.id));
                cx.transfers.send(
                    cx.now,
                    &cx.config,
                    name,
                    answer.extended,
                    self.data.clone(),
                    job,
                );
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
    fn verify(&mut self, cx: &mut Context, node: &Contact) {
        if self.spares(cx, node) {
            // It answers a request for no bytes with the end marker if it has the value.
            let nothing = (self.id, self.data.len() as u64);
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
        self.id.may_name_file(self.data.len()) && !cx.peers.is_extended(&node.address)
    }

    fn on_verified(&mut self, cx: &mut Context, target: Target, has_it: bool) {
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

    fn end(self, cx: &mut Context) {
        let (request, id, copies) = (self.request, self.id, self.tally.copies());
        let Copies { stored, had, refused, silent } = copies;
        match self.cause {
            Cause::Cache => return,
            Cause::Replicator => return cx.store.end_replication(cx.now, id, &mut cx.rng),
            Cause::Direct(address) => {
                let reason = self.declined.unwrap_or(Unpublished::Refused);
                let error =
                    if refused > 0 { AskError::Refused(reason) } else { AskError::Lost(address) };
                let result = if stored + had > 0 { Ok(stored > 0) } else { Err(error) };
                return cx.out.emit(DhtEvent::Offered { request, result });
            }
            Cause::Publisher => cx.store.end_republication(),
            Cause::User | Cause::Republish { .. } => {}
        }
        let (attempt, result) = if stored + had > 0 {
            (Ok(self.stamp), Ok(copies))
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
            cx.store.reschedule(cx.now, id, attempt, &mut cx.rng);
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
    fn question(&self, wants_nodes: bool) -> Ask {
        Ask::Store {
            id: self.id,
            size: self.data.len() as i64,
            stamp: i64::try_from(self.stamp.as_secs()).unwrap_or(i64::MAX),
            value: self.is_short.then(|| self.data.clone()),
            wants_nodes,
        }
    }

    /// Takes in what a node says of the value during the search.
    fn learn(&mut self, cx: &mut Context, node: &Contact, answer: &Answer) {
        self.note_reason(answer);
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
    fn note_reason(&mut self, answer: &Answer) {
        let reason = answer.declined.map(Unpublished::from);
        self.declined = reason.filter(|it| *it == Unpublished::Busy).or(self.declined).or(reason);
    }

    fn has_enough(&self) -> bool {
        let Copies { stored, had, .. } = self.tally.copies();
        stored + had + self.in_flight.len() >= self.wanted
    }
}
