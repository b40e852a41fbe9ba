//! Requests and their answers, without I/O: see `docs/protocol/requests.md`.
//!
//! The asker keeps a [`Pending`] entry until the deadline. The receiver queues the request in the [`Jobs`] of its
//! service, and emits it when the handler has room. Both send through the [`Outbox`].

pub(crate) mod error;
pub(crate) mod jobs;
pub(crate) mod message;
mod outbox;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rand::Rng as _;
use rs2p_base::{NodeId, ProtocolVersion, RequestId};
use rs2p_wire::{MainFlag, MessageId, Value, memory_size};

use self::error::RequestError;
use self::jobs::{Jobs, Ticket};
use self::message::{Message, Refusal};
use self::outbox::Outbox;
use crate::error::{DeliverError, SendError};
use crate::event::Received;
use crate::protocol::{Context, Protocol};

/// The requests that a node has sent and received.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    pending: BTreeMap<u64, Pending>,
    services: BTreeMap<Arc<str>, Jobs>,
    outbox: Outbox,
}

/// Identifies a request of this node: in events, and in messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) request: RequestId,
    number: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum RequestEvent {
    /// The handler of a service has to run, and then to [finish](Requests::finish) the ticket.
    Job(Arc<str>, Ticket, Value),
    Answer(RequestId, Result<(NodeId, Value), RequestError>),
    /// The time limit of a request has passed.
    Expired(RequestId),
}

/// A request of this node that accepts answers.
#[derive(Debug)]
struct Pending {
    request: RequestId,
    asked: Asked,
}

#[derive(Debug)]
enum Asked {
    One(NodeId),
    All { answered: BTreeSet<NodeId> },
}

type Cx<'a> = Context<'a, Requests>;

impl Call {
    pub(crate) fn new(cx: &mut Cx<'_>) -> Self {
        // The time separates the runs of a node that restarts with the same seed.
        Self { request: cx.request_id(), number: cx.rng().next_u64() ^ cx.now().as_millis() }
    }
}

impl Requests {
    /// Accepts requests for a service from now on.
    pub(crate) fn serve(
        &mut self,
        service: Arc<str>,
        concurrency: usize,
    ) -> Result<(), RequestError> {
        if self.services.contains_key(&service) {
            return Err(RequestError::AlreadyServed);
        }
        self.services.insert(service, Jobs::new(concurrency));
        Ok(())
    }

    /// Sends a request to one node, or to all. This node can be among them.
    pub(crate) fn ask(
        &mut self,
        cx: &mut Cx<'_>,
        Call { request, number }: Call,
        to: Option<NodeId>,
        service: &str,
        timeout: Duration,
        value: Value,
    ) -> Result<RequestId, SendError> {
        let message = Message::Request { number, service: service.to_owned(), timeout, value };
        if to.is_none() {
            cx.broadcast(message.clone().into_packets())?;
        }
        let asked = to.map_or(Asked::All { answered: BTreeSet::new() }, Asked::One);
        self.pending.insert(number, Pending { request, asked });
        cx.set_timer(number, timeout);
        match to {
            Some(to) if to != cx.id() => self.outbox.push(to, cx.now() + timeout, message),
            _ => self.receive(cx, cx.id(), to.is_none(), message),
        }
        Ok(request)
    }

    /// Ignores all further answers to a request.
    pub(crate) fn cancel(&mut self, cx: &mut Cx<'_>, call: Call) {
        self.abandon(cx, call.number);
    }

    /// Ends a job, without a result if its deadline has passed.
    pub(crate) fn finish(
        &mut self,
        cx: &mut Cx<'_>,
        service: &str,
        ticket: Ticket,
        result: Option<Result<Value, Refusal>>,
    ) {
        if let Some(jobs) = self.services.get_mut(service) {
            jobs.finish(ticket);
        }
        if let Some(result) = result {
            self.answer(cx, ticket, result);
        }
    }

    fn receive(&mut self, cx: &mut Cx<'_>, from: NodeId, is_broadcast: bool, message: Message) {
        match message {
            Message::Request { number, service, timeout, value } => {
                let ticket = Ticket::new(from, number, cx.now() + timeout, &value);
                if let Some(jobs) = self.services.get_mut(service.as_str()) {
                    if !jobs.admit(ticket, value) {
                        self.answer(cx, ticket, Err(Refusal::Busy));
                    }
                } else if !is_broadcast {
                    self.answer(cx, ticket, Err(Refusal::NoHandler));
                }
            }
            Message::Answer { .. } if is_broadcast => {}
            Message::Answer { number, result } => self.on_answer(cx, from, number, result),
        }
    }

