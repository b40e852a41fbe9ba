//! Peer exchange and requests for addresses: see `docs/protocol/mesh.md`.

use std::time::Duration;

use rand::seq::SliceRandom as _;
use rs2p_base::{Endpoint, Fanout, Link, LinkId, NodeId, Time};
use rs2p_wire::{
    Element, IdEncoding, MainFlag, Message, MessageWriter, SubFlag, Value, text_bytes,
};

use crate::event::MeshEvent;
use crate::machine::Mesh;
use crate::scope::{Group, is_credible};

/// Nodes in a peers list of ours, and read from one of a peer's.
const MAX_LISTED: usize = 64;
/// Minimum interval between two lists for one peer. py2p can send thousands of requests per second.
const LIST_AT_MOST_EVERY: Duration = Duration::from_secs(1);
/// How long a node of smaller id waits to be dialled by one of larger id that has just heard of it,
/// too. So they hardly ever dial each other at the same moment, which costs py2p both links.
const LARGER_DIALS_FIRST: Duration = Duration::from_secs(2);

impl Mesh {
    /// Requests the peers list from all peers.
    pub fn request_peers(&mut self, now: Time) {
        let links: Vec<LinkId> = self.peers.values().map(|peer| peer.link).collect();
        for link in links {
            self.request_peers_of(now, link);
        }
        self.drain(now);
    }

    pub(crate) fn request_peers_of(&mut self, now: Time, link: LinkId) {
        self.links.request_peers(now, link);
    }

