//! Requests and answers that wait for a connection, or for room in its send queue. Each receiver has a queue of its
//! own, so that an unreachable one delays no other.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rs2p_base::{NodeId, RequestId, Time};

use super::message::{CONNECT, Message, Refusal};
use crate::error::{DeliverError, MeshError};
use crate::protocol::{Context, Protocol};

#[derive(Debug, Default)]
pub(super) struct Outbox {
    queues: BTreeMap<NodeId, Queue>,
    /// The receivers for which the mesh searches. All others are `sending`.
    connecting: BTreeMap<RequestId, NodeId>,
    sending: BTreeSet<NodeId>,
    /// The size of all answers.
    bytes: usize,
    /// The numbers of requests that could not be sent.
    failed: VecDeque<(u64, MeshError)>,
}

#[derive(Debug, Default)]
struct Queue {
    /// Each with its deadline.
    messages: VecDeque<(Time, Message)>,
    bytes: usize,
}

impl Outbox {
    pub(super) fn push(&mut self, to: NodeId, deadline: Time, message: Message) {
        self.make_room();
        if !self.queues.contains_key(&to) {
            self.sending.insert(to);
        }
        let (queue, size) = (self.queues.entry(to).or_default(), message.answer_size());
        queue.messages.push_back((deadline, message));
        queue.bytes += size;
        self.bytes += size;
    }

    /// Removes a request, if it has not been sent yet.
    pub(super) fn withdraw(&mut self, to: NodeId, request: u64) {
        let is_it =
            |it: &Message| matches!(it, Message::Request { number, .. } if *number == request);
        if let Some(queue) = self.queues.get_mut(&to)
            && let Some(index) = queue.messages.iter().position(|(_, message)| is_it(message))
        {
            queue.messages.remove(index);
        }
    }

    /// Whether handlers should produce more answers for this node.
    pub(super) fn has_room_for(&self, to: NodeId) -> bool {
        self.queues.get(&to).is_none_or(|queue| queue.bytes < PAUSE_FROM)
    }

    pub(super) fn poll_failed(&mut self) -> Option<(u64, MeshError)> {
        self.failed.pop_front()
    }

    pub(super) fn flush<P: Protocol>(&mut self, cx: &mut Context<'_, P>) {
        for to in std::mem::take(&mut self.sending) {
            self.flush_to(cx, to);
        }
    }

    pub(super) fn on_delivered(&mut self, request: RequestId, error: Option<&DeliverError>) {
        let Some(to) = self.connecting.remove(&request) else { return };
        match error {
            None => _ = self.sending.insert(to),
            Some(error) => self.fail(to, &error.clone().into()),
        }
    }

    fn flush_to<P: Protocol>(&mut self, cx: &mut Context<'_, P>, to: NodeId) {
        let Some(queue) = self.queues.get_mut(&to) else { return };
        while cx.mesh().link_to(to).is_some()
            && cx.mesh().has_room_for(to)
            && let Some((deadline, message)) = queue.messages.pop_front()
        {
            let size = message.answer_size();
            queue.bytes -= size;
            self.bytes -= size;
            if deadline > cx.now() {
                self.failed.extend(send(cx, to, deadline, message));
            }
        }
        if queue.messages.is_empty() {
            self.queues.remove(&to);
        } else if cx.mesh().link_to(to).is_some() {
            self.sending.insert(to);
        } else {
            // The messages stay here until the connection is open, so that they can expire.
            match cx.send_to(to, [CONNECT.into()]) {
                Ok(request) => _ = self.connecting.insert(request, to),
                Err(error) => self.fail(to, &error.into()),
            }
        }
    }

    fn fail(&mut self, to: NodeId, error: &MeshError) {
        let Some(queue) = self.queues.remove(&to) else { return };
        tracing::debug!(%to, %error, "requests or answers were not sent");
        self.bytes -= queue.bytes;
        for (_, message) in queue.messages {
            if let Message::Request { number, .. } = message {
                self.failed.push_back((number, error.clone()));
            }
        }
    }

    /// Drops the oldest answers of the largest queue. Their requests time out.
    fn make_room(&mut self) {
        let is_answer = |(_, it): &(Time, Message)| matches!(it, Message::Answer { .. });
        while self.bytes >= MAX_BYTES
            && let Some((to, queue)) = self.queues.iter_mut().max_by_key(|(_, queue)| queue.bytes)
            && let Some(index) = queue.messages.iter().position(is_answer)
            && let Some((_, answer)) = queue.messages.remove(index)
        {
            tracing::debug!(%to, "dropped an answer, because too many wait");
            let size = answer.answer_size();
            queue.bytes -= size;
            self.bytes -= size;
        }
    }
}

/// Sends a message to a peer with room. Returns the number of a request that has failed, and why.
fn send<P: Protocol>(
    cx: &mut Context<'_, P>,
    to: NodeId,
    deadline: Time,
    mut message: Message,
) -> Option<(u64, MeshError)> {
    match message {
        Message::Request { number, ref mut timeout, .. } => {
            *timeout = deadline.since(cx.now());
            Some((number, cx.send_to(to, message.into_packets()).err()?.into()))
        }
        Message::Answer { number, .. } => {
            let error = cx.send_to(to, message.into_packets()).err()?;
            let result = Err(Refusal::Failed(format!("its answer cannot be sent: {error}")));
            // If the refusal fails as well, the request times out.
            let _ = cx.send_to(to, Message::Answer { number, result }.into_packets());
            None
        }
    }
}

/// The bytes of answers for one node from which its further requests wait.
const PAUSE_FROM: usize = 1 << 20;
const MAX_BYTES: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_queue_loses_answers_at_the_limit() {
        let mut outbox = Outbox::default();
        let [modest, greedy] = [1, 2].map(|word| NodeId::from_words([word; 6]));
        let answer = |size| Message::Answer { number: 0, result: Ok(vec![0_u8; size].into()) };
        outbox.push(modest, Time::default(), answer(9));
        for _ in 0..100 {
            outbox.push(greedy, Time::default(), answer(1 << 20));
        }
        assert_eq!([modest, greedy].map(|it| outbox.queues[&it].messages.len()), [1, 64]);
        assert_eq!([modest, greedy].map(|it| outbox.has_room_for(it)), [true, false]);
    }
}
