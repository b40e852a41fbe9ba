//! A model of the write path of a consistent ring: one counter on three production [`Replica`](super::Replica)s.
//!
//! A *story* is a sequence of events. The model tries each event on every node, with every set of nodes that it reaches.
//! The answers have to be linearizable, with each write taking effect at most once.

mod judge;
mod world;

use std::cell::RefCell;
use std::hash::{Hash, Hasher};

use self::Event::{Claim, ClaimThin, Hang, Offer, Purge, Restart, Send};
use self::judge::Call::{self, Add, Delete, Read};
use self::world::World;
use crate::context::{Cx, with_cx};
use crate::model::{Model, explore};
use crate::server::serve;

#[derive(Clone, Copy, Debug)]
enum Event {
    /// An attempt reaches a node that believes in its lease. Equal calls are attempts of one request.
    Send(Call),
    Claim,
    /// A claim whose other replicas begin without the records.
    ClaimThin,
    /// An owner purges a tombstone from before its lease.
    Purge,
    /// Other nodes hand their records to an owner.
    Offer,
    /// A disk saves nothing until its node restarts.
    Hang,
    Restart,
}

/// An event at a node. Until the next one, only the messages between the `reached` nodes arrive.
#[derive(Clone, Copy, Debug)]
struct Action {
    event: Event,
    node: usize,
    reached: [bool; 3],
}

/// A rule that the model takes out, to show that it finds the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Without {
    /// A claimant fetches the records of its voters.
    Fetching,
    /// The owner of a thin group writes a record again before it shows it.
    ThinReads,
    /// Replicas reject the rounds of an earlier epoch.
    Fencing,
    /// An owner writes nothing on top of a record of a later epoch.
    OwnEpoch,
    /// A read waits for a round.
    ConfirmedReads,
    /// A read moves a record that is in doubt.
    Doubts,
    /// A reply waits for the disk.
    Saving,
    /// The floor of purged writes outlasts a restart.
    SavedFloor,
    /// That floor reaches a node that has missed the purge.
    TransferredFloor,
}

struct Story<'a, 'b> {
    cx: RefCell<Cx<'a>>,
    events: &'b [Event],
    without: Option<Without>,
}

/// Replicas cannot be cloned, so a state is the way to it.
struct State<'a, 'b> {
    story: &'b Story<'a, 'b>,
    path: Vec<Action>,
    digest: u64,
    owners: Vec<usize>,
    calls: judge::History,
}

impl<'a, 'b> State<'a, 'b> {
    fn after(story: &'b Story<'a, 'b>, path: Vec<Action>) -> Self {
        let mut cx = story.cx.borrow_mut();
        let mut world = World::new(&mut cx, story.without);
        for action in &path {
            world.apply(*action);
        }
        Self { story, path, digest: world.digest(), owners: world.owners(), calls: world.calls }
    }
}

impl Model for State<'_, '_> {
    type Action = Action;

    fn next(&self) -> Vec<(Action, Self)> {
        let event = self.story.events[self.path.len()];
        let mut next = Vec::new();
        for (node, bits) in (0..3).flat_map(|node| (1..8u8).map(move |bits| (node, bits))) {
            let reached = [1, 2, 4].map(|bit| bits & bit != 0);
            let is_possible = match event {
                Send(_) | Purge => self.owners.contains(&node) && bits.count_ones() < 3,
                Offer => self.owners.contains(&node) && bits.count_ones() == 2,
                Claim | ClaimThin => bits.count_ones() == 2,
                Hang | Restart => bits.count_ones() == 1,
            };
            // The two replicas are alike at first.
            let is_mirrored = self.path.is_empty() && (node == 2 || node == 0 && reached[2]);
            if reached[node] && is_possible && !is_mirrored {
                let action = Action { event, node, reached };
                next.push((action, Self::after(self.story, [&self.path[..], &[action]].concat())));
            }
        }
        next
    }

    fn broken(&self) -> Option<String> {
        (!self.calls.is_linearizable()).then(|| format!("not linearizable: {:?}", self.calls))
    }
}

impl Hash for State<'_, '_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.path.len(), self.digest, &self.calls).hash(state);
    }
}

fn check(events: &[Event], without: Option<Without>) {
    with_cx(|cx| {
        let (story, mut is_answered) = (Story { cx: RefCell::new(cx), events, without }, false);
        let states = explore(State::after(&story, Vec::new()), events.len(), |state| {
            is_answered |= state.path.len() == events.len() && state.calls.ends_with_answer();
        });
        assert!(is_answered, "no way leads to the last answer");
        println!("{events:?}: {states} states");
    });
}

/// Each row is a story that holds, and the rules without each of which it does not.
macro_rules! stories {
    ($($(#[$mark:meta])? $name:ident: $events:expr, $rules:expr;)+) => {$(
        #[test]
        $(#[$mark])?
        fn $name() {
            check(&$events, None);
            for rule in $rules {
                let panic = std::panic::catch_unwind(|| check(&$events, Some(rule))).err();
                let text = panic.and_then(|panic| panic.downcast::<String>().ok());
                assert!(text.is_some_and(|text| text.starts_with("not linearizable")), "{rule:?}");
            }
        }
    )+};
}

stories! {
    a_claimant_finds_each_acknowledged_write:
        [Send(Add(1)), Claim, Send(Read(1))], [Without::Fetching];
    a_value_that_a_thin_group_has_shown_is_final:
        [Send(Add(1)), ClaimThin, Send(Read(1)), Claim, Send(Read(2))], [Without::ThinReads];
    a_write_that_a_thin_group_has_repeated_is_final:
        [Send(Add(1)), ClaimThin, Send(Add(1)), Claim, Send(Read(1))], [Without::ThinReads];
    a_previous_owner_answers_nothing:
        [Claim, Send(Add(1)), Send(Read(1))], [Without::Fencing, Without::ConfirmedReads];
}

mod long {
    use super::*;

    stories! {
        #[ignore = "slow: cargo xtask ci long runs it"]
        an_acknowledged_write_outlasts_a_restart:
            [Hang, Send(Add(1)), Restart, Claim, Send(Read(1))], [Without::Saving];
        #[ignore = "slow: cargo xtask ci long runs it"]
        a_previous_owner_outranks_no_later_write:
            [Claim, Send(Add(1)), Offer, Send(Add(2)), Send(Add(4)), Claim, Send(Read(1))],
            [Without::OwnEpoch];
        #[ignore = "slow: cargo xtask ci long runs it"]
        a_value_that_was_read_is_final:
            [Send(Add(1)), Claim, Send(Add(2)), Claim, Send(Read(1)), Offer, Send(Read(2))],
            [Without::Doubts];
        #[ignore = "slow: cargo xtask ci long runs it"]
        a_purged_write_is_not_repeated_after_a_takeover:
            [Send(Add(1)), Send(Delete), Claim, Purge, Claim, Send(Add(1)), Send(Read(1))],
            [Without::TransferredFloor];
        #[ignore = "slow: cargo xtask ci long runs it"]
        a_purged_write_is_not_repeated_after_a_restart:
            [Send(Add(1)), Send(Delete), Claim, Purge, Restart, Claim, Send(Add(1)), Send(Read(1))],
            [Without::SavedFloor];
    }
}
