//! Broadcast: sends, admits and relays messages for all nodes. See `docs/protocol/mesh.md`.
//!
//! Every node relays to all of its peers. A spanning tree would need fewer frames, but one hostile
//! relay could delay a broadcast.

mod admission;
mod authored;
mod backlogs;
mod backpressure;
#[cfg(feature = "plain")]
mod batch;
mod flood;
mod gaps;
mod seen;

use rs2p_base::{CloseReason, Fanout, Identity, Link, LinkId, NodeId, Time};
use rs2p_wire::{IdEncoding, MainFlag, Message, MessageWriter, SubFlag, Value};

use self::admission::{is_expected, is_expired};
use self::authored::Authored;
use self::backlogs::Backlogs;
pub(crate) use self::backpressure::{check_room, on_stalled_due};
use self::backpressure::{receivers, send_to_peers};
use self::gaps::Gaps;
use self::seen::Seen;
pub(crate) use self::seen::SeenCache;
use crate::context::Cx;
use crate::context::notice::{Gap, Mark};
use crate::error::SendError;
use crate::event::{PeerKind, Receipt};
use crate::membership::Peers;
use crate::status::BROADCAST_RATE;

/// The broadcasts that a node has seen, and what it needs to send its own.
#[derive(Debug)]
pub(crate) struct Broadcast {
    seen: SeenCache,
    authored: Authored,
    backlogs: Backlogs,
    gaps: Gaps,
    /// Signs this node's broadcasts.
    signer: Option<Box<Identity>>,
    relayed_above: Vec<SubFlag>,
    /// Distinguishes equal broadcasts of one second.
    next_nonce: u64,
    /// Whether the send queue of a peer was full when this node last sent a broadcast.
    is_anyone_behind: bool,
}

impl Broadcast {
    pub(crate) fn new(
        seen: SeenCache,
        signer: Option<Identity>,
        relayed_above: Vec<SubFlag>,
    ) -> Self {
        Self {
            seen,
            authored: Authored::default(),
            backlogs: Backlogs::default(),
            gaps: Gaps::default(),
            signer: signer.map(Box::new),
            relayed_above,
            next_nonce: 0,
            is_anyone_behind: false,
        }
    }

    /// Sends a payload to all peers, which do not relay it.
    pub(crate) fn whisper(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        payload: &[Value],
    ) -> Result<Receipt, SendError> {
        check_room(cx, peers)?;
        let mut forms: [Option<Fanout>; 2] = [None, None];
        let mut receipt: Option<Receipt> = None;
        let (receivers, skipped) = receivers(cx, peers, now);
        for link in receivers {
            let encoding = cx.links.get(link).map_or(IdEncoding::Bin, Link::encoding);
            let slot = &mut forms[usize::from(encoding == IdEncoding::Str)];
            let fanout = match slot {
                Some(fanout) => fanout,
                None => {
                    let message = cx.encode(now, MainFlag::Whisper, encoding, payload)?;
                    slot.insert(Fanout::new(message))
                }
            };
            let id = fanout.message().id();
            cx.links.send_by(now, link, fanout, &mut cx.output);
            receipt.get_or_insert(Receipt { id, peers: 0, skipped: 0 }).peers += 1;
        }
        cx.counts.sent += 1;
        receipt.map(|receipt| Receipt { skipped, ..receipt }).ok_or(SendError::NoPeers)
    }

    /// Sends a payload to all peers that are not far behind. The caller has checked for room.
    pub(crate) fn send(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        kind: MainFlag,
        payload: &[Value],
    ) -> Result<Receipt, SendError> {
        cx.clock.update(now, cx.has_key, || peers.links(&cx.links), &mut cx.problems);
        let message = self.encode_broadcast(cx, peers, now, kind, payload)?;
        Ok(self.send_own(cx, peers, now, message))
    }

    fn send_own(&mut self, cx: &mut Cx, peers: &Peers, now: Time, message: Message) -> Receipt {
        self.authored.on_sent(&message);
        let (receipt, is_any_full) = send_to_peers(cx, peers, &mut self.backlogs, now, message);
        self.is_anyone_behind = is_any_full;
        cx.counts.sent += 1;
        receipt
    }

    /// Sends a broadcast to the peers for which `may` returns `true`.
    pub(crate) fn finish(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        writer: MessageWriter,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) -> Result<Message, SendError> {
        let limits = cx.local().config().limits;
        let message = writer.finish(&limits)?;
        message.validate(&limits).map_err(SendError::Unreadable)?;
        let message = self.distinct(cx, now, message)?;
        self.flood(cx, peers, now, message.clone(), None, may);
        cx.counts.sent += 1;
        Ok(message)
    }

    /// A broadcast of this node's own, under an id that was not there before.
    pub(crate) fn encode_broadcast(
        &mut self,
        cx: &Cx,
        peers: &Peers,
        now: Time,
        kind: MainFlag,
        payload: &[Value],
    ) -> Result<Message, SendError> {
        let message = cx.encode(now, kind, peers.broadcast_encoding(), payload)?;
        if kind == MainFlag::Broadcast { self.distinct(cx, now, message) } else { Ok(message) }
    }

