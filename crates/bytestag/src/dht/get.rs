//! Fetches a value: finds its holders and requests it from one at a time, or from several at once
//! if they are slow.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_kad::Key;

use crate::codec::frame::Refusal;
use crate::codec::packet::{self, Answer, Ask, Contact, TransferId};
use crate::codec::value::ValueId;
use crate::config::MAX_VALUE;
use crate::dht::machine::{Dht, Operation};
use crate::dht::search::{Holder, Search, Wants};
use crate::error::GetError;
use crate::event::{DhtEvent, Got};
use crate::transfer::downloads::{Ended, Purpose};
use crate::transfer::load::Way;

/// Nodes that are tried for one value at most.
const MAX_HOLDERS: usize = 64;

/// Nodes that are asked besides those near to the key, since they had something like it.
const MAX_HINTS: usize = 3;

/// Nodes that the same value is fetched from at a time, while each of them is slow.
const MAX_PARALLEL: usize = 4;

/// How often one node is asked for a value: a question that was lost looks like a busy node.
const TRIES: u32 = 3;

/// The same if it sends wrong data.
const MAX_TRIES: u32 = 6;

/// A value being fetched.
#[derive(Debug)]
pub(crate) struct Get {
    /// Which value is fetched, once that is known.
    wanted: Option<ValueId>,
    /// Any value of the key would do.
    is_any: bool,
    /// Values of the key that could not be had.
    given_up: BTreeSet<ValueId>,
    pub(crate) search: Search,
    /// Who says it has the wanted value and is still to be tried.
    holders: VecDeque<Holder>,
    /// All who ever said so.
    known: BTreeSet<Key>,
    /// When it was last published, by the earliest time that anybody told: a liar cannot make it
    /// live longer.
    stamp: Option<Time>,
    /// The nearest node that answered and lacks it.
    lacks: Option<Contact>,
    fetching: Vec<Fetching>,
    /// Nodes that the value is to be fetched from at a time.
    parallel: usize,
    /// The longest beginning of the value that has arrived.
    data: Vec<u8>,
    /// Who sent what is there so far.
    contributors: BTreeSet<Key>,
    wrong: usize,
    /// Nodes whose file with the value has changed.
    changed: usize,
}

#[derive(Debug)]
struct Fetching {
    holder: Holder,
    transfer: TransferId,
    /// Bytes of [`Get::data`] that come before what it sends.
    offset: usize,
    tries: u32,
    /// It sent something of another SHA-1 once. Legacy peers leave holes, so it gets a second
    /// chance.
    was_wrong: bool,
}

impl Dht {
    /// Fetches the value with `index` under `key`, or any value under `key` if `index` is `None`.
    ///
    /// `from` lists nodes to try first, such as those that had another part of the same file. The
    /// result is a [`DhtEvent::Got`].
    pub fn get(
        &mut self,
        now: Time,
        key: Key,
        index: Option<Key>,
        from: impl IntoIterator<Item = Contact>,
    ) -> RequestId {
        let request = self.next_request();
        if let Some(limit) = self.is_busy() {
            self.tell(DhtEvent::Got { request, result: Err(GetError::Busy(limit)) });
            return request;
        }
        let wanted = index.map(|index| ValueId { key, index });
        let here = match wanted {
            Some(id) => Some(id).filter(|id| self.values.get(id).is_some()),
            None => self.values.ids_of(&key).next(),
        };
        if let Some(id) = here
            && let Some(value) = self.read_value(&id)
        {
            let result = Ok(Got { id, value, from: None });
            self.tell(DhtEvent::Got { request, result });
            return request;
        }
        let mut search = Search::new(self, key, Wants::Values(index));
        let (own, mut holders) = (self.id, VecDeque::new());
        for node in from.into_iter().filter(|node| node.id != own).take(MAX_HINTS) {
            // An rs2p node says so if it lacks the value. Others are asked first whether they have it.
            if wanted.is_some() && self.extended.contains(&node.address) {
                holders.push_back(Holder { node, extended: true });
            } else {
                search.ask_also(self, now, request, &node);
            }
        }
        let get = Get {
            wanted,
            is_any: index.is_none(),
            given_up: BTreeSet::new(),
            search,
            known: holders.iter().map(|holder| holder.node.id).collect(),
            holders,
            stamp: None,
            lacks: None,
            fetching: Vec::new(),
            parallel: 1,
            data: Vec::new(),
            contributors: BTreeSet::new(),
            wrong: 0,
            changed: 0,
        };
        self.advance_get(now, request, Box::new(get));
        request
    }

    /// Does what can be done now, and ends the operation if nothing is left.
    pub(crate) fn advance_get(&mut self, now: Time, request: RequestId, mut get: Box<Get>) {
        while get.fetching.len() < get.parallel {
            if let Some(holder) = self.next_holder(&mut get) {
                self.fetch(now, request, &mut get, holder);
                continue;
            }
            if get.holders.is_empty() {
                get.search.step(self, now, request);
                if get.search.is_done() && get.fetching.is_empty() {
                    return self.end_get(request, &get);
                }
            } else {
                self.wait_for_room(request);
            }
            break;
        }
        self.keep(request, Operation::Get(get));
    }

