//! One attempt to obtain a lease. Joins, takeovers and changes of replicas all take these steps:
//!
//! ```text
//! Probe ─► Fetch ─► Send ─► Claim ─► Fetch ─► Send ─► lease
//! └ the range is in service ┘ └ it is not: only the last changes move ┘
//! ```
//!
//! `Claim` and the second `Send`, which carries the proposal, are the two phases of Paxos. Each needs
//! a quorum of the earlier groups, and a majority of the new one. Its other replicas are left *behind*,
//! and a later claim fills them while the range is in service.

use rand::{Rng as _, RngExt as _};
use rs2p_base::{NodeId, VecMap};

use super::acceptor::Acceptor;
use super::disk::SLOW;
use super::leases::ticks_left;
use super::message::{Outbox, ReplicaMessage, Report};
use super::promises::{Group, Incarnation};
use super::quorum::{Reports, Trust};
use crate::config::Partition;
use crate::context::Cx;
use crate::ring::{Peers, Reach};
use crate::space::{Contact, FORCED_EPOCHS, Range, ceiling};
use crate::storage::Store;

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) range: Range,
    /// The range that the ring assigned to this node when the attempt began.
    pub(super) assigned: Range,
    /// The future replicas. The epoch is 0 until it is claimed.
    pub(super) group: Group,
    pub(super) terms: Terms,
    step: Step,
    /// Identifies the messages of this step.
    number: u64,
    /// Ticks since this step began or last made progress.
    ticks: u32,
    /// Ticks since this step began. A voter can feign progress.
    age: u32,
    /// Ticks until the lease of an owner that has not answered has expired, or a postponement ends.
    expiry: u32,
    /// The replicas fetch this node's records up to this change.
    pub(super) head: u64,
    voters: VecMap<NodeId, Voter>,
    /// Completed passes of `Fetch` and `Send` before the claim, and the ticks of this one.
    passes: u32,
    pass_age: u32,
    /// Whether the replicas should follow this node's changes, while it waits for others.
    needs_reminder: bool,
    /// Whether records have moved in the last tick, and the voters do not know it yet.
    is_working: bool,
    /// The age of this step when enough voters had completed it.
    sufficed: Option<u32>,
    /// Voters without which it has gone on.
    pub(super) late: Vec<NodeId>,
    /// Whether records have moved. The reader resets it.
    pub(super) has_progressed: bool,
    has_hesitated: bool,
}

/// What the planner has decided after the probe.
#[derive(Debug, Default)]
pub(super) struct Terms {
    /// The replicas that were chosen because they are members.
    pub(super) members: Vec<NodeId>,
    /// Which replicas make a quorum; `None` if the claim is forced.
    pub(super) trust: Option<Trust>,
    /// Whether a part of the range has no owner meanwhile.
    pub(super) is_urgent: bool,
    /// Whether it is this node's whole part of a [recovery](super::recovery).
    pub(super) ends_recovery: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Collects reports.
    Probe,
    /// Collects handovers.
    Claim,
    /// Fetches the records of all voters.
    Fetch,
    /// The future replicas fetch the records of this node.
    Send,
}

#[derive(Debug)]
struct Voter {
    contact: Contact,
    report: Option<Report>,
    /// In this step.
    is_asked: bool,
    is_done: bool,
    /// The number of a `Prepare` for whose answer the claim has not waited.
    behind: Option<u64>,
    /// Whether it was failing when it was probed.
    was_failing: bool,
}

/// Where an attempt stands.
#[derive(Debug)]
pub(super) enum Progress {
    Waiting,
    /// The reports are in. It goes on after [`Claim::proceed`].
    Probed,
    Obtained,
    /// It has failed, because of these nodes or because another claim came in between.
    Failed(Vec<NodeId>),
}

