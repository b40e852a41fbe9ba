//! Wires the tree, the offers, the requests and the ledger, and gives them their pace.

use std::time::Duration;

use rs2p_base::{Capability, Link, LinkId, Time, VecMap};
use rs2p_wire::Message;

use super::fetching::Fetching;
use super::ledger::{Ledger, NOTHING, Times};
use super::number::Number;
use super::offering::Offering;
use super::recent::Recent;
use super::seen::SeenCache;
use super::tree::{Purpose, Tree};
use super::word::Word;
use crate::context::{Cx, Timer};
use crate::event::MeshEvent;
use crate::membership::{Membership, Peer};

/// While anything is owed or awaited, a node looks at it so often.
const TICK: Duration = Duration::from_millis(250);
/// The lazy links take turns to get their ids, and each has one within so many ticks.
const ROUND: usize = 8;
/// After this weight of broadcasts, all links get their ids at once, in time to fetch them.
const OFFER_AFTER: usize = Recent::MAX_WEIGHT / 8;

/// How long a node waits for the heads of its first peer. Without them, it expects every number.
const START_WITHIN: Duration = Duration::from_secs(5);

/// A node expects all numbers above the heads of its first peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Start {
    /// No peer has had heads, so each series is expected from its first arrival on.
    #[default]
    Unknown,
    /// The node has no position in the tree meanwhile, so the peer sends each later broadcast before its heads.
    Asking {
        link: Option<LinkId>,
        until: Time,
    },
    Known,
}

/// All that a node does so that its peers, and itself, learn of each broadcast.
#[derive(Debug, Default)]
pub(super) struct Gossip {
    tree: Tree,
    recent: Recent,
    offerings: VecMap<LinkId, Offering>,
    fetching: Fetching,
    ledger: Ledger,
    start: Start,
    /// The links that were asked for the broadcasts before them.
    recalled: Vec<LinkId>,
    /// The last link whose turn it was to get ids.
    turn: Option<LinkId>,
    /// The weight of the broadcasts since all links got their ids.
    unoffered: usize,
    is_ticking: bool,
}

/// Links.
impl Gossip {
    pub(super) fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(super) fn on_established(&mut self, cx: &Cx, link: LinkId) {
        if cx.links.get(link).and_then(Link::peer).is_some_and(|it| it.can(Capability::TREE)) {
            self.tree.add(link);
        }
    }

    /// A peer's welcome arrives one round trip after its link has opened.
    pub(super) fn on_welcome(&mut self, cx: &Cx, now: Time, link: LinkId) {
        if let Some(opened) = cx.links.get(link).map(Link::opened) {
            self.tree.on_round_trip(link, now.since(opened));
        }
    }

    pub(super) fn on_closed(&mut self, cx: &mut Cx, members: &Membership, now: Time, link: LinkId) {
        self.tree.remove(link);
        self.offerings.remove(&link);
        self.fetching.remove(link);
        self.recalled.retain(|it| *it != link);
        self.follow(cx, members, now);
    }

    /// Follows a change of the peers. A new one learns what this node has known before their link.
    pub(super) fn follow(&mut self, cx: &mut Cx, members: &Membership, now: Time) {
        for link in members.peers().values().map(Peer::link) {
            if !self.ledger.is_empty() && self.tree.branch(link).is_some_and(|it| !it.is_of_peer())
            {
                with_offering(&mut self.offerings, link, |it| it.begin(&self.recent, &self.ledger));
                if self.start == Start::Known {
                    self.compare(cx, now, link);
                }
            }
        }
        let spare = members.spare_links(cx);
        let purpose = |peer: &Peer| match peer.is_outgoing() {
            false => Purpose::Accepted,
            true if spare.binary_search(&peer.link()).is_ok() => Purpose::Spare,
            true => Purpose::Dialled,
        };
        self.tree.set_purposes(members.peers().values().map(|it| (it.link(), purpose(it))));
        self.ask_for_start(cx, now);
        self.review_tree(cx, now);
    }

    /// Asks the first peer for all its heads, or the next one if that has left.
    fn ask_for_start(&mut self, cx: &mut Cx, now: Time) {
        let until = match self.start {
            Start::Unknown => now + START_WITHIN,
            Start::Asking { link, until } if link.and_then(|it| self.tree.branch(it)).is_none() => {
                until
            }
            _ => return,
        };
        if self.tree.links().next().is_none() {
            return;
        }
        // A peer that has dialled this node can be as new, so a dial of this node is worth waiting for.
        let is_opening = |link: &Link| link.origin().is_outgoing() && link.peer().is_none();
        let is_dialling = cx.links.dialling() > 0 || cx.links.iter().any(is_opening);
        let is_informed = |link: &LinkId| {
            self.peer_has_heads(*link) == Some(true)
                || cx.links.get(*link).is_some_and(|link| link.origin().is_outgoing())
        };
        let link = match self.tree.links().find(is_informed) {
            None if !is_dialling => self.tree.links().next(),
            informed => informed,
        };
        self.start = Start::Asking { link, until };
        self.tree.stay_detached(until);
        let Some(link) = link else { return };
        with_offering(&mut self.offerings, link, |it| it.summarize(cx, now, link, NOTHING.into()));
        self.answer_first_peer(cx, now, link);
    }

