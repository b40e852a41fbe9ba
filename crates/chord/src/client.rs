//! The operations of this node's user. Each is a request to the owner of the key's home.

mod copies;
mod ephemeral;
mod queue;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{NodeId, RequestId, Time};
use rs2p_wire::RawValue;

use self::copies::Copies;
use self::ephemeral::Ephemeral;
pub(crate) use self::ephemeral::Taking;
use self::queue::Queue;
use crate::context::Cx;
use crate::error::{KeyTooLong, ReadError, Refusal, TooManyOperations, Unavailable, WriteError};
use crate::event::{self, Acknowledgement, ChordEvent, Path, SortedKeys};
use crate::lock_state::LockHolder;
use crate::route::{Answer, Caller, Calls, Change, Completed, Item, Op, Order, Reply};
use crate::space::{Expiry, LOCK_PREFIX, Range, Signed, Slot, Table, lock_key};

#[derive(Debug, Default)]
pub(crate) struct Client {
    /// By the number of their call.
    running: BTreeMap<u64, Operation>,
    /// The points of the calls that have begun with less than half of their time, because they were queued.
    late: BTreeMap<u64, NodeId>,
    /// The keys that are being written.
    queues: BTreeMap<Bytes, Queue>,
    explanations: BTreeMap<RequestId, Vec<Path>>,
    /// The reads that end with an entry, and the expiries that their owners have reported.
    entries: BTreeMap<RequestId, Option<Time>>,
    /// Whether the listings that begin now leave unknown keys out, and reads show unsaved writes, instead of failing.
    pub(crate) skips_unknown: bool,
    /// Whether an owner has reported unknown keys since this node's last recovery.
    pub(crate) has_met_unknown: bool,
    copies: Copies,
    pub(crate) ephemeral: Ephemeral,
    count: usize,
}

#[derive(Debug)]
struct Operation {
    request: RequestId,
    kind: Kind,
    began: Time,
    timeout: Duration,
    skips_unknown: bool,
}

#[derive(Debug)]
enum Kind {
    Get,
    Holder,
    List,
    Sorted,
    Count,
    Explain(Slot),
    Write(Bytes),
    /// Reads the value, and deletes it if it is still the same. So only one client obtains it, and
    /// that client has it even if the reply to the deletion is lost.
    Pop(Bytes),
}

impl Client {
    /// Operations in progress.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Whether the writes of a key in this range queue up, so that they are about to time out.
    pub(crate) fn is_backed_up(&self, range: Range) -> bool {
        self.late.values().any(|point| range.contains(*point))
    }

    pub(crate) fn get(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &[u8],
        limit: Option<Duration>,
    ) -> Result<RequestId, ReadError> {
        let op = get(checked(cx, key)?);
        let operation = self.admit::<ReadError>(cx, Kind::Get)?;
        let Some(timeout) = limit else { return Ok(self.run(cx, calls, operation, op)) };
        let (request, call) = (operation.request, calls.start(cx, Caller::Client, op, timeout));
        calls.forbid_extension(call);
        self.running.insert(call, Operation { timeout, ..operation });
        Ok(request)
    }

    pub(crate) fn lock_holder(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        name: &[u8],
    ) -> Result<RequestId, ReadError> {
        let op = get(checked(cx, &lock_key(name))?);
        let operation = self.admit::<ReadError>(cx, Kind::Holder)?;
        Ok(self.run(cx, calls, operation, op))
    }

    pub(crate) fn entry(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &[u8],
    ) -> Result<RequestId, ReadError> {
        let request = self.get(cx, calls, key, None)?;
        self.entries.insert(request, None);
        Ok(request)
    }

    /// Lists the keys with a prefix, or `counts` them.
    pub(crate) fn scan(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        from: NodeId,
        prefix: &[u8],
        counts: bool,
    ) -> Result<RequestId, ReadError> {
        let op = match (prefix, counts) {
            ([], false) => Op::List { from },
            _ => Op::Scan { from, prefix: checked(cx, prefix)?, counts, order: None, values: None },
        };
        let operation =
            self.admit::<ReadError>(cx, if counts { Kind::Count } else { Kind::List })?;
        Ok(self.run(cx, calls, operation, op))
    }

