//! The lookups of the user.

use std::collections::BTreeMap;

use rs2p_base::RequestId;
use rs2p_kad::Key;

use crate::codec::packet::Contact;
use crate::dht::calls::Searcher;
use crate::dht::context::Context;
use crate::dht::search::{Response, Search, Wants};
use crate::event::DhtEvent;

#[derive(Debug, Default)]
pub(crate) struct Lookups {
    running: BTreeMap<RequestId, Box<Search>>,
}

impl Lookups {
    pub(crate) fn start(&mut self, cx: &mut Context, request: RequestId, key: Key, wants: Wants) {
        let search = Search::new(cx, (Searcher::Lookup, request), key, wants);
        self.running.insert(request, Box::new(search));
        self.advance(cx, request);
    }

    pub(crate) fn on_response(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        node: &Contact,
        response: Response<'_>,
    ) {
        let Some(search) = self.running.get_mut(&request) else { return };
        search.on_response(cx, node, response);
        self.advance(cx, request);
    }

    fn advance(&mut self, cx: &mut Context, request: RequestId) {
        let Some(search) = self.running.get_mut(&request) else { return };
        search.step(cx);
        if search.is_done() {
            let found = search.found(cx.config.lookup.k.get());
            self.running.remove(&request);
            cx.out.emit(DhtEvent::Found { request, found });
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }
}
