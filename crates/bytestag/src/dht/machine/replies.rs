//! Passes responses and timeouts to the part that sent the request.

use std::net::SocketAddr;

use rs2p_kad::Key;

use crate::codec::compact::Report;
use crate::codec::packet::{Answer, Contact, Reply};
use crate::codec::tokens::Token;
use crate::codec::version;
use crate::dht::calls::{Call, Late, Purpose, Searcher};
use crate::dht::contacts;
use crate::dht::machine::Dht;
use crate::dht::search::Response;

impl Dht {
    /// Handles a reply in Bytestag's format: the receipt for a piece of a transfer, or the answer
    /// to a call or to a ping.
    pub(super) fn on_reply(&mut self, from: SocketAddr, reply: &Reply) {
        let cx = &mut self.cx;
        if cx.transfers.on_confirmed(cx.now, &mut cx.rng, &cx.config, (from, &reply.request_id)) {
            return;
        }
        let Some(call) = cx.calls.close(&reply.request_id, from) else {
            // The ping for an unknown sender of a request has no call. Its id proves the address.
            match reply.sender {
                Some(id) if self.contacts.is_greeting(cx.now, from, &reply.request_id) => {
                    self.on_proven_node(Contact::new(id, from));
                }
                _ => cx.out.counts.unexpected += 1,
            }
            return;
        };
        let version = version::announced(&reply.body);
        self.on_answer(call, reply.sender, version, Answer::read(&reply.body));
    }

    /// Handles the reply to a compact call.
    pub(super) fn on_report(
        &mut self,
        node: Contact,
        (request_id, token): (Key, Token),
        report: Report,
    ) {
        let cx = &mut self.cx;
        let Some(call) = cx.calls.close(&request_id, node.address) else {
            cx.out.counts.unexpected += 1;
            return;
        };
        if report == Report::WrongToken {
            return self.repeat_with_token(&call, token);
        }
        self.on_answer(call, Some(node.id), None, Answer::of_report(report, token));
    }

    /// Repeats a compact call with the token that its receiver has issued, or ends it the second
    /// time.
    fn repeat_with_token(&mut self, call: &Call, token: Token) {
        let cx = &mut self.cx;
        let request_id = Key::random(&mut cx.rng);
        match call.with_token(cx.now, request_id, token) {
            Some((repeated, datagram)) => {
                cx.calls.open(request_id, repeated);
                cx.send_request(call.to, datagram);
            }
            None => self.on_ended(call, None),
        }
    }

    /// Learns what any answer shows about its sender, and then ends the call.
    fn on_answer(
        &mut self,
        call: Call,
        sender: Option<Key>,
        version: Option<u64>,
        mut answer: Answer,
    ) {
        let (cx, from) = (&mut self.cx, call.to);
        // Only an answer that needs no work measures the round trip.
        if call.purpose.is_quick() {
            cx.peers.on_answer(cx.now, from, cx.now.since(call.sent));
        }
        // A node without an id can neither be a contact, nor be distinguished from another.
        let Some(id) = sender.or(call.node) else { return self.on_silent(&call) };
        let node = Contact::new(id, from);
        let is_stranger = id != cx.id && cx.table.get(&id).is_none();
        self.on_proven_node(node);
        if call.node.is_some_and(|expected| expected != id) {
            // Another node lives at this address now.
            if let Purpose::Direct(request) = call.purpose {
                self.direct.on_other_node(&mut self.cx, request, node);
            }
            return self.on_silent(&call);
        }
        let cx = &mut self.cx;
        // From here on, the timestamps of the answer are in this node's time.
        answer.shift_stamps(cx.store.stamps().correction(cx.now, answer.time));
        if id == cx.id {
            self.same_id.on_reply(cx, from);
        } else if self.own_address.on_answer(cx, from, &answer) {
            // Peers see this node at a new address.
            self.joiner.on_network_changed(cx, &mut self.refresh);
            cx.store.announcer.restart();
        }
        cx.peers.on_extensions(cx.now, from, version, &answer, call.purpose.is_ping());
        contacts::on_alive(cx, &call);
        match call.purpose {
            Purpose::Probe if is_stranger => self.joiner.rejoin(cx, &mut self.refresh, Some(&node)),
            Purpose::Search(..) => self.same_id.on_nodes(cx, from, &answer),
            _ => {}
        }
        self.on_ended(&call, Some((node, &answer)));
    }

