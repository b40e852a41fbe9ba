//! Decides which links carry payloads: those of one tree, which all authors share.
//!
//! Each node tells its peers its [`Position`], and takes as its parent the peer with the quickest way to the
//! oldest root. A link is *lazy* if both ends have the same root, and neither is the other's parent. Any other
//! link carries payloads, so whatever is unsettled costs copies, and loses nothing.
//!
//! A parent is always nearer to the root than its child, which excludes cycles (the feasibility condition of
//! Babel, RFC 8966). A node without such a peer gives up its position, and waits until its descendants have
//! noticed.
//!
//! Plumtree instead prunes each link that delivers a copy. With several authors at once, that cuts one cycle in
//! several places, and the repairs create new cycles.

use std::time::Duration;

use rs2p_base::{LinkId, Time, VecMap};

/// A node that has lost its position takes none for so long.
const DETACHED_FOR: Duration = Duration::from_secs(1);
/// A peer that had to fetch a broadcast gets all payloads for so long: the tree does not serve it.
const GRAFTED_FOR: Duration = Duration::from_secs(10);
/// What a link costs beyond its round trip, in ms. In a fast network, the tree has the fewest hops.
const HOP: u16 = 10;
/// The most that a round trip counts, in ms. A spare link costs so much more.
const FAR: u16 = 1_000;
/// A node uses at least so many links if it has them, so that one that fails silently does not cut it off.
const MIN_USED: usize = 4;
/// A peer that changes its stance more often in a second has none.
const MAX_CHANGES: u8 = 64;

/// A node's part of the tree.
#[derive(Debug, Default)]
pub(super) struct Tree {
    branches: VecMap<LinkId, Branch>,
    position: Option<Position>,
    /// `None` at the root, and without a position.
    parent: Option<LinkId>,
    detached_until: Option<Time>,
}

/// Where a node is in a tree. Less is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// When the root began the tree, and its instance.
    pub(super) root: (Time, u32),
    /// The cost of the links from there.
    pub(super) distance: u16,
}

/// What a node with a position tells one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stance {
    pub(super) position: Position,
    /// Whether that peer is its parent.
    pub(super) is_child: bool,
    /// Whether it has dialled enough links without this one.
    pub(super) is_spare: bool,
    /// Whether the link is spare, but the node has too few others.
    pub(super) is_needed: bool,
}

/// Why a link to a peer exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Accepted,
    Dialled,
    /// Dialled beyond the links that the mesh needs, as for a direct message.
    Spare,
}

/// A link to a node that knows trees.
#[derive(Debug, Default)]
pub(super) struct Branch {
    /// `None` unless it is the link of a peer.
    purpose: Option<Purpose>,
    round_trip: u16,
    told: Option<Stance>,
    heard: Option<Stance>,
    /// The second of the peer's last change, and its changes in it.
    changes: (u64, u8),
    /// Whether broadcasts may be under way that count on this link.
    is_relied_on: bool,
    is_lazy: bool,
    /// Whether it carries this node's own broadcasts although it is lazy.
    is_backup: bool,
    /// Until when it carries all broadcasts although it is lazy.
    grafted_until: Option<Time>,
}

impl Branch {
    /// Whether it carries the payloads of this node's own broadcasts, or those of the others.
    pub(super) fn carries(&self, is_own: bool) -> bool {
        !self.is_lazy || self.grafted_until.is_some() || is_own && self.is_backup
    }

    pub(super) fn is_of_peer(&self) -> bool {
        self.purpose.is_some()
    }

    /// Whether it carries not even ids.
    pub(super) fn is_unused(&self) -> bool {
        let is_needed = self.told.iter().chain(&self.heard).any(|stance| stance.is_needed);
        self.purpose.is_none() || self.is_spare() && !is_needed && !self.carries(false)
    }

    fn is_spare(&self) -> bool {
        self.purpose == Some(Purpose::Spare) || self.heard.is_some_and(|it| it.is_spare)
    }

    fn cost(&self) -> u16 {
        HOP + self.round_trip + if self.is_spare() { FAR } else { 0 }
    }

    fn peer_position(&self) -> Option<Position> {
        self.purpose.and(self.heard).map(|stance| stance.position)
    }

    /// The position that this node would have as the peer's child.
    fn offer(&self) -> Option<Position> {
        let Position { root, distance } = self.peer_position()?;
        Some(Position { root, distance: distance.checked_add(self.cost())? })
    }
}

impl Tree {
    pub(super) fn branch(&self, link: LinkId) -> Option<&Branch> {
        self.branches.get(&link)
    }

