//! Chooses the one node that creates a consistent ring.
//!
//! Each node without a ring has one vote. A candidate needs the votes of all its peers that have no ring, so
//! two candidates that are peers, or have a common one, cannot both win. A vote returns only when its
//! candidate has withdrawn: one that has fallen silent may have won.

use rs2p_base::NodeId;

use super::message::Ballot;
use super::peers::Peers;
use crate::context::Cx;

#[derive(Debug, Default)]
pub(crate) struct Election {
    /// A candidate votes for itself.
    vote: Option<Ballot>,
    candidacies: u64,
}

/// The most that a node may do in an election now. A vote that it has cast for another node remains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    Abstain,
    Vote,
    Stand,
}

impl Election {
    pub(crate) fn vote(&self) -> Option<Ballot> {
        self.vote
    }

    /// Votes, stands or withdraws. Returns whether this node has won.
    pub(crate) fn review(&mut self, cx: &Cx<'_>, peers: &Peers, right: Right) -> bool {
        let may_stand = right == Right::Stand;
        let votes = || peers.without_ring().map(|(id, hello)| (id, hello.vote));
        // Of two candidates, the one with the higher id withdraws.
        let stands = may_stand
            && !votes().any(|(_, vote)| vote.is_some_and(|ballot| ballot.candidate < cx.id));
        self.vote.take_if(|ballot| {
            if ballot.candidate == cx.id { !stands } else { has_withdrawn(peers, *ballot) }
        });
        if self.vote.is_none() && right != Right::Abstain {
            self.vote = votes().find_map(|(id, vote)| vote.filter(|ballot| ballot.candidate == id));
        }
        if self.vote.is_none() && stands {
            self.candidacies += 1;
            let number = (cx.incarnation >> 16) + self.candidacies;
            self.vote = Some(Ballot { candidate: cx.id, number });
        }
        self.candidate() == Some(cx.id) && votes().all(|(_, vote)| vote == self.vote)
    }

    pub(crate) fn candidate(&self) -> Option<NodeId> {
        self.vote.map(|ballot| ballot.candidate)
    }
}

fn has_withdrawn(peers: &Peers, ballot: Ballot) -> bool {
    peers.hello(ballot.candidate).is_some_and(|hello| hello.vote != Some(ballot))
}
