//! Whether a node may create a consistent ring. Such rings never merge, so there has to be exactly one.
//!
//! Empty nodes cannot tell a first start from the loss of their disks. A node that decides by itself goes by a majority
//! of its seeds. The operator's command needs all seeds, and so does the vote of a node that awaits it.

use std::time::Duration;

use rs2p_base::{Endpoint, NodeId, RequestId, Time};

use crate::context::{Cx, Timer};
use crate::error::InitError;
use crate::event::ChordEvent;
use crate::ring::{Admission, Election, Peers, Redials, Right, Role, Tally};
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
    /// The seeds that do not answer, if the node awaits a command.
    silent: Vec<Endpoint>,
    /// The operator's commands to create a ring, each with its deadline. The oldest is first.
    commands: Vec<(RequestId, Time)>,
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
    /// Only on the operator's command.
    OnCommand,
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
        let empty = redials.tally(|id| is_empty(peers, me, id));
        self.tally = redials.tally(|id| confirms_no_ring(peers, me, id));

        let holders = peers.hellos().filter(|(_, hello)| hello.role != Role::Client);
        let rings = Vec::from_iter(holders.filter_map(|(_, hello)| hello.ring.id));
        let has_ring = rings.iter().any(|ring| admission.may_follow(cx, peers, *ring));
        // A ring that has dialled this node may be that of a seed which is down.
        let has_other_ring = !has_ring && !rings.is_empty();
        let is_unsure = has_other_ring && !self.tally.is_all();

        // A node that cannot reach its own seeds must not report that there is no ring.
        let is_ready = if creates == Creates::OnCommand {
            self.silent = redials.seeds_without(|id| is_empty(peers, me, id));
            self.is_unsure = has_other_ring;
            wants_to_join && empty.is_all()
        } else {
            self.is_unsure = is_unsure && has_listened;
            has_listened && empty.is_majority() && (!has_other_ring || empty.is_all())
        };

        let is_commanded = wants_to_join && !self.commands.is_empty() && self.tally.is_all();
        let is_entitled = match creates {
            Creates::Never | Creates::OnCommand => false,
            Creates::IfAgreed => has_listened && empty.is_majority() && self.tally.is_majority(),
            Creates::Explicitly => has_listened || wants_to_join && redials.has_tried_seeds(),
        };
        let has_ruled_out_rings = !has_ring && !is_unsure && !peers.awaits_hello();
        let right = if (is_commanded || is_entitled) && has_ruled_out_rings {
            Right::Stand
        } else if creates == Creates::OnCommand && wants_to_join && !is_ready {
            // A voter joins the winner's ring, and this node may be a replacement in another one.
            Right::Abstain
        } else {
            Right::Vote
        };
        let has_won = self.election.review(cx, peers, right);
        if !has_won {
            admission.set_vote(cx, peers, is_ready, self.election.vote());
        }
        if wants_to_join {
            cx.wake(Timer::Listen, TICK);
        }
        has_won
    }

    /// Lets the node stand for some seconds, so that dials and answers in transit can arrive.
    pub(super) fn command(&mut self, now: Time, request: RequestId) {
        self.commands.push((request, now + COMMAND_TIMEOUT));
    }

    /// The node has a ring, which it `has_created`, or has found.
    pub(super) fn finish_commands(&mut self, cx: &mut Cx<'_>, mut has_created: bool) {
        for (request, _) in self.commands.drain(..) {
            cx.events.push(ChordEvent::Init { request, result: Ok(has_created) });
            // The later commands find the ring of the first.
            has_created = false;
        }
    }

    pub(super) fn expire_commands(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        admission: &Admission,
        redials: &Redials,
    ) {
        while let Some(&(request, deadline)) = self.commands.first() {
            if cx.now < deadline {
                return cx.wake(Timer::Listen, TICK);
            }
            self.commands.remove(0);
            let error = why_not_created(cx.id, peers, admission, redials);
            cx.events.push(ChordEvent::Init { request, result: Err(error) });
        }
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
            None if creates == Creates::OnCommand => {
                NotServing::AwaitsInit { silent: self.silent.clone() }
            }
            None if self.ticks < LISTENING || self.tally.is_majority() => NotServing::Listening,
            None => NotServing::AwaitsSeeds { answered, seeds },
        }
    }
}

/// Whether a node is this one, or a peer that answers, has the same settings, and has no ring.
fn is_empty(peers: &Peers, me: NodeId, id: NodeId) -> bool {
    id == me || peers.without_ring().any(|(peer, _)| peer == id)
}

/// Whether such a peer has also found no ring among its own seeds.
fn confirms_no_ring(peers: &Peers, me: NodeId, id: NodeId) -> bool {
    id == me || peers.without_ring().any(|(peer, hello)| peer == id && hello.is_ready)
}

fn why_not_created(
    me: NodeId,
    peers: &Peers,
    admission: &Admission,
    redials: &Redials,
) -> InitError {
    let is_seed = |id| redials.seed_nodes().any(|node| node == Some(id));
    if let Some(other) = admission.other_rings(peers).find(|other| is_seed(other.peer)) {
        return InitError::OtherSettings(Box::new(other));
    }
    let silent = redials.seeds_without(|id| is_empty(peers, me, id));
    if !silent.is_empty() {
        return InitError::Silent { seeds: silent };
    }
    let unconfirmed = redials.seeds_without(|id| confirms_no_ring(peers, me, id));
    if !unconfirmed.is_empty() {
        return InitError::Unconfirmed { seeds: unconfirmed };
    }
    InitError::NotAgreed
}

/// Longer than two redials of a seed.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_millis(500);
/// In ticks.
const LISTENING: u32 = 10;
const ASK_EVERY: u32 = 4;