    /// The broadcast, under an id that was not there before, and signed if the network requires it.
    pub(crate) fn distinct(
        &mut self,
        cx: &Cx,
        now: Time,
        mut message: Message,
    ) -> Result<Message, SendError> {
        let (clock, written) = (cx.network_time(now).as_secs(), message.time());
        loop {
            let signed = self.sign(cx, &message)?;
            let distinct = signed.as_ref().unwrap_or(&message);
            // Receivers count the nonce and the signature, too.
            cx.check_broadcast_size(distinct)?;
            if self.seen.insert(now, clock, written, &distinct.id()) {
                return Ok(signed.unwrap_or(message));
            }
            self.next_nonce += 1;
            message = message.with_nonce(self.next_nonce, &cx.local().config().limits)?;
        }
    }

    fn sign(&self, cx: &Cx, message: &Message) -> Result<Option<Message>, SendError> {
        let Some(identity) = &self.signer else { return Ok(None) };
        let local = cx.local();
        let signature = identity.sign(local.protocol_text(), message.body());
        Ok(Some(message.with_signature(&signature.to_bytes(), &local.config().limits)?))
    }

    /// Whether a broadcast of another node is new, and within the budget of the peer that it came from.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Cx,
        peers: &mut Peers,
        now: Time,
        (link, from): (LinkId, NodeId),
        message: &Message,
    ) -> bool {
        let (clock, written, id) = (cx.network_time(now).as_secs(), message.time(), message.id());
        match self.seen.look(now, clock, written, &id) {
            Seen::Yes => {
                cx.counts.duplicates += 1;
                self.gaps.on_duplicate(link);
                return false;
            }
            Seen::Maybe => {
                cx.counts.expired += 1;
                self.gaps.on_doubted(cx, now, link, message);
                return false;
            }
            Seen::No => {}
        }
        // A node with a single peer relays nothing.
        if peers.len() > 1 && !peers.charge(now, from, cx.bounds.broadcast_interval) {
            cx.counts.over_rate += 1;
            cx.report_limit(now, &BROADCAST_RATE, peers.link_to(from));
            self.gaps.on_dropped(cx, &self.seen, now, link, message);
            return false;
        }
        let is_new = self.seen.insert(now, clock, written, &id);
        if is_new {
            peers.count_news(from);
            self.gaps.on_arrived(now, link, message);
        }
        is_new
    }

    /// Whether a broadcast is worth a look at its payload.
    pub(crate) fn is_expected(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        message: &Message,
    ) -> bool {
        let is_expected = is_expected(cx, now, link, message);
        if !is_expected && is_expired(cx, now, message) {
            self.gaps.on_expired(cx, &self.seen, now, link, message);
        }
        is_expected
    }

    pub(crate) fn on_established(&mut self, cx: &Cx, link: LinkId) {
        self.gaps.on_established(cx, link);
    }

    /// A link has become that of a peer.
    pub(crate) fn on_admitted(&mut self, cx: &mut Cx, peers: &Peers, now: Time, link: LinkId) {
        self.backlogs.report(cx, peers, now);
        self.authored.on_admitted(cx, now, link);
    }

    pub(crate) fn start(&mut self, now: Time) {
        self.gaps.start(now);
    }

    /// A list of ids costs its peer as much as a broadcast. Beyond the rate, only the loss counts.
    pub(crate) fn on_gap(
        &mut self,
        cx: &mut Cx,
        peers: &mut Peers,
        now: Time,
        (link, from): (LinkId, NodeId),
        gap: Gap,
        marks: &[Mark],
    ) {
        if peers.charge(now, from, cx.bounds.broadcast_interval) {
            self.gaps.on_gap(cx, &self.seen, now, link, gap, marks);
        } else {
            cx.counts.over_rate += 1;
            cx.report_limit(now, &BROADCAST_RATE, Some(link));
            self.gaps.on_gap(cx, &self.seen, now, link, Gap::Unlisted, &[]);
        }
    }

    pub(crate) fn on_loss(&mut self, cx: &mut Cx, now: Time, link: LinkId, noticed: u64) {
        self.gaps.on_loss(cx, now, link, noticed);
    }

    pub(crate) fn on_gaps_due(&mut self, cx: &mut Cx, peers: &Peers, now: Time) {
        self.gaps.on_due(cx, &self.seen, peers, now);
    }

    pub(crate) fn report_backlogs(&mut self, cx: &mut Cx, peers: &Peers, now: Time) {
        self.backlogs.report(cx, peers, now);
    }

    pub(crate) fn on_closed(&mut self, cx: &mut Cx, now: Time, link: LinkId, reason: &CloseReason) {
        self.gaps.on_closed(link);
        self.authored.on_closed(link, reason);
        self.backlogs.on_closed(cx, now, link, reason);
    }

    /// Whether the layer above relays messages with this sub-flag.
    pub(crate) fn is_relayed_above(&self, flag: Option<SubFlag>) -> bool {
        flag.is_some_and(|flag| self.relayed_above.contains(&flag))
    }

    pub(crate) fn signer(&self) -> Option<&Identity> {
        self.signer.as_deref()
    }

    pub(crate) fn seen(&self) -> &SeenCache {
        &self.seen
    }

    pub(crate) fn handle_timeout(&mut self, now: Time) {
        self.seen.handle_timeout(now);
    }

    #[cfg(feature = "plain")]
    pub(crate) fn is_anyone_behind(&self) -> bool {
        self.is_anyone_behind
    }
}