    pub(crate) fn list_sorted(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        from: NodeId,
        prefix: &[u8],
        (after, limit): (Option<&[u8]>, usize),
    ) -> Result<RequestId, ReadError> {
        let after = after.map(|key| checked(cx, key)).transpose()?;
        let order = Some(Order { after, limit: limit as u64 });
        let op =
            Op::Scan { from, prefix: checked(cx, prefix)?, counts: false, order, values: None };
        let operation = self.admit::<ReadError>(cx, Kind::Sorted)?;
        Ok(self.run(cx, calls, operation, op))
    }

    /// Lists the keys with a prefix in the order of the ring, and asks for their `values`.
    #[cfg(feature = "plain")]
    pub(crate) fn list_items(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        from: NodeId,
        prefix: &[u8],
        values: bool,
    ) -> Result<RequestId, ReadError> {
        let (prefix, values) = (checked(cx, prefix)?, Some(values));
        let op = Op::Scan { from, prefix, counts: false, order: None, values };
        let operation = self.admit::<ReadError>(cx, Kind::Sorted)?;
        Ok(self.run(cx, calls, operation, op))
    }

    pub(crate) fn explain(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &[u8],
    ) -> Result<RequestId, ReadError> {
        checked(cx, key)?;
        let operation = self.admit::<ReadError>(cx, Kind::Get)?;
        for slot in Table::ALL.map(|table| Slot::of(table, key)) {
            let op = Op::Find { point: slot.point(), wants_neighbours: false };
            self.run(cx, calls, Operation { kind: Kind::Explain(slot), ..operation }, op);
        }
        Ok(operation.request)
    }

    /// Writes a key, or pops it if there is no `change`.
    pub(crate) fn write(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &[u8],
        change: Option<Change>,
    ) -> Result<RequestId, WriteError> {
        let key = checked(cx, key)?;
        if key.starts_with(LOCK_PREFIX) && change.as_ref().is_some_and(Change::may_leave_value) {
            return Err(Refusal::Invalid.into());
        }
        let (kind, op) = match change {
            Some(change) => (Kind::Write(key.clone()), write(key.clone(), change)),
            None => (Kind::Pop(key.clone()), get(key.clone())),
        };
        let operation = self.admit::<WriteError>(cx, kind)?;
        let request = operation.request;
        match self.queues.entry(key) {
            Entry::Occupied(mut queue) => queue.get_mut().waiting.push_back((operation, op)),
            Entry::Vacant(queue) => {
                queue.insert(Queue::default());
                self.run(cx, calls, operation, op);
            }
        }
        Ok(request)
    }

