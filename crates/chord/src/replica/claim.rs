//! One attempt to obtain a lease: for a join, a takeover, or a change of replicas.
//!
//! The [`Proposer`] has the rules. This file has the timing: when to repeat a request, whom to wait for, and when to
//! give up. With availability, it also waits for the lease of a silent owner: see [`Renewals`].
//!
//! One rule decides whom a step waits for. While the range is in service, it waits for every voter that is healthy.
//! Otherwise it ends when a quorum has replied and one grace period has passed, whatever delays the others. No step
//! waits for a dead voter.
//!
//! While the previous owner serves, the prefetch waits for all future replicas. In a takeover,
//! clients wait too, so a majority is enough, and a later claim fills the others.

use std::collections::BTreeSet;

use rand::{Rng as _, RngExt as _};
use rs2p_base::NodeId;

use super::acceptor::Acceptor;
use super::availability::renewals::Renewals;
use super::message::{Outbox, ReplicaMessage, UNAWAITED};
use super::numbers::Epoch;
use super::proposer::{Proposer, Quorum, Step};
use super::quorum::Trust;
use crate::context::Cx;
use crate::marks::Mark;
use crate::ring::{Peers, Reach};
use crate::space::{Contact, FORCED_EPOCHS, Range, ceiling};
use crate::storage::Store;
use crate::timeouts::{
    GRACE, IDLE_TRANSFER, LATE, LONG_DELAY, LONGEST_OUTAGE, STALLED, SUSPECT, UNREACHABLE,
};

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) proposer: Proposer,
    /// The range that the ring assigned to this node when the attempt began.
    pub(super) assigned: Range,
    pub(super) terms: Terms,
    wait: Wait,
    /// Ticks until the lease of an owner that has not answered has expired.
    expiry: u32,
    /// Ticks for which a new successor may still be claiming the end of this node's lease.
    patience: u32,
    renewals: Renewals,
    /// Completed passes of `Prefetch` and `CatchUp`, and the ticks of this one.
    passes: u32,
    pass_age: u32,
    /// Ticks for which it has kept the range out of service, while it waited for voters.
    pub(super) outage: u32,
    /// Voters without which it has gone on.
    pub(super) late: Vec<NodeId>,
    /// Replicas that have withdrawn, but count as live, because there is no quorum without them.
    pub(super) recalled: Vec<NodeId>,
    /// Voters whose links have closed since their reports. They may have restarted, and number their changes anew.
    disconnected: Vec<NodeId>,
    /// Whether records have moved. The reader resets it.
    pub(super) has_progressed: bool,
}

/// What the planner has decided after the pre-vote.
#[derive(Debug, Default)]
pub(super) struct Terms {
    /// The replicas that were chosen because they are members.
    pub(super) members: Vec<NodeId>,
    /// The replicas that receive no records yet, if the others are a majority.
    pub(super) stand_ins: Vec<NodeId>,
    /// The owners for whose leases it has to wait. If one returns, a new claim with its promise is quicker.
    pub(super) silent_owners: Vec<NodeId>,
    /// Whether a part of the range has no owner meanwhile.
    pub(super) is_urgent: bool,
    /// Whether it is this node's whole part of a [recovery](super::recovery).
    pub(super) ends_recovery: bool,
}

/// The wait for the current step.
#[derive(Debug, Default)]
struct Wait {
    /// Ticks since it began or last made progress.
    ticks: u32,
    /// Ticks since it began. A voter can feign progress.
    age: u32,
    /// Its age when enough voters had completed it.
    sufficed: Option<u32>,
    /// The voters whose requests need no repetition yet.
    asked: BTreeSet<NodeId>,
}

impl Wait {
    /// The grace period begins with the first call.
    fn is_grace_over(&mut self) -> bool {
        self.age - *self.sufficed.get_or_insert(self.age) >= GRACE
    }
}

/// Where an attempt stands.
#[derive(Debug)]
pub(super) enum Outcome {
    Waiting,
    /// The reports are in. It goes on after [`Claim::proceed`].
    Reported,
    Obtained,
    Failed(Failure),
}

#[derive(Debug)]
pub(super) enum Failure {
    /// These voters have not completed a step in time.
    TimedOut(Vec<NodeId>),
    /// It needs some of these voters, which are unreachable, or have withdrawn.
    VoterLost(Vec<NodeId>),
    /// A future replica has left the ring.
    ReplicaLeft,
    /// The promises name a group of which the voters are no quorum.
    NoQuorum,
    /// A voter has promised a higher epoch, reaches a member within the range, or has restarted.
    Rejected,
    /// The reports permit no better lease than the present one.
    NothingToGain,
    /// This node has granted another node's claim.
    Displaced,
    /// The range, the reachable replicas or the decision of an operator have changed.
    Outdated,
}

