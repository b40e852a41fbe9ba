//! Whether a member withdraws: it needs a cause, and the other replicas have to do without it.

use crate::ring::ProbePayload;
use crate::timeouts::{LATE, LONG_DELAY};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Failing,
    CutOff,
    /// The member would have to copy a range that no member serves, and that another one has.
    Lacking,
    /// The member's results were too late. It has to pass bandwidth probes with this payload.
    Slow(ProbePayload),
}

/// What a member has noticed about itself. Numbers are in ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Symptoms {
    /// For how long the peers have known that it cannot store; 0 while it can again.
    pub(super) failing: u32,
    /// Whether it stores nothing at all or serves nothing, and is not merely slow.
    pub(super) is_useless: bool,
    /// For how long its range has not been served, although it has a quorum.
    pub(super) stuck: u32,
    /// For how long it has lacked a majority.
    pub(super) blocked: u32,
    /// How many of its ticks in a row have been late.
    pub(super) late_ticks: u32,
    pub(super) has_thin_line: bool,
    /// Whether other members reach a replica that it does not.
    pub(super) is_cut_off: bool,
    /// Whether it has just made way for an heir, and none has taken over.
    pub(super) has_ceded_in_vain: bool,
    /// See [`Cause::Lacking`].
    pub(super) is_lacking: bool,
    /// If a replica fails, that probably explains a delay.
    pub(super) has_failing_replica: bool,
}

impl Symptoms {
    pub(super) fn cause(self) -> Option<Cause> {
        let does_harm =
            self.is_useless || self.is_cut_off || self.stuck.max(self.blocked) >= HARMFUL_OUTAGE;
        let is_slow = self.stuck >= WITHDRAW_IF_STUCK || self.late_ticks >= MAX_LATE_TICKS;
        if self.failing >= NOTICE_OF_FAILURE && does_harm {
            Some(Cause::Failing)
        } else if self.has_thin_line {
            Some(Cause::Slow(ProbePayload::Large))
        } else if self.is_cut_off && self.blocked >= HARMFUL_OUTAGE {
            (!self.has_ceded_in_vain).then_some(Cause::CutOff)
        } else if self.is_lacking {
            Some(Cause::Lacking)
        } else if is_slow && !self.has_failing_replica {
            Some(Cause::Slow(ProbePayload::Small))
        } else {
            None
        }
    }
}

/// Who would be left without this member.
#[derive(Clone, Debug, Default)]
pub(super) struct Others {
    pub(super) forces_claims: bool,
    /// The size of a group in this ring.
    pub(super) replicas: usize,
    pub(super) sound: usize,
    /// Replicas that have withdrawn only because they are cut off, and still vote.
    pub(super) made_way: usize,
    /// Whether this member is in no group, so that no majority counts on it.
    pub(super) is_outsider: bool,
    /// The groups of its range of which it reaches a majority.
    pub(super) reached: Vec<Votes>,
    /// The other groups of its range.
    pub(super) blocked: Vec<Votes>,
}

/// The replicas of one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Votes {
    pub(super) all: usize,
    pub(super) sound: usize,
    /// The sound ones, and those on this member's side of a cut. They vote for an heir that reaches them.
    pub(super) running: usize,
}

/// What a member does for its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    None,
    Stalled,
    Working,
}

impl Others {
    /// Whether they can form a group. A member that has withdrawn returns when they cannot.
    pub(super) fn form_a_group(&self, cause: Cause) -> bool {
        let voters = match cause {
            // This member stays a replica of its heir.
            Cause::CutOff => self.sound + 1,
            // Its pre-vote has found a quorum, and it still votes.
            Cause::Lacking => return self.sound > 0,
            Cause::Failing if self.sound > 0 && self.is_outsider => return true,
            Cause::Failing if self.sound > 0 => self.sound + self.made_way,
            Cause::Failing | Cause::Slow(_) => self.sound,
        };
        voters.min(self.replicas - 1) >= self.needed(cause, self.replicas)
    }

