//! Two nodes with the same id: a node's file was copied, or a virtual machine cloned.
//!
//! A peer that has a link to each [refuses one of them](crate::second_link), and notifies both. Two nodes
//! without a common peer notice each other by their broadcasts.

use std::time::Duration;

use rs2p_base::{CloseReason, Endpoint, Link, LinkId, Time};
use rs2p_wire::{IdEncoding, MainFlag, Message, SubFlag};

use crate::event::MeshEvent;
use crate::machine::{Mesh, Timer};
use crate::seen::SeenCache;
use crate::status::Condition;

/// Whispered to an rs2p node when another node with its id was met: `[flag, address, refused]`. The
/// address is `[nil, nil]` if the other node has none; `refused` is 1 for the node whose link is
/// closed, else 0. With a number in the place of the address, `[flag, number, returns]`, it
/// [compares two links](crate::second_link).
pub(crate) const DUPLICATE: SubFlag = SubFlag::Other(0x26);

/// How often another node with this node's id is searched for, at the most.
const SEARCH_EVERY: Duration = Duration::from_secs(600);
/// How long answers to a search are taken.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
/// Addresses dialled in one search. Anyone may answer, and with anything.
const MAX_DIALS: u8 = 4;
/// A refused node tries again at least every few minutes. When it has not been noticed for so long,
/// it is gone.
const GONE_AFTER: Duration = Duration::from_secs(900);

/// The search for another node with this node's id.
#[derive(Debug)]
pub(crate) struct Search {
    since: Time,
    /// Under which its address is asked for.
    asked_as: String,
    /// How many more addresses are dialled.
    dials_left: u8,
}

impl Mesh {
    /// Tells a peer that another node has its id.
    pub(crate) fn notify_duplicate(
        &mut self,
        now: Time,
        link: LinkId,
        other: Option<Endpoint>,
        refused: bool,
    ) {
        let Some(encoding) = self.links.get(link).map(Link::encoding) else { return };
        let mut writer = self.whisper_writer(now, encoding, 3, 64);
        writer.unsigned(DUPLICATE.into());
        match other {
            Some(other) => other.write(&mut writer),
            None => writer.array(2, |writer| {
                writer.nil();
                writer.nil();
            }),
        }
        writer.unsigned(refused.into());
        self.tell_written(now, link, writer);
    }

    /// A peer has met another node with this node's id.
    pub(crate) fn on_notified(&mut self, now: Time, link: LinkId, message: &Message) {
        let limits = &self.local().config().limits;
        let payload = message.elements(limits).ok();
        let read =
            payload.and_then(|mut payload| Some((payload.nth(1)?, payload.next()?.as_u64()?)));
        let Some((other, refused)) = read.filter(|_| message.kind() == MainFlag::Whisper) else {
            self.counts.malformed += 1;
            return;
        };
        if let Some(number) = other.as_u64() {
            return self.on_probe(now, link, number, refused == 1);
        }
        let other = Endpoint::from_element(&other);
        self.on_duplicate(now, other.clone());
        if refused == 1 {
            self.on_refused(now, other.clone());
            self.links.close(now, link, CloseReason::DuplicateId { other });
        }
    }

    /// A broadcast in this node's name has come that it never sent. Another node may have the same id:
    /// asks the network where that is, and dials it. Both notice then. The broadcast goes no further
    /// from here: an author does not relay itself.
    pub(crate) fn on_own_broadcast(&mut self, now: Time, message: &Message) {
        // What a former life of this node has said may still be under way.
        let is_of_this_life = self.started.is_some_and(|started| {
            Time::from_secs(message.time()) > self.network_time(started) + SeenCache::WINDOW
        });
        let has_searched =
            self.search.as_ref().is_some_and(|search| now.since(search.since) < SEARCH_EVERY);
        if !is_of_this_life || has_searched {
            return;
        }
        let request = self.request_id();
        let asked_as = self.name_request(now, request);
        if let Err(error) = self.ask_where(now, &asked_as, self.id(), IdEncoding::Bin) {
            self.problems.note(now, error);
        }
        self.search = Some(Search { since: now, asked_as, dials_left: MAX_DIALS });
    }

    /// Somebody knows a node with this node's id, and that is not where this one is.
    pub(crate) fn look_at_duplicate(&mut self, now: Time, asked_as: &[u8], address: Endpoint) {
        let is_asked = |search: &&mut Search| {
            search.asked_as.as_bytes() == asked_as
                && search.dials_left > 0
                && now.since(search.since) < ANSWERED_WITHIN
        };
        if let Some(search) = self.search.as_mut().filter(is_asked) {
            search.dials_left -= 1;
            self.dial(address, None, Vec::new());
        }
    }

    /// Another node runs with this node's id.
    pub(crate) fn on_duplicate(&mut self, now: Time, other: Option<Endpoint>) {
        self.timers.set(Timer::DuplicateGone, Some(now + GONE_AFTER));
        let at = other.as_ref().map(|other| format!(" (it is at {other})")).unwrap_or_default();
        let problem = format!("another node runs with this node's id: was its file copied?{at}");
        if self.problems.begin(now, Condition::DuplicateId, &problem) {
            tracing::warn!("{problem}");
            self.tell(MeshEvent::DuplicateId { other });
        }
    }

    pub(crate) fn on_duplicate_gone(&mut self) {
        self.problems.end(Condition::DuplicateId);
        self.forget_refusal();
        tracing::info!("no other node runs with this node's id any more");
    }
}