    /// A node sends little. Another one is asked as well, or instead if there are many already.
    pub(crate) fn on_slow_transfer(
        &mut self,
        now: Time,
        request: RequestId,
        transfer: &TransferId,
    ) {
        let Some(mut get) = self.take_get(request) else { return };
        let slow = get.fetching.iter().position(|fetching| fetching.transfer == *transfer);
        if let Some(slow) = slow {
            if get.parallel < MAX_PARALLEL {
                get.parallel += 1;
            } else if get.holders.is_empty() {
                get.search.step(self, now, request);
            } else {
                let fetching = get.fetching.remove(slow);
                self.stop_fetching(now, &fetching);
            }
        }
        self.advance_get(now, request, get);
    }

    fn stop_fetching(&mut self, now: Time, fetching: &Fetching) {
        let address = fetching.holder.node.address;
        self.downloads.cancel(now, &(fetching.transfer.clone(), address));
        self.load.give_back(address, Way::Fetched);
    }

    /// The next node to fetch from that is not busy with us.
    fn next_holder(&self, get: &mut Get) -> Option<Holder> {
        let free = |holder: &Holder| {
            self.load.has_room(holder.node.address, Way::Fetched, holder.extended)
        };
        let at = get.holders.iter().position(free)?;
        get.holders.remove(at)
    }

    fn fetch(&mut self, now: Time, request: RequestId, get: &mut Get, holder: Holder) {
        self.load.take(holder.node.address, Way::Fetched);
        let (transfer, offset) = (String::new(), 0);
        let fetching = Fetching { holder, transfer, offset, tries: 0, was_wrong: false };
        self.ask_for_bytes(now, request, get, fetching);
    }

    fn ask_for_bytes(
        &mut self,
        now: Time,
        request: RequestId,
        get: &mut Get,
        mut fetching: Fetching,
    ) {
        let Some(id) = get.wanted else { return };
        let transfer = Key::<20>::random(&mut self.rng).to_base64();
        let node = fetching.holder.node;
        let offset = get.data.len() as u64;
        let ask = Ask::GetValue { id, transfer: transfer.clone(), offset };
        let (config, extended) = (&self.config, fetching.holder.extended);
        // A peer of version 1 would answer any announced version with its own windowed transfer.
        let is_plain = self.versions.contains(&node.address) && !extended;
        let extensions = self.extensions(now, &node.address).filter(|_| !is_plain);
        let datagram = packet::request(&self.id, &ask, None, extensions);
        let first = if extended { config.timeouts } else { config.chunk_timeouts };
        let waits = [first[0], config.idle];
        let name = (transfer.clone(), node.address);
        let repeated = extended.then(|| datagram.clone());
        self.downloads.expect(now, name, Purpose::Get(request), waits, repeated);
        self.rates.expect(now, node.address);
        self.send(node.address, datagram);
        fetching.transfer = transfer;
        fetching.offset = get.data.len();
        fetching.tries += 1;
        get.fetching.push(fetching);
    }

    /// A node answered the question who has the value.
    pub(crate) fn on_get_answer(
        &mut self,
        now: Time,
        request: RequestId,
        mut get: Box<Get>,
        node: Contact,
        answer: &Answer,
    ) {
        let entries = answer.entries.as_deref().unwrap_or_default();
        let has_it = match get.wanted {
            Some(wanted) => entries.iter().any(|entry| entry.id == wanted),
            None => !entries.is_empty(),
        };
        if let Some(again) = get.search.on_answer(&node, answer, has_it) {
            self.ask_again(now, request, &node, &again);
        }
        get.learn(node, answer);
        let sent = answer.value.as_ref().zip(get.wanted).filter(|(value, id)| id.fits(value));
        match sent {
            Some((value, id)) => {
                self.succeed(now, request, get, (id, value.clone()), node);
            }
            None => self.advance_get(now, request, get),
        }
    }

    /// A transfer that a fetch waited for has ended.
    pub(crate) fn on_get_ended(&mut self, now: Time, request: RequestId, mut ended: Ended) {
        if ended.is_stream && ended.is_whole {
            self.downloads.close(&ended, true);
        }
        let Some(mut get) = self.take_get(request) else { return };
        let current = get.fetching.iter().position(|it| it.transfer == ended.transfer);
        let (Some(current), Some(id)) = (current, get.wanted) else {
            return self.keep(request, Operation::Get(get));
        };
        let mut fetching = get.fetching.remove(current);
        let node = fetching.holder.node;
        let settled = get.settle(id, &mut fetching, &mut ended);
        // What others send has no beginning any more if that was wrong.
        let length = get.data.len();
        for orphan in get.fetching.extract_if(.., |fetching| fetching.offset > length) {
            self.stop_fetching(now, &orphan);
            get.holders.push_front(orphan.holder);
        }
        match settled {
            Settled::Right => {
                self.load.give_back(node.address, Way::Fetched);
                let value = Bytes::from(std::mem::take(&mut get.data));
                self.succeed(now, request, get, (id, value), node);
            }
            Settled::Again => {
                self.ask_for_bytes(now, request, &mut get, fetching);
                self.keep(request, Operation::Get(get));
            }
            Settled::Leave => {
                self.load.give_back(node.address, Way::Fetched);
                self.advance_get(now, request, get);
            }
        }
    }

