//! A machine and the readers of its events, behind a trait that names neither type.
//!
//! The driver and its tasks use only this trait, so they are compiled once, in this crate, and not for each
//! machine in each crate that starts one.

use std::collections::BTreeMap;

use rs2p_machine::{LinkId, Machine, RequestId, Time};
use rs2p_wire::RawFrame;
use tokio::sync::oneshot;

use super::events::{Offered, Subscriber};
use crate::link::out_frame::OutFrame;
use crate::machine::{Input, Output};

/// What the driver needs from a [`Hosted`] machine.
pub(super) trait AnyHosted: Send + 'static {
    fn handle_input(&mut self, now: Time, input: Input);

    fn handle_timeout(&mut self, now: Time);

    /// The next output of the machine. An event goes to its readers first.
    fn poll_output(&mut self) -> Option<Output<Emitted>>;

    fn poll_timeout(&self) -> Option<Time>;

    /// Whether the peer on a link has completed its handshake.
    fn is_established(&self, link: LinkId) -> bool;

    /// Drops frames whose message is known.
    fn drop_duplicates(&self, frames: &mut Vec<RawFrame>);

    /// Whether a paced stream of events is full.
    fn is_congested(&self) -> bool;

    /// Ends the wait for the readers of full streams.
    fn give_up(&self);

    /// Ends all streams of events, and all waits for a request.
    fn close(&mut self);
}

/// An event that its readers have received.
pub(super) struct Emitted {
    /// Whether a paced stream is full now.
    pub(super) is_congested: bool,
}

/// A machine, and the readers of its events.
pub(super) struct Hosted<M: Machine> {
    pub(super) machine: M,
    subscribers: Vec<Box<dyn Subscriber<M::Event>>>,
    waiting: BTreeMap<RequestId, oneshot::Sender<M::Event>>,
}

impl<M: Machine<Event: Clone>> Hosted<M> {
    pub(super) fn new(machine: M) -> Self {
        Self { machine, subscribers: Vec::new(), waiting: BTreeMap::new() }
    }

    pub(super) fn subscribe(&mut self, subscriber: Box<dyn Subscriber<M::Event>>) {
        self.subscribers.push(subscriber);
    }

    pub(super) fn wait_for(&mut self, request: RequestId) -> oneshot::Receiver<M::Event> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.insert(request, sender);
        receiver
    }

    pub(super) fn forget(&mut self, request: RequestId) {
        self.waiting.remove(&request);
    }

    fn emit(&mut self, event: M::Event) -> Emitted {
        if let Some(waiting) = M::completes(&event).and_then(|id| self.waiting.remove(&id)) {
            // The caller may have stopped waiting. The streams receive the event in any case.
            let _ = waiting.send(event.clone());
        }
        let mut is_congested = false;
        let mut is_there = |offered| match offered {
            Offered::Gone => false,
            Offered::Taken { congested } => {
                is_congested |= congested;
                true
            }
        };
        // The last one gets the event itself, and often it is the only one.
        let last = self.subscribers.pop();
        self.subscribers.retain(|subscriber| is_there(subscriber.offer(&event)));
        self.subscribers.extend(last.filter(|last| is_there(last.offer_owned(event))));
        Emitted { is_congested }
    }
}

impl<M> AnyHosted for Hosted<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    fn handle_input(&mut self, now: Time, input: Input) {
        self.machine.handle_input(now, input);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.machine.handle_timeout(now);
    }

    fn poll_output(&mut self) -> Option<Output<Emitted>> {
        Some(match self.machine.poll_output()? {
            Output::Dial { dial, to } => Output::Dial { dial, to },
            Output::CancelDial { dial } => Output::CancelDial { dial },
            Output::Send { link, frame, gather } => Output::Send { link, frame, gather },
            Output::Close { link, reason } => Output::Close { link, reason },
            Output::Datagram { to, data } => Output::Datagram { to, data },
            Output::Event(event) => Output::Event(self.emit(event)),
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.machine.poll_timeout()
    }

    fn is_established(&self, link: LinkId) -> bool {
        self.machine.is_established(link)
    }

    fn drop_duplicates(&self, frames: &mut Vec<RawFrame>) {
        let is_known = |id| self.machine.is_duplicate(&id);
        frames.retain(|frame| {
            !is_known(frame.claimed_id()) && !frame.claimed_snappy_id().is_some_and(is_known)
        });
    }

    fn is_congested(&self) -> bool {
        self.subscribers.iter().any(|subscriber| subscriber.is_congested())
    }

    fn give_up(&self) {
        self.subscribers.iter().for_each(|subscriber| subscriber.give_up());
    }

    fn close(&mut self) {
        self.subscribers.iter().for_each(|subscriber| subscriber.close());
        self.waiting.clear();
    }
}
