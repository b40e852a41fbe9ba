//! Announces this node as the sharer of a value to the nodes closest to its key.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_base::{RequestId, Time};

use crate::codec::packet::{self, Ask, Contact};
use crate::dht::calls::Searcher;
use crate::dht::context::Context;
use crate::dht::search::{Response, Search, Wants};

/// The announcements in progress.
#[derive(Debug, Default)]
pub(crate) struct Announcements {
    running: BTreeMap<RequestId, Announcement>,
}

#[derive(Debug)]
struct Announcement {
    search: Search,
    /// The nodes that have answered with a list of sharers. No others know the call.
    listing: BTreeSet<Contact>,
}

impl Announcements {
    /// When [`start_due`](Self::start_due) has something to do. In a small network, every lookup
    /// reaches this node anyway.
    pub(crate) fn next_due(cx: &Context) -> Option<Time> {
        let is_server = cx.config.extended && !cx.config.is_client;
        let is_large = || cx.table.len() >= cx.config.lookup.k.get().div_ceil(2);
        cx.store.announcer.poll_timeout().filter(|_| is_server && is_large())
    }

    pub(crate) fn start_due(&mut self, cx: &mut Context) {
        while let Some(id) = cx.store.announcer.pop_due(cx.now, &mut cx.rng) {
            let request = cx.next_request();
            let owner = (Searcher::Announcement, request);
            let search = Search::new(cx, owner, id.key, Wants::FilePlacement(id.index));
            self.running.insert(request, Announcement { search, listing: BTreeSet::new() });
            self.advance(cx, request);
        }
    }

    pub(crate) fn on_response(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        node: &Contact,
        response: Response<'_>,
    ) {
        let Some(Announcement { search, listing }) = self.running.get_mut(&request) else { return };
        if matches!(response, Response::Answer(answer) if answer.sharers.is_some()) {
            listing.insert(*node);
        }
        search.on_response(cx, node, response);
        self.advance(cx, request);
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    fn advance(&mut self, cx: &mut Context, request: RequestId) {
        let Some(Announcement { search, listing }) = self.running.get_mut(&request) else { return };
        search.step(cx);
        if !search.is_done() {
            return;
        }
        let ask = Ask::Announce { key: search.key() };
        let nearest = search.nearest().filter(|node| listing.contains(node));
        for node in nearest.take(cx.config.lookup.k.get()) {
            let datagram = packet::request(&cx.id, &ask, None, cx.extensions(&node.address));
            cx.out.send(node.address, datagram);
        }
        self.running.remove(&request);
        cx.store.announcer.release();
    }
}
