//! Models of claims: all orders of their messages, with the real [`Proposer`], [`Promises`] and quorums.
//!
//! A request that was sent can arrive at any later time, any number of times, or never. A proposer goes on with any
//! voters that its rules permit, which stands for lost replies and for every policy. Each lease writes once to the
//! observed point. A store is the set of the writes that it has, and a transfer brings the least that it may.
//!
//! No message reaches a later run of its receiver, because links end with a run. Safety needs that: a node that has lost
//! its disk would otherwise renew an old promise, after it has forgotten a later one.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

use super::*;
use crate::model::{Model, explore};
use crate::replica::promises::{Promise, Promises};

/// Nodes and points have the same numbers. Sets of nodes, and of writes, have one bit for each.
type Set = u64;

/// A claim of the range from its first replica up to `end`.
#[derive(Clone, Copy)]
struct Plan {
    epoch: Epoch,
    replicas: &'static [usize],
    end: usize,
    /// Whether it may give up with a retraction. Any claim can just stop.
    retracts: bool,
    /// The replicas that it leaves without the records, even if they are a majority.
    partial: &'static [usize],
    /// Whether its group marks them. Otherwise the model has to find a loss.
    marks_partial: bool,
    /// Whether a thin group names its former ones. Otherwise the model has to find a need for a recovery.
    names_former: bool,
}

#[derive(Clone)]
struct World {
    point: usize,
    nodes: Vec<Rc<Node>>,
    /// The first one has its lease from the beginning.
    claims: Vec<Rc<Attempt>>,
    /// How many restarts are left. The last one can lose its disk.
    restarts: u64,
    /// Whether any one disk can be lost in any state, and the other nodes then have to continue.
    loses_a_disk: bool,
}

#[derive(Clone, Default)]
struct Node {
    promises: Promises,
    writes: Set,
    disk: u64,
    run: u64,
}

#[derive(Clone)]
struct Attempt {
    plan: Plan,
    phase: Phase,
    /// The requests that it has sent, with their receivers.
    sent: Vec<(usize, Rc<ReplicaMessage>)>,
}

#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a box would slow down each copy of a state")]
enum Phase {
    Idle,
    Proposing(Proposer),
    Ended,
    /// The writes with which it began, and the replicas that have acknowledged its own.
    Leased {
        writes: Set,
        stored: Set,
        majority: usize,
    },
}

#[derive(Clone, Debug)]
enum Action {
    Begin { claim: usize, behind: Option<usize> },
    Deliver { claim: usize, to: usize, request: usize },
    GoOn { claim: usize, voters: Set },
    Abandon { claim: usize },
    Replicate { claim: usize, to: usize },
    Restart { node: usize, loses_disk: bool },
}

impl World {
    fn new(nodes: usize, point: usize, restarts: u64, plans: &[Plan]) -> Self {
        let mut nodes = vec![Node::default(); nodes];
        let (first, range) = (plans[0], plans[0].range());
        let replicas = first.replicas.iter().map(|it| (contact(*it), Incarnation::new(0, 0)));
        let group = Group::new(first.epoch, replicas.collect());
        for replica in first.replicas {
            let Node { promises, writes, .. } = &mut nodes[*replica];
            assert!(promises.grant(range, first.epoch) && promises.propose(range, &group));
            assert!(promises.commit(range, first.epoch));
            *writes = OLD_WRITE;
        }
        let mut claims = Vec::from_iter(plans.iter().map(|plan| Attempt {
            plan: *plan,
            phase: Phase::Idle,
            sent: Vec::new(),
        }));
        claims[0].phase =
            Phase::Leased { writes: OLD_WRITE, stored: 0, majority: group.majority() };
        let (nodes, claims) = (nodes.into_iter().map(Rc::new), claims.into_iter().map(Rc::new));
        Self {
            point,
            nodes: nodes.collect(),
            claims: claims.collect(),
            restarts,
            loses_a_disk: false,
        }
    }

    /// Whether any claim has a higher epoch. Otherwise no lease needs its writes, so it sends nothing once
    /// it has succeeded.
    fn has_successor(&self, claim: usize) -> bool {
        self.loses_a_disk
            || self.claims.iter().any(|it| it.plan.epoch > self.claims[claim].plan.epoch)
    }

