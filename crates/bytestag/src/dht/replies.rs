//! Handles responses to this node's requests, and their timeouts.

use std::net::SocketAddr;

use rs2p_base::{RequestId, Time};

use crate::codec::address::reported;
use crate::codec::packet::{Answer, Contact, Reply};
use crate::dht::calls::{Call, Purpose};
use crate::dht::machine::{Dht, Operation};
use crate::dht::maintenance::since_epoch;
use crate::dht::search::Search;
use crate::dht::versions;

impl Dht {
    pub(crate) fn on_reply(&mut self, now: Time, from: SocketAddr, reply: &Reply) {
        let confirmed = (from, &reply.request_id);
        if self.uploads.on_confirmed(now, &mut self.rng, &self.config, confirmed) {
            return;
        }
        let Some(call) = self.calls.close(&reply.request_id, from) else {
            let node = reply.sender.map(|id| Contact::new(id, from));
            if !node.is_some_and(|node| self.on_newcomer_reply(now, reply, node)) {
                self.counts.unexpected += 1;
            }
            return;
        };
        if call.purpose.is_quick() {
            self.peers.on_answer(now, from, now.since(call.sent));
        }
        // Who does not say who it is cannot be learned, nor be told from another.
        let Some(id) = reply.sender.or(call.node) else { return self.on_silent(now, call) };
        let node = Contact::new(id, from);
        let was_known = self.table.get(&id).is_some();
        if id != self.id {
            self.learn(now, node);
        }
        if call.node.is_some_and(|expected| expected != id) {
            // Another node lives at this address now.
            return self.on_silent(now, call);
        }
        if id == self.id {
            self.on_same_id(now, from);
        }
        let answer = Answer::read(&reply.body);
        if let Some(ip) = answer.seen_from.filter(|_| id != self.id) {
            self.on_seen_from(now, from, ip.to_canonical());
        }
        if let Some(version) = versions::of_answer(&reply.body) {
            self.versions.note(from, version);
        }
        if answer.extended {
            self.extended.note(now, from, answer.token);
        } else if !call.purpose.is_ping() {
            self.extended.remove(&from);
            self.informed.forget(from);
        }
        match call.purpose {
            Purpose::Check => self.table.keep_old(since_epoch(now), &id),
            Purpose::KeepAlive | Purpose::SameId => {}
            Purpose::Probe if was_known || id == self.id => {}
            Purpose::Probe => self.on_probed(now, &node),
            Purpose::Ping(request) => self.on_ping_ended(now, request, from, Some(node)),
            Purpose::Search(request) => self.on_search_answer(now, request, node, answer),
            Purpose::Store(request) => {
                if let Some(put) = self.take_put(request) {
                    self.on_store_answer(now, request, put, node, answer);
                }
            }
            Purpose::Verify(request) => {
                if let Some(put) = self.take_put(request) {
                    self.on_verified(now, request, put, &id, Some(&answer));
                }
            }
        }
    }

    fn on_search_answer(&mut self, now: Time, request: RequestId, node: Contact, answer: Answer) {
        let told = answer.nodes.iter().flatten().find(|told| told.id == self.id);
        if let Some(told) =
            told.and_then(|told| reported(told, &node.address, self.config.ip_versions))
        {
            self.on_own_id(now, told.address);
        }
        let Some(mut operation) = self.take(request) else { return };
        let search = match &mut operation {
            Operation::Get(_) => {
                if let Operation::Get(get) = operation {
                    self.on_get_answer(now, request, get, node, &answer);
                }
                return;
            }
            Operation::Put(put) => {
                put.learn(&node, &answer);
                put.search.as_mut()
            }
            Operation::Join(join) => join.search.as_mut(),
            Operation::Lookup(search) | Operation::Refresh(search) => Some(&mut **search),
            Operation::Ping => None,
        };
        if let Some(again) = search.and_then(|search| search.on_answer(&node, &answer, false)) {
            self.ask_again(now, request, &node, &again);
        }
        self.advance(now, request, operation);
    }