    fn answer_first_peer(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        match self.peer_has_heads(link) {
            Some(false) => self.end_start(cx, now),
            _ => self.compare(cx, now, link),
        }
    }

    fn peer_has_heads(&self, link: LinkId) -> Option<bool> {
        self.offerings.get(&link)?.peer_has_heads()
    }

    /// Turns to the other peers. One that has just started as well thus gets complete heads.
    fn end_start(&mut self, cx: &mut Cx, now: Time) {
        self.start = Start::Known;
        self.tree.stay_detached(now);
        Vec::from_iter(self.tree.links()).into_iter().for_each(|link| self.compare(cx, now, link));
        self.review_tree(cx, now);
    }

    fn compare(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        if !self.ledger.is_empty() || self.offerings.contains_key(&link) {
            with_offering(&mut self.offerings, link, |offering| {
                offering.compare(cx, now, link, &self.ledger);
                offering.summarize(cx, now, link, self.ledger.summary());
            });
        }
    }

    pub(super) fn review_tree(&mut self, cx: &mut Cx, now: Time) {
        if matches!(self.start, Start::Asking { until, .. } if until <= now) {
            return self.end_start(cx, now);
        }
        for (link, stance) in self.tree.review(now) {
            Word::Stance(stance).send(cx, now, link);
        }
        cx.timers.set(Timer::Tree, self.tree.poll_timeout());
        self.plan(cx, now);
    }
}

/// Broadcasts.
impl Gossip {
    /// A broadcast enters the nodes that know trees. A network that has none never builds a tree.
    pub(super) fn plant_tree(&mut self, cx: &mut Cx, now: Time, instance: u32) {
        if self.tree.is_missing() {
            self.tree.plant((cx.network_time(now), instance));
            self.review_tree(cx, now);
        }
    }

    pub(super) fn is_copy(&self, cx: &Cx, now: Time, number: Number) -> Option<bool> {
        self.ledger.is_copy(times(cx, now), number)
    }

    pub(super) fn on_arrived(&mut self, cx: &mut Cx, now: Time, number: Number) {
        let is_first = self.start == Start::Unknown && !self.ledger.knows(number.series);
        self.ledger.on_arrived(times(cx, now), number);
        if is_first {
            self.ledger.expect_above(number.series, number.mark.number);
        }
        if self.ledger.has_gaps() {
            self.tick_soon(cx, now);
        }
    }

    /// A broadcast exists, but this node has not taken it.
    pub(super) fn on_dropped(&mut self, cx: &mut Cx, now: Time, number: Number) {
        let is_expected = self.start != Start::Unknown || self.ledger.knows(number.series);
        if is_expected && self.is_copy(cx, now, number) == Some(false) {
            self.ledger.learn(times(cx, now), number.series, number.mark);
            self.plan(cx, now);
        }
    }

    /// A link gets the id of the broadcast that is [kept](Self::keep) next.
    pub(super) fn owe(&mut self, link: LinkId) {
        with_offering(&mut self.offerings, link, |it| it.owe(self.recent.places().end));
    }

    pub(super) fn keep(
        &mut self,
        cx: &mut Cx,
        now: Time,
        message: Message,
        number: Option<Number>,
    ) {
        self.unoffered += self.recent.push(now, message, number.map(|it| it.mark.written));
        if self.unoffered >= OFFER_AFTER {
            self.unoffered = 0;
            Vec::from_iter(self.creditors()).into_iter().for_each(|it| self.offer(cx, now, it));
        }
        self.tick_soon(cx, now);
    }

    /// Sends this node's latest broadcasts to the peers that may have only their ids, and the heads for any others.
    #[cfg(feature = "plain")]
    pub(super) fn send_last_words(&mut self, cx: &mut Cx, now: Time) {
        let words = self.recent.last_words(now, cx.local().id_text().as_bytes());
        self.offerings.retain(|link, offering| {
            if !words.is_empty() {
                offering.send_last_words(cx, now, *link, &words, &self.ledger);
            }
            true
        });
    }
}