    /// Each node but one is a quorum, and each quorum has all acknowledged writes.
    fn broken_by_lost_disk(&self) -> Option<String> {
        let mut acknowledged = OLD_WRITE;
        for (claim, attempt) in self.claims.iter().enumerate() {
            if let Phase::Leased { stored, majority, .. } = attempt.phase
                && stored.count_ones() as usize >= majority
            {
                acknowledged |= 1 << claim;
            }
        }
        let range = Range { from: id(self.point), to: id(self.point + 1) };
        let all = Vec::from_iter(self.nodes.iter().map(|node| node.report(range)));
        for voters in 1..1 << all.len() as Set {
            let heard = all.iter().enumerate().filter(|(node, _)| voters & 1 << node != 0);
            let reports = Reports(heard.map(|(node, report)| (id(node), report)).collect());
            let writes = reports.0.iter().fold(0, |all, (_, report)| all | report.head);
            if reports.obtainable(range, Trust::Disks).is_none() {
                if reports.0.len() + 1 >= all.len() {
                    return Some(format!("the nodes {voters:#b} need a recovery"));
                }
            } else if acknowledged & !writes != 0 {
                return Some(format!("the quorum {voters:#b} lacks an acknowledged write"));
            }
        }
        None
    }

    fn actions(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        for (claim, attempt) in self.claims.iter().enumerate() {
            let replicas = attempt.plan.replicas.iter().copied();
            match &attempt.phase {
                Phase::Idle => {
                    if self.has_successor(claim) && attempt.plan.partial.is_empty() {
                        for replica in replicas.skip(1) {
                            actions.push(Action::Begin { claim, behind: Some(replica) });
                        }
                    }
                    actions.push(Action::Begin { claim, behind: None });
                }
                Phase::Proposing(proposer) => {
                    let done = set(proposer.voters().filter(|id| proposer.is_done(*id)));
                    let subsets = (1..=done).filter(|voters| voters & !done == 0);
                    actions.extend(subsets.map(|voters| Action::GoOn { claim, voters }));
                    if attempt.plan.retracts && proposer.step == Step::Accept {
                        actions.push(Action::Abandon { claim });
                    }
                }
                Phase::Leased { stored, .. } if self.has_successor(claim) => {
                    let lacking = replicas.filter(|to| stored & 1 << to == 0);
                    actions.extend(lacking.map(|to| Action::Replicate { claim, to }));
                }
                Phase::Leased { .. } | Phase::Ended => {}
            }
            for (request, (to, _)) in attempt.sent.iter().enumerate() {
                actions.push(Action::Deliver { claim, to: *to, request });
            }
        }
        for node in 0..self.nodes.len() {
            if self.restarts > 0 {
                actions.push(Action::Restart { node, loses_disk: false });
            }
            if self.restarts == 1 {
                actions.push(Action::Restart { node, loses_disk: true });
            }
        }
        actions
    }

    /// `None` if the rules refuse it.
    fn apply(&mut self, action: &Action) -> Option<()> {
        match *action {
            Action::Begin { claim, behind } => self.begin(claim, behind),
            Action::Deliver { claim, to, request } => self.deliver(claim, to, request),
            Action::GoOn { claim, voters } => self.go_on(claim, voters),
            Action::Abandon { claim } => self.abandon(claim),
            Action::Replicate { claim, to } => self.replicate(claim, to),
            Action::Restart { node, loses_disk } => {
                self.restart(node, loses_disk);
                Some(())
            }
        }
    }

    /// The steps that change no promise.
    fn begin(&mut self, claim: usize, behind: Option<usize>) -> Option<()> {
        let attempt = Rc::make_mut(&mut self.claims[claim]);
        let (plan, range) = (attempt.plan, attempt.plan.range());
        let mut proposer = Proposer::new(range, 0);
        proposer.add_voters((0..self.nodes.len()).map(contact));
        for (index, node) in self.nodes.iter().enumerate() {
            assert!(proposer.on_report(id(index), 0, node.report(range), false));
        }
        let replicas = plan.replicas.iter().map(|it| proposer.replica(id(*it)).unwrap()).collect();
        proposer.plan(
            range,
            replicas,
            &Vec::from_iter(proposer.voters()),
            Quorum::Of(Trust::Disks),
        );
        proposer.leave_behind(behind.map(id).as_slice()).then_some(())?;
        let unmarked = proposer.group.replicas.clone();
        proposer.allow_thin(&Vec::from_iter(plan.partial.iter().copied().map(id))).then_some(())?;
        if !plan.marks_partial {
            proposer.group.replicas = unmarked;
        }
        proposer.prepare(plan.epoch);
        attempt.sent.extend(requests(&proposer));
        attempt.phase = Phase::Proposing(proposer);
        Some(())
    }