    fn answer(&mut self, cx: &mut Cx<'_>, ticket: Ticket, result: Result<Value, Refusal>) {
        let Ticket { asker, deadline, number, .. } = ticket;
        if asker == cx.id() {
            self.on_answer(cx, asker, number, result);
        } else {
            self.outbox.push(asker, deadline, Message::Answer { number, result });
        }
    }

    fn on_answer(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        result: Result<Value, Refusal>,
    ) {
        let Some(pending) = self.pending.get_mut(&number) else { return };
        let request = pending.request;
        let mut result = result.map_err(|refusal| RequestError::refused(from, refusal));
        match &mut pending.asked {
            Asked::One(asked) if *asked != from => return,
            Asked::One(_) => _ = self.remove(cx, number),
            Asked::All { answered } if answered.contains(&from) => return,
            Asked::All { answered } if answered.len() < MAX_ANSWERS => _ = answered.insert(from),
            Asked::All { .. } => result = Err(RequestError::Lagged(1)),
        }
        cx.emit(RequestEvent::Answer(request, result.map(|value| (from, value))));
    }

    /// Ends a request that can still be in the outbox.
    fn abandon(&mut self, cx: &mut Cx<'_>, number: u64) -> Option<RequestId> {
        let Pending { request, asked } = self.remove(cx, number)?;
        if let Asked::One(to) = asked {
            self.outbox.withdraw(to, number);
        }
        Some(request)
    }

    fn remove(&mut self, cx: &mut Cx<'_>, number: u64) -> Option<Pending> {
        cx.cancel_timer(number);
        self.pending.remove(&number)
    }

    fn report_unsent(&mut self, cx: &mut Cx<'_>) {
        while let Some((number, error)) = self.outbox.poll_failed() {
            if let Some(Pending { request, .. }) = self.remove(cx, number) {
                cx.emit(RequestEvent::Answer(request, Err(RequestError::NotSent(error))));
            }
        }
    }
}

impl Protocol for Requests {
    const NAME: &'static str = "rs2p.requests";
    type Event = RequestEvent;
    /// The number of the request that expires.
    type Timer = u64;

    fn on_message(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let is_broadcast = received.kind() == MainFlag::Broadcast;
        // A network key authenticates the peer of a connection, even if members do not sign.
        let from = if is_broadcast { received.sender_id() } else { Some(received.neighbour()) };
        if let Some(from) = from.filter(|from| *from != cx.id())
            && let Some(message) = Message::read(received.packets())
        {
            self.receive(cx, from, is_broadcast, message);
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, number: u64) {
        if let Some(request) = self.abandon(cx, number) {
            cx.emit(RequestEvent::Expired(request));
        }
    }

    fn on_delivered(
        &mut self,
        cx: &mut Cx<'_>,
        request: RequestId,
        result: &Result<MessageId, DeliverError>,
    ) {
        self.outbox.on_delivered(request, result.as_ref().err());
        self.report_unsent(cx);
    }

    fn flush(&mut self, cx: &mut Cx<'_>) {
        self.outbox.flush(cx);
        self.report_unsent(cx);
        for (service, jobs) in &mut self.services {
            while let Some((ticket, value)) =
                jobs.start(cx.now(), |it| self.outbox.has_room_for(it))
            {
                cx.emit(RequestEvent::Job(service.clone(), ticket, value));
            }
        }
    }

    fn completes(event: &RequestEvent) -> Option<RequestId> {
        match event {
            RequestEvent::Answer(request, _) | RequestEvent::Expired(request) => Some(*request),
            RequestEvent::Job(..) => None,
        }
    }

    fn event_size(event: &RequestEvent) -> Option<usize> {
        match event {
            RequestEvent::Job(.., value) | RequestEvent::Answer(_, Ok((_, value))) => {
                Some(memory_size(value))
            }
            RequestEvent::Answer(..) | RequestEvent::Expired(_) => Some(0),
        }
    }

    /// The handshake must not depend on a feature of the build.
    fn versions(&self) -> Vec<ProtocolVersion> {
        Vec::new()
    }
}

/// The nodes whose answers to one request are accepted.
pub(crate) const MAX_ANSWERS: usize = 65_536;