    /// The next writes of the key share a request if they `may_share` one: see [`Op::Write`].
    pub(crate) fn on_completed(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        call: Completed,
        may_share: bool,
    ) {
        self.late.remove(&call.number);
        let Some(mut operation) = self.running.remove(&call.number) else {
            let event = self.copies.on_completed(cx, call);
            return self.finish(cx, event);
        };
        // Time on a slow link counts neither for the next step, nor for the writes that wait.
        if !call.extension.is_zero()
            && let Kind::Write(key) | Kind::Pop(key) = &operation.kind
        {
            let queued = self
                .queues
                .get_mut(key)
                .into_iter()
                .flat_map(|it| &mut it.waiting)
                .map(|(it, _)| it);
            for it in queued.chain([&mut operation]) {
                it.began = it.began + call.extension;
            }
        }
        let (signed, failure) = (signed(&call.op), call.result.as_ref().err().copied());
        if let Ok(reply) = &call.result {
            let hops = reply.route.hops.len().saturating_sub(1) as u64;
            cx.counts.lookups += 1;
            cx.counts.hops += hops;
            cx.counts.most_hops = cx.counts.most_hops.max(hops);
        }
        let (request, after) = (operation.request, operation.timeout);
        if let Kind::Explain(slot) = operation.kind {
            return self.on_path(cx, request, slot, call.result.ok());
        }
        let failed = |answer: Result<Answer, Unavailable>| match cx.mesh.check_id() {
            Ok(()) => ReadError::Unavailable {
                after,
                reason: answer.err().unwrap_or(Unavailable::InvalidReply),
            },
            Err(duplicate) => duplicate.into(),
        };
        let answer = call.result.and_then(|reply| {
            let Answer::Incomplete { known } = reply.answer else { return Ok(reply.answer) };
            let is_unsaved = known.is_some() && matches!(call.op, Op::Get { .. });
            self.has_met_unknown |= !is_unsaved;
            match (known, &operation.kind) {
                (Some(known), Kind::Get | Kind::List | Kind::Sorted | Kind::Count)
                    if operation.skips_unknown =>
                {
                    Ok(*known)
                }
                _ if is_unsaved => Err(Unavailable::Unsaved),
                _ => Err(Unavailable::StoresAway),
            }
        });
        let answer = answer.map(|answer| match answer {
            answer if matches!(operation.kind, Kind::Holder) => answer,
            Answer::Expiring { expiry: Expiry::LOCK, .. } => Answer::Absent,
            Answer::Expiring { value, expiry } => {
                self.entries.entry(request).and_modify(|known| *known = expiry.time());
                Answer::Value { value }
            }
            answer => answer,
        });
        let outcome =
            answer.as_ref().ok().and_then(|it| queue::outcome(&operation.kind, &call.op, it));
        let event = match (&operation.kind, answer) {
            (Kind::Get, Ok(Answer::Value { value })) => {
                ChordEvent::Read { request, result: Ok(Some(value.to_value())) }
            }
            (Kind::Get, Ok(Answer::Absent)) => ChordEvent::Read { request, result: Ok(None) },
            (Kind::Get | Kind::Explain(_), other) => {
                ChordEvent::Read { request, result: Err(failed(other)) }
            }
            (Kind::Holder, answer) => {
                let result = match answer {
                    Ok(Answer::Expiring { value, expiry: Expiry::LOCK }) => {
                        holder(&value).map(Some).ok_or(Err(Unavailable::InvalidReply))
                    }
                    Ok(Answer::Absent | Answer::Value { .. } | Answer::Expiring { .. }) => Ok(None),
                    other => Err(other),
                };
                ChordEvent::Holder { request, result: result.map_err(failed) }
            }
            (Kind::List, Ok(Answer::Listed { keys, next })) => {
                ChordEvent::Listed { request, result: Ok((keys, next)) }
            }
            (Kind::List, other) => ChordEvent::Listed { request, result: Err(failed(other)) },
            (Kind::Sorted, Ok(answer)) => {
                let invalid = || failed(Err(Unavailable::InvalidReply));
                ChordEvent::Sorted { request, result: sorted(&call.op, answer).ok_or_else(invalid) }
            }
            (Kind::Sorted, other) => ChordEvent::Sorted { request, result: Err(failed(other)) },
            (Kind::Count, Ok(Answer::Counted { count, next })) => {
                ChordEvent::Counted { request, result: Ok((count, next)) }
            }
            (Kind::Count, other) => ChordEvent::Counted { request, result: Err(failed(other)) },
            (
                Kind::Pop(key),
                Ok(
                    Answer::Value { value }
                    | Answer::Written { is_applied: false, value: Some(value), .. },
                ),
            ) => {
                let op = write(key.clone(), Change::Swap { expected: Some(value), value: None });
                self.run(cx, calls, operation, op);
                return;
            }
            // If an attempt is still on its way, the higher number of the substitute outdates it.
            (Kind::Write(key), Ok(Answer::Unsupported) | Err(Unavailable::Unsupported))
                if let Op::Write { change, .. } = &call.op
                    && let Some(change) = change.substitute() =>
            {
                let op = write(key.clone(), change);
                self.run(cx, calls, operation, op);
                return;
            }
            (
                Kind::Write(key),
                Ok(Answer::Unsupported | Answer::Written { is_applied: false, .. }),
            ) if let Some(queue) = self.queues.get_mut(key)
                && queue.has_increments() =>
            {
                let key = key.clone();
                queue.separate(operation);
                return self.run_next(cx, calls, &key, Unavailable::Queued, false);
            }
            (Kind::Write(key) | Kind::Pop(key), answer) => {
                let result = match answer {
                    Err(reason) if !call.was_sent => unsent(cx, &operation, call.op, reason),
                    answer => write_result(cx, &operation, call.op, answer),
                };
                self.finish_earlier(cx, key, &result);
                ChordEvent::Written { request, result }
            }
        };
        let event = match signed {
            Some((key, written)) => self.copies.start(cx, calls, &key, written.as_ref(), event),
            None => Some(event),
        };
        self.finish(cx, event);
        if let Kind::Write(key) | Kind::Pop(key) = &operation.kind {
            let reason = match failure {
                Some(
                    it @ (Unavailable::NoRoute | Unavailable::NoReply | Unavailable::NotReady),
                ) => it,
                _ => Unavailable::Queued,
            };
            let may_share = may_share && !Signed::is_key(key);
            if let Some(value) = outcome
                && may_share
            {
                self.fail_waiting(cx, key, value.as_ref());
            }
            self.run_next(cx, calls, key, reason, may_share);
        }
    }

