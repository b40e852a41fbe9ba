//! A second link with the id of a peer.
//!
//! Anyone can claim any id, so a second link can come from the same node, which has dialled twice or
//! crossed with a dial of this node; from the same node after its first link has broken; or from another
//! node. To find out, the node sends a random number on each of the two links. The other end returns it on
//! the link that it uses for this node:
//!
//! - Both numbers return on the same link: one node is at both ends. The node with the larger id keeps the
//!   link that it has, and the other node follows. Nothing is lost, because both listen to the other link
//!   for two more seconds.
//! - Each returns on its own link: these are two nodes. The first link stays, unless only the second leads to
//!   an address that the user has given.
//! - The first link is silent for three seconds: the second replaces it.
//!
//! Until then, the messages of the second link are [held](super::held).
//!
//! Legacy peers return no numbers. They are asked for their peers instead, and a second link waits until it
//! is clear whether the first one works. Only if the two were dialled at the same moment, a rule decides: see
//! [`choose_duplicate`](Membership::choose_duplicate).

use std::time::Duration;

use rand::Rng as _;
use rs2p_base::{CloseReason, Endpoint, Link, LinkId, NodeId, Origin, Time};
use rs2p_wire::Message;

use super::acceptance::PROBE;
use super::held::Held;
use super::{Membership, SecondLink};
use crate::context::notice::Notice;
use crate::context::{Cx, Timer};
use crate::messages::{DUPLICATE, NOTICE, is_about_the_mesh};
use crate::scope::is_same_ip;

/// How long a first link has to show that it works.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
/// Links whose handshakes are completed within this time can be from dials that crossed.
const CROSSED_WITHIN: Duration = Duration::from_secs(3);

impl Membership {
    /// Whether a link has the id of a peer that has another one. It then waits.
    pub(super) fn is_second_link(
        &mut self,
        cx: &mut Cx,
        now: Time,
        id: NodeId,
        second: LinkId,
    ) -> bool {
        let Some(first) = self.peers.link_to(id).filter(|first| *first != second) else {
            return false;
        };
        let [one, other] = [first, second].map(|link| cx.links.get(link));
        let (Some(one), Some(other)) = (one, other) else { return false };
        let are_rs2p = one.is_rs2p() && other.is_rs2p();
        let have_crossed = one.origin().is_outgoing() != other.origin().is_outgoing()
            && is_same_ip(one.remote(), other.remote())
            && now.since(one.opened()) < CROSSED_WITHIN;
        if have_crossed && !one.is_rs2p() && !other.is_rs2p() {
            return false;
        }
        let waiting = SecondLink { id, since: now, probes: [(0, None); 2], is_repeated: false };
        self.second_links.links.insert(second, waiting);
        cx.timers.set(Timer::SecondLink(second), Some(now + ANSWERED_WITHIN));
        if are_rs2p {
            self.send_probes(cx, now, first, second);
        }
        if cx.links.get(first).is_some_and(Link::is_rs2p) {
            cx.links.ping(now, first);
        } else {
            cx.links.request_peers(now, first);
        }
        true
    }

    /// Keeps a message of a second link, and returns any other.
    pub(crate) fn hold(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        message: Message,
    ) -> Option<Message> {
        if !self.second_links.links.contains_key(&link) {
            return Some(message);
        }
        // The mesh's own messages pass. Among them are the probes, and the question of a new node about the broadcasts
        // before its start. Only a drain has to follow all that was sent before it.
        let limits = &cx.local().config().limits;
        let is_drain = || {
            message.sub_flag() == Some(NOTICE)
                && Notice::read(&message, limits) == Some(Notice::Drain)
        };
        if is_about_the_mesh(message.sub_flag()) && !is_drain() {
            return Some(message);
        }
        if !self.second_links.held.push(link, message) {
            let limit = Held::MAX_BYTES >> 20;
            let problem = format_args!("{link}: second connections have sent over {limit} MiB");
            cx.problems.note(now, problem);
            self.close_second_link(cx, now, link);
        }
        None
    }

    /// The next message of a second link that no longer waits.
    pub(crate) fn take_released(&mut self) -> Option<(LinkId, Message)> {
        self.second_links.held.pop_released()
    }

    /// Whether the messages of a link count as those of the peer with this id.
    pub(crate) fn delivers(&self, id: NodeId, link: LinkId) -> bool {
        self.peers.link_to(id) == Some(link) || self.second_links.surplus.contains_key(&link)
    }