impl Claim {
    pub(super) fn new(
        cx: &mut Cx<'_>,
        range: Range,
        nodes: impl IntoIterator<Item = Contact>,
    ) -> Self {
        let mut proposer = Proposer::new(range, cx.rng.next_u64() >> 16);
        proposer.add_voters(nodes);
        let mut claim = Self {
            proposer,
            assigned: range,
            terms: Terms::default(),
            wait: Wait::default(),
            expiry: 0,
            patience: AWAIT_SUCCESSOR,
            renewals: Renewals::default(),
            passes: 0,
            pass_age: 0,
            outage: 0,
            late: Vec::new(),
            recalled: Vec::new(),
            disconnected: Vec::new(),
            has_progressed: false,
        };
        claim.on_step();
        claim
    }

    pub(super) fn range(&self) -> Range {
        self.proposer.range()
    }

    /// Whether a voter is late with its first report.
    pub(super) fn awaits_pre_votes(&self) -> bool {
        self.step() == Step::PreVote && self.wait.age > 0
    }

    /// The ticks since this step began.
    pub(super) fn waited(&self) -> u32 {
        self.wait.age
    }

    /// Whether the range is out of service.
    pub(super) fn has_claimed(&self) -> bool {
        self.step() >= Step::Prepare
    }

    /// Whether records have been moving for at least a tick.
    pub(super) fn is_copying(&self) -> bool {
        matches!(self.step(), Step::Prefetch | Step::CatchUp) && self.pass_age + self.passes > 0
    }

    pub(super) fn is_forced(&self) -> bool {
        self.proposer.quorum() == Quorum::Forced
    }

    /// Goes on after [`Proposer::plan`].
    pub(super) fn proceed(&mut self, terms: Terms) {
        self.terms = terms;
        self.on_step();
    }

    pub(super) fn fail(self, out: &mut Outbox, cause: &Failure) {
        tracing::debug!(
            ?cause,
            step = ?self.step(),
            epoch = self.proposer.group().epoch.get(),
            awaited = short(self.proposer.awaited().map(|it| it.id)),
            "a claim has failed"
        );
        out.extend(self.proposer.abandon());
    }

    pub(super) fn on_accepted(&mut self, from: NodeId, number: u64, is_done: bool) {
        if self.proposer.on_accepted(from, number, is_done) {
            self.wait.ticks = 0;
            self.has_progressed |= !is_done;
        }
    }

    pub(super) fn on_disconnected(&mut self, peer: NodeId) {
        if self.step() == Step::PreVote {
            self.proposer.forget_report(peer);
            self.wait.asked.remove(&peer);
        } else if self.proposer.reports().contains(peer) && !self.disconnected.contains(&peer) {
            self.disconnected.push(peer);
        }
    }

    /// This node's successor is moving records.
    pub(super) fn postpone(&mut self) {
        self.patience = AWAIT_SUCCESSOR;
    }

    pub(super) fn on_tick(&mut self, out: &mut Outbox, peers: &Peers, store: &Store) {
        let is_pre_vote = self.step() == Step::PreVote;
        if self.wait.ticks == 0 && self.wait.age > 0 && !is_pre_vote && self.expiry == 0 {
            let told = self.proposer.voters().filter(|id| peers.knows_horizons(*id));
            out.extend(told.map(|id| (id, ReplicaMessage::Working)));
        }
        self.wait.ticks += 1;
        self.wait.age += 1;
        if self.has_claimed() && !self.proposer.is_chosen() {
            self.outage += 1;
        }
        if self.wait.age.is_multiple_of(REMIND_EVERY) && !self.has_claimed() {
            self.remind(out, store);
        }
        self.renewals.on_tick();
        self.expiry = self.expiry.saturating_sub(1);
        self.patience = self.patience.saturating_sub(1);
        if self.wait.ticks >= REPEAT_AFTER {
            self.wait.asked.clear();
        }
        if !is_pre_vote {
            self.pass_age += 1;
            return;
        }
        // Otherwise the waits for late voters would add up.
        self.add_replicas();
        if self.wait.age == 1 {
            // The occupant may have left meanwhile.
            let reports = self.proposer.reports().0.into_iter();
            for id in
                Vec::from_iter(reports.filter(|(_, it)| it.occupant.is_some()).map(|(id, _)| id))
            {
                if self.proposer.ask_again(id) {
                    self.wait.asked.remove(&id);
                }
            }
        }
    }

