//! The pings of the user.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rs2p_base::RequestId;

use crate::codec::packet::Contact;
use crate::dht::calls::Purpose;
use crate::dht::context::Context;
use crate::error::ReachError;
use crate::event::DhtEvent;

#[derive(Debug, Default)]
pub(crate) struct Pings {
    running: BTreeSet<RequestId>,
}

impl Pings {
    pub(crate) fn start(&mut self, cx: &mut Context, request: RequestId, address: SocketAddr) {
        cx.ping(address, Purpose::Ping(request));
        self.running.insert(request);
    }

    /// A node has responded at `address`, or none.
    pub(crate) fn on_ended(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        address: SocketAddr,
        node: Option<Contact>,
    ) {
        if self.running.remove(&request) {
            let result = node.ok_or_else(|| ReachError::Silent(vec![address]));
            cx.out.emit(DhtEvent::Pinged { request, result });
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }
}
