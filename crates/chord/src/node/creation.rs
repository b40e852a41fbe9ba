//! Whether a node may create a consistent ring. Such rings never merge, so there has to be exactly one.

use std::time::Duration;

use rs2p_base::NodeId;

use crate::context::{Cx, Timer};
use crate::ring::{Admission, Election, Peers, Redials, Role, Tally};
use crate::status::NotServing;

#[derive(Debug, Default)]
pub(super) struct Creation {
    election: Election,
    /// For how long the node has listened. A paused node receives nothing, so it counts ticks.
    ticks: u32,
    /// The seeds that have answered that they have no ring.
    tally: Tally,
    /// Whether a peer is in a ring that no seed confirms or rules out.
    is_unsure: bool,
}

/// Under which condition a node creates a ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Creates {
    #[default]
    Never,
    /// It has listened, and most of its seeds have no ring.
    IfAgreed,
    /// Its first dials have found no ring.
    Explicitly,
}

impl Creation {
    /// Call it while the node has no ring. Returns whether it may create one now.
    pub(super) fn review(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        admission: &mut Admission,
        redials: &Redials,
        wants_to_join: bool,
        creates: Creates,
    ) -> bool {
        let me = cx.id;
        let has_listened = wants_to_join && self.ticks >= LISTENING;
        let hello = |id| peers.without_ring().find(|(peer, _)| *peer == id).map(|(_, it)| it);
        // A node that cannot reach its own seeds must not report that there is no ring.
        let empty = redials.tally(|id| id == me || hello(id).is_some());
        let is_ready = has_listened && empty.is_majority();
        self.tally = redials.tally(|id| id == me || hello(id).is_some_and(|it| it.is_ready));
        let is_entitled = match creates {
            Creates::Never => false,
            Creates::IfAgreed => is_ready && self.tally.is_majority(),
            Creates::Explicitly => has_listened || wants_to_join && redials.has_tried_seeds(),
        };
        let holders = peers.hellos().filter(|(_, it)| it.role != Role::Client);
        let rings = Vec::from_iter(holders.filter_map(|(_, it)| it.ring.id));
        let has_ring = rings.iter().any(|ring| admission.may_follow(cx, peers, *ring));
        // A ring that has dialled this node may be that of a seed which is down.
        let is_unsure = !has_ring && !rings.is_empty() && self.tally.answered < self.tally.seeds;
        self.is_unsure = is_unsure && has_listened;
        let may_stand = is_entitled && !has_ring && !is_unsure && !peers.awaits_hello();
        let is_ready = is_ready && (rings.is_empty() || has_ring || empty.answered == empty.seeds);
        let has_won = self.election.review(cx, peers, may_stand);
        if !has_won {
            admission.set_vote(cx, peers, is_ready, self.election.vote());
        }
        if wants_to_join {
            cx.wake(Timer::Listen, TICK);
        }
        has_won
    }

    pub(super) fn on_tick(&mut self, cx: &mut Cx<'_>, peers: &mut Peers, admission: &Admission) {
        self.ticks = self.ticks.saturating_add(1);
        // A hello can be lost when a link is replaced, and a silent peer has to become suspect.
        if self.ticks.is_multiple_of(ASK_EVERY) {
            for id in peers.ids().collect::<Vec<NodeId>>() {
                admission.introduce(cx, id, true);
                peers.expect_reply(cx, id);
            }
        }
    }

    pub(super) fn has_seeds(&self) -> bool {
        self.tally.seeds > 0
    }

    /// Why the node has not created a ring yet.
    pub(super) fn obstacle(&self, creates: Creates) -> NotServing {
        let Tally { answered, seeds } = self.tally;
        match self.election.candidate() {
            Some(candidate) => NotServing::Electing { candidate },
            None if self.is_unsure => NotServing::UnconfirmedRing,
            None if creates == Creates::Never => NotServing::NoRing,
            None if self.ticks < LISTENING || self.tally.is_majority() => NotServing::Listening,
            None => NotServing::AwaitsSeeds { answered, seeds },
        }
    }
}

const TICK: Duration = Duration::from_millis(500);
/// In ticks.
const LISTENING: u32 = 10;
const ASK_EVERY: u32 = 4;