    /// Sends what is due, and takes all steps that need no further reply. `served`: the range of this node's lease,
    /// if that works.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        peers: &mut Peers,
        store: &mut Store,
        acceptor: &mut Acceptor,
        served: Option<Range>,
    ) -> Outcome {
        loop {
            if matches!(self.step(), Step::PreVote | Step::Prepare) {
                self.renewals.note(cx, peers, &self.proposer);
            }
            let awaited = match self.step() {
                Step::Prefetch | Step::Fetch => self.fetch(cx, out, store, acceptor),
                _ => self.ask(cx, out, peers),
            };
            if self.step() == Step::PreVote {
                if self.waits_for_reports(peers, &awaited) {
                    return Outcome::Waiting;
                }
            } else if !awaited.is_empty() && self.has_timed_out() {
                return Outcome::Failed(Failure::TimedOut(awaited));
            } else if !awaited.is_empty() && !self.go_on_without(cx, peers, &awaited) {
                for id in &awaited {
                    peers.expect_reply(cx, *id);
                }
                let is_lost = |id: &NodeId| *id != cx.id && self.reach(peers, *id) != Reach::Live;
                let lost = Vec::from_iter(awaited.into_iter().filter(is_lost));
                if !lost.is_empty() {
                    return Outcome::Failed(Failure::VoterLost(lost));
                }
                return Outcome::Waiting;
            }
            // A node that is leaving can stop at any moment, and a proposed group would need its vote.
            if self.step() != Step::Accept
                && self.terms.members.iter().any(|id| *id != cx.id && peers.is_gone(*id))
            {
                return Outcome::Failed(Failure::ReplicaLeft);
            }
            // The next step would end this node's lease in vain.
            if self.step() == Step::CatchUp
                && !self.disconnected.is_empty()
                && !self.proposer.is_quorum_without(&self.disconnected, self.proposer.quorum())
            {
                return Outcome::Failed(Failure::VoterLost(self.disconnected.clone()));
            }
            if self.step() == Step::CatchUp
                && served.is_some_and(|range| self.keeps_serving(cx, peers, acceptor, range))
            {
                return Outcome::Waiting;
            }
            if let Some(outcome) = self.end_step(cx, store, acceptor) {
                return outcome;
            }
        }
    }

    fn step(&self) -> Step {
        self.proposer.step()
    }

    fn reach(&self, peers: &Peers, id: NodeId) -> Reach {
        // The claimant's own range is out of service too, and waits no longer for a late voter than for a dead one.
        let is_overdue = self.has_claimed() && self.wait.ticks >= OVERDUE_VOTE;
        if self.disconnected.contains(&id) || is_overdue && self.needs_only_for_its_end(id) {
            Reach::Dead
        } else if !is_overdue && self.recalled.contains(&id) && peers.answers(id) {
            Reach::Live
        } else {
            peers.reach(id)
        }
    }

    /// The next step ends this node's whole lease, so the claim first waits for whatever would prolong the outage:
    /// until a new successor has taken its part, and until the lease of a silent owner has expired.
    fn keeps_serving(
        &self,
        cx: &Cx<'_>,
        peers: &Peers,
        acceptor: &Acceptor,
        served: Range,
    ) -> bool {
        // A merge must not wait: the successor may serve its part already.
        served.exceeds(self.range()) && self.patience > 0 && !peers.has_strangers()
            || self.renewals.are_recent(cx, &self.proposer, &acceptor.leases)
    }

    /// Whether the other voters are a quorum for the beginning of the range, but not for all of it.
    fn needs_only_for_its_end(&self, voter: NodeId) -> bool {
        let others = self.proposer.reports().without(|id| id == voter);
        let obtainable = others.obtainable(self.range(), Trust::Runs);
        !self.is_forced() && obtainable.is_some_and(|range| range != self.range())
    }

    /// A pre-vote changes nothing, so it also ends without a quorum.
    fn waits_for_reports(&mut self, peers: &Peers, awaited: &[NodeId]) -> bool {
        // A node that cannot save does not report.
        let is_mute =
            |id| peers.is_failing(id) && !self.recalled.contains(&id) && self.wait.ticks >= GRACE;
        if self.wait.ticks >= LONGEST_PRE_VOTE
            || awaited.iter().all(|id| self.reach(peers, *id) == Reach::Dead || is_mute(*id))
        {
            return false;
        }
        let (reports, range) = (self.proposer.reports(), self.range());
        let is_served =
            reports.parts(range).iter().all(|it| reports.is_served(it, |id| peers.is_gone(id)));
        let has_quorum = reports.obtainable(range, Trust::Runs) == Some(range);
        if is_served && awaited.iter().any(|id| is_healthy(peers, *id)) {
            return true;
        }
        !(has_quorum && self.wait.is_grace_over())
    }

    /// Returns whether the step ends without these voters.
    fn go_on_without(&mut self, cx: &mut Cx<'_>, peers: &Peers, awaited: &[NodeId]) -> bool {
        if !self.has_claimed() {
            // A copy takes far longer than a vote, so no grace period would help.
            let waits = !self.terms.is_urgent && awaited.iter().any(|id| !peers.is_failing(*id));
            return !waits && self.proposer.leave_behind(awaited);
        }
        // Where the quorum is a weak one, each healthy voter may have the only copy of a write.
        let are_failing = awaited.iter().all(|id| peers.is_failing(*id));
        let needed = if are_failing { self.proposer.quorum() } else { Quorum::Of(Trust::Runs) };
        if !self.proposer.is_quorum_without(awaited, needed) {
            return false;
        }
        let may_answer = awaited.iter().any(|id| self.reach(peers, *id) == Reach::Live);
        if may_answer && !self.wait.is_grace_over() || !self.proposer.exclude(awaited) {
            return false;
        }
        cx.counts.marks.hit(Mark::Excluded);
        self.terms.members.retain(|id| !awaited.contains(id));
        self.late.extend(awaited);
        true
    }

    /// `None` if there is more to send.
    fn end_step(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        acceptor: &mut Acceptor,
    ) -> Option<Outcome> {
        let (range, partition) = (self.range(), cx.config.partition);
        match self.step() {
            Step::PreVote if self.add_replicas() => return None,
            Step::PreVote => return Some(Outcome::Reported),
            Step::Prefetch => {
                self.proposer.catch_up(store.head_of(range));
                if self.proposer.head() > 0 && !self.terms.stand_ins.is_empty() {
                    self.proposer.leave_behind(&self.terms.stand_ins);
                }
            }
            // What has changed during a long pass would move while the range is out of service.
            Step::CatchUp
                if self.pass_age >= LONG_PASS
                    && self.passes < MAX_PASSES
                    && !self.terms.is_urgent =>
            {
                self.passes += 1;
                self.pass_age = 0;
                acceptor.transfers.renew(cx.id);
                self.proposer.prefetch_again();
            }
            Step::CatchUp => {
                self.renewals = Renewals::default();
                self.proposer.prepare(self.next_epoch(cx, store));
            }
            Step::Prepare => {
                if !self.proposer.fetch() {
                    return Some(Outcome::Failed(Failure::NoQuorum));
                }
                self.expiry = self.renewals.expiry(cx, &self.proposer, &acceptor.leases);
            }
            Step::Fetch => {
                let closed =
                    self.proposer.reports().closed(range, self.proposer.group().epoch, partition);
                store.change_horizons(|horizons| {
                    for (range, (from, to)) in closed {
                        horizons.close(range, (from.get(), to.get()));
                    }
                });
                if partition.has_branches() {
                    let has_stores =
                        acceptor.disk.exists() || self.proposer.reports().await_stores(range);
                    let awaits_stores = has_stores && !self.terms.ends_recovery;
                    self.proposer.continue_history(store.highest_token(), awaits_stores);
                }
                self.proposer.propose(store.head_of(range), partition);
            }
            Step::Accept if self.proposer.is_chosen() && self.expiry == 0 => {
                return Some(Outcome::Obtained);
            }
            Step::Accept => return Some(Outcome::Waiting),
        }
        self.on_step();
        None
    }

    fn next_epoch(&self, cx: &mut Cx<'_>, store: &Store) -> Epoch {
        let mut last =
            self.proposer.reports().highest_epoch().max(Epoch::new(store.highest_epoch()));
        if self.is_forced() {
            // Without a quorum the last epoch is unknown. The time is above it, unless clocks are wrong.
            let above = last.saturating_add(cx.rng.random_range(1..FORCED_EPOCHS) + FORCED_EPOCHS);
            last = above.max(Epoch::new(cx.mesh.network_time(cx.now).as_millis()));
        }
        last.min(Epoch::new(ceiling(cx.now))).next()
    }

    fn on_step(&mut self) {
        self.wait = Wait::default();
        tracing::debug!(
            step = ?self.step(),
            epoch = self.proposer.group().epoch.get(),
            up_to = short([self.range().to]),
            quorum = ?self.proposer.quorum(),
            voters = short(self.proposer.voters()),
            replicas = short(self.proposer.group().ids()),
            "a claim begins a step"
        );
    }

    /// Sends the message of this step. Returns the voters that have not answered it.
    fn ask(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, peers: &mut Peers) -> Vec<NodeId> {
        let mut awaited = Vec::new();
        for voter @ &Contact { id, .. } in self.proposer.awaited() {
            awaited.push(id);
            if self.wait.asked.contains(&id)
                || peers.want(cx, voter) != Reach::Live && self.reach(peers, id) != Reach::Live
            {
                continue;
            }
            self.wait.asked.insert(id);
            peers.expect_reply(cx, id);
            if let Some(request) = self.proposer.request(id) {
                out.push_back((id, request));
            }
        }
        awaited
    }

    /// A replica forgets an idle transfer, and would list the whole range again.
    fn remind(&self, out: &mut Outbox, store: &Store) {
        let (end, head) = (self.range().to, Some(store.head_of(self.range())));
        let has_caught_up = |id: &NodeId| match self.step() {
            Step::CatchUp => self.proposer.is_done(*id),
            _ if self.terms.stand_ins.contains(id) => false,
            _ => self.passes > 0 && self.proposer.voters().any(|voter| voter == *id),
        };
        for id in self.proposer.group().ids().filter(has_caught_up) {
            out.push_back((
                id,
                ReplicaMessage::Accept { number: UNAWAITED, end, head, proposal: None },
            ));
        }
    }

    /// Fetches records. Returns the voters from which they are on their way.
    fn fetch(
        &mut self,
        cx: &Cx<'_>,
        out: &mut Outbox,
        store: &Store,
        acceptor: &mut Acceptor,
    ) -> Vec<NodeId> {
        if acceptor.transfers.take_progress(cx.id) {
            self.wait.ticks = 0;
            self.has_progressed = true;
        }
        // The reports are older than what the replicas have fetched in the last pass.
        let has_sent = self.step() == Step::Prefetch && self.passes > 0 && self.proposer.head() > 0;
        let (mut unfinished, mut has_copy) = (Vec::new(), false);
        for (id, report) in self.proposer.reports().0 {
            let is_empty = report.head == 0 && !has_sent;
            if is_empty || acceptor.pull(cx, out, store, id, self.range(), report.head) {
                has_copy |= id != cx.id && report.head > 0;
                continue;
            }
            unfinished.push(id);
            // They have the same records, so one at a time. But clients must not wait for each to confirm that.
            if self.step() == Step::Prefetch && !(has_copy && self.terms.is_urgent) {
                break;
            }
        }
        if self.step() == Step::Fetch {
            self.proposer.on_fetched(&unfinished);
        }
        unfinished
    }

    /// While the range is in service, only a lack of progress ends a step: another receiver would be no faster.
    fn has_timed_out(&self) -> bool {
        self.wait.ticks >= STALLED || self.has_claimed() && self.wait.age >= LONGEST_OUTAGE
    }

    /// Also asks the groups that the reports name. Returns whether that adds a voter.
    fn add_replicas(&mut self) -> bool {
        let parts = self.proposer.reports().parts(self.range());
        let replicas = parts.into_iter().flat_map(|part| part.groups).flat_map(|it| &it.replicas);
        let has_added =
            self.proposer.add_voters(Vec::from_iter(replicas.map(|(it, _)| it.clone())));
        if has_added {
            self.wait.ticks = 0;
        }
        has_added
    }
}

/// A node that has withdrawn may not hear this one, and one that cannot save does not report. A dial may never succeed.
fn is_healthy(peers: &Peers, id: NodeId) -> bool {
    peers.contains(id) && !peers.is_gone(id) && !peers.is_failing(id)
}

/// The beginnings of ids, for the log.
fn short(ids: impl IntoIterator<Item = NodeId>) -> String {
    Vec::from_iter(ids.into_iter().map(|id| format!("{id:.8}"))).join(",")
}

/// Ticks until a request is repeated.
const REPEAT_AFTER: u32 = LATE;
/// Ticks for which a new successor may show no progress with its own claim.
const AWAIT_SUCCESSOR: u32 = LONG_DELAY;
/// Ticks after which a silent voter counts as dead, while the range is out of service.
const OVERDUE_VOTE: u32 = SUSPECT;
/// A pre-vote may need a dial.
const LONGEST_PRE_VOTE: u32 = UNREACHABLE;
/// Ticks between the reminders that keep the transfers of the replicas alive.
const REMIND_EVERY: u32 = IDLE_TRANSFER / 3;
/// Ticks of a pass from which another one is worth its time.
const LONG_PASS: u32 = SUSPECT;
const MAX_PASSES: u32 = 2;
