//! What this module reads from the rest of the node, and what it asks the node to do.

use std::collections::VecDeque;

use super::links::Links;
use crate::route::{Answer, Calls, Completed, Op, Route};
use crate::space::Range;
use crate::storage::Store;

#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) records: &'a Store,
    /// The range of the node's lease.
    pub(crate) leased: Option<Range>,
    /// The range up to its successor, if it is a member.
    pub(crate) assigned: Option<Range>,
    /// Whether the node or one of its peers is a member.
    pub(crate) has_ring: bool,
    pub(crate) is_leaving: bool,
    /// Whether the keys of the node are in all five tables.
    pub(crate) has_all_mirrors: bool,
}

impl View<'_> {
    /// The leased range without the part that legacy peers already forward to a new member.
    pub(super) fn served(&self) -> Option<Range> {
        let (leased, assigned) = self.leased.zip(self.assigned)?;
        Some(leased.before(assigned.to).unwrap_or(leased))
    }
}

#[derive(Debug)]
pub(crate) enum Effect {
    /// Execute an operation under the lease.
    Serve(Route, Op),
    Answer(Route, Answer),
    /// Pass a result to the user.
    Complete(Box<Completed>),
}

pub(super) type Effects = VecDeque<Effect>;

/// What the parts of this module share during a flush.
pub(super) struct Io<'a> {
    pub(super) calls: &'a mut Calls,
    pub(super) links: &'a mut Links,
    pub(super) effects: &'a mut Effects,
    pub(super) view: View<'a>,
}

/// The answer to requests that have no result.
pub(super) const DONE: Answer = Answer::Accepted { is_replica: false };
