//! Every history of one key within small bounds, on real nodes.
//!
//! In any order: a node writes; a broadcast reaches a node, again or never; a node fetches from another one; time
//! passes; a node crashes before it has saved a change that it has sent. Nodes restart before each step.
//!
//! - From each state, comparisons make all records equal.
//! - The [reference model](crate::sync::model) accepts their value.
//! - A value or deletion replaces the record that its writer held on every node, and that one does not replace it.
//!
//! `--nocapture` prints the numbers of states.

use std::collections::{BTreeSet, VecDeque};

use crate::sync::model::{self, Change};
use crate::sync::transitions::Operation::{
    self, Delete, Delta, Expire, Release, Remove, Renew, Set, SetBehind,
};
use crate::sync::transitions::{FileId, Input, MessageId, SHARED, TICK, Transitions};

const ALL: &[Operation] = &[Set, Delta, Remove, Delete, Expire, Renew, Release, SetBehind];

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn two_nodes_agree_after_two_writes_in_any_order() {
    explore(Bounds {
        nodes: 2,
        writes: 2,
        ticks: 1,
        crashes: 0,
        operations: &[Delta, Remove, Expire, SetBehind],
    });
}

mod long {
    use super::{ALL, Bounds, Delta, explore};

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn three_nodes_agree_after_any_two_writes_and_a_crash() {
        explore(Bounds { nodes: 3, writes: 2, ticks: 2, crashes: 1, operations: ALL });
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn two_nodes_agree_after_any_three_writes_and_a_crash() {
        explore(Bounds { nodes: 2, writes: 3, ticks: 1, crashes: 1, operations: ALL });
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn three_nodes_keep_all_of_three_deltas() {
        explore(Bounds { nodes: 3, writes: 3, ticks: 1, crashes: 0, operations: &[Delta] });
    }
}

#[derive(Clone, Copy, Debug)]
struct Bounds {
    nodes: usize,
    writes: u8,
    /// How often time passes, which ends leases and expiring values.
    ticks: u8,
    crashes: u8,
    operations: &'static [Operation],
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    files: [FileId; 3],
    broadcasts: BTreeSet<MessageId>,
    writes: u8,
    tick: u8,
    crashes: u8,
    expected: model::Model,
    /// The write that its author has lost in a crash.
    unsaved: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Tick,
    Saved(usize, Input),
    Unsaved(usize, Input),
    Fetch { node: usize, from: usize },
}

/// Breadth first, so that a failure shows a shortest history.
#[expect(clippy::print_stdout, reason = "the manual quotes the sizes")]
fn explore(bounds: Bounds) {
    for leasing in [true, false] {
        let mut model = Model { bounds, nodes: Transitions::new(leasing) };
        let mut seen = BTreeSet::from([State::default()]);
        let mut queue = VecDeque::from([(State::default(), Vec::new())]);
        while let Some((state, history)) = queue.pop_front() {
            for step in model.steps(&state) {
                let next = model.after(&state, step);
                let mut result = model.check_write(&state, step, &next);
                if next != state && seen.insert(next.clone()) {
                    result = result.and_then(|()| model.check_agreement(next.clone()));
                    queue.push_back((next, [&history[..], &[step]].concat()));
                }
                assert_eq!(result, Ok(()), "leasing: {leasing}, {history:?}, {step:?}");
            }
        }
        let (states, runs) = (seen.len(), model.nodes.count());
        println!("{bounds:?}, leasing: {leasing}: {states} states, {runs} runs of a node");
        assert!(seen.iter().any(|state| state.writes == bounds.writes));
    }
}

/// What a user means by an operation in this second.
fn change(operation: Operation, id: u32, second: u64) -> Change {
    let (writes, removes) = match operation {
        Set | SetBehind | Expire | Delta => ([id.to_string(), SHARED.into()].into(), [].into()),
        Remove => ([id.to_string()].into(), [SHARED.into()].into()),
        Delete | Renew | Release => Default::default(),
    };
    let is_whole = matches!(operation, Set | SetBehind | Expire | Delete);
    let expiry = (operation == Expire).then_some(second + 1);
    Change { is_whole, writes, removes, expiry, ..Change::default() }
}

struct Model {
    bounds: Bounds,
    nodes: Transitions,
}

impl Model {
    fn steps(&self, state: &State) -> Vec<Step> {
        let mut steps = self.fetches();
        if state.tick < self.bounds.ticks && state.writes > 0 {
            steps.push(Step::Tick);
        }
        let mut inputs: Vec<_> = state.broadcasts.iter().copied().map(Input::Receive).collect();
        if state.writes < self.bounds.writes {
            inputs.extend(self.bounds.operations.iter().map(|it| Input::Write(*it, state.writes)));
        }
        for node in 0..self.bounds.nodes {
            steps.extend(inputs.iter().map(|input| Step::Saved(node, *input)));
            if state.crashes < self.bounds.crashes {
                steps.extend(inputs.iter().map(|input| Step::Unsaved(node, *input)));
            }
        }
        steps
    }

    fn fetches(&self) -> Vec<Step> {
        let nodes = || 0..self.bounds.nodes;
        let pairs = nodes().flat_map(|node| nodes().map(move |from| (node, from)));
        pairs
            .filter(|(node, from)| node != from)
            .map(|(node, from)| Step::Fetch { node, from })
            .collect()
    }

    fn after(&mut self, state: &State, step: Step) -> State {
        let mut next = state.clone();
        match step {
            Step::Tick => {
                next.tick += 1;
                for (node, file) in next.files.iter_mut().enumerate() {
                    (*file, _) = self.nodes.step(node, next.tick, *file, Input::Answer);
                }
            }
            Step::Fetch { node, from } => {
                let (_, answer) =
                    self.nodes.step(from, state.tick, state.files[from], Input::Answer);
                if let Some(answer) = answer {
                    return self.after(state, Step::Saved(node, Input::Receive(answer)));
                }
            }
            Step::Saved(node, input) | Step::Unsaved(node, input) => {
                let (file, sent) = self.nodes.step(node, state.tick, state.files[node], input);
                match (step, sent) {
                    (Step::Saved(..), _) => next.files[node] = file,
                    (_, Some(_)) => next.crashes += 1,
                    (_, None) => return next,
                }
                next.broadcasts.extend(sent);
                if let Input::Write(operation, _) = input
                    && file != state.files[node]
                {
                    next.writes += 1;
                    let id = state.writes.into();
                    let seen = self.nodes.file(state.files[node]).entries.values().copied();
                    let second = 1 + u64::from(state.tick) * TICK;
                    let first = if operation == SetBehind { 0 } else { second };
                    let change = Change { seen: seen.collect(), ..change(operation, id, second) };
                    next.expected.note(id, change, 1_000 * first..=1_000 * second);
                    next.unsaved = next.unsaved.or(matches!(step, Step::Unsaved(..)).then_some(id));
                }
            }
        }
        next
    }

    fn check_agreement(&mut self, mut state: State) -> Result<(), String> {
        const ROUNDS: usize = 4;
        for fetch in self.fetches().repeat(ROUNDS) {
            if (1..self.bounds.nodes).all(|node| self.are_equal(&state, 0, node)) {
                let (value, now) =
                    (&self.nodes.file(state.files[0]).entries, u64::from(state.tick) * TICK);
                let verdict = state.expected.judge(value, 1 + now, |id| state.unsaved != Some(id));
                return verdict.map_err(|problem| self.describe(&problem, &state));
            }
            state = self.after(&state, fetch);
        }
        Err(self.describe("the records keep differing", &state))
    }

    fn check_write(&mut self, before: &State, step: Step, state: &State) -> Result<(), String> {
        let Step::Saved(writer, Input::Write(Set | SetBehind | Expire | Delete, _)) = step else {
            return Ok(());
        };
        for other in (0..self.bounds.nodes).filter(|node| *node != writer) {
            if state == before || !self.are_equal(before, writer, other) {
                continue;
            }
            let kept = self.after(state, Step::Fetch { node: writer, from: other });
            let spread = self.after(&kept, Step::Fetch { node: other, from: writer });
            if kept != *state || !self.are_equal(&spread, writer, other) {
                return Err(self.describe("a write loses against what it has replaced", &spread));
            }
        }
        Ok(())
    }

    fn are_equal(&self, state: &State, one: usize, other: usize) -> bool {
        self.nodes.file(state.files[one]).record == self.nodes.file(state.files[other]).record
    }

    fn describe(&self, problem: &str, state: &State) -> String {
        format!("{problem}: {}", state.files.map(|it| self.nodes.file(it).describe()).join("; "))
    }
}
