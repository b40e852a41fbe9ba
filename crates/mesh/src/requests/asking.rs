//! The requests of this node that accept answers.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_base::{NodeId, RequestId, Time};

use super::error::RequestError;
use super::message::{Answer, Message, Request};
use super::outbox::{KEPT_FOR, Outbox, Outcome};
use super::{Call, Cx, RequestEvent, Timer};
use crate::error::SendError;
use crate::queued::Queued;

#[derive(Debug, Default)]
pub(super) struct Asking {
    pending: BTreeMap<u64, Pending>,
}

#[derive(Debug)]
struct Pending {
    id: RequestId,
    /// For a node that has taken it for too late, and has not run it.
    request: Request,
    deadline: Time,
    /// How often each node has done so.
    repeats: BTreeMap<NodeId, u8>,
    asked: Asked,
}

#[derive(Debug)]
enum Asked {
    /// `is_bound` once it is on a connection whose end fails it.
    One {
        node: NodeId,
        is_bound: bool,
    },
    All {
        answered: BTreeSet<NodeId>,
    },
}

impl Asking {
    /// The caller sends the request.
    pub(super) fn ask(&mut self, cx: &mut Cx<'_>, call: Call, node: NodeId, request: Request) {
        self.insert(cx, call, request, Asked::One { node, is_bound: false });
    }

    pub(super) fn ask_all(
        &mut self,
        cx: &mut Cx<'_>,
        call: Call,
        mut request: Request,
    ) -> Result<(), SendError> {
        request.written = Some(cx.network_time());
        request.relayed_up_to = match cx.mesh.local().advertised() {
            None => usize::MAX,
            // A router or a firewall can be in the way.
            Some(_) if !cx.mesh.was_reached() => SMALL,
            Some(_) => 0,
        };
        cx.broadcast(Message::Request(request.clone()).into_packets())?;
        self.insert(cx, call, request, Asked::All { answered: BTreeSet::new() });
        Ok(())
    }

    /// Ends a request that can still be in the outbox.
    pub(super) fn abandon(
        &mut self,
        cx: &mut Cx<'_>,
        outbox: &mut Outbox,
        number: u64,
    ) -> Option<RequestId> {
        let Pending { id, asked, repeats, .. } = self.remove(cx, number)?;
        match asked {
            Asked::One { node, .. } => outbox.withdraw(node, number),
            Asked::All { .. } => {
                for node in repeats.into_keys() {
                    outbox.withdraw(node, number);
                }
            }
        }
        Some(id)
    }

    pub(super) fn on_answer(
        &mut self,
        cx: &mut Cx<'_>,
        outbox: &mut Outbox,
        from: NodeId,
        Answer { number, result, sent }: Answer,
    ) {
        let Some(pending) = self.pending.get_mut(&number).filter(|pending| pending.awaits(from))
        else {
            return;
        };
        match result.map_err(|refusal| RequestError::refused(from, refusal)) {
            Ok(value) => self.end(cx, number, from, Ok(value)),
            Err(Some(error)) => self.end(cx, number, from, Err(error)),
            Err(None) => pending.repeat(cx, outbox, from, sent),
        }
    }

    pub(super) fn on_outcome(&mut self, cx: &mut Cx<'_>, outcome: Outcome) {
        let Outcome { to, number, result } = outcome;
        match (result, self.pending.get_mut(&number)) {
            (Err(error), Some(_)) => self.end(cx, number, to, Err(RequestError::NotSent(error))),
            (Ok(()), Some(Pending { asked: Asked::One { is_bound, .. }, .. })) => {
                *is_bound = true;
                if cx.timer(Timer::Keep).is_none() {
                    cx.set_timer(Timer::Keep, KEPT_FOR / 2);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_disconnected(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        let lost = self.bound().filter(|(_, node)| *node == peer).map(|(number, _)| number);
        for number in Vec::from_iter(lost) {
            self.end(cx, number, peer, Err(RequestError::Disconnected(peer)));
        }
    }

    pub(super) fn keep_links(&self, cx: &mut Cx<'_>) {
        for peer in BTreeSet::from_iter(self.bound().map(|(_, node)| node)) {
            cx.mesh.keep_link_to(cx.now, peer, cx.now + KEPT_FOR);
            cx.set_timer(Timer::Keep, KEPT_FOR / 2);
        }
    }

    /// The numbers and the receivers of the requests that are on a connection.
    fn bound(&self) -> impl Iterator<Item = (u64, NodeId)> {
        self.pending.iter().filter_map(|(number, pending)| match pending.asked {
            Asked::One { node, is_bound: true } => Some((*number, node)),
            _ => None,
        })
    }

    fn insert(&mut self, cx: &mut Cx<'_>, call: Call, request: Request, asked: Asked) {
        cx.set_timer(Timer::Expiry(call.number), request.timeout);
        let (id, deadline) = (call.request, cx.now() + request.timeout);
        let pending = Pending { id, request, deadline, repeats: BTreeMap::new(), asked };
        self.pending.insert(call.number, pending);
    }

    /// Reports the result of one node.
    fn end(
        &mut self,
        cx: &mut Cx<'_>,
        number: u64,
        node: NodeId,
        mut result: Result<Queued, RequestError>,
    ) {
        let Some(Pending { id, asked, .. }) = self.pending.get_mut(&number) else { return };
        let id = *id;
        match asked {
            Asked::One { .. } => _ = self.remove(cx, number),
            Asked::All { answered } if answered.len() < MAX_ANSWERS => _ = answered.insert(node),
            Asked::All { .. } => result = Err(RequestError::Lagged(1)),
        }
        cx.emit(RequestEvent::Answer(id, result.map(|value| (node, value))));
    }

    fn remove(&mut self, cx: &mut Cx<'_>, number: u64) -> Option<Pending> {
        cx.cancel_timer(Timer::Expiry(number));
        self.pending.remove(&number)
    }
}

impl Pending {
    fn awaits(&self, from: NodeId) -> bool {
        match &self.asked {
            Asked::One { node, .. } => *node == from,
            Asked::All { answered } => !answered.contains(&from),
        }
    }

    /// Asks a node again that has answered `Late` when its clock showed `sent`.
    fn repeat(&mut self, cx: &mut Cx<'_>, outbox: &mut Outbox, node: NodeId, sent: Option<Time>) {
        let Some(sent) = sent else { return };
        if node == cx.id() || self.repeats.len() >= MAX_ANSWERS {
            return;
        }
        let repeats = self.repeats.entry(node).or_default();
        if *repeats >= MAX_REPEATS {
            return;
        }
        *repeats += 1;
        let timeout = self.deadline.since(cx.now());
        let mut request =
            Request { timeout, start_by: Some(sent + timeout), ..self.request.clone() };
        if let Asked::One { is_bound, .. } = &mut self.asked {
            *is_bound = false;
        }
        if request.relayed_up_to == 0 || cx.mesh.link_to(node).is_some() {
            return outbox.push_request(node, self.deadline, request);
        }
        // Possibly neither node can be dialled.
        request.only = Some(node);
        if let Err(error) = cx.broadcast(Message::Request(request).into_packets()) {
            cx.emit(RequestEvent::Answer(self.id, Err(RequestError::not_sent(error))));
        }
    }
}

/// The nodes whose answers to one request are accepted.
pub(crate) const MAX_ANSWERS: usize = 65_536;
/// One repeat corrects a wrong clock, and the second one a refusal that was delayed itself.
const MAX_REPEATS: u8 = 2;
/// The bytes of an answer that costs its relays less than a dial would cost its author.
const SMALL: usize = 16 << 10;