    /// The writes that have shared a request share its result.
    fn finish_earlier(
        &mut self,
        cx: &mut Cx<'_>,
        key: &Bytes,
        last: &Result<Acknowledgement, WriteError>,
    ) {
        let Some(queue) = self.queues.get_mut(key) else { return };
        for (operation, result) in queue.take_earlier(last) {
            self.finish(cx, Some(ChordEvent::Written { request: operation.request, result }));
        }
    }

    fn fail_waiting(&mut self, cx: &mut Cx<'_>, key: &Bytes, value: Option<&RawValue>) {
        while let Some((write, error)) =
            self.queues.get_mut(key).and_then(|it| it.pop_failing(cx, value))
        {
            let result = Err(error);
            self.finish(cx, Some(ChordEvent::Written { request: write.request, result }));
        }
    }

    /// Starts the next write of a key. Those whose time is up fail for this reason, without a request.
    fn run_next(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &Bytes,
        reason: Unavailable,
        may_share: bool,
    ) {
        while let Some(queue) = self.queues.get_mut(key)
            && let Some((next, op)) = queue.waiting.pop_front()
        {
            if cx.now.since(next.began) < next.timeout {
                let (next, op) = queue.begin(cx, (next, op), may_share);
                self.run(cx, calls, next, op);
                return;
            }
            let result = unsent(cx, &next, op, reason);
            self.finish(cx, Some(ChordEvent::Written { request: next.request, result }));
        }
        self.queues.remove(key);
    }

    fn finish(&mut self, cx: &mut Cx<'_>, event: Option<ChordEvent>) {
        self.count -= usize::from(event.is_some());
        let event = event.and_then(|event| self.ephemeral.intercept(cx, event));
        cx.events.extend(event.map(|event| match event {
            ChordEvent::Read { request, result } if self.entries.contains_key(&request) => {
                let expiry = self.entries.remove(&request).flatten();
                let result = result.map(|found| found.map(|value| event::Entry { value, expiry }));
                ChordEvent::Entry { request, result }
            }
            event => event,
        }));
    }

    fn on_path(&mut self, cx: &mut Cx<'_>, request: RequestId, slot: Slot, reply: Option<Reply>) {
        let (hops, address) =
            reply.map(|reply| (reply.route.hops, reply.address)).unwrap_or_default();
        let mut paths = self.explanations.remove(&request).unwrap_or_default();
        paths.push(Path { table: slot.table(), position: slot.position(), hops, address });
        if paths.len() < Table::ALL.len() {
            self.explanations.insert(request, paths);
            return;
        }
        paths.sort_by_key(|path| path.table);
        self.count -= 1;
        cx.events.push(ChordEvent::Explained { request, paths });
    }