impl Claim {
    pub(super) fn new(
        cx: &mut Cx<'_>,
        range: Range,
        nodes: impl IntoIterator<Item = Contact>,
    ) -> Self {
        let mut claim = Self {
            range,
            assigned: range,
            group: Group { epoch: 0, replicas: Vec::new(), doubts: None },
            terms: Terms::default(),
            step: Step::Probe,
            number: cx.rng.next_u64() >> 16,
            ticks: 0,
            age: 0,
            expiry: 0,
            head: 0,
            voters: VecMap::new(),
            passes: 0,
            pass_age: 0,
            needs_reminder: false,
            is_working: false,
            sufficed: None,
            late: Vec::new(),
            has_progressed: false,
            has_hesitated: false,
        };
        claim.add_voters(nodes);
        claim
    }

    /// Whether a voter is late with its first report.
    pub(super) fn is_probing(&self) -> bool {
        self.step == Step::Probe && self.age > 0
    }

    /// Whether the range is out of service.
    pub(super) fn has_claimed(&self) -> bool {
        self.group.epoch > 0
    }

    pub(super) fn reports(&self) -> Reports<'_> {
        Reports(
            self.voters
                .iter()
                .filter_map(|(id, voter)| Some((*id, voter.report.as_ref()?)))
                .collect(),
        )
    }

    pub(super) fn is_forced(&self) -> bool {
        self.terms.trust.is_none()
    }

    /// The future replicas that do not receive the records.
    pub(super) fn behind(&self) -> impl Iterator<Item = NodeId> {
        self.group.ids().filter(|id| self.voters.get(id).is_none_or(|it| it.behind.is_some()))
    }

    /// A voter as it has reported.
    pub(super) fn replica(&self, id: NodeId) -> Option<(Contact, Incarnation)> {
        let voter = self.voters.get(&id)?;
        Some((voter.contact.clone(), voter.report.as_ref()?.incarnation))
    }

    /// Goes on after the probe. The voters include a majority of the replicas.
    pub(super) fn proceed(
        &mut self,
        range: Range,
        replicas: Vec<(Contact, Incarnation)>,
        voters: &[NodeId],
        terms: Terms,
    ) {
        self.voters.retain(|id, _| voters.contains(id));
        (self.range, self.group.replicas, self.terms) = (range, replicas, terms);
        self.begin(Step::Fetch);
    }

    /// Returns `false` if the report rejects the claim.
    pub(super) fn on_report(
        &mut self,
        from: NodeId,
        number: u64,
        report: Report,
        is_handover: bool,
    ) -> bool {
        let Some(voter) =
            self.voters.get_mut(&from).filter(|it| number == self.number && !it.is_done)
        else {
            return true;
        };
        let is_same = voter.report.as_ref().is_none_or(|it| it.incarnation == report.incarnation);
        (voter.report, voter.is_done) = (Some(report), true);
        is_same && self.step == if is_handover { Step::Claim } else { Step::Probe }
    }

    pub(super) fn on_prepared(&mut self, from: NodeId, number: u64, is_done: bool) {
        let is_sending = self.step == Step::Send;
        let Some(voter) = self.voters.get_mut(&from) else { return };
        if !is_sending {
            voter.behind.take_if(|it| is_done && *it == number);
        } else if number == self.number && !voter.is_done {
            (voter.is_done, self.ticks) = (is_done, 0);
            self.has_progressed |= !is_done;
        }
    }

    /// Claiming ends this node's whole lease. While a new successor works on its part of that, the
    /// claim waits, or no node would serve this part.
    pub(super) fn postpone(&mut self, is_fetching: bool) {
        if !self.has_claimed() {
            self.expiry = if is_fetching { POSTPONEMENT } else { 0 };
        }
    }

    pub(super) fn on_tick(&mut self) {
        self.is_working =
            self.ticks == 0 && self.age > 0 && self.step != Step::Probe && self.expiry == 0;
        self.ticks += 1;
        self.age += 1;
        self.pass_age += u32::from(self.step != Step::Probe);
        self.needs_reminder |= self.age.is_multiple_of(REMIND_EVERY);
        self.expiry = self.expiry.saturating_sub(1);
        if self.ticks >= 2 {
            self.voters.values_mut().for_each(|voter| voter.is_asked = false);
        }
        // Otherwise the waits for late voters would add up.
        if self.step == Step::Probe && self.add_replicas() {
            self.ticks = 0;
        }
        if self.step == Step::Probe && self.age == 1 {
            // The occupant may have left meanwhile.
            let names_occupant =
                |it: &&mut Voter| it.report.as_ref().is_some_and(|it| it.occupant.is_some());
            for voter in self.voters.values_mut().filter(|it| it.is_done).filter(names_occupant) {
                (voter.is_asked, voter.is_done) = (false, false);
            }
        }
    }

    /// Sends what is due, and takes all steps that need no further reply.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        peers: &mut Peers,
        store: &mut Store,
        acceptor: &mut Acceptor,
    ) -> Progress {
        if std::mem::take(&mut self.needs_reminder) && !self.has_claimed() {
            self.remind(out, store);
        }
        if std::mem::take(&mut self.is_working) {
            let told = self.voters.keys().filter(|id| peers.is_revised(**id));
            out.extend(told.map(|id| (*id, ReplicaMessage::Working)));
        }
        loop {
            let mut awaited = match self.step {
                Step::Fetch => self.fetch(cx, out, acceptor),
                _ => self.ask(cx, out, peers),
            };
            if self.step == Step::Probe {
                // A node that has withdrawn may not hear this one, and one that cannot save does not report.
                let is_late = self.ticks >= SICK_TIMEOUT;
                let has_quorums =
                    || self.reports().obtainable(self.range, Trust::Runs) == Some(self.range);
                let is_missing = |id: &NodeId| {
                    peers.reach(*id) == Reach::Dead
                        || is_late && (peers.is_failing(*id) || peers.is_gone(*id) && has_quorums())
                };
                // Without its owner, a range waits for no other report than those of its quorums.
                let is_overdue = self.ticks >= PROBE_TIMEOUT
                    || self.ticks >= LATE_REPORT && self.lacks_owner() && has_quorums();
                if !is_overdue && !awaited.iter().all(is_missing) {
                    return Progress::Waiting;
                }
            } else if self.ticks >= STEP_TIMEOUT || self.age >= self.max_age() {
                return Progress::Failed(awaited);
            } else if !awaited.is_empty() && !self.skip(cx, peers, &awaited) {
                awaited.iter().for_each(|id| peers.expect_reply(cx, *id));
                // The next probe shows whether a disk is only slow.
                let has_failed = |id: &NodeId| {
                    matches!(self.step, Step::Claim | Step::Fetch)
                        && cx.config.partition == Partition::Consistency
                        && peers.is_failing(*id)
                        && self.voters.get(id).is_some_and(|it| !it.was_failing)
                };
                awaited.retain(|id| {
                    *id != cx.id && (peers.reach(*id) != Reach::Live || has_failed(id))
                });
                return if awaited.is_empty() {
                    Progress::Waiting
                } else {
                    Progress::Failed(Vec::new())
                };
            }
            // A node that is leaving can stop at any moment, and a proposed group would need its vote.
            let is_proposed = self.step == Step::Send && self.has_claimed();
            if !is_proposed
                && self.terms.members.iter().any(|id| *id != cx.id && peers.is_gone(*id))
            {
                return Progress::Failed(Vec::new());
            }
            // If this node is about to withdraw, a new group would only delay its heir.
            if self.step == Step::Send
                && cx.config.partition == Partition::Availability
                && acceptor.disk.lag() >= SLOW
                && !self.terms.is_urgent
                && !std::mem::replace(&mut self.has_hesitated, true)
            {
                self.postpone(true);
            }
            if let Some(progress) = self.end_step(cx, store) {
                return progress;
            }
        }
    }

    fn lacks_owner(&self) -> bool {
        let reports = self.reports();
        !reports.parts(self.range).iter().all(|part| reports.has_owners(part))
    }

    /// Goes on without these voters, if the others suffice and the range waits. Returns whether it does.
    fn skip(&mut self, cx: &Cx<'_>, peers: &Peers, awaited: &[NodeId]) -> bool {
        let is_ready = |id: &NodeId| !awaited.contains(id) && !self.behind().any(|it| it == *id);
        if !is_ready(&cx.id) || self.group.ids().filter(is_ready).count() < self.group.majority() {
            return false;
        }
        let is_failing = |id: &NodeId| peers.is_failing(*id);
        let are_failing = awaited.iter().all(is_failing);
        if !self.has_claimed() {
            let skips = self.step == Step::Send && (self.terms.is_urgent || are_failing);
            for voter in
                self.voters.values_mut().filter(|it| skips && awaited.contains(&it.contact.id))
            {
                voter.behind = Some(self.number);
            }
            return skips;
        }
        let mut others = self.reports();
        others.0.retain(|(id, _)| !awaited.contains(id));
        let suffice = match self.terms.trust {
            None => are_failing,
            // A failing replica is as good as dead.
            Some(trust) => {
                let trust = if are_failing { trust } else { Trust::Runs };
                others.obtainable(self.range, trust) == Some(self.range)
            }
        };
        if !suffice {
            return false;
        }
        let waited = self.age - *self.sufficed.get_or_insert(self.age);
        if waited < LATE
            && awaited.iter().any(|id| peers.reach(*id) == Reach::Live && !is_failing(id))
        {
            return false;
        }
        self.voters.retain(|id, _| !awaited.contains(id));
        self.terms.members.retain(|id| !awaited.contains(id));
        self.late.extend(awaited);
        true
    }

    /// `None` if there is a next step.
    fn end_step(&mut self, cx: &mut Cx<'_>, store: &mut Store) -> Option<Progress> {
        let reports = self.reports();
        match self.step {
            Step::Probe => {
                if !self.add_replicas() {
                    return Some(Progress::Probed);
                }
                self.ticks = 0;
            }
            Step::Fetch => {
                if self.has_claimed() {
                    let closed = reports.closed(self.range, self.group.epoch, cx.config.partition);
                    store.change_horizons(|it| {
                        closed.into_iter().for_each(|(range, span)| it.close(range, span))
                    });
                    let unknown = self.is_forced().then(|| self.group.epoch - 1);
                    self.group.doubts = (cx.config.partition == Partition::Consistency)
                        .then(|| reports.doubts(self.range, unknown));
                }
                self.head = store.head_of(self.range);
                self.begin(Step::Send);
            }
            Step::Send if self.has_claimed() => {
                return Some(if self.expiry == 0 { Progress::Obtained } else { Progress::Waiting });
            }
            Step::Send if self.expiry > 0 => {
                self.ticks = 0;
                return Some(Progress::Waiting);
            }
            // What has changed during a long pass would move while the range is out of service.
            Step::Send
                if self.pass_age >= LONG_PASS
                    && self.passes < MAX_PASSES
                    && !self.terms.is_urgent =>
            {
                (self.passes, self.pass_age) = (self.passes + 1, 0);
                self.begin(Step::Fetch);
            }
            Step::Send => {
                let mut last = reports.highest_epoch().max(store.highest_epoch());
                if self.is_forced() {
                    // Without a quorum the last epoch is unknown. The time is above it, unless clocks are wrong.
                    let above =
                        last.saturating_add(cx.rng.random_range(1..FORCED_EPOCHS) + FORCED_EPOCHS);
                    last = above.max(cx.mesh.network_time(cx.now).as_millis());
                }
                self.group.epoch = last.min(ceiling(cx.now)) + 1;
                self.begin(Step::Claim);
            }
            Step::Claim => {
                let lacks_quorum =
                    |trust| reports.obtainable(self.range, trust) != Some(self.range);
                if self.terms.trust.is_some_and(lacks_quorum) {
                    return Some(Progress::Failed(Vec::new()));
                }
                self.expiry = match cx.config.partition {
                    // An owner answers nothing without a round, whatever its lease says.
                    Partition::Consistency => 0,
                    Partition::Availability if self.is_forced() => ticks_left(0),
                    Partition::Availability => reports.lease_ticks(self.range),
                };
                self.begin(Step::Fetch);
            }
        }
        None
    }

    /// Sends the message of this step. Returns the voters that have not answered it.
    fn ask(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, peers: &mut Peers) -> Vec<NodeId> {
        let (number, end, epoch) = (self.number, self.range.to, self.group.epoch);
        let mut awaited = Vec::new();
        for voter in self.voters.values_mut().filter(|voter| !voter.is_done) {
            let id = voter.contact.id;
            let head = (self.group.contains(id) && voter.behind.is_none()).then_some(self.head);
            if self.step == Step::Send && head.unwrap_or(0) == 0 && epoch == 0 {
                continue;
            }
            awaited.push(id);
            if voter.is_asked || peers.want(cx, &voter.contact) != Reach::Live {
                continue;
            }
            voter.is_asked = true;
            voter.was_failing |= self.step == Step::Probe && peers.is_failing(id);
            peers.expect_reply(cx, id);
            let message = match self.step {
                Step::Probe => ReplicaMessage::Probe { number, end },
                Step::Claim => ReplicaMessage::Claim { number, end, epoch },
                _ => ReplicaMessage::Prepare {
                    number,
                    end,
                    head,
                    proposal: (epoch > 0).then(|| self.group.clone()),
                },
            };
            out.push_back((id, message));
        }
        awaited
    }

    /// A replica forgets an idle transfer, and would list the whole range again.
    fn remind(&self, out: &mut Outbox, store: &Store) {
        let (end, head) = (self.range.to, Some(store.head_of(self.range)));
        let is_prepared =
            |it: &Voter| if self.step == Step::Send { it.is_done } else { self.passes > 0 };
        for id in self.group.ids().filter(|id| self.voters.get(id).is_some_and(is_prepared)) {
            out.push_back((id, ReplicaMessage::Prepare { number: 0, end, head, proposal: None }));
        }
    }

    /// Fetches records. Returns the voters from which they are on their way.
    fn fetch(&mut self, cx: &Cx<'_>, out: &mut Outbox, acceptor: &mut Acceptor) -> Vec<NodeId> {
        if acceptor.transfers.take_progress(cx.id) {
            (self.ticks, self.has_progressed) = (0, true);
        }
        // One at a time at first, because they have the same records.
        let at_once = if self.has_claimed() { MAX_VOTERS } else { 1 };
        let unfinished = self
            .reports()
            .0
            .into_iter()
            .filter(|(id, it)| !acceptor.pull(cx, out, *id, self.range, it.head));
        unfinished.map(|(id, _)| id).take(at_once).collect()
    }

    fn max_age(&self) -> u32 {
        if self.has_claimed() { LONGEST_CLAIMED_STEP } else { LONGEST_STEP }
    }

    fn begin(&mut self, step: Step) {
        (self.step, self.ticks, self.age, self.sufficed) = (step, 0, 0, None);
        self.number += 1;
        self.voters.values_mut().for_each(|voter| (voter.is_asked, voter.is_done) = (false, false));
    }

    /// Adds those of the groups that the reports name. Returns whether any is new.
    fn add_replicas(&mut self) -> bool {
        let groups = self.reports().parts(self.range).into_iter().flat_map(|part| part.groups);
        self.add_voters(Vec::from_iter(
            groups.flat_map(|it| &it.replicas).map(|(it, _)| it.clone()),
        ))
    }

    fn add_voters(&mut self, nodes: impl IntoIterator<Item = Contact>) -> bool {
        let before = self.voters.len();
        for contact in nodes {
            if self.voters.len() < MAX_VOTERS && !self.voters.contains_key(&contact.id) {
                self.voters.insert(
                    contact.id,
                    Voter {
                        contact,
                        report: None,
                        is_asked: false,
                        is_done: false,
                        behind: None,
                        was_failing: false,
                    },
                );
            }
        }
        self.voters.len() > before
    }
}

const MAX_VOTERS: usize = 64;
const MAX_PASSES: u32 = 2;
/// In ticks.
const PROBE_TIMEOUT: u32 = 8;
const SICK_TIMEOUT: u32 = 2;
const LATE_REPORT: u32 = 3;
const LATE: u32 = 4;
const LONG_PASS: u32 = 8;
const REMIND_EVERY: u32 = 16;
const POSTPONEMENT: u32 = 6;
const STEP_TIMEOUT: u32 = 24;
const LONGEST_CLAIMED_STEP: u32 = 120;
const LONGEST_STEP: u32 = 2_400;
