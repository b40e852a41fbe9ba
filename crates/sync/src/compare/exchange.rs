//! The comparison with one peer.

use rs2p_base::{LinkId, NodeId};

use super::answers::Answers;
use super::fetch::Fetch;
use super::history::{History, Standing};
use crate::details::{Details, Progress};
use crate::difference::{Difference, DifferenceCause};
use crate::horizon::Horizon;
use crate::merkle::Hash;
use crate::store::Store;

/// What this node knows of a peer's replica, and what the two are sending each other.
#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) link: LinkId,
    /// The root hash of the peer, when it last sent it.
    pub(super) theirs: Option<Hash>,
    /// Whether the peer has received everything that its own peers had.
    pub(super) is_caught_up: bool,
    /// From its last state, once it has sent one.
    pub(super) details: Option<Details>,
    pub(super) horizon: Horizon,
    /// Its time, as the peer has sent it.
    pub(super) claimed_time: u64,
    /// The horizon of this node, as the peer knows it.
    pub(super) sent_horizon: Horizon,
    pub(super) answers: Answers,
    /// How many writes this node had made when the peer began its last fetch.
    pub(super) written_when_asked: u64,
    pub(super) fetch: Option<Fetch>,
    /// Whether the peer has passed on a delta to a value that this node lacks, and no fetch has begun since.
    pub(super) lacks_value: bool,
    pub(super) history: History,
    /// Whether the peer has offered a comparison, and no fetch has brought all its records since.
    pub(super) is_due: bool,
    /// Whether records of a fetch that was given up can still arrive.
    pub(super) is_interrupted: bool,
    /// Whether this node has completed a fetch from the peer.
    pub(super) has_fetched: bool,
    /// Whether the peer has completed one from this node, whose suspects are not confirmed yet.
    pub(super) was_fetched: bool,
    /// Whether it has done so since the last fetch of this node.
    pub(super) has_peer_completed: bool,
    /// Whether the replicas were equal at the last comparison.
    pub(super) is_same: bool,
    /// The cause of a difference that the log has named.
    pub(super) logged: Option<DifferenceCause>,
}

impl Exchange {
    pub(super) fn new(link: LinkId) -> Self {
        Self {
            link,
            theirs: None,
            is_caught_up: false,
            details: None,
            horizon: Horizon::default(),
            claimed_time: 0,
            sent_horizon: Horizon::default(),
            answers: Answers::default(),
            written_when_asked: 0,
            fetch: None,
            lacks_value: false,
            history: History::default(),
            is_due: true,
            is_interrupted: false,
            has_fetched: false,
            was_fetched: false,
            has_peer_completed: false,
            is_same: false,
            logged: None,
        }
    }

    /// This node holds all that the peer holds. A horizon from the future is false: as a part of this node's own, it
    /// would reach all nodes and stay for good, and bar the records that are still spreading.
    pub(super) fn pass_horizon_to(&self, store: &mut Store, clock: u64) {
        if self.claimed_time <= store.latest(clock) {
            store.inherit(&self.horizon);
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.fetch.is_some() || !self.answers.is_empty()
    }

    /// Whether the peer has fetched all that it is going to, since the last call.
    pub(super) fn has_peer_fetched(&mut self) -> bool {
        let is_idle =
            |details: &Details| matches!(details.progress, Progress::Idle | Progress::Completed);
        std::mem::take(&mut self.has_peer_completed)
            || (self.answers.is_empty() && self.details.as_ref().is_none_or(is_idle))
    }

    pub(super) fn standing(&self, ours: Hash) -> Standing {
        let withheld = self.details.as_ref().and_then(|details| details.withheld);
        Standing { ours, theirs: self.theirs.unwrap_or_default(), withheld }
    }

    /// Why the replicas keep differing, if they do.
    pub(super) fn difference(&self, peer: NodeId, store: &Store) -> Option<Difference> {
        if self.is_same || self.theirs.is_none() {
            return None;
        }
        let details = self.details.as_ref();
        let (cause, is_local) = if !store.withheld.confirmed().is_empty() {
            (DifferenceCause::Withheld, true)
        } else if let Some(cause) = self.history.rejection() {
            (cause, true)
        } else if details.and_then(|theirs| theirs.withheld).is_some_and(|count| count > 0) {
            (DifferenceCause::Withheld, false)
        } else if let Some(cause) = details.and_then(|theirs| theirs.rejection) {
            (cause, false)
        } else {
            self.history.is_stuck().then_some((DifferenceCause::Unknown, false))?
        };
        Some(Difference { peer, cause, is_local })
    }
}
