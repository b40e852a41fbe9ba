//! Sends this node's messages, and dispatches received ones: see `docs/protocol/mesh.md`.

use rs2p_base::{Fanout, Link, LinkId, NodeId, Time};
use rs2p_wire::{
    IdEncoding, Limits, MainFlag, Message, MessageError, MessageWriter, SubFlag, Value,
};

use crate::duplicates::DUPLICATE;
use crate::error::SendError;
use crate::event::{MeshEvent, Receipt, Received};
use crate::exchange::is_js;
use crate::machine::Mesh;
use crate::peers::Peer;

impl Mesh {
    /// Sends an application message to every node of the network.
    ///
    /// Two equal broadcasts are distinct messages, even within one second. Those of legacy peers
    /// would have the same id.
    ///
    /// # Errors
    /// There are no peers, the message exceeds a limit, or the send queues of most peers are full:
    /// see [`check_room`](Self::check_room). Nothing was sent.
    pub fn broadcast(
        &mut self,
        now: Time,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<Receipt, SendError> {
        let payload = payload(SubFlag::Broadcast, packets);
        self.broadcast_payload(now, MainFlag::Broadcast, &payload)
    }

    /// Sends an application message to all peers, which do not relay it.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn whisper(
        &mut self,
        now: Time,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<Receipt, SendError> {
        let payload = payload(SubFlag::Whisper, packets);
        self.check_room()?;
        let mut forms: [Option<Fanout>; 2] = [None, None];
        let mut receipt: Option<Receipt> = None;
        let (receivers, skipped) = self.receivers(now);
        for link in receivers {
            let encoding = self.links.get(link).map_or(IdEncoding::Bin, Link::encoding);
            let slot = &mut forms[usize::from(encoding == IdEncoding::Str)];
            let fanout = match slot {
                Some(fanout) => fanout,
                None => {
                    let message = self.encode(now, MainFlag::Whisper, encoding, &payload)?;
                    slot.insert(Fanout::new(message))
                }
            };
            let id = fanout.message().id();
            self.links.send_by(now, link, fanout, &mut self.output);
            receipt.get_or_insert(Receipt { id, peers: 0, skipped: 0 }).peers += 1;
        }
        self.counts.sent += 1;
        self.drain(now);
        receipt.map(|receipt| Receipt { skipped, ..receipt }).ok_or(SendError::NoPeers)
    }

    /// Sends a message with a custom main flag and payload to all peers, for a layer above. The
    /// payload begins with its sub-flag. Peers relay it if the flag is [`MainFlag::Broadcast`].
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn broadcast_payload(
        &mut self,
        now: Time,
        kind: MainFlag,
        payload: &[Value],
    ) -> Result<Receipt, SendError> {
        self.check_room()?;
        self.broadcast_unasked(now, kind, payload)
    }

    /// As [`broadcast_payload`](Self::broadcast_payload), for who has just asked whether there is
    /// room.
    pub(crate) fn broadcast_unasked(
        &mut self,
        now: Time,
        kind: MainFlag,
        payload: &[Value],
    ) -> Result<Receipt, SendError> {
        self.update_clock_offset(now);
        let message = self.encode_broadcast(now, kind, payload)?;
        let receipt = self.send_to_peers(now, message);
        self.counts.sent += 1;
        self.drain(now);
        Ok(receipt)
    }

    /// Sends to all peers but the one it came from, and a legacy peer that is its author.
    pub(crate) fn flood(&mut self, now: Time, message: Message, from: Option<NodeId>) {
        let mut fanout = Fanout::new(message);
        for (id, peer) in self.peers.iter() {
            if Some(*id) != from && !self.is_legacy_author(*id, peer, fanout.message()) {
                self.links.send_by(now, peer.link, &mut fanout, &mut self.output);
            }
        }
    }

    /// Whether a peer has written a message itself and must not get it back. An rs2p node may: what
    /// comes from its author by way of somebody else has hardly ever been overtaken, and is how a
    /// node notices [another one with its id](Self::on_own_broadcast).
    pub(crate) fn is_legacy_author(&self, id: NodeId, peer: &Peer, message: &Message) -> bool {
        !self.links.get(peer.link).is_some_and(Link::is_rs2p) && peer.is_named(id, message.sender())
    }

    /// A broadcast of this node's own, under an id that was not there before.
    pub(crate) fn encode_broadcast(
        &mut self,
        now: Time,
        kind: MainFlag,
        payload: &[Value],
    ) -> Result<Message, SendError> {
        let message = self.encode(now, kind, self.broadcast_encoding, payload)?;
        if kind == MainFlag::Broadcast { self.distinct(now, message) } else { Ok(message) }
    }

    /// The broadcast, under an id that was not there before, and signed if the network requires it.
    pub(crate) fn distinct(
        &mut self,
        now: Time,
        mut message: Message,
    ) -> Result<Message, SendError> {
        let (clock, written) = (self.network_time(now).as_secs(), message.time());
        loop {
            let signed = self.sign(&message)?;
            let distinct = signed.as_ref().unwrap_or(&message);
            if self.seen.insert(now, clock, written, &distinct.id()) {
                return Ok(signed.unwrap_or(message));
            }
            self.next_nonce += 1;
            message = message.with_nonce(self.next_nonce, &self.local().config().limits)?;
        }
    }

    /// Encodes broadcasts under one signature. `None` if they have to be sent one by one, which also
    /// tells what is wrong with one of them.
    #[cfg(feature = "plain")]
    pub(crate) fn encode_batch<'a>(
        &mut self,
        now: Time,
        payloads: impl ExactSizeIterator<Item = &'a [Value]>,
    ) -> Option<Vec<Message>> {
        if !self.signs_batches || self.signer.is_none() || payloads.len() < 2 {
            return None;
        }
        self.update_clock_offset(now);
        let limits = self.local().config().limits;
        let encode =
            |payload| self.encode(now, MainFlag::Broadcast, self.broadcast_encoding, payload).ok();
        let mut messages: Vec<_> = payloads.map(encode).collect::<Option<_>>()?;
        // The ids of all messages depend on each of them, so one nonce makes the batch distinct.
        self.next_nonce += 1;
        messages[0] = messages[0].with_nonce(self.next_nonce, &limits).ok()?;
        let context = self.local().protocol_text();
        let signed =
            rs2p_base::sign_batch(self.signer.as_ref()?, context, &messages, &limits).ok()?;
        signed.iter().all(|message| self.check_broadcast_size(message).is_ok()).then_some(signed)
    }