    fn deliver(&mut self, claim: usize, to: usize, request: usize) -> Option<()> {
        let (range, node) = (self.claims[claim].plan.range(), Rc::make_mut(&mut self.nodes[to]));
        match *self.claims[claim].sent[request].1.clone() {
            ReplicaMessage::Prepare { number, epoch, .. } => {
                let report = node.report(range);
                node.promises.grant(range, epoch).then_some(())?;
                let phase = &mut Rc::make_mut(&mut self.claims[claim]).phase;
                if let Phase::Proposing(proposer) = phase {
                    // If it ends the claim, the reply may as well be lost.
                    proposer.on_report(id(to), number, report, true);
                }
            }
            ReplicaMessage::Accept { number, head, proposal: Some(ref group), .. } => {
                node.promises.propose(range, group).then_some(())?;
                node.writes |= head.unwrap_or(0);
                if let Phase::Proposing(proposer) = &mut Rc::make_mut(&mut self.claims[claim]).phase
                {
                    proposer.on_accepted(id(to), number, true);
                }
            }
            ReplicaMessage::Commit { epoch, .. } => {
                node.promises.commit(range, epoch).then_some(())?
            }
            ReplicaMessage::Retract { epoch, .. } => node.promises.retract(range, epoch),
            _ => unreachable!(),
        }
        Some(())
    }

    fn abandon(&mut self, claim: usize) -> Option<()> {
        let Attempt { phase, sent, .. } = Rc::make_mut(&mut self.claims[claim]);
        let Phase::Proposing(proposer) = std::mem::replace(phase, Phase::Ended) else {
            return None;
        };
        sent.extend(proposer.abandon().into_iter().map(|(to, it)| (index(to), Rc::new(it))));
        Some(())
    }

    fn go_on(&mut self, claim: usize, voters: Set) -> Option<()> {
        let has_successor = self.has_successor(claim);
        let Attempt { plan, phase, sent } = Rc::make_mut(&mut self.claims[claim]);
        let Phase::Proposing(proposer) = phase else { unreachable!() };
        let others = Vec::from_iter(proposer.voters().filter(|id| set([*id]) & voters == 0));
        (others.is_empty() || proposer.exclude(&others)).then_some(())?;
        if proposer.is_chosen() {
            if has_successor {
                let commit =
                    Rc::new(ReplicaMessage::Commit { end: id(plan.end), epoch: plan.epoch });
                sent.extend(proposer.voters().map(|id| (index(id), commit.clone())));
            } else {
                sent.clear();
            }
            *phase = Phase::Leased {
                writes: proposer.head(),
                stored: 0,
                majority: proposer.group().majority(),
            };
            return Some(());
        }
        proposer.fetch().then_some(())?;
        proposer.on_fetched(&[]);
        let mut writes = 0;
        if plan.range().contains(id(self.point)) {
            writes = proposer.reports().0.iter().fold(0, |all, (_, report)| all | report.head);
        }
        proposer.propose(writes, Partition::Consistency);
        if !plan.names_former {
            proposer.group.former.clear();
        }
        // A late promise can only hinder other claims, unless it lets a replica store rounds.
        sent.retain(|(to, _)| has_successor && plan.replicas.contains(to));
        sent.extend(requests(proposer));
        Some(())
    }

    fn replicate(&mut self, claim: usize, to: usize) -> Option<()> {
        let plan = self.claims[claim].plan;
        let granted = self.nodes[to].promises.granted(plan.range(), plan.epoch)?;
        let node = Rc::make_mut(&mut self.nodes[to]);
        node.promises.commit(granted, plan.epoch);
        if granted.contains(id(self.point))
            && let Phase::Leased { stored, .. } = &mut Rc::make_mut(&mut self.claims[claim]).phase
        {
            node.writes |= 1 << claim;
            *stored |= 1 << to;
        }
        Some(())
    }

    fn restart(&mut self, index: usize, loses_disk: bool) {
        self.restarts -= 1;
        let old = &self.nodes[index];
        let mut new = Node { run: old.run + 1, disk: old.disk, ..Node::default() };
        if loses_disk {
            new.disk += 1;
        } else {
            new.promises.restore(old.promises.report(Range::WHOLE));
            new.writes = old.writes;
        }
        self.nodes[index] = Rc::new(new);
        for Attempt { plan, phase, sent } in self.claims.iter_mut().map(Rc::make_mut) {
            if plan.replicas[0] == index && matches!(phase, Phase::Proposing(_)) {
                *phase = Phase::Ended;
            }
            // Its links have ended, and a proposer repeats only the request for whose reply it waits.
            sent.retain(|(to, _)| *to != index);
            if let Phase::Proposing(proposer) = phase {
                sent.extend(requests(proposer).filter(|(to, _)| *to == index));
                sent.sort_by_key(|(to, it)| (matches!(**it, ReplicaMessage::Accept { .. }), *to));
            }
        }
    }
}

