//! Handles requests from other nodes.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_kad::{Address as _, Key};
use serde_json::Value;
use tracing::debug;

use crate::codec::address::{IpVersions, is_for};
use crate::codec::datagram::MAX_SENT;
use crate::codec::frame::{Frame, Refusal};
use crate::codec::packet::{
    Answer, Ask, Contact, MAX_ANSWER, MAX_ENTRIES, MAX_INLINE, MAX_NODES, Request, TransferId,
};
use crate::codec::value::ValueId;
use crate::dht::limits;
use crate::dht::machine::Dht;
use crate::dht::values::{Record, Verdict, lifetime};
use crate::dht::versions::PROTOCOL_VERSION;
use crate::error::ContentsError;
use crate::event::DhtEvent;
use crate::transfer::downloads::{Ended, Purpose};
use crate::transfer::streams::Content;

/// Answers to stores that are remembered, to be repeated word by word.
const REMEMBERED: usize = 1_024;

/// How long an answer to a store is remembered: a sender asks twice within 10 s.
const MEMORY: Duration = Duration::from_secs(20);

/// Recent responses to store requests. Without them, a duplicate request would open a second
/// transfer that never receives data (D4 in `docs/protocol/bytestag.md`).
#[derive(Debug, Default)]
pub(crate) struct Remembered {
    answers: BTreeMap<(SocketAddr, String), Bytes>,
    order: VecDeque<(Time, (SocketAddr, String))>,
}

impl Remembered {
    fn get(&self, from: SocketAddr, request_id: &Value) -> Option<&Bytes> {
        self.answers.get(&(from, request_id.to_string()))
    }

    fn insert(&mut self, now: Time, from: SocketAddr, request_id: &Value, answer: Bytes) {
        while let Some((at, name)) = self.order.front()
            && (self.order.len() >= REMEMBERED || now.since(*at) >= MEMORY)
        {
            self.answers.remove(name);
            self.order.pop_front();
        }
        let name = (from, request_id.to_string());
        if self.answers.insert(name.clone(), answer).is_none() {
            self.order.push_back((now, name));
        }
    }
}

/// What may be sent for a request. The source of a datagram can be forged, so that all of it would go to a
/// third party.
struct Budget {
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

impl Dht {
    /// Answers a request of so many bytes.
    pub(crate) fn on_request(
        &mut self,
        now: Time,
        from: SocketAddr,
        mut request: Request,
        length: usize,
    ) {
        request.version = self.versions.of_request(from, &request, length);
        request.token = request.token.filter(|token| self.tokens.is_valid(now, from, *token));
        let has_token = request.token.is_some();
        let bytes = if has_token { MAX_SENT } else { length * MAX_ANSWER };
        let mut budget = Budget { bytes, ping: None };
        if let Some(id) = request.sender {
            if id == self.id {
                let request_id =
                    request.request_id.as_str().and_then(|request_id| request_id.parse().ok());
                if !self.is_own_request(request_id) {
                    self.on_own_id(now, from);
                    // It is pinged later.
                    budget.bytes /= MAX_ANSWER;
                }
            } else if request.ask == Ask::Leave {
                return self.on_leave(now, &Contact::new(id, from));
            } else if !request.is_client {
                budget.ping = self.on_newcomer(now, Contact::new(id, from), has_token);
            }
        }
        self.answer(now, from, request, &mut budget);
        if let Some(ping) = budget.ping {
            self.send(from, ping);
        }
    }

    fn answer(&mut self, now: Time, from: SocketAddr, request: Request, budget: &mut Budget) {
        let token = request.token;
        let extended = request.version == Some(PROTOCOL_VERSION) && self.config.extended;
        if extended {
            self.informed.note(from);
        }
        let ip_versions =
            if request.both_ip_versions { IpVersions::BOTH } else { IpVersions::of(&from) };
        let asker = Asker { id: request.sender, address: from, ip_versions };
        let issued = Some(self.tokens.issue(now, from)).filter(|issued| token != Some(*issued));
        let seen_from = Some(from.ip());
        let plain = Answer { extended, seen_from, token: issued, ..Answer::default() };
        let mut answer = match request.ask {
            Ask::Ping => Answer { extended: false, ..plain },
            Ask::FindNode { key } => {
                let nodes = Some(self.nearest(&key, &asker));
                Answer { nodes, ..plain }
            }
            Ask::FindValue { key, index, wants_nodes } => {
                let mut answer = self.on_find_value(key, index, plain);
                if answer.entries.is_none() || wants_nodes && extended {
                    answer.nodes = Some(self.nearest(&key, &asker));
                }
                answer
            }
            Ask::GetValue { id, transfer, offset } => {
                let is_windowed = extended && transfer.parse::<Key>().is_ok();
                if is_windowed && token.is_none() {
                    return self.send_token(now, from, &transfer);
                }
                let (name, ping) = ((from, transfer), budget.ping.as_ref());
                let rest = budget.bytes.saturating_sub(ping.map_or(0, Bytes::len));
                return self.on_get_value(now, name, (id, offset), rest, is_windowed);
            }
            Ask::Store { id, size, stamp, value, wants_nodes } => {
                if let Some(answer) = self.remembered.get(from, &request.request_id).cloned() {
                    if answer.len() <= budget.bytes {
                        budget.ping = None;
                        self.send(from, answer);
                    }
                    return;
                }
                let value = value.filter(|_| extended).map(|value| (value, token.is_some()));
                let mut answer = self.on_store(now, from, id, (size, stamp), value, plain);
                if wants_nodes && extended {
                    answer.nodes = Some(self.nearest(&id.key, &asker));
                }
                let Some(datagram) = budget.write(&self.id, &request.request_id, &mut answer)
                else {
                    return;
                };
                if request.request_id != Value::Null {
                    self.remembered.insert(now, from, &request.request_id, datagram.clone());
                }
                self.send(from, datagram);
                return self.check_told(now, answer.nodes.as_deref().unwrap_or_default());
            }
            Ask::Leave | Ask::Unknown => return,
        };
        if let Some(datagram) = budget.write(&self.id, &request.request_id, &mut answer) {
            self.send(from, datagram);
            self.check_told(now, answer.nodes.as_deref().unwrap_or_default());
        }
    }