    /// Sends a peer the list of the others.
    pub(crate) fn send_peers(&mut self, now: Time, link: LinkId) {
        let Some(via) = self.links.get(link) else { return };
        let Some(to) = via.peer().map(|peer| peer.id) else { return };
        let (encoding, is_rs2p) = (via.encoding(), via.is_rs2p());
        let is_js = is_js(via);
        let mut listed = Vec::with_capacity(self.peers.len());
        listed.extend(self.peers.iter().filter(|(id, _)| **id != to).filter_map(|(id, peer)| {
            let link = self.links.get(peer.link)?;
            // py2p and js2p cannot connect to each other, and py2p never recovers from dialling a
            // listed js2p node.
            let can_talk = is_rs2p || link.is_rs2p() || link.encoding() == encoding;
            let address = link.peer()?.address.as_ref().filter(|_| can_talk)?;
            // Others would not believe it either.
            if !is_credible(address, link.remote()) {
                return None;
            }
            Some((id, address))
        }));
        listed.shuffle(&mut self.rng);
        // js2p disconnects a peer that lists two nodes that it does not know.
        let most = if is_rs2p { self.bounds.max_listed.min(MAX_LISTED) } else { MAX_LISTED };
        listed.truncate(if is_js { 1 } else { most });
        let mut writer = self.whisper_writer(now, encoding, 2, 4 + listed.len() * USUAL_ENTRY);
        writer.unsigned(SubFlag::Peers.into());
        writer.array(listed.len(), |writer| {
            for (id, address) in listed {
                writer.array(2, |writer| {
                    address.write(writer);
                    writer.base58(&id.to_text(), encoding);
                });
            }
        });
        self.write_observed(link, &mut writer);
        self.tell_written(now, link, writer);
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.peers_sent = Some(now);
        }
    }

    pub(crate) fn on_peers(&mut self, now: Time, link: LinkId, message: &Message) {
        self.end_admission(link, None);
        let payload = message.elements(&self.local().config().limits);
        let list = payload.ok().and_then(|mut payload| payload.nth(1)?.as_array());
        let Some(list) = list else { return };
        let mut listed: Vec<(Endpoint, NodeId)> = Vec::with_capacity(list.len().min(MAX_LISTED));
        listed.extend(list.take(MAX_LISTED).filter_map(|entry| read_listed(&entry)));
        if !self.links.take_requested_list(link) {
            self.counts.unrequested += 1;
            return;
        }
        self.read_observed(link, message);
        let Some(via) = self.links.get(link) else { return };
        let (teller, is_outgoing) = (via.remote().clone(), via.origin().is_outgoing());
        listed.retain(|(address, _)| is_credible(address, &teller));
        let source = Group::of(&teller);
        let mut is_any_new = false;
        for (address, id) in &listed {
            is_any_new |= self.learn(now, address, *id, source);
        }
        if is_any_new && is_outgoing {
            self.book.dial_from(source);
        }
        self.continue_rewire(now, link, &listed);
        self.dial_more(now);
    }

    /// Adds an address that was received by multicast. Anyone can send one, so it is trusted as little as an entry
    /// of a peers list.
    #[cfg(feature = "lan")]
    pub(crate) fn hear_of(&mut self, now: Time, node: &crate::known_peers::KnownPeer) {
        if self.learn(now, &node.address, node.id, Group::of(&node.address)) {
            self.dial_more(now);
            self.drain(now);
        }
    }

    /// `true` if the address is new.
    fn learn(&mut self, now: Time, address: &Endpoint, id: NodeId, source: Group) -> bool {
        if id == self.id() || Some(address) == self.local().advertised() {
            return false;
        }
        let wait = if self.id() > id { Duration::ZERO } else { LARGER_DIALS_FIRST };
        let is_new = self.book.hear(address, id, now + wait, source);
        if is_new {
            self.tell(MeshEvent::PeerFound { id, address: address.clone() });
        }
        is_new
    }

    pub(crate) fn on_request(
        &mut self,
        now: Time,
        link: LinkId,
        neighbour: NodeId,
        message: &Message,
    ) {
        let limits = &self.local().config().limits;
        if message.payload_len() == 2 {
            let mut payload = message.elements(limits).ok();
            let star = payload.as_mut().and_then(|payload| payload.nth(1)?.text_bytes());
            if star != Some(b"*") {
                self.counts.malformed += 1;
                return;
            }
            let sent = self.peers.get(&neighbour).and_then(|peer| peer.peers_sent);
            if sent.is_some_and(|sent| now.since(sent) < LIST_AT_MOST_EVERY) {
                self.counts.rate_limited += 1;
            } else {
                self.send_peers(now, link);
            }
            return;
        }
        match message.payload(limits).unwrap_or_default().as_slice() {
            [_, request, wanted] => {
                // js2p fails on a response to its own request.
                let is_js_asker = self.links.get(link).is_some_and(is_js)
                    && NodeId::from_text(message.sender()) == Ok(neighbour);
                if let Some(id) = text_bytes(request).filter(|_| !is_js_asker) {
                    self.routes.note(now, id, Some(link));
                }
                if message.sender_encoding() == IdEncoding::Bin {
                    self.answer_request(now, link, neighbour, (request, wanted));
                }
            }
            _ => self.counts.malformed += 1,
        }
    }

    /// Answers with the wanted node's address, if it is a peer or this node itself.
    fn answer_request(
        &mut self,
        now: Time,
        link: LinkId,
        neighbour: NodeId,
        (request, wanted): (&Value, &Value),
    ) {
        let Some(encoding) = IdEncoding::of(wanted) else { return };
        let Some(id) = text_bytes(wanted).and_then(|text| NodeId::from_text(text).ok()) else {
            return;
        };
        // An rs2p node answers for itself before it relays the request.
        if id == neighbour && self.links.get(link).is_some_and(Link::is_rs2p) {
            return;
        }
        let address = if id == self.id() {
            self.local().advertised().cloned()
        } else {
            let link = self.peers.get(&id).and_then(|peer| self.links.get(peer.link));
            let address = link.and_then(|link| Some((link.peer()?.address.as_ref()?, link)));
            address.filter(|(it, link)| is_credible(it, link.remote())).map(|(it, _)| it.clone())
        };
        let Some(address) = address else { return };
        // Other nodes give the same answer, and one copy is enough.
        let asked_as = text_bytes(request).unwrap_or_default();
        let _ = self.routes.back(now, asked_as, &(&address, id));
        let found = Value::Array(vec![address.to_value(), encoding.value(&id.to_string())]);
        let payload = [SubFlag::Response.into(), request.clone(), found];
        // A broadcast, but told to the asking side alone.
        if let Ok(message) = self.encode_broadcast(now, MainFlag::Broadcast, &payload) {
            self.links.send(now, link, &mut Fanout::new(message));
        }
    }

    pub(crate) fn on_response(&mut self, now: Time, link: LinkId, message: &Message) {
        let Some(teller) = self.links.get(link).map(|link| link.remote().clone()) else { return };
        if let Some((request, (address, id))) = self.read_answer(message)
            && is_credible(&address, &teller)
        {
            self.on_found(now, &request, id, address);
        }
    }

    /// Passes an answer on towards the node that asked.
    pub(crate) fn return_answer(&mut self, now: Time, message: &Message) {
        let Some((request, found)) = self.read_answer(message) else {
            self.counts.malformed += 1;
            return;
        };
        let back = self.routes.back(now, &request, &found);
        if !back.is_empty() {
            self.counts.relayed += 1;
        }
        let mut fanout = Fanout::new(message.clone());
        for link in back {
            self.links.send(now, link, &mut fanout);
        }
    }

    /// The name of the request that a message answers, and the node that was found.
    fn read_answer(&self, message: &Message) -> Option<(Vec<u8>, (Endpoint, NodeId))> {
        let mut payload = message.elements(&self.local().config().limits).ok()?;
        let (3, Some(request), Some(found)) = (payload.len(), payload.nth(1), payload.next())
        else {
            return None;
        };
        Some((request.text_bytes()?.to_vec(), read_listed(&found)?))
    }

    /// Sends one peer a message that has just been written, whatever waits before it.
    pub(crate) fn tell_written(&mut self, now: Time, link: LinkId, writer: MessageWriter) {
        match writer.finish(&self.local().config().limits) {
            Ok(message) => self.links.send(now, link, &mut Fanout::new(message)),
            Err(error) => self.problems.note(now, error),
        }
    }
}

