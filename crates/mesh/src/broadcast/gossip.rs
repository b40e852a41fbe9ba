//! Wires the tree, the offers, the requests and the ledger, and gives them their pace.

use std::time::Duration;

use rs2p_base::{Capability, Link, LinkId, Time, VecMap};
use rs2p_wire::Message;

use super::fetching::Fetching;
use super::ledger::{Ledger, Times};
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

/// All that a node does so that its peers, and itself, learn of each broadcast.
#[derive(Debug, Default)]
pub(super) struct Gossip {
    tree: Tree,
    recent: Recent,
    offerings: VecMap<LinkId, Offering>,
    fetching: Fetching,
    ledger: Ledger,
    /// When the node had its first peer.
    joined: Option<Time>,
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
            self.joined.get_or_insert(now);
            if !self.ledger.is_empty() && self.tree.branch(link).is_some_and(|it| !it.is_of_peer())
            {
                with_offering(&mut self.offerings, link, |offering| {
                    offering.begin(&self.recent, &self.ledger);
                    offering.summarize(cx, now, link, &self.ledger);
                });
            }
        }
        let spare = members.spare_links(cx);
        let purpose = |peer: &Peer| match peer.is_outgoing() {
            false => Purpose::Accepted,
            true if spare.binary_search(&peer.link()).is_ok() => Purpose::Spare,
            true => Purpose::Dialled,
        };
        self.tree.set_purposes(members.peers().values().map(|it| (it.link(), purpose(it))));
        self.review_tree(cx, now);
    }

    pub(super) fn review_tree(&mut self, cx: &mut Cx, now: Time) {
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

    pub(super) fn lacks(&self, number: Number) -> bool {
        self.ledger.lacks(number)
    }

    pub(super) fn has_had(&self, number: Number) -> bool {
        self.ledger.has_had(number)
    }

    pub(super) fn on_arrived(&mut self, cx: &mut Cx, now: Time, number: Number) {
        self.ledger.on_arrived(self.times(cx, now), number);
        if self.ledger.has_gaps() {
            self.tick_soon(cx, now);
        }
    }

    pub(super) fn on_dropped(&mut self, cx: &mut Cx, now: Time, number: Number) {
        self.ledger.on_dropped(self.times(cx, now), number);
        self.plan(cx, now);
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

    fn times(&self, cx: &Cx, now: Time) -> Times {
        let joined = cx.network_time(self.joined.unwrap_or(now));
        Times { now, network: cx.network_time(now), joined }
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
        let times = self.times(cx, now);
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
                with_offering(offerings, link, |it| it.on_summary(cx, now, link, ledger, &summary));
            }
            Word::Heads(heads) => {
                if heads.into_iter().filter(|head| ledger.on_head(times, *head)).count() > 0 {
                    self.owe_heads(Some(link));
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
        if self.ledger.has_gaps() {
            self.recall(cx, now);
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
                Word::Recall(self.times(cx, now).joined).send(cx, now, link);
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
            self.owe_heads(None);
        }
    }

    fn owe_heads(&mut self, except: Option<LinkId>) {
        for link in self.tree.links().filter(|link| Some(*link) != except) {
            with_offering(&mut self.offerings, link, Offering::owe_heads);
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
