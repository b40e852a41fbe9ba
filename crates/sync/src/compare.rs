//! Comparing replicas: each node fetches from its peers what it lacks (`docs/protocol/sync.md`).
//!
//! A node that hears of a replica with another root hash asks for the hashes of its parts, then for those of the
//! parts that differ, and at last for the records. The peer answers each question by itself, and remembers
//! nothing between them. So no message of a peer can make a node skip a comparison.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_base::{LinkId, NodeId, Time, VecMap};
use rs2p_mesh::{PeerInfo, Received};

use crate::catch_up::{CatchUp, TIMEOUT};
use crate::context::{Cx, Timer, clock, has_bulk_room, limits};
use crate::key::Key;
use crate::merkle::{FAN_OUT, Hash, Part};
use crate::messages::{self, Comparison, MAX_KNOWN, MAX_PARTS, Question, State};
use crate::record::Record;
use crate::store::Store;

/// The comparisons with all rs2p peers.
#[derive(Debug)]
pub(crate) struct Comparisons {
    exchanges: VecMap<NodeId, Exchange>,
    /// How many questions were asked.
    questions: u64,
    pub(crate) catch_up: CatchUp,
    rng: Xoshiro256PlusPlus,
}

/// The comparison with a peer.
#[derive(Debug)]
struct Exchange {
    link: LinkId,
    /// The root hash of the peer, when it last sent it.
    theirs: Option<Hash>,
    /// Whether the peer has received everything that its own peers had.
    is_caught_up: bool,
    /// What the peer has asked for.
    answers: VecDeque<Answer>,
    /// What this node is fetching.
    fetch: Option<Fetch>,
    /// How long to wait after a fetch that brought nothing.
    pause: Duration,
    /// No fetch begins earlier.
    not_before: Time,
}

/// What a peer is still to be sent.
#[derive(Debug)]
enum Answer {
    /// The hashes below these parts.
    Hashes(Vec<Part>),
    /// The records of a part, without those with these hashes, which are in order, and those up to a key.
    Records { part: Part, known: Vec<Hash>, after: Option<(u64, Key)> },
    /// Nothing more: the question with this number is answered.
    Done(u64),
}

/// A walk through the tree of a peer.
#[derive(Debug)]
struct Fetch {
    /// The number of the last question.
    question: u64,
    began: Time,
    /// When the peer last answered.
    heard: Time,
    /// Parts that differ.
    parts: Vec<Part>,
    /// How many parts the peer has described.
    described: usize,
    /// How many records were new.
    taken: u64,
}

/// A part with up to so many records is fetched by naming those that this node has.
const SMALL: usize = 64;
/// Bytes of records in a message, unless a single one is larger.
const MAX_RECORDS: usize = 64 << 10;
/// Records that are looked at for one message.
const MAX_LOOKED_AT: usize = 4_096;
/// Questions of one peer that wait for an answer. An honest peer asks up to 256 at once.
const MAX_ANSWERS: usize = 1_024;
/// Parts that a peer can describe in one fetch. More is no tree of an honest peer.
const MAX_DESCRIBED: usize = 1 << 18;
/// Parts that wait to be asked about. What is beyond is found by the next comparison.
const MAX_WAITING: usize = 1 << 16;
/// While one peer sends records, a node does not fetch from others until that peer has paused for this long.
const QUIET: Duration = Duration::from_millis(200);
/// But no peer keeps the others waiting for longer than this.
const LONGEST_TURN: Duration = Duration::from_secs(30);
/// The first pause after a fetch that brought nothing although replicas differ.
const PAUSE: Duration = Duration::from_secs(1);

impl Exchange {
    fn new(link: LinkId) -> Self {
        Self {
            link,
            theirs: None,
            is_caught_up: false,
            answers: VecDeque::new(),
            fetch: None,
            pause: PAUSE,
            not_before: Time::from_secs(0),
        }
    }

    fn is_busy(&self) -> bool {
        self.fetch.is_some() || !self.answers.is_empty()
    }
}