    /// Whether the range fares better with an heir.
    pub(super) fn do_better(&self, cause: Cause, service: Service) -> bool {
        let has_quorum = |votes: &Votes| {
            let count = if cause == Cause::CutOff { votes.running } else { votes.sound };
            count >= self.needed(cause, votes.all)
        };
        let loses_nothing = self.reached.iter().all(has_quorum);
        let gains = self.blocked.is_empty() || self.blocked.iter().any(has_quorum);
        self.form_a_group(cause)
            && match (cause, service) {
                // The claims of others would wait for this member.
                (Cause::Failing, Service::None) | (Cause::Lacking, _) => true,
                (Cause::Failing, Service::Stalled) => loses_nothing,
                _ => loses_nothing && gains,
            }
    }

    fn needed(&self, cause: Cause, replicas: usize) -> usize {
        if self.forces_claims && cause != Cause::CutOff { 1 } else { replicas / 2 + 1 }
    }
}

/// The peers hear of a failing disk before its member withdraws, so that not all members do at once.
const NOTICE_OF_FAILURE: u32 = LATE;
/// A range is out of service for so long that a known cause has to go.
const HARMFUL_OUTAGE: u32 = LATE;
/// A range is out of service for so long that its member goes without a known cause.
const WITHDRAW_IF_STUCK: u32 = LONG_DELAY;
/// A pause or a jump of the clock delays only one tick.
const MAX_LATE_TICKS: u32 = 2;

#[cfg(test)]
mod tests {
    use super::Cause::{CutOff, Failing, Slow};
    use super::*;

    #[test]
    fn a_symptom_is_a_cause_only_if_it_does_harm() {
        let well = Symptoms::default();
        let cut_off = Symptoms { is_cut_off: true, blocked: 2, ..well };
        for (symptoms, cause) in [
            (well, None),
            (Symptoms { failing: 99, ..well }, None),
            (Symptoms { failing: 1, is_useless: true, ..well }, None),
            (Symptoms { failing: 2, is_useless: true, ..well }, Some(Failing)),
            (Symptoms { failing: 2, stuck: 2, ..well }, Some(Failing)),
            (Symptoms { blocked: 99, ..well }, None),
            (cut_off, Some(CutOff)),
            (Symptoms { blocked: 0, ..cut_off }, None),
            (Symptoms { has_ceded_in_vain: true, ..cut_off }, None),
            (Symptoms { has_thin_line: true, ..cut_off }, Some(Slow(ProbePayload::Large))),
            (Symptoms { stuck: 9, late_ticks: 1, ..well }, None),
            (Symptoms { stuck: 10, ..well }, Some(Slow(ProbePayload::Small))),
            (Symptoms { late_ticks: 2, ..well }, Some(Slow(ProbePayload::Small))),
            (Symptoms { stuck: 10, has_failing_replica: true, ..well }, None),
        ] {
            assert_eq!(symptoms.cause(), cause, "{symptoms:?}");
        }
    }

    #[test]
    fn a_member_stays_while_the_others_need_it() {
        let group = |sound| vec![Votes { all: 3, sound, running: sound + 1 }];
        let ring =
            |sound| Others { replicas: 3, sound, reached: group(sound), ..Others::default() };
        for (others, cause, service, withdraws) in [
            (ring(2), Failing, Service::Working, true),
            (ring(1), Failing, Service::None, false),
            (ring(1), CutOff, Service::None, true),
            (Others { forces_claims: true, ..ring(1) }, Failing, Service::Working, true),
            (Others { forces_claims: true, ..ring(0) }, CutOff, Service::None, false),
            (Others { made_way: 1, ..ring(1) }, Failing, Service::None, true),
            (Others { is_outsider: true, ..ring(1) }, Failing, Service::None, true),
            (Others { reached: group(1), ..ring(2) }, Failing, Service::Stalled, false),
            (Others { blocked: group(1), ..ring(2) }, Failing, Service::Working, false),
            (Others { blocked: group(1), ..ring(2) }, Failing, Service::Stalled, true),
        ] {
            assert_eq!(
                others.do_better(cause, service),
                withdraws,
                "{others:?} {cause:?} {service:?}"
            );
        }
    }
}