    /// Sends a message of [`encode_batch`](Self::encode_batch).
    #[cfg(feature = "plain")]
    pub(crate) fn broadcast_encoded(
        &mut self,
        now: Time,
        message: Message,
    ) -> Result<Receipt, SendError> {
        self.check_room()?;
        self.seen.insert(now, self.network_time(now).as_secs(), message.time(), &message.id());
        let receipt = self.send_to_peers(now, message);
        self.counts.sent += 1;
        self.drain(now);
        Ok(receipt)
    }

    fn sign(&self, message: &Message) -> Result<Option<Message>, SendError> {
        let Some(identity) = &self.signer else { return Ok(None) };
        let local = self.local();
        let signature = identity.sign(local.protocol_text(), message.body());
        Ok(Some(message.with_signature(&signature.to_bytes(), &local.config().limits)?))
    }

    /// A message of this node's own.
    pub(crate) fn encode(
        &self,
        now: Time,
        kind: MainFlag,
        encoding: IdEncoding,
        payload: &[Value],
    ) -> Result<Message, SendError> {
        let local = self.local();
        let (id, limits) = (local.id_text(), &local.config().limits);
        let time = self.network_time(now).as_secs();
        let message = Message::encode(kind, encoding, id, time, payload, limits)?;
        if kind == MainFlag::Broadcast {
            self.check_broadcast_size(&message)?;
        }
        // What may hold a map or a timestamp may hold one that makes py2p hang up on whoever hands
        // it on.
        let may_be_unreadable =
            |value: &Value| matches!(value, Value::Map(_) | Value::Array(_) | Value::Ext(..));
        if payload.iter().any(may_be_unreadable) {
            message.validate(limits).map_err(SendError::Unreadable)?;
        }
        Ok(message)
    }

    pub(crate) fn check_broadcast_size(&self, message: &Message) -> Result<(), SendError> {
        let (length, limit) = (message.body().len(), self.bounds.max_broadcast);
        if length > limit { Err(SendError::BroadcastTooLarge { length, limit }) } else { Ok(()) }
    }

