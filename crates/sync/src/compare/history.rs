//! What the fetches from a peer have achieved, and when the next one is worth its cost.

use std::time::Duration;

use rs2p_base::Time;

use crate::difference::DifferenceCause;
use crate::merkle::Hash;
use crate::store::{Store, Verdict};

/// What became of the records of a fetch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outcome {
    /// How many were new.
    pub(crate) taken: u64,
    /// Why some were rejected.
    pub(crate) rejection: Option<DifferenceCause>,
}

impl Outcome {
    pub(crate) fn note(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Taken => self.taken += 1,
            Verdict::Refused(cause) => self.rejection = Some(cause),
            Verdict::Lost | Verdict::Known | Verdict::Malformed => {}
        }
    }
}

/// While this stays the same, another fetch brings the same records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Standing {
    pub(super) ours: Hash,
    pub(super) theirs: Hash,
    /// The records that the peer withholds.
    pub(super) withheld: Option<u64>,
}

/// The fetches from a peer since the replicas were last equal.
#[derive(Debug, Default)]
pub(super) struct History {
    /// How long to wait after the last one.
    pause: Duration,
    last: Option<Last>,
    /// How many in a row have found the same standing.
    repeats: u32,
    is_stuck: bool,
}

#[derive(Debug)]
struct Last {
    ended: Time,
    /// `None`: it was given up.
    standing: Option<Standing>,
    rejection: Option<DifferenceCause>,
    /// Bytes of records that another fetch would bring in vain.
    wasted: usize,
    /// The keys and bytes of this replica.
    size: (usize, usize),
}

impl History {
    /// Why this node has rejected records in the last fetch.
    pub(super) fn rejection(&self) -> Option<DifferenceCause> {
        self.last.as_ref()?.rejection
    }

    /// Whether fetches in both directions have stopped changing anything.
    pub(super) fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    /// A fetch has left the replicas different. `is_peer_idle`: the peer is not fetching the rest.
    pub(super) fn on_completed(
        &mut self,
        now: Time,
        store: &Store,
        standing: Standing,
        (outcome, received): (Outcome, usize),
        is_peer_idle: bool,
    ) {
        let is_repeat = self.last.as_ref().is_some_and(|last| last.standing == Some(standing));
        self.repeats = if is_repeat && is_peer_idle { self.repeats.saturating_add(1) } else { 0 };
        self.is_stuck = outcome.taken == 0 && (self.is_stuck || self.repeats >= STUCK);
        let Outcome { taken, rejection } = outcome;
        if taken == 0 || rejection.is_some() {
            self.back_off(store);
        } else {
            self.pause = Duration::ZERO;
        }
        let wasted = if rejection.is_some() || self.is_stuck { received } else { 0 };
        let (standing, size) = (Some(standing), size(store));
        self.last = Some(Last { ended: now, standing, rejection, wasted, size });
    }

    pub(super) fn on_given_up(&mut self, now: Time, store: &Store) {
        self.back_off(store);
        let (rejection, size) = (self.rejection(), size(store));
        self.last = Some(Last { ended: now, standing: None, rejection, wasted: 0, size });
    }

    /// How long the next fetch has to wait.
    pub(super) fn wait(&self, now: Time, store: &Store, standing: Standing) -> Duration {
        let Some(last) = &self.last else { return Duration::ZERO };
        let (keys, bytes) = size(store);
        let is_withheld = standing.withheld.is_some_and(|count| count > 0)
            || !store.withheld.confirmed().is_empty();
        let is_unchanged = last.standing == Some(standing);
        let pause = match last.rejection {
            // Time alone can change the verdict.
            Some(DifferenceCause::FromTheFuture) => Duration::ZERO,
            _ if is_unchanged && (last.wasted > 0 || is_withheld) => LONGEST_PAUSE,
            Some(DifferenceCause::TooManyKeys) if keys < last.size.0 => Duration::ZERO,
            Some(DifferenceCause::Full) if bytes < last.size.1 => Duration::ZERO,
            _ => Duration::from_secs((last.wasted / WASTED_PER_SECOND) as u64).min(LONGEST_PAUSE),
        };
        (last.ended + pause.max(self.pause)).since(now)
    }

    fn back_off(&mut self, store: &Store) {
        self.pause = self.pause.saturating_mul(2).min(store.config.compare).max(PAUSE);
    }
}

fn size(store: &Store) -> (usize, usize) {
    (store.table.len(), store.table.live_bytes())
}

/// The first pause after a fetch that brought nothing although replicas differ.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);
/// Records that are rejected again and again take no more of a link than this.
const WASTED_PER_SECOND: usize = 16 << 10;
/// After so many repeats, the difference is reported even without a cause.
const STUCK: u32 = 3;