impl Model for World {
    type Action = Action;

    fn next(&self) -> Vec<(Action, Self)> {
        let step = |action| {
            let mut next = self.clone();
            next.apply(&action).map(|()| (action, next))
        };
        self.actions().into_iter().filter_map(step).collect()
    }

    fn broken(&self) -> Option<String> {
        for (later, attempt) in self.claims.iter().enumerate() {
            let (Phase::Leased { writes, .. }, plan) = (&attempt.phase, attempt.plan) else {
                continue;
            };
            let mut acknowledged = OLD_WRITE;
            for (earlier, other) in self.claims.iter().enumerate().filter(|it| it.0 != later) {
                let Phase::Leased { stored, majority, .. } = other.phase else { continue };
                if other.plan.epoch == plan.epoch && other.plan.range().overlaps(plan.range()) {
                    return Some(format!(
                        "the claims {earlier} and {later} own a point in one epoch"
                    ));
                }
                if other.plan.epoch < plan.epoch && stored.count_ones() as usize >= majority {
                    acknowledged |= 1 << earlier;
                }
            }
            if plan.range().contains(id(self.point)) && acknowledged & !writes != 0 {
                return Some(format!("the lease of claim {later} lacks an acknowledged write"));
            }
        }
        if self.loses_a_disk { self.broken_by_lost_disk() } else { None }
    }
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for node in &self.nodes {
            (node.writes, node.disk, node.run).hash(state);
            for point in node.promises.bounds() {
                hash_promise(point, node.promises.at(point), state);
            }
            for Attempt { plan, .. } in self.claims.iter().map(Rc::as_ref) {
                node.promises.granted(plan.range(), plan.epoch).map(|it| index(it.to)).hash(state);
            }
        }
        for attempt in &self.claims {
            (std::mem::discriminant(&attempt.phase), attempt.sent.len()).hash(state);
            for (to, request) in &attempt.sent {
                (to, std::mem::discriminant(&**request)).hash(state);
                if let ReplicaMessage::Accept { head, proposal: Some(group), .. } = &**request {
                    head.hash(state);
                    for (_, incarnation) in &group.replicas {
                        incarnation.hash(state);
                    }
                }
            }
            match &attempt.phase {
                Phase::Idle | Phase::Ended => {}
                Phase::Leased { writes, stored, .. } => (writes, stored).hash(state),
                Phase::Proposing(proposer) => hash_proposer(proposer, state),
            }
        }
    }
}

fn hash_proposer(proposer: &Proposer, state: &mut impl Hasher) {
    (proposer.step, set(proposer.behind())).hash(state);
    for (id, report) in proposer.reports().0 {
        (index(id), proposer.is_done(id), report.incarnation).hash(state);
        // The report of the pre-vote is replaced or dropped before it counts.
        if proposer.step == Step::Accept || proposer.is_done(id) {
            (report.head, report.promises.len()).hash(state);
            for (range, promise) in &report.promises {
                index(range.to).hash(state);
                hash_promise(range.from, promise, state);
            }
        }
    }
}

/// An epoch and an owner identify a claim, which has the rest of its group.
fn hash_promise(from: NodeId, promise: &Promise, state: &mut impl Hasher) {
    (index(from), promise.epoch, promise.committed.is_some(), promise.proposed.len()).hash(state);
    for group in promise.groups() {
        (group.epoch, index(group.replicas[0].0.id)).hash(state);
    }
}

impl Node {
    fn report(&self, range: Range) -> Report {
        Report {
            incarnation: Incarnation::new(self.disk, self.run),
            head: self.writes,
            promises: self.promises.report(range),
            forgotten: self.promises.forgotten,
            ..Report::default()
        }
    }
}

impl Plan {
    fn range(self) -> Range {
        Range { from: id(self.replicas[0]), to: id(self.end) }
    }
}

fn requests(proposer: &Proposer) -> impl Iterator<Item = (usize, Rc<ReplicaMessage>)> {
    proposer.awaited().map(|it| (index(it.id), Rc::new(proposer.request(it.id).unwrap())))
}

fn id(index: usize) -> NodeId {
    NodeId::from_words([index as u64, 0, 0, 0, 0, 0])
}

fn index(id: NodeId) -> usize {
    id.to_words()[0] as usize
}

fn set(ids: impl IntoIterator<Item = NodeId>) -> Set {
    ids.into_iter().fold(0, |all, id| all | 1 << index(id))
}