    fn send_probes(&mut self, cx: &mut Cx, now: Time, first: LinkId, second: LinkId) {
        let numbers = [(); 2].map(|()| cx.rng.next_u64());
        if let Some(waiting) = self.second_links.links.get_mut(&second) {
            waiting.probes = numbers.map(|number| (number, None));
        }
        self.send_probe(cx, now, first, numbers[0], false);
        self.send_probe(cx, now, second, numbers[1], false);
    }

    pub(super) fn send_probe(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        number: u64,
        is_answer: bool,
    ) {
        let Some(encoding) = cx.links.get(link).map(Link::encoding) else { return };
        let mut writer = cx.whisper_writer(now, encoding, 3, 12);
        writer.unsigned(DUPLICATE.into());
        writer.unsigned(number);
        writer.unsigned(is_answer.into());
        cx.send_written(now, link, writer);
    }

    /// A number has arrived: one of the peer's, or one that returns.
    pub(super) fn on_probe(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        number: u64,
        is_answer: bool,
    ) {
        let id = cx.links.get(link).and_then(|link| Some(link.peer()?.id));
        let used = id.and_then(|id| self.peers.link_to(id)).unwrap_or(link);
        if !is_answer {
            return self.send_probe(cx, now, used, number, true);
        }
        if number == PROBE {
            return self.end_admission(cx, used, None);
        }
        let is_its =
            |(_, second): &(_, &SecondLink)| second.probes.iter().any(|(own, _)| *own == number);
        let second = self.second_links.links.iter().find(is_its).map(|(second, _)| *second);
        let Some(second) = second else { return };
        let Some(waiting) = self.second_links.links.get_mut(&second) else { return };
        for (_, returned) in waiting.probes.iter_mut().filter(|(own, _)| *own == number) {
            *returned = Some(link);
        }
        let (id, is_repeated) = (waiting.id, waiting.is_repeated);
        let [(_, Some(one)), (_, Some(other))] = waiting.probes else { return };
        let Some(first) = self.peers.link_to(id) else { return };
        if one != other && !is_repeated && !self.has_other_instance(cx, first, second) {
            // The node can have changed links between its answers.
            if let Some(waiting) = self.second_links.links.get_mut(&second) {
                waiting.is_repeated = true;
            }
            self.send_probes(cx, now, first, second);
        } else if one != other {
            self.on_second_node(cx, now, id, first, second);
        } else if cx.id() > id || one != second {
            self.merge_links(cx, now, id, first, second);
        } else {
            self.merge_links(cx, now, id, second, first);
        }
    }

    /// Whether the handshakes on two links are from different processes.
    fn has_other_instance(&self, cx: &Cx, one: LinkId, other: LinkId) -> bool {
        let instance = |link| cx.links.get(link).and_then(|link| link.peer()?.instance);
        matches!((instance(one), instance(other)), (Some(one), Some(other)) if one != other)
    }

    /// Both links lead to the same node. It keeps being a peer, by this link.
    fn merge_links(&mut self, cx: &mut Cx, now: Time, id: NodeId, kept: LinkId, other: LinkId) {
        let second = if self.peers.link_to(id) == Some(kept) { other } else { kept };
        self.forget_second_link(cx, second);
        let calls = self.take_opening(cx, now, second, kept);
        self.peers.replace_link(&cx.links, id, kept);
        self.drop_duplicate(cx, now, id, other);
        self.connect_done(cx, calls, &Ok(id));
        if let Some(Origin::Dialled(dial)) = cx.links.get(second).map(Link::origin) {
            self.finish_rewire(cx, now, dial);
        }
        self.dial_more(cx, now);
    }

    /// Two nodes have the same id: one of them is refused, and both are notified.
    fn on_second_node(
        &mut self,
        cx: &mut Cx,
        now: Time,
        id: NodeId,
        first: LinkId,
        second: LinkId,
    ) {
        let is_first_proven = self.dialled.contains_key(&first);
        let (kept, refused) = if !is_first_proven && self.is_wanted_by_user(cx, second) {
            (second, first)
        } else {
            self.forget_second_link(cx, second);
            (first, second)
        };
        let [there, here] = [kept, refused].map(|link| self.address_of(cx, link));
        if self.second_links.refused.replace(id) != Some(id) {
            let place = |address: &Option<Endpoint>| {
                address.as_ref().map_or_else(|| "an unknown address".into(), Endpoint::to_string)
            };
            let (first, second) = (place(&there), place(&here));
            tracing::info!(%id, %first, %second, "refused a second node with the id of a peer");
        }
        self.notify_duplicate(cx, now, kept, here, false);
        self.notify_duplicate(cx, now, refused, there.clone(), true);
        let reason = CloseReason::DuplicateId { other: there };
        // If it was the peer, the other one takes its place now.
        self.lose_peer(cx, now, id, refused, &reason);
        cx.links.close(now, refused, reason);
    }