    fn admit<E>(&mut self, cx: &mut Cx<'_>, kind: Kind) -> Result<Operation, E>
    where
        E: From<TooManyOperations> + From<rs2p_mesh::DuplicateId>,
    {
        cx.mesh.check_id()?;
        if self.count >= cx.config.max_operations {
            return Err(TooManyOperations { limit: cx.config.max_operations }.into());
        }
        self.count += 1;
        Ok(Operation {
            request: cx.mesh.request_id(),
            kind,
            began: cx.now,
            timeout: cx.config.timeout,
            skips_unknown: self.skips_unknown,
        })
    }

    fn run(&mut self, cx: &Cx<'_>, calls: &mut Calls, operation: Operation, op: Op) -> RequestId {
        let (request, left) =
            (operation.request, operation.timeout.saturating_sub(cx.now.since(operation.began)));
        let late = (left < operation.timeout / 2).then(|| op.point());
        let call = calls.start(cx, Caller::Client, op, left);
        self.late.extend(late.map(|point| (call, point)));
        self.running.insert(call, operation);
        request
    }
}

/// The result of a write that has never left this node.
fn unsent(
    cx: &Cx<'_>,
    operation: &Operation,
    op: Op,
    reason: Unavailable,
) -> Result<Acknowledgement, WriteError> {
    // Programs for 0.1.1 expect `NotAcknowledged` from its operations.
    if op.is_basic() {
        return write_result(cx, operation, op, Err(reason));
    }
    cx.mesh.check_id()?;
    Err(WriteError::NotSent { reason })
}

fn write_result(
    cx: &Cx<'_>,
    operation: &Operation,
    op: Op,
    answer: Result<Answer, Unavailable>,
) -> Result<Acknowledgement, WriteError> {
    let is_pop = matches!(operation.kind, Kind::Pop(_));
    let change = if let Op::Write { change, .. } = op { Some(change) } else { None };
    match (answer, change) {
        (Ok(Answer::Written { is_applied: true, version, replicas, value }), Some(change)) => {
            let value = if is_pop { change.operand().cloned() } else { value };
            Ok(Acknowledgement {
                version,
                replicas: replicas as usize,
                value: value.as_ref().map(RawValue::to_value),
            })
        }
        (Ok(Answer::Written { .. }), Some(_)) | (Ok(Answer::Absent), None) if is_pop => {
            Err(WriteError::Absent)
        }
        (Ok(Answer::Written { value, .. }), Some(change))
            if let Some(error) = change.failure(value.as_ref()) =>
        {
            Err(error)
        }
        (Ok(Answer::Unsupported), _) => Err(WriteError::Unsupported),
        (Ok(Answer::Refused { reason }), _) => Err(reason.into()),
        (other, _) => {
            cx.mesh.check_id()?;
            Err(WriteError::NotAcknowledged {
                after: operation.timeout,
                reason: other.err().unwrap_or(Unavailable::InvalidReply),
            })
        }
    }
}

/// The answer to a listing with values, or to an ordinary one, which older owners send instead.
fn sorted(op: &Op, answer: Answer) -> Option<SortedKeys> {
    let Op::Scan { prefix, order, .. } = op else { return None };
    let after = order.as_ref().and_then(|order| order.after.as_ref());
    let follows = |key: &Bytes| key.starts_with(prefix) && after.is_none_or(|it| key > it);
    let entry = |Item { key, value, expiry }| {
        let (value, expiry) =
            (value.filter(|it| it.len() <= Op::SMALL), expiry.and_then(Expiry::time));
        (key, value.map(|value| event::Entry { value: value.to_value(), expiry }))
    };
    let (mut items, until, next): (Vec<_>, _, _) = match answer {
        Answer::Sorted { items, until, next } => {
            (items.into_iter().map(entry).collect(), until, next)
        }
        Answer::Listed { keys, next } => {
            (keys.into_iter().map(|key| (key, None)).collect(), None, next)
        }
        _ => return None,
    };
    items.retain(|(key, _)| follows(key));
    if order.is_some() {
        items.sort_by(|a, b| a.0.cmp(&b.0));
    }
    until.as_ref().is_none_or(follows).then_some(SortedKeys { items, until, next })
}

/// Reads the record of a lock, to which its owner can append the holder's node.
fn holder(record: &RawValue) -> Option<LockHolder> {
    let mut fields = record.element().as_array()?;
    let token = fields.nth(2)?.as_u64()?;
    let node =
        fields.nth(1).and_then(|it| Some(NodeId::from_bytes(it.text_bytes()?.try_into().ok()?)));
    Some(LockHolder { node, token })
}

/// The key of an operation on a signed record, and the value that it writes.
fn signed(op: &Op) -> Option<(Bytes, Option<RawValue>)> {
    let (key, written) = match op {
        Op::Get { key: Some(key), .. } => (key, None),
        Op::Write { key: Some(key), change, .. } => (key, Some(change.new_value()?)),
        _ => return None,
    };
    Signed::is_key(key).then(|| (key.clone(), written.cloned()))
}

fn checked(cx: &Cx<'_>, key: &[u8]) -> Result<Bytes, KeyTooLong> {
    let (length, limit) = (key.len(), cx.config.max_key);
    if length > limit { Err(KeyTooLong { length, limit }) } else { Ok(Bytes::copy_from_slice(key)) }
}

fn get(key: Bytes) -> Op {
    Op::Get { slot: Slot::of(Table::HOME, &key), key: Some(key) }
}

fn write(key: Bytes, change: Change) -> Op {
    Op::writing(Slot::of(Table::HOME, &key), Some(key), change)
}
