//! Lists this node's own latest broadcasts to a peer that returns after its link has failed.
//!
//! A node learns late that its links were reset, as when its peers drop it for reading too slowly. What it has sent
//! meanwhile has reached nobody, so no relay can report it.

use std::collections::VecDeque;

use rs2p_base::{CloseReason, Link, LinkId, NodeId, Time, VecMap};
use rs2p_wire::{MainFlag, Message};

use crate::context::Cx;
use crate::context::notice::{Gap, Mark, Notice};
use crate::membership::has_failed;
use crate::messages::is_for_applications;

const MAX_LISTED: usize = 64;
/// In seconds: the peer still remembers what it has received, whatever its clock says.
const MAX_AGE: u64 = 100;
/// The oldest make room.
const MAX_FAILED: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Authored {
    latest: VecDeque<Mark>,
    count: u64,
    links: VecMap<LinkId, Reader>,
    failed: VecDeque<Reader>,
}

#[derive(Debug)]
struct Reader {
    /// With its instance: a peer that has restarted expects nothing of its former life.
    peer: (NodeId, Option<u32>),
    /// The broadcasts before its link opened.
    earlier: u64,
}

impl Authored {
    #[inline]
    pub(super) fn on_sent(&mut self, message: &Message) {
        if message.kind() == MainFlag::Broadcast && is_for_applications(message.sub_flag()) {
            if self.latest.len() == MAX_LISTED {
                self.latest.pop_front();
            }
            self.latest.push_back(Mark::of(message));
            self.count += 1;
        }
    }

    pub(super) fn on_admitted(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        let Some(peer) = cx.links.get(link).and_then(Link::peer) else { return };
        let peer = (peer.id, peer.instance);
        self.links.insert(link, Reader { peer, earlier: self.count });
        let former = self.failed.iter().position(|it| it.peer == peer);
        let Some(Reader { earlier, .. }) = former.and_then(|it| self.failed.remove(it)) else {
            return;
        };
        let since = self.latest.iter().rev().zip(earlier..self.count);
        let oldest = cx.network_time(now).as_secs().saturating_sub(MAX_AGE);
        let marks = Vec::from_iter(since.map(|(mark, _)| *mark).filter(|it| it.written >= oldest));
        if !marks.is_empty() {
            Notice::Gap(Gap::Possible, marks).send(cx, now, [link]);
        }
    }

    pub(super) fn on_closed(&mut self, link: LinkId, reason: &CloseReason) {
        let has_sent = |reader: &Reader| reader.earlier < self.count;
        if let Some(reader) = self.links.remove(&link).filter(has_sent)
            && has_failed(reason)
        {
            if self.failed.len() == MAX_FAILED {
                self.failed.pop_front();
            }
            self.failed.push_back(reader);
        }
    }
}