fn contact(index: usize) -> Contact {
    Contact { id: id(index), address: "[::1]:1".parse().unwrap() }
}

/// A write that all replicas of the first lease have.
const OLD_WRITE: Set = 1 << 8;

const fn plan(epoch: u64, replicas: &'static [usize], end: usize) -> Plan {
    Plan {
        epoch: Epoch::new(epoch),
        replicas,
        end,
        retracts: false,
        partial: &[],
        marks_partial: true,
        names_former: true,
    }
}

/// Node 0 owns the whole ring.
const FIRST: Plan = plan(1, &[0, 1, 2], 0);

/// Explores all states, in some of which each claim has to succeed.
fn check(nodes: usize, point: usize, restarts: u64, plans: &[Plan]) {
    check_world(World::new(nodes, point, restarts, plans));
}

fn check_world(world: World) {
    let mut has_succeeded = vec![false; world.claims.len()];
    let states = explore(world, usize::MAX, |world| {
        for (claim, attempt) in world.claims.iter().enumerate() {
            has_succeeded[claim] |= matches!(attempt.phase, Phase::Leased { .. });
        }
    });
    assert!(!has_succeeded.contains(&false), "{has_succeeded:?}");
    println!("{states} states");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_takeover_is_safe_with_two_restarts() {
    check(3, 0, 2, &[FIRST, plan(2, &[2, 1, 0], 2)]);
}

#[test]
fn two_claims_of_one_epoch_never_both_succeed() {
    check(3, 0, 0, &[FIRST, plan(2, &[1, 0, 2], 1), plan(2, &[2, 1, 0], 2)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_single_replica_moves_twice_without_a_loss() {
    check(3, 0, 0, &[plan(1, &[0], 0), plan(2, &[1], 1), plan(3, &[2], 2)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_retraction_hides_no_group_that_has_served() {
    let retracted = Plan { retracts: true, ..plan(3, &[1], 1) };
    check(2, 0, 0, &[plan(1, &[0], 0), plan(2, &[1], 1), retracted, plan(4, &[0], 0)]);
}

/// Node 0 has the only copy, and takes two partial replicas. One of them takes over.
const fn after_thin_group(marks_partial: bool) -> [Plan; 3] {
    let thin = Plan { partial: &[1, 2], marks_partial, ..plan(2, &[0, 1, 2], 0) };
    [plan(1, &[0], 0), thin, plan(3, &[1], 1)]
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_thin_group_loses_no_write() {
    check(3, 0, 0, &after_thin_group(true));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
#[should_panic(expected = "lacks an acknowledged write")]
fn a_thin_group_that_marks_no_replica_loses_a_write() {
    check(3, 0, 0, &after_thin_group(false));
}

/// Node 1 takes over with two partial replicas, of which one is new.
const THIN: Plan = Plan { partial: &[2, 3], ..plan(2, &[1, 2, 3], 1) };

fn check_lost_disk(nodes: usize, plans: &[Plan]) {
    check_world(World { loses_a_disk: true, ..World::new(nodes, 0, 0, plans) });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_takeover_outlasts_the_loss_of_any_disk() {
    check_lost_disk(3, &[FIRST, plan(2, &[1, 2, 0], 1)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_thin_group_outlasts_the_loss_of_any_disk() {
    check_lost_disk(4, &[FIRST, THIN]);
}

#[test]
#[should_panic(expected = "need a recovery")]
fn a_thin_group_that_names_no_former_one_depends_on_one_disk() {
    check_lost_disk(4, &[FIRST, Plan { names_former: false, ..THIN }]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_thin_group_of_two_is_safe_with_a_restart() {
        let thin = Plan { partial: &[1], ..plan(2, &[0, 1], 0) };
        check(2, 0, 1, &[plan(1, &[0], 0), thin, plan(3, &[1], 1)]);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_fourth_member_takes_a_part_of_a_range_safely_with_a_restart() {
        check(4, 3, 1, &[FIRST, plan(2, &[3, 2, 1], 0)]);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn two_takeovers_are_safe() {
        check(3, 0, 0, &[FIRST, plan(2, &[1, 0, 2], 1), plan(3, &[2, 1, 0], 2)]);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_join_that_splits_a_range_is_safe_beside_a_takeover() {
        check(3, 2, 0, &[plan(1, &[0, 1], 0), plan(2, &[2, 1, 0], 0), plan(3, &[0, 1], 0)]);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_member_that_leaves_and_returns_is_safe_with_a_restart() {
        check(3, 0, 1, &[FIRST, plan(2, &[2, 1], 2), plan(3, &[0, 2, 1], 0)]);
    }
}
