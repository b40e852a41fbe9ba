//! Answers the requests of other nodes.

mod queries;
mod sharers;
mod storing;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_kad::Key;
use serde_json::Value;

use self::sharers::Sharers;
pub(crate) use self::storing::{on_fetched, on_received};
use crate::codec::address::{IpVersions, is_for};
use crate::codec::compact::{Query, Report};
use crate::codec::datagram::MAX_SENT;
use crate::codec::frame::{Frame, Refusal};
use crate::codec::packet::{
    Answer, Ask, Contact, MAX_ANSWER, MAX_ENTRIES, MAX_INLINE, MAX_NODES, Request, TransferId,
};
use crate::codec::tokens::Tokens;
use crate::codec::value::ValueId;
use crate::codec::version::PROTOCOL_VERSION;
use crate::dht::context::Context;
use crate::dht::limits;
use crate::dht::store::Waiter;
use crate::recent::Recent;

#[derive(Debug)]
pub(crate) struct Server {
    tokens: Tokens,
    /// Recent responses to store requests, by address and request id. Without them, a duplicate
    /// request would open a second transfer that never receives data (D4 in
    /// `docs/protocol/bytestag.md`).
    remembered: Recent<(SocketAddr, String), (Time, Bytes), REMEMBERED>,
    sharers: Sharers,
    /// The answers that wait for a short value from the disk. The reads limit their number.
    waiting: BTreeMap<u64, Unsent>,
    last_waiting: u64,
}

/// An answer that is still to be sent.
#[derive(Debug)]
struct Unsent {
    to: SocketAddr,
    request_id: Value,
    answer: Answer,
    budget: Budget,
}

/// What may be sent for a request. The source of a datagram can be forged, so that all of it would go to a
/// third party.
#[derive(Debug)]
pub(crate) struct Budget {
    bytes: usize,
    /// Sent after the answer, if there is room for both.
    ping: Option<Bytes>,
}

/// The node that sent a request.
struct Asker {
    id: Option<Key>,
    address: SocketAddr,
    /// What it can reach.
    ip_versions: IpVersions,
}

impl Budget {
    /// Has the sender pinged after the answer.
    pub(crate) fn add_ping(&mut self, ping: Option<Bytes>) {
        self.ping = ping;
    }

    /// Leaves room for a ping that the sender gets later.
    pub(crate) const fn save_for_later_ping(&mut self) {
        self.bytes /= MAX_ANSWER;
    }

    fn send(&mut self, cx: &mut Context, to: SocketAddr, request_id: &Value, mut answer: Answer) {
        if let Some(datagram) = self.write(&cx.id, request_id, &mut answer) {
            cx.out.send(to, datagram);
            check_listed(cx, answer.nodes.as_deref().unwrap_or_default());
        }
    }

    /// An answer that leaves room for the ping, or takes it if it needs it.
    fn write(&mut self, own: &Key, request_id: &Value, answer: &mut Answer) -> Option<Bytes> {
        let rest = self.ping.as_ref().and_then(|ping| self.bytes.checked_sub(ping.len()));
        let datagram = rest.and_then(|rest| answer.write_within(own, request_id, rest));
        datagram.or_else(|| {
            self.ping = None;
            answer.write_within(own, request_id, self.bytes)
        })
    }
}