    /// Writes a message to peers of this node's own, whose payload has so many elements and takes
    /// about so many bytes.
    pub(crate) fn whisper_writer(
        &self,
        now: Time,
        encoding: IdEncoding,
        elements: usize,
        bytes: usize,
    ) -> MessageWriter {
        let (id, time) = (self.local().id_text(), self.network_time(now).as_secs());
        MessageWriter::with_room(bytes, MainFlag::Whisper, encoding, id, time, elements)
    }

    /// A broadcast has one encoding for all peers. Both kinds of legacy peers accept a binary
    /// sender, but js2p cannot reply to it.
    pub(crate) fn choose_encoding(&mut self) {
        let mut links = self.peers.values().filter_map(|peer| self.links.get(peer.link));
        let only_js = !self.peers.is_empty() && links.all(is_js);
        self.broadcast_encoding = if only_js { IdEncoding::Str } else { IdEncoding::Bin };
    }

    pub(crate) fn on_message_in(&mut self, now: Time, link: LinkId, message: Message) {
        let limits = self.local().config().limits;
        let is_broadcast = message.kind() == MainFlag::Broadcast;
        self.compare_clocks(now, &message);
        if is_broadcast && !self.is_broadcast_expected(now, &message) {
            return;
        }
        let Some(neighbour) = self.links.get(link).and_then(Link::peer).cloned() else { return };
        // Legacy peers disconnect a neighbour that relays a message that they cannot decode.
        let message = match check(message, &limits) {
            Ok(message) => message,
            Err(error) => {
                self.problems.note(now, format_args!("{}: {error}", neighbour.id));
                return self.on_malformed(now, link);
            }
        };
        if is_broadcast && !self.admit_broadcast(now, neighbour.id, &message) {
            return;
        }
        let received = Received { message, link, neighbour, limits };
        if !is_about_the_mesh(received.sub_flag()) && !self.is_accepted(now, &received) {
            return;
        }
        let Received { message, neighbour, .. } = received;
        let is_in_own_name = message.sender() == self.local().id_text().as_bytes();
        if is_broadcast && is_in_own_name {
            self.on_own_broadcast(now, &message);
        } else if is_broadcast {
            self.relay(now, &message, neighbour.id);
        }
        match message.sub_flag() {
            Some(SubFlag::Peers) => self.on_peers(now, link, &message),
            Some(SubFlag::Request) => self.on_request(now, link, neighbour.id, &message),
            Some(SubFlag::Response) => self.on_response(now, link, &message),
            Some(DUPLICATE) => self.on_notified(now, link, &message),
            sub_flag => {
                let received = Received { message, link, neighbour, limits };
                self.counts.delivered += 1;
                if let Some(received) = self.run_handlers(now, received) {
                    let is_users = matches!(sub_flag, Some(SubFlag::Broadcast | SubFlag::Whisper));
                    self.tell(if is_users {
                        MeshEvent::Message(received)
                    } else {
                        MeshEvent::Custom(received)
                    });
                }
            }
        }
    }

    fn relay(&mut self, now: Time, message: &Message, from: NodeId) {
        let flag = message.sub_flag();
        if flag.is_some_and(|flag| self.relayed_above.contains(&flag)) {
            return;
        }
        if flag == Some(SubFlag::Response) {
            return self.return_answer(now, message);
        }
        self.counts.relayed += 1;
        // To whom, if the one it came from is the only peer?
        if self.peers.len() > 1 {
            self.flood(now, message.clone(), Some(from));
        }
    }
}

fn is_about_the_mesh(flag: Option<SubFlag>) -> bool {
    matches!(flag, Some(SubFlag::Peers | SubFlag::Request | SubFlag::Response | DUPLICATE))
}

/// Whether everyone can read a message. One that goes no further is read here alone, and need not
/// be checked once more for that.
fn check(message: Message, limits: &Limits) -> Result<Message, MessageError> {
    if message.sender_encoding() == IdEncoding::Str
        && std::str::from_utf8(message.sender()).is_err()
    {
        return Err(MessageError::InvalidUtf8 { at: 2 });
    }
    match message.kind() {
        MainFlag::Broadcast => message.validate(limits).map(|()| message),
        _ => message.into_validated(limits),
    }
}

pub(crate) fn payload(flag: SubFlag, packets: impl IntoIterator<Item = Value>) -> Vec<Value> {
    std::iter::once(flag.into()).chain(packets).collect()
}
