//! Sends and receives the handshake of a link: see `docs/protocol/handshake.md`.

use std::sync::Arc;

use rs2p_wire::{IdEncoding, Message, SubFlag};

use super::{Link, LinkOutput, LocalNode};
use crate::link::handshake::{Capability, Handshake};
use crate::link::key_kind::KeyKind;
use crate::link::version::{VersionMismatch, announces_versions};
use crate::machine::CloseReason;
use crate::node_id::NodeId;
use rs2p_machine::Time;

impl Link {
    /// Whether both nodes have announced [`Capability::NO_DIGEST`].
    #[must_use]
    pub fn omits_digests(&self) -> bool {
        self.local.can(Capability::NO_DIGEST)
            && self.peer.as_ref().is_some_and(|peer| peer.can(Capability::NO_DIGEST))
    }

    /// Sends this node's handshake with what has changed in it.
    pub(crate) fn introduce_again(&mut self, now: Time, local: Arc<LocalNode>) {
        self.local = local;
        self.has_moved = self.peer.is_none();
        self.repeat_handshake(now);
    }

    /// Sends this node's handshake again. js2p forgets a peer when one of two links to it closes,
    /// until it receives a handshake on the other. It has no effect before the peer's handshake.
    pub fn repeat_handshake(&mut self, now: Time) {
        if self.peer.is_some() && !self.closing {
            self.greet(now, self.encoding);
        }
    }

    pub(super) fn on_handshake(&mut self, now: Time, message: &Message) {
        let mut handshake = match Handshake::decode(message, &self.local.config().limits) {
            Ok(handshake) => handshake,
            Err(error) => return self.close(now, CloseReason::Handshake(error)),
        };
        if *handshake.protocol != **self.local.protocol_text() {
            // A setting can be part of the subnet, and explains more than two protocol ids.
            let mut mismatches =
                self.local.versions().iter().filter_map(|it| it.agree(&handshake).err());
            if let Some(setting) = mismatches.find(|it| it.is_setting) {
                return self.refuse_version(now, handshake.encoding, setting);
            }
            let ours = self.local.protocol_text().clone();
            let theirs = handshake.protocol.chars().take(64).collect::<String>().into();
            return self.refuse_in(
                now,
                handshake.encoding,
                CloseReason::OtherNetwork { ours, theirs },
            );
        }
        if handshake.id == self.local.id() {
            // With a handshake, so that the dialling end learns it too and dials no more.
            let instances = self.local.instance().zip(handshake.instance);
            let reason = match instances {
                Some((ours, theirs)) if ours != theirs => {
                    CloseReason::DuplicateId { other: handshake.address }
                }
                _ => CloseReason::Itself,
            };
            return self.refuse_in(now, handshake.encoding, reason);
        }
        let limits = &self.local.config().limits;
        if handshake.opening
            && Handshake::wanted(message, limits).is_some_and(|wanted| wanted != self.local.id())
        {
            return self.refuse_in(now, handshake.encoding, CloseReason::OtherNode);
        }
        if self.peer.as_ref().is_some_and(|peer| peer.id != handshake.id) {
            return self.end(CloseReason::IdentityChanged);
        }
        if let Some(mismatch) =
            self.local.versions().iter().find_map(|it| it.agree(&handshake).err())
        {
            return self.refuse_version(now, handshake.encoding, mismatch);
        }
        let (ours, theirs) =
            (self.local.key_kind(), KeyKind::announced_by(&handshake.capabilities));
        if ours != theirs {
            if !announces_versions(&handshake) {
                let text = "key of format 2: upgrade this node, and copy the key file";
                self.greet_as_foreign(now, handshake.encoding, text);
            }
            return self.refuse_in(
                now,
                handshake.encoding,
                CloseReason::OtherKeyKind { ours, theirs },
            );
        }
        let opened_to_rs2p = self.origin().is_outgoing() && handshake.can(Capability::RS2P);
        let is_outdated = std::mem::take(&mut self.has_moved) && handshake.can(Capability::RS2P);
        if !self.greeted || is_outdated {
            if opened_to_rs2p && !is_outdated {
                self.greeted = true;
            } else {
                self.greet(now, handshake.encoding);
                if self.closing {
                    return;
                }
            }
        }
        self.compression = handshake.compression(&self.local.config().compression);
        self.is_rs2p = handshake.can(Capability::RS2P);
        self.encoding = handshake.encoding;
        if !self.repeats() {
            self.cold.last_sent = None;
        }
        self.local.share_with(&mut handshake);
        let first = self.peer.replace(Arc::new(handshake)).is_none();
        if first {
            // It follows the handshake.
            self.lists_due = self.lists_due.max(1);
            self.has_window = self.encoding == IdEncoding::Bin && !self.is_rs2p;
            self.cold.window = self.has_window.then(Box::default);
            self.cold.output.push_back(LinkOutput::Established);
            let early = std::mem::take(&mut self.cold.early);
            self.cold.output.extend(early.into_iter().map(LinkOutput::Message));
        } else {
            self.cold.output.push_back(LinkOutput::Repeated);
        }
    }

