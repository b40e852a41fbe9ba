//! Nodes that send a request and are not in the routing table.

use bytes::Bytes;
use rs2p_base::Time;

use crate::codec::packet::{self, Contact, Reply};
use crate::dht::machine::Dht;

impl Dht {
    /// A request came from this node. Anybody can send one from any address and under any id. So a node
    /// enters the routing table once it has answered, or if it returns a token. Returns the ping that it
    /// is to be sent.
    pub(crate) fn on_newcomer(
        &mut self,
        now: Time,
        node: Contact,
        has_token: bool,
    ) -> Option<Bytes> {
        if has_token || self.table.get(&node.id) == Some(&node) {
            self.learn(now, node);
            return None;
        }
        self.greeted.begin_check(now, &node).then(|| {
            self.rates.expect(now, node.address);
            self.newcomer_ping(now, &node)
        })
    }

    /// A ping that is sent once, and takes no memory.
    pub(crate) fn newcomer_ping(&self, now: Time, node: &Contact) -> Bytes {
        let id = self.tokens.ping_id(now, node.address);
        packet::short_ping(&self.id, &id, self.config.is_client && self.config.extended)
    }

    /// An answer to no open request came. Whether it is that of a newcomer.
    pub(crate) fn on_newcomer_reply(&mut self, now: Time, reply: &Reply, node: Contact) -> bool {
        let is_newcomer = self.tokens.is_ping_id(now, node.address, &reply.request_id);
        if is_newcomer && node.id != self.id {
            self.learn(now, node);
        }
        is_newcomer
    }
}