impl Comparisons {
    pub(crate) fn new(rng: Xoshiro256PlusPlus) -> Self {
        Self { exchanges: VecMap::new(), questions: 0, catch_up: CatchUp::default(), rng }
    }

    /// Whether replicas are compared with this peer.
    pub(crate) fn includes(&self, peer: NodeId) -> bool {
        self.exchanges.contains_key(&peer)
    }

    /// The peers with which replicas are compared.
    pub(crate) fn peers(&self) -> Vec<NodeId> {
        self.exchanges.keys().copied().collect()
    }

    /// With how many peers a comparison is under way.
    pub(crate) fn busy(&self) -> usize {
        self.exchanges.values().filter(|exchange| exchange.is_busy()).count()
    }

    pub(crate) fn begin_exchange(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: &PeerInfo) {
        self.exchanges.insert(peer.id, Exchange::new(peer.link));
        self.send_state(cx, store, peer.id, 0, false);
        self.plan_comparison(cx, store);
    }

    pub(crate) fn end_exchange(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.exchanges.remove(&peer);
        cx.cancel_timer(Timer::Fetch(peer));
        if self.exchanges.is_empty() {
            cx.cancel_timer(Timer::Compare);
            cx.cancel_timer(Timer::Spread);
        }
    }

    fn plan_comparison(&mut self, cx: &mut Cx<'_>, store: &Store) {
        if cx.timer(Timer::Compare).is_none() {
            // Nodes that started together do not compare at the same time.
            let wait = store.config.compare.mul_f64(self.rng.random_range(0.75..1.25));
            cx.set_timer(Timer::Compare, wait.max(PAUSE));
        }
    }

    /// Once a minute: compares the replica with that of a random peer.
    pub(crate) fn compare_with_random_peer(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let peers = self.peers();
        if !peers.is_empty() {
            let peer = peers[self.rng.random_range(0..peers.len())];
            self.send_state(cx, store, peer, 0, true);
            self.plan_comparison(cx, store);
        }
    }

    /// Tells peers of records that came from others, and that they may lack.
    pub(crate) fn spread(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let root = store.table.tree.hash(Part::ALL);
        let others = self.exchanges.iter().filter(|(_, it)| it.theirs != Some(root));
        let others: Vec<NodeId> = others.map(|(peer, _)| *peer).collect();
        others.into_iter().for_each(|peer| self.send_state(cx, store, peer, 0, false));
    }

    /// Compares the replica with those of all peers.
    pub(crate) fn compare_with_all(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        self.peers().into_iter().for_each(|peer| self.send_state(cx, store, peer, 0, true));
    }

    /// Soon, so that what comes together is told together.
    pub(crate) fn plan_spreading(&mut self, cx: &mut Cx<'_>) {
        if !self.exchanges.is_empty() && cx.timer(Timer::Spread).is_none() {
            cx.set_timer(Timer::Spread, QUIET);
        }
    }

    fn send_state(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        answers: u64,
        asks_back: bool,
    ) {
        let root = store.table.tree.hash(Part::ALL);
        let state = State { answers, root, is_caught_up: self.catch_up.once, asks_back };
        if let Some(exchange) = self.exchanges.get(&peer) {
            messages::send_state(cx, exchange.link, &state);
        }
    }

    pub(crate) fn on_comparison(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        received: &Received,
        flag: u64,
    ) {
        let peer = received.neighbour();
        match Comparison::read(received, &limits(cx), flag) {
            Some(Comparison::State(state)) => self.on_state(cx, store, peer, &state),
            Some(Comparison::Ask { number, questions }) => {
                self.on_questions(cx, store, peer, number, questions);
            }
            Some(Comparison::Hashes(parts)) => self.on_hashes(cx, store, peer, &parts),
            None => store.counts.malformed += 1,
        }
    }