impl Server {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            tokens: Tokens::new(seed),
            remembered: Recent::default(),
            sharers: Sharers::default(),
            waiting: BTreeMap::new(),
            last_waiting: 0,
        }
    }

    /// Corrects the version of a request of `length` bytes, and removes its token if that is
    /// invalid. Returns how much its sender may be sent.
    pub(crate) fn verify(
        &self,
        cx: &mut Context,
        from: SocketAddr,
        request: &mut Request,
        length: usize,
    ) -> Budget {
        request.version = cx.peers.on_request(from, request, length);
        request.token = request.token.filter(|token| self.tokens.is_valid(cx.now, from, *token));
        let bytes = if request.token.is_some() { MAX_SENT } else { length * MAX_ANSWER };
        Budget { bytes, ping: None }
    }

    /// Answers a [verified](Self::verify) request.
    pub(crate) fn on_request(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        request: Request,
        mut budget: Budget,
    ) {
        self.answer(cx, from, request, &mut budget);
        if let Some(ping) = budget.ping {
            cx.out.send(from, ping);
        }
    }

    /// Sends an answer that has waited for a value, with or without it.
    pub(crate) fn on_read(&mut self, cx: &mut Context, number: u64, value: Option<Bytes>) {
        let Some(Unsent { to, request_id, answer, mut budget }) = self.waiting.remove(&number)
        else {
            return;
        };
        budget.send(cx, to, &request_id, Answer { value, ..answer });
        if let Some(ping) = budget.ping {
            cx.out.send(to, ping);
        }
    }

    /// Sends an answer together with a short value.
    fn send_with_value(&mut self, cx: &mut Context, id: ValueId, unsent: Unsent) {
        self.last_waiting += 1;
        let (number, to) = (self.last_waiting, unsent.to);
        self.waiting.insert(number, unsent);
        if let Some(value) = cx.store.read(cx.now, id, Waiter::Answer(number, to), &mut cx.out) {
            self.on_read(cx, number, value.ok());
        }
    }

    fn answer(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        request: Request,
        budget: &mut Budget,
    ) {
        let token = request.token;
        let extended = request.version == Some(PROTOCOL_VERSION) && cx.config.extended;
        if extended {
            cx.peers.note_informed(from);
        }
        let ip_versions =
            if request.both_ip_versions { IpVersions::BOTH } else { IpVersions::of(&from) };
        let asker = Asker { id: request.sender, address: from, ip_versions };
        let issued = Some(self.tokens.issue(cx.now, from)).filter(|issued| token != Some(*issued));
        let seen_from = Some(from.ip());
        let plain = Answer {
            extended,
            knows_compact: extended,
            seen_from,
            token: issued,
            ..Answer::default()
        };
        let answer = match request.ask {
            Ask::Ping => Answer { extended: false, ..plain },
            Ask::FindNode { key } => {
                let nodes = Some(nearest(cx, &key, &asker));
                Answer { nodes, ..plain }
            }
            Ask::FindValue { key, index, wants_nodes } => {
                let mut answer = on_find_value(cx, key, index, plain);
                if answer.entries.is_none() || wants_nodes && extended {
                    answer.nodes = Some(nearest(cx, &key, &asker));
                }
                let stamps = cx.store.stamps();
                answer.shift_stamps(-stamps.lead());
                answer.time = answer.entries.is_some().then(|| stamps.to_wire(cx.now));
                let is_usable = |node: &Contact| is_for(&node.address, &from, ip_versions);
                answer.sharers = Some(self.sharers.of(cx.now, &key).filter(is_usable).collect());
                // A node that looks for a place for the value has it already.
                let is_wanted = extended && index.is_some() && !wants_nodes;
                if let Some(id) = short_value(&answer).filter(|_| is_wanted) {
                    let budget = Budget { bytes: budget.bytes, ping: budget.ping.take() };
                    let unsent =
                        Unsent { to: from, request_id: request.request_id, answer, budget };
                    return self.send_with_value(cx, id, unsent);
                }
                answer
            }
            Ask::GetValue { id, transfer, offset } => {
                let is_windowed = extended && transfer.parse::<Key>().is_ok();
                if is_windowed && token.is_none() {
                    return self.send_token(cx, from, &transfer);
                }
                let (name, ping) = ((from, transfer), budget.ping.as_ref());
                let rest = budget.bytes.saturating_sub(ping.map_or(0, Bytes::len));
                return on_get_value(cx, name, (id, offset), rest, is_windowed);
            }
            Ask::Store { id, size, stamp, value, wants_nodes } => {
                let name = (from, request.request_id.to_string());
                if let Some((_, answer)) = self.remembered.get(&name) {
                    if answer.len() <= budget.bytes {
                        budget.ping = None;
                        cx.out.send(from, answer.clone());
                    }
                    return;
                }
                let value = value.filter(|_| extended).map(|value| (value, token.is_some()));
                let time = request.time.filter(|_| extended);
                let stamp = stamp.saturating_add(cx.store.stamps().correction(cx.now, time));
                let mut answer = storing::on_store(cx, from, id, (size, stamp), value, plain);
                if wants_nodes && extended {
                    answer.nodes = Some(nearest(cx, &id.key, &asker));
                }
                let Some(datagram) = budget.write(&cx.id, &request.request_id, &mut answer) else {
                    return;
                };
                if request.request_id != Value::Null {
                    self.remembered.expire(|(at, _)| cx.now.since(*at) >= MEMORY);
                    self.remembered.insert(name, (cx.now, datagram.clone()));
                }
                cx.out.send(from, datagram);
                return check_listed(cx, answer.nodes.as_deref().unwrap_or_default());
            }
            Ask::Announce { key } => {
                // The token proves the address, so no node can name a third party.
                if let (Some(id), Some(_), true) = (request.sender, token, extended) {
                    self.sharers.insert(cx.now, key, Contact::new(id, from));
                }
                return;
            }
            Ask::Compact(query) => {
                let report = match request.sender {
                    Some(id) if token.is_some() || query == Query::Hello => queries::answer(
                        cx,
                        &mut self.sharers,
                        (Contact::new(id, from), request.time),
                        query,
                    ),
                    _ => Report::WrongToken,
                };
                Answer { report: Some(report), token: issued.or(token), ..plain }
            }
            Ask::Leave | Ask::Unknown => return,
        };
        budget.send(cx, from, &request.request_id, answer);
    }

    /// Asks for a request for a value once more, with a valid token.
    fn send_token(&self, cx: &mut Context, to: SocketAddr, transfer: &TransferId) {
        let Ok(transfer) = transfer.parse() else { return };
        let token = self.tokens.issue(cx.now, to);
        cx.out.send(to, Frame::Challenge { transfer, token }.write());
    }
}

