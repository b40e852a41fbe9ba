//! Messages to nodes that are not peers: see "Replies and routes" in `docs/protocol/mesh.md`.

use std::time::Duration;

use rs2p_base::{Endpoint, Fanout, Link, NodeId, RequestId, Time};
use rs2p_wire::{IdEncoding, MainFlag, MessageId, SubFlag, Value};

use crate::error::{DeliverError, SendError};
use crate::event::{MeshEvent, Received};
use crate::machine::{Mesh, Timer};
use crate::messages::payload;

/// A message that waits for a link to its receiver.
#[derive(Debug)]
pub(crate) struct Deferred {
    to: NodeId,
    payload: Vec<Value>,
    /// Under which the receiver's address is asked for.
    asked_as: String,
    until: Time,
    /// How many more addresses of it are believed.
    dials_left: u8,
}

/// When nobody has answered a request so long, it is repeated in js2p's form.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// Addresses dialled for one message. Anyone may answer a request, and with anything.
const MAX_DIALS: u8 = 4;

impl Mesh {
    /// Sends a reply to the author of a message. If the author is not a peer, the node requests its
    /// address and dials it. [`MeshEvent::Delivered`] reports the result.
    ///
    /// # Errors
    /// The sender of the message is not a valid node id; or as [`send_to`](Self::send_to).
    pub fn reply(
        &mut self,
        now: Time,
        to: &Received,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<RequestId, SendError> {
        let author = to.sender_id().ok_or(SendError::NoSender)?;
        self.send_to(now, author, packets)
    }

    /// Whispers to one node, and connects to it first if it is not a peer. [`MeshEvent::Delivered`]
    /// reports whether the message was sent, not whether it arrived.
    ///
    /// # Errors
    /// There are no peers, too many messages wait for an address, the message exceeds a limit, or
    /// the receiver's send queue is full. Nothing was sent.
    pub fn send_to(
        &mut self,
        now: Time,
        to: NodeId,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<RequestId, SendError> {
        self.send_payload(now, to, payload(SubFlag::Whisper, packets))
    }

    /// As [`send_to`](Self::send_to), with a payload that begins with its sub-flag.
    pub(crate) fn send_payload(
        &mut self,
        now: Time,
        to: NodeId,
        payload: Vec<Value>,
    ) -> Result<RequestId, SendError> {
        if self.peers.contains_key(&to) {
            let id = self.whisper_to(now, to, &payload)?;
            let request = self.request_id();
            self.tell(MeshEvent::Delivered { request, result: Ok(id) });
            self.drain(now);
            return Ok(request);
        }
        if self.peers.is_empty() {
            return Err(SendError::NoPeers);
        }
        let limit = self.bounds.max_deferred;
        if self.deferred.len() >= limit {
            return Err(SendError::TooManyDeferred { limit });
        }
        // Judged now, while the caller can be told.
        self.encode(now, MainFlag::Whisper, IdEncoding::Bin, &payload)?;
        let request = self.request_id();
        let until = now + self.bounds.defer;
        let asked_as = self.name_request(now, request);
        let deferred = Deferred { to, payload, asked_as, until, dials_left: MAX_DIALS };
        self.deferred.insert(request, deferred);
        self.timers.set(Timer::Deferred(request), Some(until.min(now + ASK_AGAIN)));
        self.ask_for(now, request, IdEncoding::Bin)?;
        self.drain(now);
        Ok(request)
    }

    /// A text by which answers to a request to the network are known.
    pub(crate) fn name_request(&self, now: Time, request: RequestId) -> String {
        let local = self.local();
        NodeId::derive(local.id_text(), &local.protocol(), &format!("{request:?} {now}"))
            .to_string()
    }

    /// Whether the send queue for that node has room. Also `true` if the node is not a peer.
    #[must_use]
    pub fn has_room_for(&self, to: NodeId) -> bool {
        let link = self.peers.get(&to).and_then(|peer| self.links.get(peer.link));
        link.is_none_or(|link| link.check_room().is_ok())
    }

    fn whisper_to(
        &mut self,
        now: Time,
        to: NodeId,
        payload: &[Value],
    ) -> Result<MessageId, SendError> {
        let link = self.peers.get(&to).and_then(|peer| self.links.get(peer.link));
        let (link, encoding) =
            link.map(|link| (link.id(), Link::encoding(link))).ok_or(SendError::NoPeers)?;
        let message = self.encode(now, MainFlag::Whisper, encoding, payload)?;
        let id = message.id();
        self.links.try_send(now, link, &mut Fanout::new(message))?;
        self.counts.sent += 1;
        Ok(id)
    }

    /// Asks the network for the address of a deferred message's receiver. py2p knows ids in binary
    /// only, js2p as text only.
    fn ask_for(
        &mut self,
        now: Time,
        request: RequestId,
        encoding: IdEncoding,
    ) -> Result<(), SendError> {
        let Some(deferred) = self.deferred.get(&request) else { return Ok(()) };
        let (asked_as, to) = (deferred.asked_as.clone(), deferred.to);
        self.ask_where(now, &asked_as, to, encoding)
    }

    /// Asks the network for a node's address.
    pub(crate) fn ask_where(
        &mut self,
        now: Time,
        asked_as: &str,
        id: NodeId,
        encoding: IdEncoding,
    ) -> Result<(), SendError> {
        let payload = [SubFlag::Request.into(), asked_as.into(), encoding.value(&id.to_string())];
        // With a binary sender, by which a node knows that the answer is welcome.
        let message = self.encode(now, MainFlag::Broadcast, IdEncoding::Bin, &payload)?;
        let message = self.distinct(now, message)?;
        self.routes.note(now, asked_as.as_bytes(), None);
        self.flood(now, message, None);
        Ok(())
    }

    /// Somebody knows where a receiver is.
    pub(crate) fn on_found(&mut self, now: Time, asked_as: &[u8], id: NodeId, address: Endpoint) {
        let is_own = self.local().advertised() == Some(&address);
        if is_own || self.opening.values().any(|opening| opening.to == address) {
            return;
        }
        if id == self.id() {
            return self.look_at_duplicate(now, asked_as, address);
        }
        let is_wanted = |deferred: &&mut Deferred| {
            deferred.to == id && deferred.asked_as.as_bytes() == asked_as && deferred.dials_left > 0
        };
        let Some(deferred) = self.deferred.values_mut().find(is_wanted) else { return };
        deferred.dials_left -= 1;
        self.dial_known(address, id);
    }

    /// A node has become a peer: sends what waits for it.
    pub(crate) fn send_deferred(&mut self, now: Time, to: NodeId) {
        let waiting: Vec<RequestId> = self
            .deferred
            .iter()
            .filter(|(_, deferred)| deferred.to == to)
            .map(|(request, _)| *request)
            .collect();
        for request in waiting {
            let Some(deferred) = self.deferred.remove(&request) else { continue };
            self.timers.set(Timer::Deferred(request), None);
            let result = self.whisper_to(now, to, &deferred.payload);
            let result = result.map_err(DeliverError::Send);
            self.tell(MeshEvent::Delivered { request, result });
        }
    }

    pub(crate) fn on_deferred_due(&mut self, now: Time, request: RequestId) {
        let Some(deferred) = self.deferred.get(&request) else { return };
        if now < deferred.until {
            self.timers.set(Timer::Deferred(request), Some(deferred.until));
            if let Err(error) = self.ask_for(now, request, IdEncoding::Str) {
                self.problems.note(now, error);
            }
            return;
        }
        let to = deferred.to;
        self.deferred.remove(&request);
        let seconds = self.bounds.defer.as_secs();
        let result = Err(DeliverError::NotFound { to, seconds });
        self.tell(MeshEvent::Delivered { request, result });
    }
}