    fn on_state(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId, state: &State) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        exchange.theirs = Some(state.root);
        exchange.is_caught_up = state.is_caught_up;
        if state.answers > 0 {
            let is_last = |fetch: &&mut Fetch| fetch.question == state.answers;
            let Some(fetch) = exchange.fetch.as_mut().filter(is_last) else { return };
            fetch.heard = cx.now();
            if fetch.parts.is_empty() {
                self.end_fetch(cx, store, peer);
            } else {
                self.ask(cx, store, peer);
            }
            return;
        }
        if state.asks_back {
            self.send_state(cx, store, peer, 0, false);
        }
        self.fetch_if_different(cx, store, peer);
    }

    /// Fetches what a peer has, if its replica differs from this one and no other peer is sending.
    fn fetch_if_different(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let (now, root) = (cx.now(), store.table.tree.hash(Part::ALL));
        let Some(exchange) = self.exchanges.get(&peer) else { return };
        if exchange.fetch.is_some() || exchange.theirs.is_none() {
            return;
        }
        if exchange.theirs == Some(root) {
            self.on_same(cx, store, peer);
            return;
        }
        let is_sending = |it: &Exchange| {
            let fetch = it.fetch.as_ref();
            fetch
                .is_some_and(|it| now.since(it.heard) < QUIET && now.since(it.began) < LONGEST_TURN)
        };
        let is_anyone_sending = self.exchanges.values().any(is_sending);
        let wait = if is_anyone_sending { QUIET } else { exchange.not_before.since(now) };
        if wait > Duration::ZERO {
            cx.set_timer(Timer::Fetch(peer), wait);
            return;
        }
        store.counts.different += 1;
        tracing::debug!(%peer, "the replicas differ");
        let fetch = Fetch {
            question: 0,
            began: now,
            heard: now,
            parts: vec![Part::ALL],
            described: 0,
            taken: 0,
        };
        if let Some(exchange) = self.exchanges.get_mut(&peer) {
            exchange.fetch = Some(fetch);
        }
        self.ask(cx, store, peer);
    }

    /// Asks about the next parts that differ.
    fn ask(&mut self, cx: &mut Cx<'_>, store: &Store, peer: NodeId) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        let Some(fetch) = &mut exchange.fetch else { return };
        let (mut questions, mut hashes) = (Vec::new(), 0);
        while questions.len() < MAX_PARTS
            && hashes + SMALL <= MAX_KNOWN
            && let Some(part) = fetch.parts.pop()
        {
            let question = question(&store.table.tree, part);
            hashes += question.known.as_ref().map_or(0, Vec::len);
            questions.push(question);
        }
        self.questions += 1;
        fetch.question = self.questions;
        messages::send_questions(cx, exchange.link, self.questions, &questions);
        cx.set_timer(Timer::Fetch(peer), TIMEOUT);
    }

    /// Fetches what a peer knows of some keys, by their positions.
    pub(crate) fn fetch_keys(
        &mut self,
        cx: &mut Cx<'_>,
        store: &Store,
        peer: NodeId,
        positions: impl IntoIterator<Item = u64>,
    ) {
        let tree = &store.table.tree;
        let questions = positions.into_iter().map(|position| question(tree, Part::at(position)));
        let questions: Vec<Question> = questions.take(MAX_PARTS).collect();
        if questions.is_empty() {
            return;
        }
        let link = self.exchanges.get(&peer).map(|exchange| exchange.link);
        match link.filter(|link| has_bulk_room(cx, *link)) {
            Some(link) => {
                self.questions += 1;
                messages::send_questions(cx, link, self.questions, &questions);
            }
            // The peer is a legacy one, or has enough to read. Others may have it as well.
            None => self.plan_spreading(cx),
        }
    }

    fn on_hashes(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        parts: &[(Part, [Hash; FAN_OUT])],
    ) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        let Some(fetch) = &mut exchange.fetch else { return };
        fetch.heard = cx.now();
        for (part, hashes) in parts {
            fetch.described += 1;
            if fetch.described > MAX_DESCRIBED {
                return;
            }
            for (part, hash) in part.split().zip(hashes) {
                let is_full = fetch.parts.len() >= MAX_WAITING;
                if *hash != Hash::default() && !is_full && store.table.tree.hash(part) != *hash {
                    fetch.parts.push(part);
                }
            }
        }
    }

    /// A peer has sent records, of which so many were new.
    pub(crate) fn on_records(&mut self, cx: &mut Cx<'_>, peer: NodeId, taken: u64) {
        let now = cx.now();
        if taken > 0 {
            self.catch_up.on_progress(now, peer);
        }
        if let Some(fetch) = self.exchanges.get_mut(&peer).and_then(|it| it.fetch.as_mut()) {
            fetch.heard = now;
            fetch.taken += taken;
        }
        if taken > 0 {
            self.plan_spreading(cx);
        }
    }

    /// Everything that the peer had is here, as far as it was accepted.
    fn end_fetch(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let (now, root) = (cx.now(), store.table.tree.hash(Part::ALL));
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        let Some(fetch) = exchange.fetch.take() else { return };
        cx.cancel_timer(Timer::Fetch(peer));
        let is_caught_up = exchange.is_caught_up;
        if exchange.theirs == Some(root) {
            self.on_same(cx, store, peer);
        } else {
            // The peer lacks something, or refuses it, or one of the two has written meanwhile.
            if fetch.taken == 0 {
                exchange.not_before = now + exchange.pause;
                exchange.pause = (2 * exchange.pause).min(store.config.compare).max(PAUSE);
            }
            cx.set_timer(Timer::Fetch(peer), exchange.pause);
            self.catch_up.on_all_received(cx, peer, is_caught_up);
        }
        self.send_state(cx, store, peer, 0, false);
        // It is the turn of the others.
        let others = self.exchanges.iter().filter(|(_, it)| it.fetch.is_none());
        let others: Vec<NodeId> = others.map(|(peer, _)| *peer).filter(|it| *it != peer).collect();
        others.into_iter().for_each(|peer| self.fetch_if_different(cx, store, peer));
    }

    fn on_same(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        (exchange.pause, exchange.not_before) = (PAUSE, Time::from_secs(0));
        let is_caught_up = exchange.is_caught_up;
        store.counts.same += 1;
        let root = exchange.theirs;
        if self.exchanges.values().all(|it| it.theirs == root) {
            store.counts_when_same = store.counts;
        }
        store.synced = store.synced.max(clock(cx));
        tracing::debug!(%peer, "the replicas are equal");
        cx.cancel_timer(Timer::Fetch(peer));
        self.catch_up.on_all_received(cx, peer, is_caught_up);
    }

    /// It is time to fetch from a peer, or it has been silent.
    pub(crate) fn on_fetch_due(&mut self, cx: &mut Cx<'_>, store: &mut Store, peer: NodeId) {
        let now = cx.now();
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        if let Some(fetch) = &exchange.fetch {
            let left = (fetch.heard + TIMEOUT).since(now);
            if left > Duration::ZERO {
                cx.set_timer(Timer::Fetch(peer), left);
                return;
            }
            exchange.fetch = None;
            exchange.not_before = now + exchange.pause;
            exchange.pause = (2 * exchange.pause).min(store.config.compare).max(PAUSE);
        }
        self.fetch_if_different(cx, store, peer);
    }

    fn on_questions(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        number: u64,
        questions: Vec<Question>,
    ) {
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        let hashes = exchange.answers.iter().map(|answer| match answer {
            Answer::Records { known, .. } => known.len(),
            Answer::Hashes(_) | Answer::Done(_) => 0,
        });
        let is_full = hashes.sum::<usize>() > MAX_KNOWN;
        if is_full || exchange.answers.len() + questions.len() >= MAX_ANSWERS {
            store.counts.malformed += 1;
            return;
        }
        let mut split = Vec::new();
        for Question { part, known } in questions {
            match known {
                None => split.push(part),
                Some(mut known) => {
                    known.sort_unstable();
                    exchange.answers.push_back(Answer::Records { part, known, after: None });
                }
            }
        }
        if !split.is_empty() {
            exchange.answers.push_back(Answer::Hashes(split));
        }
        exchange.answers.push_back(Answer::Done(number));
        self.answer_more(cx, store);
    }

    /// Sends peers more of what they asked for, as far as there is room on their links.
    pub(crate) fn answer_more(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let mut replaced = Vec::new();
        let mut asking = Vec::new();
        for (peer, exchange) in self.exchanges.iter() {
            if cx.mesh().link_to(*peer).is_some_and(|link| link != exchange.link) {
                replaced.push(*peer);
            }
            if !exchange.answers.is_empty() {
                asking.push((*peer, exchange.link));
            }
        }
        for (peer, link) in asking {
            while has_bulk_room(cx, link) {
                let exchange = self.exchanges.get_mut(&peer);
                let Some(mut answers) = exchange.map(|it| std::mem::take(&mut it.answers)) else {
                    break;
                };
                let is_done = answers.is_empty();
                self.answer_some(cx, store, peer, &mut answers);
                if let Some(exchange) = self.exchanges.get_mut(&peer) {
                    exchange.answers = answers;
                }
                if is_done {
                    break;
                }
            }
        }
        // What was under way on the other link may be lost.
        for peer in replaced {
            if let Some(link) = cx.mesh().link_to(peer) {
                self.exchanges.insert(peer, Exchange::new(link));
                self.send_state(cx, store, peer, 0, true);
            }
        }
    }

    /// Sends one message.
    fn answer_some(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        peer: NodeId,
        answers: &mut VecDeque<Answer>,
    ) {
        let Some(link) = self.exchanges.get(&peer).map(|it| it.link) else { return };
        match answers.front() {
            None => {}
            Some(Answer::Done(number)) => {
                let number = *number;
                answers.pop_front();
                self.send_state(cx, store, peer, number, false);
            }
            Some(Answer::Hashes(parts)) => {
                let mut hashes = |part: &Part| {
                    let mut below = [Hash::default(); FAN_OUT];
                    for (hash, part) in below.iter_mut().zip(part.split()) {
                        *hash = store.table.tree.hash(part);
                    }
                    (*part, below)
                };
                let hashes: Vec<_> = parts.iter().map(&mut hashes).collect();
                answers.pop_front();
                messages::send_hashes(cx, link, &hashes);
            }
            Some(Answer::Records { .. }) => {
                let records = next_records(store, answers);
                let records: Vec<_> = records.iter().map(|(key, it)| (&key[..], it)).collect();
                messages::send_records(cx, link, &records);
            }
        }
    }
}

