//! How much of its range a node may claim after a pre-vote, and with which quorum.

use crate::replica::proposer::Quorum;
use crate::replica::quorum::Trust;
use crate::space::Range;
use crate::timeouts::{FORCE, FORCE_ALONE, FORCE_UNKNOWN, LONGEST_OUTAGE, UNREACHABLE};

/// What a pre-vote has found. Numbers are in ticks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub(super) wanted: Range,
    /// The beginning of that range which has a quorum without restarted replicas.
    pub(super) by_runs: Option<Range>,
    /// The beginning which has a quorum with them.
    pub(super) by_disks: Option<Range>,
    pub(super) silence: Silence,
    /// For how long the range has lacked a quorum.
    pub(super) blocked: u32,
    pub(super) may_force: bool,
}

/// Why replicas have not reported. The less a node knows, the longer it waits for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    /// A replica is not known to have failed.
    Unexplained,
    /// No report names a group. The predecessors may still be joining themselves.
    NoGroup,
    /// No other node has reported, so this one may be cut off.
    Total,
    Failed,
}

pub(super) fn decide(facts: Facts) -> Option<(Range, Quorum)> {
    let Facts { wanted, by_runs, by_disks, .. } = facts;
    let (trust_after, force_after) = match facts.silence {
        Silence::Unexplained => (LONGEST_OUTAGE, LONGEST_OUTAGE),
        Silence::NoGroup => (TRUST_DISKS_AFTER, FORCE_UNKNOWN),
        Silence::Total => (TRUST_DISKS_AFTER, FORCE_ALONE),
        Silence::Failed => (TRUST_DISKS_AFTER, FORCE),
    };
    let must_serve = facts.may_force && facts.blocked >= force_after;
    if by_runs == Some(wanted) {
        Some((wanted, Quorum::Of(Trust::Runs)))
    } else if must_serve && by_disks != Some(wanted) {
        Some((wanted, Quorum::Forced))
    } else if must_serve || facts.blocked >= trust_after {
        Some((by_disks?, Quorum::Of(Trust::Disks)))
    } else {
        Some((by_runs?, Quorum::Of(Trust::Runs)))
    }
}

/// Restarted replicas count once the others have had time for a dial.
const TRUST_DISKS_AFTER: u32 = UNREACHABLE;

#[cfg(test)]
mod tests {
    use rs2p_base::NodeId;

    use super::Silence::{Failed, NoGroup, Total, Unexplained};
    use super::*;

    #[test]
    fn a_weaker_quorum_needs_a_longer_wait() {
        let id = |number| NodeId::from_words([number, 0, 0, 0, 0, 0]);
        let [whole, half] = [3, 2].map(|end| Some(Range { from: id(1), to: id(end) }));
        let (runs, disks, forced) =
            (Quorum::Of(Trust::Runs), Quorum::Of(Trust::Disks), Quorum::Forced);
        for (by_runs, by_disks, silence, blocked, may_force, range, quorum) in [
            (whole, whole, Failed, 999, true, whole, runs),
            (half, whole, Failed, 7, false, half, runs),
            (half, whole, Failed, 8, false, whole, disks),
            (half, whole, Unexplained, 119, true, half, runs),
            (half, whole, Unexplained, 120, false, whole, disks),
            (None, half, Failed, 999, false, half, disks),
            (None, None, Failed, 999, false, None, disks),
            (None, whole, Failed, 4, true, whole, disks),
            (half, half, Failed, 3, true, half, runs),
            (half, half, Failed, 4, true, whole, forced),
            (None, None, Total, 15, true, None, disks),
            (None, None, Total, 16, true, whole, forced),
            (None, None, NoGroup, 39, true, None, disks),
            (None, None, NoGroup, 40, true, whole, forced),
        ] {
            let wanted = whole.unwrap();
            let facts = Facts { wanted, by_runs, by_disks, silence, blocked, may_force };
            assert_eq!(decide(facts), range.map(|range| (range, quorum)), "{facts:?}");
        }
    }
}