    /// Handles a deadline of a call: see the table in `calls.rs`.
    pub(super) fn on_late(&mut self, late: Late) {
        let cx = &mut self.cx;
        match late {
            // This ping is not repeated, because the request that caused it may have been forged.
            Late::Again(call, _) if call.purpose == Purpose::SameId => {}
            Late::Again(call, datagram) => {
                cx.send_request(call.to, datagram);
                self.on_search(&call, Response::Delayed);
            }
            // The node stays in the table for as long as a response counts.
            Late::Overdue(call) => {
                cx.peers.on_overdue(call.to);
                self.on_search(&call, Response::Overdue);
            }
            // Some of many datagrams get lost. A node that has sent others meanwhile is not gone.
            Late::Silent(call) if cx.peers.is_alive(cx.now, call.to) => {
                cx.peers.forget_compact(&call.to);
                contacts::on_alive(cx, &call);
                self.on_ended(&call, None);
            }
            Late::Silent(call) => self.on_silent(&call),
        }
    }

    /// No node has responded, or another one than expected.
    fn on_silent(&mut self, call: &Call) {
        if let Some(id) = call.node {
            self.upkeep.on_gone(&mut self.cx, &Contact::new(id, call.to));
        }
        if contacts::on_silent(&mut self.cx, call) {
            self.joiner.on_lost(&self.cx, call.to);
        }
        self.on_ended(call, None);
    }

    /// A call has ended, with or without a response.
    fn on_ended(&mut self, call: &Call, response: Option<(Contact, &Answer)>) {
        let cx = &mut self.cx;
        let (node, answer) = response.unzip();
        match (call.purpose, call.node) {
            (Purpose::Ping(request) | Purpose::Direct(request), _) => {
                self.direct.on_ended(cx, &mut self.puts, (request, call), response);
            }
            (Purpose::Join(request), _) => {
                self.joiner.on_pinged(cx, &mut self.refresh, request, call.to, node);
            }
            (Purpose::Search(..), _) => {
                self.on_search(call, answer.map_or(Response::Silent, Response::Answer));
            }
            (Purpose::Compare(request), _) => {
                self.upkeep.on_compared(cx, &mut self.puts, request, answer)
            }
            (Purpose::Announce(request), _) => self.announcements.on_delivered(cx, request, answer),
            (Purpose::Record(request), Some(id)) => {
                self.records.on_report(cx, request, &Contact::new(id, call.to), answer)
            }
            (Purpose::Store(request), Some(id)) => self.puts.on_offered(cx, (request, id), answer),
            (Purpose::Verify(request), Some(id)) => {
                self.puts.on_verified(cx, (request, id), answer);
            }
            // These calls always go to a node whose id is known.
            (Purpose::Record(_) | Purpose::Store(_) | Purpose::Verify(_), None) => {}
            // No operation waits for these.
            (Purpose::Probe | Purpose::KeepAlive | Purpose::SameId | Purpose::Check, _) => {}
        }
    }

    /// Passes the response to the part whose search made the call, if a search made it.
    fn on_search(&mut self, call: &Call, response: Response<'_>) {
        let (Purpose::Search(searcher, request), Some(id)) = (call.purpose, call.node) else {
            return;
        };
        let Self {
            cx, joiner, refresh, lookups, gets, puts, records, upkeep, announcements, ..
        } = self;
        let node = &Contact::new(id, call.to);
        match searcher {
            Searcher::Join => joiner.on_response(cx, refresh, request, node, response),
            Searcher::Refresh => refresh.on_response(cx, request, node, response),
            Searcher::Lookup => lookups.on_response(cx, request, node, response),
            Searcher::Get => gets.on_response(cx, puts, request, node, response),
            Searcher::Put => puts.on_response(cx, request, node, response),
            Searcher::Sweep => upkeep.on_response(cx, puts, request, node, response),
            Searcher::Record => records.on_response(cx, request, node, response),
            Searcher::Announcement => announcements.on_response(cx, request, node, response),
        }
    }
}