/// Reports the transfers for which a datagram of `peer` has found no place.
pub(crate) fn report_refused_transfers(cx: &mut Context, peer: SocketAddr) {
    if cx.transfers.take_refused_upload() {
        cx.out.report_limit(cx.now, &limits::UPLOADS, peer);
    }
    if cx.transfers.downloads.take_refused() {
        cx.out.report_limit(cx.now, &limits::INCOMING, peer);
    }
}

/// Returns the closest contacts to a key. The list is never empty, because legacy peers treat
/// an empty list as no response (rule 12 in `docs/protocol/bytestag.md`).
fn nearest(cx: &Context, key: &Key, asker: &Asker) -> Vec<Contact> {
    let tellable = |node: &&Contact| {
        is_for(&node.address, &asker.address, asker.ip_versions)
            && !cx.peers.is_overdue(&node.address)
    };
    let mut nodes: Vec<_> =
        cx.table.closest(key).filter(tellable).take(MAX_NODES).copied().collect();
    if nodes.is_empty() {
        nodes.extend(asker.id.map(|id| Contact::new(id, asker.address)));
    }
    nodes
}

/// Checks contacts that were listed for another node, unless they are certainly there. So a node
/// that has gone without notice is listed once, not for hours.
fn check_listed(cx: &mut Context, listed: &[Contact]) {
    let known = listed.iter().filter(|node| cx.table.get(&node.id) == Some(node));
    let due = known.filter(|node| cx.peers.begin_check(cx.now, node.address));
    let due: Vec<_> = due.take(CHECKED_AT_ONCE).collect();
    for node in due {
        cx.check_contact(node);
    }
}

fn on_find_value(cx: &Context, key: Key, index: Option<Key>, plain: Answer) -> Answer {
    let wanted = index.map(|index| ValueId { key, index });
    if let Some(entry) = wanted.and_then(|id| cx.store.values().get(&id)) {
        return Answer { entries: Some(vec![entry]), ..plain };
    }
    // Legacy peers take any value of the key for the one that they asked for, and would not
    // store it here. Whoever names one is told of no others, and of nodes instead.
    if index.is_some() {
        return plain;
    }
    let under_key = cx.store.values().listed(&key).take(MAX_ENTRIES);
    let entries: Vec<_> = under_key.filter_map(|id| cx.store.values().get(&id)).collect();
    Answer { entries: Some(entries).filter(|all| !all.is_empty()), ..plain }
}

/// The value of an answer's first entry, if it fits into the answer.
fn short_value(answer: &Answer) -> Option<ValueId> {
    let entry = answer.entries.as_ref()?.first()?;
    (entry.size? as usize <= MAX_INLINE).then_some(entry.id)
}

fn on_get_value(
    cx: &mut Context,
    (from, transfer): (SocketAddr, TransferId),
    (id, offset): (ValueId, u64),
    limit: usize,
    is_windowed: bool,
) {
    if cx.transfers.is_used(from, &transfer) {
        return;
    }
    let value = cx.store.values().get(&id).map(|_| (id, offset));
    if is_windowed && let Ok(transfer) = transfer.parse() {
        let Err(reason) = cx.transfers.serve_stream(cx.now, (from, transfer), value) else {
            return;
        };
        if reason == Refusal::Busy {
            cx.out.report_limit(cx.now, &limits::STREAMS, from);
        }
        cx.out.send(from, Frame::Refused { transfer, reason }.write());
    } else if let Some(value) = value {
        cx.transfers.serve_chunks(cx.now, &cx.config, (from, transfer), value, limit);
    }
}

/// Answers to stores that are remembered, to be repeated word by word.
const REMEMBERED: usize = 1_024;

/// How long an answer to a store is remembered: a sender asks twice within 10 s.
const MEMORY: Duration = Duration::from_secs(20);

/// Contacts that are asked for one answer at most, so that a question does not cause a flood.
const CHECKED_AT_ONCE: usize = 3;