    fn refuse_version(&mut self, now: Time, encoding: IdEncoding, mismatch: Box<VersionMismatch>) {
        if mismatch.release.is_some() {
            let VersionMismatch { protocol, ours, theirs, .. } = *mismatch;
            let text =
                format!("{protocol} version {ours}: upgrade this node from version {theirs}");
            self.greet_as_foreign(now, encoding, &text);
        }
        self.refuse_in(now, encoding, CloseReason::OtherVersion(mismatch));
    }

    /// A peer that announces no versions compares neither versions nor kinds of keys, and would take this node
    /// for a peer. It is told that this node belongs to another network, whose id it shows to its user.
    fn greet_as_foreign(&mut self, now: Time, encoding: IdEncoding, text: &str) {
        let handshake =
            Handshake { protocol: text.into(), ..self.local.handshake(encoding, false) };
        self.greeted = true;
        self.send_handshake(now, &handshake, None);
    }

    /// Legacy peers renegotiate only after an error, and py2p then continues with a method that it
    /// cannot read. py2p always understands uncompressed frames, so the link sends only those from
    /// now on, and never renegotiates in return. js2p never renegotiates.
    pub(super) fn on_renegotiate(&mut self, now: Time, message: &Message) {
        match message.sub_flag() {
            Some(SubFlag::Compression) => {
                let payload = message.elements(&self.local.config().limits);
                let list = payload.ok().and_then(|mut payload| payload.nth(1)?.as_array());
                if let (Some(peer), Some(list)) = (&mut self.peer, list) {
                    Arc::make_mut(peer).methods = Handshake::read_list(list).collect();
                }
                self.compression = None;
            }
            Some(SubFlag::Resend) => {
                self.compression = None;
                // Once for each frame, so that two peers cannot keep each other busy.
                if let Some(message) = self.cold.last_sent.take() {
                    self.send(now, *message);
                }
            }
            _ => {}
        }
    }

    /// Sends this node's handshake in a form that the peer understands.
    pub(super) fn greet(&mut self, now: Time, encoding: IdEncoding) {
        self.greeted = true;
        if self.peer.is_some() && !self.is_rs2p {
            // py2p answers each handshake with its list.
            self.lists_due = self.lists_due.saturating_add(1);
        }
        let handshake = self.local.handshake(encoding, false);
        self.send_handshake(now, &handshake, None);
    }

    /// `wanted` is the only node that the handshake is for, if it is for one.
    pub(super) fn send_handshake(
        &mut self,
        now: Time,
        handshake: &Handshake,
        wanted: Option<NodeId>,
    ) {
        match handshake.encode_for(now, &self.local.config().limits, wanted) {
            Ok(message) => self.send(now, message),
            Err(error) => self.end(CloseReason::Limits(error)),
        }
    }
}