/// Notices and ticks.
impl Gossip {
    pub(super) fn on_word(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        word: Word,
    ) {
        let is_first =
            matches!(self.start, Start::Asking { link: first, .. } if first == Some(link));
        let Self { tree, recent, offerings, fetching, ledger, .. } = self;
        match word {
            Word::Stance(stance) => {
                tree.on_stance(now, link, stance);
                self.review_tree(cx, now);
            }
            Word::Have(offered) => {
                with_offering(offerings, link, |it| it.on_offered(&offered));
                fetching.on_offered(cx, seen, now, link, offered);
            }
            Word::Ask(places) => {
                with_offering(offerings, link, |offering| {
                    offering.on_asked(recent, &places);
                    offering.serve(cx, now, link, recent);
                    offering.offer_ids(cx, now, link, recent);
                });
                tree.graft(now, link);
                cx.timers.set(Timer::Tree, tree.poll_timeout());
            }
            Word::Summary(summary) => {
                with_offering(offerings, link, |it| it.on_summary(summary));
                match self.start {
                    Start::Known => self.compare(cx, now, link),
                    _ if is_first => self.answer_first_peer(cx, now, link),
                    _ => self.ask_for_start(cx, now),
                }
            }
            Word::Heads(heads) => {
                for head in &heads {
                    ledger.on_head(times(cx, now), *head);
                    if is_first {
                        ledger.expect_above(head.series, head.last.number);
                    }
                }
                if is_first && heads.len() < Word::MAX_ITEMS {
                    self.end_start(cx, now);
                }
            }
            Word::Recall(since) => with_offering(offerings, link, |offering| {
                offering.on_recall(recent, since);
                offering.offer_ids(cx, now, link, recent);
            }),
        }
        self.plan(cx, now);
    }

    pub(super) fn on_tick(&mut self, cx: &mut Cx, seen: &SeenCache, now: Time) {
        self.recent.expire(now);
        self.offerings.retain(|link, offering| {
            offering.expire(&self.recent);
            offering.serve(cx, now, *link, &self.recent);
            true
        });
        self.fetching.on_tick(cx, seen, now, TICK / 2 + self.tree.detour());
        if self.ledger.has_gaps() && !matches!(self.start, Start::Asking { .. }) {
            if self.ledger.has_lasting_gap(now) {
                self.recall(cx, now);
            }
            self.report(cx, now);
        }
        self.offer_in_turn(cx, now);
        self.is_ticking = false;
        cx.timers.set(Timer::Gossip, self.recent.poll_timeout());
        self.plan(cx, now);
    }

    /// A link carries or offers all broadcasts since it has opened. A gap can be older.
    fn recall(&mut self, cx: &mut Cx, now: Time) {
        for link in self.tree.links() {
            if let Err(place) = self.recalled.binary_search(&link) {
                self.recalled.insert(place, link);
                Word::Recall(Time::default()).send(cx, now, link);
            }
        }
    }

    fn report(&mut self, cx: &mut Cx, now: Time) {
        let count = self.ledger.take_missed(now, self.fetching.is_busy());
        if count > 0 {
            tracing::warn!(
                count,
                "missed broadcasts: this node or a relay was cut off or too slow, and no peer has them any more"
            );
            cx.emit(MeshEvent::Missed { count });
            for link in self.tree.links() {
                with_offering(&mut self.offerings, link, Offering::owe_heads);
            }
        }
    }

    /// A link of the tree that has skipped something gets its ids in each tick, and the others in turn.
    fn offer_in_turn(&mut self, cx: &mut Cx, now: Time) {
        let carries = |link: &LinkId| self.tree.branch(*link).is_some_and(|it| it.carries(false));
        let (mut links, mut lazy): (Vec<_>, Vec<_>) = self.creditors().partition(carries);
        let served = lazy.partition_point(|link| Some(*link) <= self.turn);
        lazy.rotate_left(served);
        let is_used = |link: &&LinkId| self.tree.branch(**link).is_some_and(|it| !it.is_unused());
        lazy.truncate(self.offerings.keys().filter(is_used).count().div_ceil(ROUND));
        self.turn = lazy.last().copied().or(self.turn);
        links.append(&mut lazy);
        links.into_iter().for_each(|link| self.offer(cx, now, link));
    }

    fn offer(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        with_offering(&mut self.offerings, link, |offering| {
            offering.offer_ids(cx, now, link, &self.recent);
            offering.offer_heads(cx, now, link, &self.ledger);
        });
    }

    /// The links that are owed ids or heads. An unused one gets them when it comes into use.
    fn creditors(&self) -> impl Iterator<Item = LinkId> {
        let links = self.offerings.iter().filter(|(_, it)| it.owes()).map(|(link, _)| *link);
        links.filter(|link| self.tree.branch(*link).is_some_and(|it| !it.is_unused()))
    }

    fn plan(&mut self, cx: &mut Cx, now: Time) {
        let has_work = || {
            self.ledger.has_gaps()
                || self.fetching.is_busy()
                || self.offerings.values().any(Offering::is_serving)
                || self.creditors().next().is_some()
        };
        if !self.is_ticking && has_work() {
            self.tick_soon(cx, now);
        }
    }

    fn tick_soon(&mut self, cx: &mut Cx, now: Time) {
        if !std::mem::replace(&mut self.is_ticking, true) {
            cx.timers.set(Timer::Gossip, Some(now + TICK));
        }
    }
}

fn times(cx: &Cx, now: Time) -> Times {
    Times { now, network: cx.network_time(now) }
}

/// A link has an offering from its first use on, so that a network without broadcasts has none.
fn with_offering(
    offerings: &mut VecMap<LinkId, Offering>,
    link: LinkId,
    act: impl FnOnce(&mut Offering),
) {
    if let Some(offering) = offerings.get_mut(&link) {
        return act(offering);
    }
    let mut offering = Offering::default();
    act(&mut offering);
    offerings.insert(link, offering);
}