    /// Asks for a request for a value once more, with a valid token.
    fn send_token(&mut self, now: Time, to: SocketAddr, transfer: &TransferId) {
        let Ok(transfer) = transfer.parse() else { return };
        let token = self.tokens.issue(now, to);
        self.send(to, Frame::Challenge { transfer, token }.write());
    }

    /// Returns the closest contacts to a key. The list is never empty, because legacy peers treat
    /// an empty list as no response (rule 12 in `docs/protocol/bytestag.md`).
    fn nearest(&self, key: &Key, asker: &Asker) -> Vec<Contact> {
        let tellable = |node: &&Contact| {
            is_for(&node.address, &asker.address, asker.ip_versions)
                && !self.peers.is_overdue(&node.address)
        };
        let mut nodes: Vec<_> =
            self.table.closest(key).filter(tellable).take(MAX_NODES).copied().collect();
        if nodes.is_empty() {
            nodes.extend(asker.id.map(|id| Contact::new(id, asker.address)));
        }
        nodes
    }

    fn on_find_value(&self, key: Key, index: Option<Key>, plain: Answer) -> Answer {
        let wanted = index.map(|index| ValueId { key, index });
        if let Some(entry) = wanted.and_then(|id| self.values.get(&id)) {
            let is_short = entry.size.is_some_and(|size| size as usize <= MAX_INLINE);
            let value = (is_short && plain.extended).then(|| self.values.read(&entry.id));
            let value = value.and_then(Result::ok).flatten();
            return Answer { entries: Some(vec![entry]), value, ..plain };
        }
        // Legacy peers take any value of the key for the one that they asked for, and would not
        // store it here. Whoever names one is told of no others, and of nodes instead.
        if index.is_some() {
            return plain;
        }
        let under_key = self.values.listed(&key).take(MAX_ENTRIES);
        let entries: Vec<_> = under_key.filter_map(|id| self.values.get(&id)).collect();
        Answer { entries: Some(entries).filter(|all| !all.is_empty()), ..plain }
    }

    fn on_get_value(
        &mut self,
        now: Time,
        (from, transfer): (SocketAddr, TransferId),
        (id, offset): (ValueId, u64),
        limit: usize,
        is_windowed: bool,
    ) {
        if self.uploads.knows(from, &transfer) {
            return;
        }
        if is_windowed && let Ok(transfer) = transfer.parse() {
            return self.on_stream_wanted(now, (from, transfer), &id, offset);
        }
        if self.values.get(&id).is_some() && self.uploads.has_room(from) {
            // A legacy peer may not be ready for what it has asked for.
            let at = now + self.config.legacy_delay;
            self.uploads.answer(at, (from, transfer), (id, offset), limit);
        }
    }

    /// An rs2p node asks for a value.
    fn on_stream_wanted(
        &mut self,
        now: Time,
        (from, transfer): (SocketAddr, Key),
        id: &ValueId,
        offset: u64,
    ) {
        if self.streams.knows(from, transfer) {
            return;
        }
        let reason = match self.values.get(id) {
            None => Refusal::Absent,
            Some(_) if !self.streams.has_room(from) => {
                self.report_limit(now, &limits::STREAMS, from);
                Refusal::Busy
            }
            Some(_) => {
                let content = Content::Value(*id, offset);
                return self.streams.send(now, (from, transfer), content, None);
            }
        };
        self.send(from, Frame::Refused { transfer, reason }.write());
    }

    /// How many contacts are nearer to a key than this node. Those beyond the usual number of one network
    /// do not count: one machine with many ids must not shorten the life of values here.
    fn count_nearer(&self, key: &Key) -> usize {
        let nearer = self.table.count_closer(key);
        let (Some(limit), true) = (self.config.lookup.per_prefix, nearer >= self.config.copies)
        else {
            return nearer;
        };
        let mut networks: BTreeMap<IpAddr, usize> = BTreeMap::new();
        let counts = |node: &&Contact| {
            let Some(network) = node.address.prefix() else { return true };
            let count = networks.entry(network).or_default();
            *count += 1;
            *count <= limit.get()
        };
        self.table.closest(key).take(nearer).filter(counts).count()
    }