    /// The links of the peers that know trees.
    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.branches.iter().filter(|(_, it)| it.purpose.is_some()).map(|(link, _)| *link)
    }

    pub(super) fn add(&mut self, link: LinkId) {
        self.branches.insert(link, Branch { round_trip: FAR, ..Branch::default() });
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.branches.remove(&link);
    }

    pub(super) fn set_purposes(&mut self, purposes: impl Iterator<Item = (LinkId, Purpose)>) {
        self.branches.values_mut().for_each(|branch| branch.purpose = None);
        for (link, purpose) in purposes {
            if let Some(branch) = self.branches.get_mut(&link) {
                branch.purpose = Some(purpose);
            }
        }
    }

    pub(super) fn on_round_trip(&mut self, link: LinkId, time: Duration) {
        if let Some(branch) = self.branches.get_mut(&link) {
            branch.round_trip = branch.round_trip.min(time.as_millis().try_into().unwrap_or(FAR));
        }
    }

    pub(super) fn on_stance(&mut self, now: Time, link: LinkId, stance: Option<Stance>) {
        let Some(branch) = self.branches.get_mut(&link) else { return };
        let (second, count) = branch.changes;
        let count = if second == now.as_secs() { count.saturating_add(1) } else { 1 };
        branch.changes = (now.as_secs(), count);
        branch.heard = stance.filter(|_| count <= MAX_CHANGES);
    }

    pub(super) fn graft(&mut self, now: Time, link: LinkId) {
        if let Some(branch) = self.branches.get_mut(&link) {
            branch.grafted_until = Some(now + GRAFTED_FOR);
        }
    }

    /// Takes no position before this time, so that all links carry payloads.
    pub(super) fn stay_detached(&mut self, until: Time) {
        self.detached_until = Some(until);
    }

    /// Whether the node could become the root of a new tree.
    pub(super) fn is_missing(&self) -> bool {
        self.position.is_none() && self.detached_until.is_none() && !self.branches.is_empty()
    }

    pub(super) fn plant(&mut self, root: (Time, u32)) {
        self.branches.values_mut().for_each(|branch| branch.is_relied_on = true);
        self.position = Some(Position { root, distance: 0 });
    }

    /// How much later than a peer this node can get a broadcast from a sound tree.
    pub(super) fn detour(&self) -> Duration {
        let peers = self.branches.values().filter_map(Branch::peer_position);
        let farthest = peers.chain(self.position).map(|it| it.distance).max().unwrap_or(0);
        Duration::from_millis(farthest.min(FAR).into())
    }

    /// When [`review`](Self::review) has something to end.
    pub(super) fn poll_timeout(&self) -> Option<Time> {
        let grafts = self.branches.values().filter_map(|branch| branch.grafted_until);
        grafts.chain(self.detached_until).min()
    }

    /// Follows any change, and returns what the peers have to be told.
    pub(super) fn review(&mut self, now: Time) -> Vec<(LinkId, Option<Stance>)> {
        let had_position = self.position.is_some();
        self.choose_parent(now);
        let (settled, mut news) = (now + self.detour(), Vec::new());
        let needed = self.needed_spares();
        for link in Vec::from_iter(self.branches.keys().copied()) {
            let Some(branch) = self.branches.get_mut(&link) else { continue };
            let stance = self.position.zip(branch.purpose).map(|(position, purpose)| Stance {
                position,
                is_child: self.parent == Some(link),
                is_spare: purpose == Purpose::Spare,
                is_needed: needed.contains(&link),
            });
            if std::mem::replace(&mut branch.told, stance) != stance {
                news.push((link, stance));
            }
            branch.is_lazy = stance.zip(branch.heard).is_some_and(|(own, other)| {
                own.position.root == other.position.root && !own.is_child && !other.is_child
            });
            branch.is_relied_on |= !had_position || !branch.is_lazy && branch.heard.is_some();
            branch.grafted_until.take_if(|until| *until <= now);
            if branch.is_lazy && std::mem::take(&mut branch.is_relied_on) {
                branch.grafted_until = branch.grafted_until.max(Some(settled));
            }
        }
        self.choose_backups();
        news
    }

    /// The spare links that bring the node to [`MIN_USED`]. A node dials no peer that has dialled it, so most of its links
    /// can be the spare ones of others.
    fn needed_spares(&self) -> Vec<LinkId> {
        let peers = || self.branches.iter().filter(|(_, branch)| branch.is_of_peer());
        let used = peers().filter(|(_, branch)| !branch.is_spare()).count();
        let spare = peers().filter(|(_, branch)| branch.is_spare()).map(|(link, _)| *link);
        spare.take(MIN_USED.saturating_sub(used)).collect()
    }

    fn choose_parent(&mut self, now: Time) {
        self.detached_until.take_if(|until| *until <= now);
        if self.detached_until.is_some() {
            return;
        }
        let best_of = |may: &dyn Fn(&Branch) -> bool| {
            let branches = self.branches.iter().filter(|(_, branch)| may(branch));
            branches.filter_map(|(link, branch)| Some((branch.offer()?, *link))).min()
        };
        // A small gain is not worth the notices of all descendants.
        let worth = self.position.map(|it| Position { distance: it.distance / 8 * 7, ..it });
        let is_nearer = |it: &Branch| it.peer_position().is_some_and(|it| Some(it) < self.position);
        if let Some((offer, link)) = best_of(&|_| true)
            && worth.is_none_or(|worth| offer < worth)
        {
            (self.position, self.parent) = (Some(offer), Some(link));
        } else if self.parent.is_some_and(|link| !self.branch(link).is_some_and(is_nearer)) {
            self.parent = best_of(&is_nearer).map(|(_, link)| link);
            if self.parent.is_none() {
                (self.position, self.detached_until) = (None, Some(now + DETACHED_FOR));
            }
        }
    }

    /// An author sends to two peers at least, and to one that it has dialled. So no single peer, and none that has
    /// come by itself, can make it wait, or be the only one with its last words.
    fn choose_backups(&mut self) {
        self.branches.values_mut().for_each(|branch| branch.is_backup = false);
        self.add_backup(1, |it| it.purpose == Some(Purpose::Dialled));
        self.add_backup(2, |it| it.purpose.is_some());
    }

    fn add_backup(&mut self, wanted: usize, counts: fn(&Branch) -> bool) {
        let carries = |branch: &Branch| !branch.is_lazy || branch.is_backup;
        if self.branches.values().filter(|it| counts(it) && carries(it)).count() < wanted {
            let others = self.branches.values_mut().filter(|it| counts(it) && !carries(it));
            if let Some(nearest) = others.min_by_key(|it| it.cost()) {
                nearest.is_backup = true;
            }
        }
    }
}
