//! The writes of one key. Owners recognise repeated attempts only if a client has one request per key in progress, so
//! the others wait, and then share a request or its result where they can.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use rs2p_wire::RawValue;

use super::{Kind, Operation};
use crate::context::Cx;
use crate::error::WriteError;
use crate::event::Acknowledgement;
use crate::route::{Answer, Change, Op};

type Written = Result<Acknowledgement, WriteError>;

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) waiting: VecDeque<(Operation, Op)>,
    /// The writes that precede the running one in its request.
    earlier: Vec<Operation>,
    /// If these are increments: the request that each would have had, and that of the running one.
    increments: Vec<Op>,
    /// How many of the waiting writes have failed together, and need a request each.
    separated: usize,
    /// How many of the waiting ones began before that request did.
    concurrent: usize,
}

impl Queue {
    /// Removes the next write if it is a swap or a deletion that fails on the value with which the last request has left the key.
    /// That moment lies within its call, so it can take place then.
    pub(super) fn pop_failing(
        &mut self,
        cx: &Cx<'_>,
        value: Option<&RawValue>,
    ) -> Option<(Operation, WriteError)> {
        self.concurrent = self.concurrent.checked_sub(1)?;
        let (_, Op::Write { change, .. }) = self.waiting.front()? else { return None };
        let fails = change.is_conditional()
            && is_small(cx, change)
            && !change.apply(&mut value.cloned(), &cx.limits());
        let error = change.failure(value).filter(|_| fails)?;
        Some((self.waiting.pop_front()?.0, error))
    }

    /// Makes a request of a write. The sets that follow a set join it, and likewise increments.
    pub(super) fn begin(
        &mut self,
        cx: &Cx<'_>,
        first: (Operation, Op),
        may_share: bool,
    ) -> (Operation, Op) {
        let request = if self.separated > 0 {
            self.separated -= 1;
            first
        } else if may_share && self.waiting.len() >= LONG_QUEUE && increment(&first.1).is_some() {
            self.join_increments(cx, first)
        } else if may_share {
            self.join_sets(cx, first)
        } else {
            first
        };
        self.concurrent = self.waiting.len();
        request
    }

    /// Whether the running request consists of several increments.
    pub(super) fn has_increments(&self) -> bool {
        !self.increments.is_empty()
    }

    /// Lets these increments wait again, because their request has had no effect. Some may succeed alone.
    pub(super) fn separate(&mut self, last: Operation) {
        self.earlier.push(last);
        self.separated = self.earlier.len();
        for write in self.earlier.drain(..).zip(self.increments.drain(..)).rev() {
            self.waiting.push_front(write);
        }
    }

    /// The results of the writes that have preceded the `last` one in its request.
    pub(super) fn take_earlier(&mut self, last: &Written) -> Vec<(Operation, Written)> {
        let (earlier, rests) =
            (mem::take(&mut self.earlier), rests(&mem::take(&mut self.increments)));
        let count = earlier.len();
        let result = |index: usize| {
            let mut ack = last.clone()?;
            ack.version = ack.version.before((count - index) as u64);
            if let Some(rest) = rests.get(index) {
                ack.value =
                    ack.value.and_then(|sum| Some(sum.as_i64()?.checked_sub(*rest)?.into()));
            }
            Ok(ack)
        };
        earlier.into_iter().zip((0..count).map(result)).collect()
    }

    fn join_increments(
        &mut self,
        cx: &Cx<'_>,
        (mut last, mut op): (Operation, Op),
    ) -> (Operation, Op) {
        let (began, expiry) = (last.began, increment(&op).map(|(_, expiry)| expiry));
        let joins = |(next, op): &mut (Operation, Op)| {
            next.began.since(began) <= TOGETHER && increment(op).map(|(_, expiry)| expiry) == expiry
        };
        while self.earlier.len() < Op::MAX_EARLIER
            && let Some(next) = self.waiting.pop_front_if(joins)
        {
            self.earlier.push(last);
            self.increments.push(op);
            (last, op) = next;
        }
        if self.has_increments() {
            self.increments.push(op.clone());
            if let Op::Write { change: Change::Add { amount, .. }, earlier, .. } = &mut op {
                let encode = |rest: i64| RawValue::new(&rest.into(), &cx.limits()).ok();
                *amount = total(&self.increments);
                *earlier = rests(&self.increments).into_iter().map(encode).collect();
            }
        }
        (last, op)
    }

    fn join_sets(&mut self, cx: &Cx<'_>, (mut last, mut op): (Operation, Op)) -> (Operation, Op) {
        let (began, mut values, mut bytes) = (last.began, Vec::new(), 0);
        while let Some(value) = set_value(cx, &op).cloned()
            && values.len() < Op::MAX_EARLIER
            && bytes < MAX_BYTES
            && let Some(next) = (self.waiting).pop_front_if(|(it, op)| {
                it.began.since(began) <= TOGETHER && set_value(cx, op).is_some()
            })
        {
            bytes += value.len();
            values.push(value);
            self.earlier.push(last);
            (last, op) = next;
        }
        if let Op::Write { earlier, .. } = &mut op {
            *earlier = Some(values).filter(|it| !it.is_empty());
        }
        (last, op)
    }
}

/// The value of a key right after a write, if its answer shows that.
pub(super) fn outcome(kind: &Kind, op: &Op, answer: &Answer) -> Option<Option<RawValue>> {
    let (Kind::Write(_), Op::Write { change, .. }) = (kind, op) else { return None };
    let Answer::Written { is_applied, value: current, .. } = answer else { return None };
    change.outcome(*is_applied, current.as_ref())
}

/// The amount and the time to live of an increment that can share a request. If the total of such amounts fits the
/// counter, so does each step. A time of expiry can have passed, and would then end the counter after each step.
fn increment(op: &Op) -> Option<(i64, Option<u64>)> {
    let Op::Write { change: Change::Add { amount, millis, is_relative }, .. } = *op else {
        return None;
    };
    let outlives_request = millis.is_none_or(|millis| is_relative && millis > 0);
    ((0..MAX_AMOUNT).contains(&amount) && outlives_request).then_some((amount, millis))
}

fn total(increments: &[Op]) -> i64 {
    increments.iter().filter_map(increment).map(|(amount, _)| amount).sum()
}

/// For each increment but the last, the total of the later ones.
fn rests(increments: &[Op]) -> Vec<i64> {
    (1..increments.len()).map(|next| total(&increments[next..])).collect()
}

/// The value of a set that no owner refuses for its size.
fn set_value<'a>(cx: &Cx<'_>, op: &'a Op) -> Option<&'a RawValue> {
    let Op::Write { change, .. } = op else { return None };
    change.sets().filter(|_| is_small(cx, change))
}

fn is_small(cx: &Cx<'_>, change: &Change) -> bool {
    let operand = change.operand().or_else(|| change.sets());
    operand.is_none_or(|value| value.len() <= Op::SMALL.min(cx.config.max_value))
}

/// Writes in one request have the deadline of the last one.
const TOGETHER: Duration = Duration::from_millis(100);
/// Increments that share a request also share an unknown outcome, after which none can be repeated. So a few do not.
const LONG_QUEUE: usize = 12;
const MAX_AMOUNT: i64 = i64::MAX / (Op::MAX_EARLIER as i64 + 1);
const MAX_BYTES: usize = 32 << 10;
