//! Requests and messages that wait for the disk: for a value, or until earlier values are saved.
//!
//! They wait before they have had any effect, so the rest of the node sees only a slower network.

use rs2p_base::NodeId;

use super::message::ReplicaMessage;
use crate::context::Cx;
use crate::error::Refusal;
use crate::route::{Answer, Change, Op, Route};
use crate::space::Slot;
use crate::storage::{Store, encoded_len};

#[derive(Debug, Default)]
pub(super) struct Parked {
    /// Each with its size in bytes.
    requests: Vec<(Route, Op, usize)>,
    messages: Vec<(NodeId, ReplicaMessage, usize)>,
    /// Their sizes in total. Requests must not take the room of the rounds that owners send.
    request_bytes: usize,
    message_bytes: usize,
}

/// What becomes of a request.
pub(super) enum Admission {
    Serve(Route, Op),
    Answer(Route, Answer),
    Parked,
}

impl Parked {
    pub(super) fn admit_request(
        &mut self,
        store: &Store,
        is_owned: bool,
        route: Route,
        op: Op,
    ) -> Admission {
        if !is_owned {
            return Admission::Serve(route, op);
        }
        if store.is_congested() && store.is_failing() && adds_values(&op) {
            return Admission::Answer(route, Answer::Refused { reason: Refusal::Full });
        }
        let is_same =
            |it: &Route| it.number == route.number && it.hops.first() == route.hops.first();
        if matches!(op, Op::Inquire { .. }) && self.requests.iter().any(|(it, ..)| is_same(it)) {
            return Admission::Answer(route, Answer::Pending { is_moving: false });
        }
        if !request_waits(store, &op) {
            return Admission::Serve(route, op);
        }
        if self.request_bytes >= MAX_BYTES {
            return Admission::Answer(route, Answer::NotReady);
        }
        let bytes = encoded_len(&op) + OVERHEAD;
        self.request_bytes += bytes;
        self.requests.push((route, op, bytes));
        Admission::Parked
    }

    /// Returns a message that need not wait.
    pub(super) fn admit_message(
        &mut self,
        cx: &mut Cx<'_>,
        store: &Store,
        from: NodeId,
        message: ReplicaMessage,
    ) -> Option<ReplicaMessage> {
        // The records of this node's own rounds are stored already.
        if from == cx.id || !message_waits(store, &message) {
            return Some(message);
        }
        if self.message_bytes >= MAX_BYTES {
            cx.counts.dropped += 1;
            return None;
        }
        let bytes = encoded_len(&message) + OVERHEAD;
        self.message_bytes += bytes;
        self.messages.push((from, message, bytes));
        None
    }

    /// The requests that have to be admitted again.
    pub(super) fn take_requests(&mut self, store: &Store) -> Vec<(Route, Op)> {
        let is_due = |op: &Op| store.is_failing() && adds_values(op) || !request_waits(store, op);
        let due = self.requests.extract_if(.., |(_, op, _)| is_due(op));
        due.map(|(route, op, bytes)| {
            self.request_bytes -= bytes;
            (route, op)
        })
        .collect()
    }

    /// The messages that have to be admitted again.
    pub(super) fn take_messages(&mut self, store: &Store) -> Vec<(NodeId, ReplicaMessage)> {
        self.extract(|_, message| !message_waits(store, message))
    }

    /// The peer may return as another incarnation.
    pub(super) fn on_disconnected(&mut self, peer: NodeId) {
        self.extract(|from, _| from == peer);
    }

    fn extract(
        &mut self,
        is_due: impl Fn(NodeId, &ReplicaMessage) -> bool,
    ) -> Vec<(NodeId, ReplicaMessage)> {
        let due = self.messages.extract_if(.., |(from, message, _)| is_due(*from, message));
        due.map(|(from, message, bytes)| {
            self.message_bytes -= bytes;
            (from, message)
        })
        .collect()
    }
}

fn request_waits(store: &Store, op: &Op) -> bool {
    let needed = match op {
        Op::Get { slot, .. } | Op::Write { slot, .. } | Op::Fetch { slot } => Some(*slot),
        // The owner compares it with its own copy.
        Op::Offer { slot, record } => Some(*slot).filter(|slot| record.is_spare(*slot)),
        _ => None,
    };
    store.is_congested() && adds_values(op) || needed.is_some_and(|slot| store.is_loading(slot))
}

fn adds_values(op: &Op) -> bool {
    match op {
        Op::Write { change, .. } => !matches!(change, Change::Delete),
        _ => matches!(op, Op::Offer { .. }),
    }
}

fn message_waits(store: &Store, message: &ReplicaMessage) -> bool {
    match message {
        ReplicaMessage::Replicate { .. } | ReplicaMessage::Records { .. } => store.is_congested(),
        // It must not overtake them.
        ReplicaMessage::Poll { .. } => store.is_congested(),
        ReplicaMessage::FetchRecords { slots, .. } => is_page_loading(store, slots),
        _ => false,
    }
}

/// Requests the values for the first page of a transfer. Only its first record is awaited, because
/// the cache may never hold the whole page. The answer ends before a value that is missing.
fn is_page_loading(store: &Store, slots: &[Slot]) -> bool {
    let (mut bytes, mut is_loading) = (0, None);
    for slot in slots.iter().filter(|_| store.has_values_on_disk()) {
        is_loading = is_loading.or(Some(store.is_loading(*slot)));
        bytes += store.get(*slot).map_or(0, |held| held.size());
        if bytes >= super::transfer::MAX_BYTES {
            break;
        }
    }
    is_loading == Some(true)
}

/// Of the requests, and again of the messages.
const MAX_BYTES: usize = 16 << 20;
/// What each counts besides its encoding, so that at most 4,096 wait.
const OVERHEAD: usize = 4 << 10;