/// A message's worth of the records that come next. Several questions can share a message.
fn next_records(store: &Store, answers: &mut VecDeque<Answer>) -> Vec<(Key, Record)> {
    let (mut records, mut bytes, mut looked_at) = (Vec::new(), 0, 0);
    while let Some(Answer::Records { part, known, after }) = answers.front_mut() {
        let items = store.table.tree.next_run(*part, after.as_ref());
        if items.is_empty() {
            answers.pop_front();
            continue;
        }
        let mut last = None;
        for item in items {
            if bytes >= MAX_RECORDS || looked_at >= MAX_LOOKED_AT {
                break;
            }
            looked_at += 1;
            if known.binary_search(&item.hash).is_err()
                && let Some(record) = store.table.get(&item.key)
                && !record.is_merged
            {
                bytes += record.size(&item.key);
                records.push((item.key.clone(), record));
            }
            last = Some(item);
        }
        let Some(last) = last else { break };
        *after = Some((last.position, last.key));
    }
    records
}

/// What to ask about a part that differs.
fn question(tree: &crate::merkle::Tree, part: Part) -> Question {
    let is_small = tree.count(part) <= SMALL || part.depth == Part::DEEPEST;
    let known = is_small.then(|| {
        let mut after = None;
        let items = std::iter::from_fn(|| {
            let item = tree.next(part, after.as_ref())?;
            after = Some((item.position, item.key));
            Some(item.hash)
        });
        items.take(SMALL).collect()
    });
    Question { part, known }
}