    fn succeed(
        &mut self,
        now: Time,
        request: RequestId,
        mut get: Box<Get>,
        (id, value): (ValueId, Bytes),
        from: Contact,
    ) {
        for fetching in std::mem::take(&mut get.fetching) {
            self.stop_fetching(now, &fetching);
        }
        let lacks = get.lacks.filter(|node| self.config.caches && node.id != from.id);
        // Without a time stamp it was only at its owner, who publishes it.
        if let (Some(node), Some(stamp)) = (lacks, get.stamp) {
            self.store_copy(now, (id, stamp), value.clone(), node);
        }
        let result = Ok(Got { id, value, from: Some(from) });
        self.tell(DhtEvent::Got { request, result });
    }

    fn end_get(&mut self, request: RequestId, get: &Get) {
        let error = match get.wanted.or_else(|| get.given_up.first().copied()) {
            Some(id) if get.changed > 0 => GetError::Changed { id },
            Some(id) if !get.known.is_empty() => {
                GetError::Unavailable { id, sources: get.known.len(), wrong: get.wrong }
            }
            _ if get.search.answers() == 0 => GetError::Alone,
            _ => GetError::Absent { key: get.search.key(), asked: get.search.answers() },
        };
        self.tell(DhtEvent::Got { request, result: Err(error) });
    }
}

enum Settled {
    Right,
    Again,
    Leave,
}

impl Get {
    /// Takes in what a node's answer says of who has the value.
    fn learn(&mut self, node: Contact, answer: &Answer) {
        if self.wanted.is_none() {
            self.wanted = self.search.likely(|id| self.given_up.contains(id));
        }
        let Some(wanted) = self.wanted else { return };
        let entries = answer.entries.as_deref().unwrap_or_default();
        if let Some(entry) = entries.iter().find(|entry| entry.id == wanted) {
            let told = entry.stamp.map(|stamp| Time::from_secs(stamp as u64));
            self.stamp = self.stamp.into_iter().chain(told).min();
            if self.known.len() < MAX_HOLDERS && self.known.insert(node.id) {
                self.holders.push_back(Holder { node, extended: answer.extended });
            }
        } else {
            let key = self.search.key();
            let is_nearer = |lacks: Contact| key.distance(&node.id) < key.distance(&lacks.id);
            if self.lacks.is_none_or(is_nearer) {
                self.lacks = Some(node);
            }
        }
    }

    /// Takes in what came, and decides what to make of its sender.
    fn settle(&mut self, id: ValueId, fetching: &mut Fetching, ended: &mut Ended) -> Settled {
        if let Some(reason) = ended.refusal {
            self.changed += usize::from(reason == Refusal::Changed);
            return self.leave();
        }
        let node = fetching.holder.node.id;
        let is_alone = fetching.offset == 0 || self.contributors.iter().all(|id| *id == node);
        let mut data = std::mem::take(&mut ended.data);
        if fetching.offset > 0 {
            data.splice(..0, self.data.iter().take(fetching.offset).copied());
        }
        // The value is complete if only the end marker was lost.
        if id.fits(&data) {
            self.data = data;
            return Settled::Right;
        }
        if !ended.is_whole && data.len() <= MAX_VALUE {
            // It fell silent, after several requests if it is an rs2p node. What has come is kept, and
            // the next one goes on from there.
            if data.len() > self.data.len() {
                if fetching.offset == 0 {
                    self.contributors.clear();
                }
                self.contributors.insert(node);
                self.data = data;
            }
            let is_last = fetching.tries >= TRIES || fetching.holder.extended;
            return if is_last { self.leave() } else { Settled::Again };
        }
        if !is_alone {
            // Nobody can tell which bytes are wrong, so all are fetched again, from this node alone.
            self.data.clear();
            self.contributors.clear();
        }
        if is_alone && (ended.is_stream || fetching.was_wrong) || fetching.tries >= MAX_TRIES {
            self.wrong += 1;
            return self.leave();
        }
        fetching.was_wrong |= is_alone;
        Settled::Again
    }

    /// Lets a node be. When that was the last one of a value, and any of the key would do, the next
    /// one is looked for.
    fn leave(&mut self) -> Settled {
        let is_last = self.holders.is_empty() && self.fetching.is_empty();
        if let (true, true, Some(id)) = (self.is_any, is_last, self.wanted)
            && self.search.likely(|other| *other == id || self.given_up.contains(other)).is_some()
        {
            self.given_up.insert(id);
            self.wanted = None;
            self.stamp = None;
            self.data.clear();
            self.contributors.clear();
        }
        Settled::Leave
    }
}