    fn on_store(
        &mut self,
        now: Time,
        from: SocketAddr,
        id: ValueId,
        (size, stamp): (i64, i64),
        value: Option<(Bytes, bool)>,
        plain: Answer,
    ) -> Answer {
        let nearer = self.count_nearer(&id.key);
        let lives = lifetime(self.config.expire, nearer, self.config.copies);
        let verdict = self.values.judge(now, &id, (size, stamp), lives, &self.config);
        match verdict {
            Verdict::Known => return Answer { kept: plain.extended, ..plain },
            Verdict::Renewed => {
                self.replicator.done(now, id, &mut self.rng);
                return Answer { kept: plain.extended, ..plain };
            }
            Verdict::NoRoom => {
                self.report_full(now, from);
                return plain;
            }
            Verdict::WrongSize | Verdict::WrongTime => return plain,
            Verdict::Accept if !self.values.has_place(&id, from.into(), &self.config) => {
                self.report_limit(now, &limits::VALUES_PER_KEY, from);
                return plain;
            }
            Verdict::Accept => {}
        }
        let stamp = Time::from_secs(u64::try_from(stamp).unwrap_or(0));
        let record = Record { size: size.unsigned_abs(), stamp, lives, original: false };
        if let Some((value, is_proven)) = value {
            // Without a token the sender learns the right one by this answer, and repeats the request.
            if value.len() as u64 != record.size || !is_proven {
                return plain;
            }
            let kept = self.store_here(now, from, id, record, &value);
            return Answer { kept, ..plain };
        }
        if !self.downloads.has_room(from) {
            return plain;
        }
        let transfer = Key::<20>::random(&mut self.rng).to_base64();
        let idle = self.config.idle;
        let purpose = Purpose::Store(id, record);
        self.downloads.expect(now, (transfer.clone(), from), purpose, [idle; 2], None);
        Answer { transfer: Some(transfer), ..plain }
    }

    /// All of a value that another stores here has come.
    pub(crate) fn on_store_ended(
        &mut self,
        now: Time,
        mut ended: Ended,
        id: ValueId,
        record: Record,
    ) {
        let value = Bytes::from(std::mem::take(&mut ended.data));
        let kept = (ended.is_whole || !ended.is_stream)
            && self.store_here(now, ended.from, id, record, &value);
        if ended.is_stream {
            self.downloads.close(&ended, kept);
        }
    }

    /// Keeps a value of another if it is what it is said to be.
    fn store_here(
        &mut self,
        now: Time,
        from: SocketAddr,
        id: ValueId,
        record: Record,
        value: &Bytes,
    ) -> bool {
        let belongs = self.config.keeps_foreign_keys || id.belongs(value);
        if !id.fits(value) || !belongs {
            return false;
        }
        let record = Record { size: value.len() as u64, ..record };
        if record.expires().is_some_and(|at| at <= now) {
            return false;
        }
        // Others may have filled it since this one was let in.
        if !self.values.has_room(record.size, &self.config) {
            self.report_full(now, from);
            return false;
        }
        match self.values.keep_foreign(id, record, value, (from.into(), &self.config)) {
            Ok(displaced) => {
                if let Some(id) = displaced {
                    self.replicator.remove(&id);
                    self.tell(DhtEvent::Expired { id });
                }
                self.replicator.done(now, id, &mut self.rng);
                self.tell(DhtEvent::Stored { id, size: record.size });
                true
            }
            Err(error) => {
                // Who keeps the values reports what is wrong, once for all of them.
                debug!(%error, "a value is refused");
                false
            }
        }
    }

    /// The bytes of a value that is here; nothing if they cannot be read, which is told.
    pub(crate) fn read_value(&mut self, id: &ValueId) -> Option<Bytes> {
        match self.values.read(id) {
            Ok(value) => value,
            Err(error) => {
                self.tell_failing(id, &error);
                None
            }
        }
    }

    /// Reads a value that another node downloads.
    pub(crate) fn read_to_send(&mut self, id: &ValueId) -> Result<Bytes, Refusal> {
        match self.values.read(id) {
            Ok(value) => value.ok_or(Refusal::Absent),
            Err(error) => {
                self.tell_failing(id, &error);
                let is_shared = matches!(error, ContentsError::Library(_));
                Err(if is_shared { Refusal::Changed } else { Refusal::Absent })
            }
        }
    }

    /// Reports that a value cannot be read, but not again for each part of the same file.
    pub(crate) fn tell_failing(&mut self, id: &ValueId, error: &ContentsError) {
        let reason = error.to_string();
        if self.failing.as_ref() != Some(&reason) {
            self.failing = Some(reason.clone());
            self.tell(DhtEvent::Failing { id: *id, reason });
        }
    }
}