    /// The first link has had time to show that it works.
    pub(crate) fn on_second_link_due(&mut self, cx: &mut Cx, now: Time, second: LinkId) {
        let Some(SecondLink { id, since, probes, .. }) = self.second_links.links.get(&second)
        else {
            return;
        };
        let (id, since, [(_, returned), _]) = (*id, *since, *probes);
        let Some(first) = self.peers.link_to(id) else { return };
        let last_heard = cx.links.get(first).map_or(since, Link::last_heard);
        if returned.is_none() && last_heard <= since {
            let reason = CloseReason::Idle { seconds: now.since(last_heard).as_secs() };
            self.lose_peer(cx, now, id, first, &reason);
            return cx.links.close(now, first, reason);
        }
        if self.is_wanted_by_user(cx, second) && !self.dialled.contains_key(&first) {
            self.lose_peer(cx, now, id, first, &CloseReason::DuplicateLink);
            return cx.links.close(now, first, CloseReason::DuplicateLink);
        }
        self.close_second_link(cx, now, second);
    }

    /// The first link stays. What the second has sent counts if it is from the same process.
    fn close_second_link(&mut self, cx: &mut Cx, now: Time, second: LinkId) {
        if let Some(id) = self.second_links.links.get(&second).map(|waiting| waiting.id) {
            self.add_surplus(cx, id, second);
        }
        self.forget_second_link(cx, second);
        cx.links.close(now, second, CloseReason::DuplicateLink);
    }

    /// Lets another link of a peer deliver until it closes. Legacy peers name no process.
    pub(super) fn add_surplus(&mut self, cx: &Cx, id: NodeId, link: LinkId) {
        let instance = |link| cx.links.get(link).and_then(|link| link.peer()?.instance);
        if self.peers.link_to(id).is_some_and(|own| instance(own) == instance(link)) {
            self.second_links.surplus.insert(link, id);
        }
    }

    /// A peer is lost, and its next link must not be followed by messages of earlier ones.
    pub(super) fn close_surplus(&mut self, cx: &mut Cx, now: Time, id: NodeId) {
        let surplus = self.second_links.surplus.iter().filter(|(_, peer)| **peer == id);
        for link in Vec::from_iter(surplus.map(|(link, _)| *link)) {
            self.second_links.surplus.remove(&link);
            cx.links.close(now, link, CloseReason::DuplicateLink);
        }
    }

    /// Whether the user has given the address to which this node has opened a link.
    fn is_wanted_by_user(&self, cx: &Cx, link: LinkId) -> bool {
        let Some(Origin::Dialled(dial)) = cx.links.get(link).map(Link::origin) else {
            return false;
        };
        self.opening.get(&dial).is_some_and(|opening| {
            let is_open = self.book.get(&opening.to).is_some_and(|entry| entry.is_open);
            is_open || opening.calls.iter().any(|call| call.node.is_none())
        })
    }

    /// The peer with this id is lost: a second link replaces the first one.
    pub(super) fn admit_second_links(&mut self, cx: &mut Cx, now: Time, id: NodeId) {
        for link in self.take_second_links(cx, id) {
            if self.admit(cx, now, link).is_some() {
                self.on_admitted(cx, now, link);
            }
        }
    }

    /// A link has ended, or does not wait any longer.
    pub(super) fn forget_second_link(&mut self, cx: &mut Cx, link: LinkId) {
        if self.second_links.links.remove(&link).is_some() {
            cx.timers.set(Timer::SecondLink(link), None);
            self.second_links.held.release(link);
        }
    }

    pub(super) fn take_second_links(&mut self, cx: &mut Cx, id: NodeId) -> Vec<LinkId> {
        let seconds = self.second_links.links.iter().filter(|(_, second)| second.id == id);
        let links: Vec<LinkId> = seconds.map(|(link, _)| *link).collect();
        for link in &links {
            self.forget_second_link(cx, *link);
        }
        links
    }

    fn address_of(&self, cx: &Cx, link: LinkId) -> Option<Endpoint> {
        cx.links.get(link)?.peer()?.address.clone()
    }
}
