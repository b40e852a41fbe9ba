//! The writes of one key. Owners recognise repeated attempts only if a client has one request per key in progress, so
//! the others wait, and then share a request or its result where they can.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_wire::RawValue;

use super::{Kind, Operation};
use crate::context::Cx;
use crate::error::WriteError;
use crate::route::{Answer, Change, Op};

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) waiting: VecDeque<(Operation, Op)>,
    /// The writes that precede the running one in its request.
    pub(super) earlier: Vec<Operation>,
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

    /// Makes a request of a write. If it `shares`, the sets that follow a set join it.
    pub(super) fn begin(
        &mut self,
        cx: &Cx<'_>,
        (mut last, mut op): (Operation, Op),
        shares: bool,
    ) -> (Operation, Op) {
        let (began, mut values, mut bytes) = (last.began, Vec::new(), 0);
        while let Some(value) = set_value(cx, &op).filter(|_| shares).cloned()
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
        self.concurrent = self.waiting.len();
        (last, op)
    }
}

/// The value of a key right after a write, if its answer shows that.
pub(super) fn outcome(kind: &Kind, op: &Op, answer: &Answer) -> Option<Option<RawValue>> {
    let (Kind::Write(_), Op::Write { change, .. }) = (kind, op) else { return None };
    let Answer::Written { is_applied, value: current, .. } = answer else { return None };
    change.outcome(*is_applied, current.as_ref())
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
const MAX_BYTES: usize = 32 << 10;