/// Whether it leads to a js2p node.
pub(crate) fn is_js(link: &Link) -> bool {
    link.encoding() == IdEncoding::Str && !link.is_rs2p()
}

/// Reads `[[host, port], id]`. Nodes that cannot be dialled are listed without a host.
fn read_listed(entry: &Element<'_>) -> Option<(Endpoint, NodeId)> {
    let [address, id] = entry.as_array_of()?;
    Some((Endpoint::from_element(&address)?, NodeId::from_text(id.text_bytes()?).ok()?))
}

/// Bytes of a list's entry that holds an IPv4 address, at the most.
const USUAL_ENTRY: usize = 89;

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use rs2p_wire::Limits;

    use super::*;

    /// Elements of lists: good ones, and such as are nearly good.
    fn entry() -> impl Strategy<Value = Value> {
        let host = prop_oneof![
            any::<[u8; 4]>().prop_map(|ip| Value::from(std::net::Ipv4Addr::from(ip).to_string())),
            Just(Value::Binary(b"example.org".to_vec())),
            Just(Value::Nil),
            Just(Value::from("no host")),
            Just(Value::Binary(vec![0xff])),
        ];
        let port = prop_oneof![
            any::<u16>().prop_map(Value::from),
            Just(Value::Nil),
            Just(Value::from(70_000)),
            Just(Value::from(-1)),
            Just(Value::from(80.0)),
        ];
        let id = prop_oneof![
            any::<[u8; 32]>().prop_map(|half| {
                let mut bytes = [0; NodeId::BYTES];
                bytes[16..].copy_from_slice(&half);
                NodeId::from_bytes(bytes).to_string()
            }),
            "[0-9a-z]{0,70}",
        ];
        let id = (id, any::<bool>()).prop_map(|(id, is_text)| {
            if is_text { IdEncoding::Str.value(&id) } else { IdEncoding::Bin.value(&id) }
        });
        let good = (host, port, id)
            .prop_map(|(host, port, id)| Value::Array(vec![Value::Array(vec![host, port]), id]));
        let odd = prop_oneof![
            Just(Value::Nil),
            Just(Value::Array(Vec::new())),
            Just(Value::Map(vec![("host".into(), "port".into())])),
        ];
        prop_oneof![
            8 => good.clone(),
            1 => odd.clone(),
            1 => (good, odd).prop_map(|(good, odd)| Value::Array(vec![good, odd])),
        ]
    }

    proptest! {
        #[test]
        fn a_list_is_read_as_the_values_in_it_say(list in vec(entry(), 0..80)) {
            let payload = [SubFlag::Peers.into(), Value::Array(list.clone())];
            let (kind, encoding, limits) = (MainFlag::Whisper, IdEncoding::Bin, Limits::default());
            let message = Message::encode(kind, encoding, "2sei", 1, &payload, &limits).unwrap();
            let read = message.elements(&limits).unwrap().nth(1).unwrap().as_array().unwrap();
            let expected = list.iter().map(|entry| {
                let [address, id] = entry.as_array()?.as_slice() else { return None };
                let id = NodeId::from_text(text_bytes(id)?).ok()?;
                Some((Endpoint::from_value(address)?, id))
            });
            prop_assert!(read.map(|entry| read_listed(&entry)).eq(expected));
        }
    }
}