    pub(crate) fn advance(&mut self, now: Time, request: RequestId, operation: Operation) {
        match operation {
            Operation::Ping => self.keep(request, operation),
            Operation::Join(join) => self.advance_join(now, request, join),
            Operation::Lookup(search) => self.advance_lookup(now, request, search),
            Operation::Refresh(search) => self.advance_refresh(now, request, search),
            Operation::Get(get) => self.advance_get(now, request, get),
            Operation::Put(put) => self.advance_put(now, request, put),
        }
    }

    fn search_of(operation: &mut Operation) -> Option<&mut Search> {
        match operation {
            Operation::Get(get) => Some(&mut get.search),
            Operation::Put(put) => put.search.as_mut(),
            Operation::Join(join) => join.search.as_mut(),
            Operation::Lookup(search) | Operation::Refresh(search) => Some(search),
            Operation::Ping => None,
        }
    }

    /// A question is sent once more; whoever waits for it may ask somebody else as well.
    pub(crate) fn on_delay(&mut self, now: Time, call: &Call) {
        let (Purpose::Search(request), Some(node)) = (call.purpose, call.node) else { return };
        let Some(mut operation) = self.take(request) else { return };
        if let Some(search) = Self::search_of(&mut operation) {
            search.on_delay(&node);
        }
        self.advance(now, request, operation);
    }

    /// A lookup goes on without the answer, as long as there are others. The node stays in the table
    /// for as long as an answer counts.
    pub(crate) fn on_overdue(&mut self, now: Time, call: &Call) {
        self.peers.on_overdue(call.to);
        let (Purpose::Search(request), Some(node)) = (call.purpose, call.node) else { return };
        let Some(mut operation) = self.take(request) else { return };
        if let Some(search) = Self::search_of(&mut operation) {
            search.on_overdue(Contact::new(node, call.to));
        }
        self.advance(now, request, operation);
    }

    /// Nobody answers a question, or not the one that was asked.
    pub(crate) fn on_silent(&mut self, now: Time, call: Call) {
        self.counts.silent += 1;
        if let Some(node) = call.node {
            let is_same = self.table.get(&node).is_some_and(|known| known.address == call.to);
            if call.purpose == Purpose::Check {
                self.table.keep_new(since_epoch(now), &node);
            } else if is_same {
                self.table.remove(since_epoch(now), &node);
            }
            if is_same {
                self.on_lost(now, call.to);
            }
        }
        self.on_unanswered(now, &call);
    }

    /// A question has timed out. Where many datagrams are sent some get lost, and a node that has
    /// sent something meanwhile is not gone.
    pub(crate) fn on_timeout(&mut self, now: Time, call: Call) {
        if !self.heard.is_alive(now, call.to) {
            return self.on_silent(now, call);
        }
        if let (Purpose::Check, Some(node)) = (call.purpose, &call.node) {
            self.table.keep_old(since_epoch(now), node);
        }
        self.on_unanswered(now, &call);
    }

    /// Whoever waits for an answer goes on without it.
    fn on_unanswered(&mut self, now: Time, call: &Call) {
        match (call.purpose, call.node) {
            (Purpose::Ping(request), _) => self.on_ping_ended(now, request, call.to, None),
            (Purpose::Search(request), Some(node)) => {
                let Some(mut operation) = self.take(request) else { return };
                if let Some(search) = Self::search_of(&mut operation) {
                    search.on_silence(&Contact::new(node, call.to));
                }
                self.advance(now, request, operation);
            }
            (Purpose::Store(request), Some(node)) => {
                if let Some(put) = self.take_put(request) {
                    self.on_store_silence(now, request, put, &node);
                }
            }
            (Purpose::Verify(request), Some(node)) => {
                if let Some(put) = self.take_put(request) {
                    self.on_verified(now, request, put, &node, None);
                }
            }
            _ => {}
        }
    }
}
