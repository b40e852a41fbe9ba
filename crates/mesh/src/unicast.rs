//! Unicast: messages to one node, and the search for its address. See "Replies and routes" in
//! `docs/protocol/mesh.md`.

mod routes;

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_base::{Endpoint, Fanout, Link, LinkId, NodeId, RequestId, Time};
use rs2p_wire::{IdEncoding, MainFlag, Message, MessageId, SubFlag, Value, text_bytes};

use self::routes::Routes;
use crate::broadcast::{Broadcast, SeenCache, flood};
use crate::context::{Cx, Timer};
use crate::error::{DeliverError, SendError};
use crate::event::{MeshEvent, Received, is_js};
use crate::membership::{Membership, Peers};
use crate::messages::read_listed;
use crate::scope::is_credible;

/// Messages that wait for a link, and the requests for addresses that are under way.
#[derive(Debug)]
pub(crate) struct Unicast {
    deferred: BTreeMap<RequestId, Deferred>,
    routes: Routes,
    search: Option<Search>,
}

/// A message that waits for a link to its receiver.
#[derive(Debug)]
struct Deferred {
    to: NodeId,
    payload: Vec<Value>,
    /// Under which the receiver's address is asked for.
    asked_as: String,
    until: Time,
    /// How many more addresses of it are believed.
    dials_left: u8,
}

/// The search for another node with this node's id.
#[derive(Debug)]
struct Search {
    since: Time,
    /// Under which its address is asked for.
    asked_as: String,
    /// How many more addresses are dialled.
    dials_left: u8,
}

impl Unicast {
    /// `secret` keeps peers from choosing request ids that are mistaken for each other.
    pub(crate) fn new(secret: u64) -> Self {
        Self { deferred: BTreeMap::new(), routes: Routes::new(secret), search: None }
    }

    /// Sends a payload, which begins with its sub-flag, or defers it until there is a link.
    pub(crate) fn send(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        to: NodeId,
        payload: Vec<Value>,
    ) -> Result<RequestId, SendError> {
        if peers.contains_key(&to) {
            let id = whisper_to(cx, peers, now, to, &payload)?;
            let request = cx.request_id();
            cx.emit(MeshEvent::Delivered { request, result: Ok(id) });
            return Ok(request);
        }
        if peers.is_empty() {
            return Err(SendError::NoPeers);
        }
        let limit = cx.bounds.max_deferred;
        if self.deferred.len() >= limit {
            return Err(SendError::TooManyDeferred { limit });
        }
        // Judged now, while the caller can be told.
        cx.encode(now, MainFlag::Whisper, IdEncoding::Bin, &payload)?;
        let request = cx.request_id();
        let until = now + cx.bounds.defer;
        let asked_as = name_request(cx, now, request);
        let deferred = Deferred { to, payload, asked_as, until, dials_left: MAX_DIALS };
        self.deferred.insert(request, deferred);
        cx.timers.set(Timer::Deferred(request), Some(until.min(now + ASK_AGAIN)));
        self.ask_for(cx, peers, broadcast, now, request, IdEncoding::Bin)?;
        Ok(request)
    }

    /// A node has become a peer: sends what waits for it.
    pub(crate) fn send_deferred(&mut self, cx: &mut Cx, peers: &Peers, now: Time, to: NodeId) {
        let waiting: Vec<RequestId> = self
            .deferred
            .iter()
            .filter(|(_, deferred)| deferred.to == to)
            .map(|(request, _)| *request)
            .collect();
        for request in waiting {
            let Some(deferred) = self.deferred.remove(&request) else { continue };
            cx.timers.set(Timer::Deferred(request), None);
            let result = whisper_to(cx, peers, now, to, &deferred.payload);
            let result = result.map_err(DeliverError::Send);
            cx.emit(MeshEvent::Delivered { request, result });
        }
    }

    pub(crate) fn on_deferred_due(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        request: RequestId,
    ) {
        let Some(deferred) = self.deferred.get(&request) else { return };
        if now < deferred.until {
            cx.timers.set(Timer::Deferred(request), Some(deferred.until));
            if let Err(error) = self.ask_for(cx, peers, broadcast, now, request, IdEncoding::Str) {
                cx.problems.note(now, error);
            }
            return;
        }
        let to = deferred.to;
        self.deferred.remove(&request);
        let seconds = cx.bounds.defer.as_secs();
        let result = Err(DeliverError::NotFound { to, seconds });
        cx.emit(MeshEvent::Delivered { request, result });
    }

    /// The number of messages that wait for an address.
    pub(crate) fn waiting(&self) -> usize {
        self.deferred.len()
    }

    /// Records the route of a request for an address, and answers it.
    pub(crate) fn on_request(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        received: &Received,
    ) {
        let (link, neighbour, message) =
            (received.link(), received.neighbour(), received.message());
        let limits = &cx.local().config().limits;
        match message.payload(limits).unwrap_or_default().as_slice() {
            [_, request, wanted] => {
                // js2p fails on a response to its own request.
                let is_js_asker = cx.links.get(link).is_some_and(is_js)
                    && NodeId::from_text(message.sender()) == Ok(neighbour);
                if let Some(id) = text_bytes(request).filter(|_| !is_js_asker) {
                    self.routes.note(now, id, Some(link));
                }
                if message.sender_encoding() == IdEncoding::Bin {
                    let (from, asked) = ((link, neighbour), (request, wanted));
                    self.answer_request(cx, peers, broadcast, now, from, asked);
                }
            }
            _ => cx.counts.malformed += 1,
        }
    }

    /// Answers with the wanted node's address, if it is a peer or this node itself.
    fn answer_request(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        (link, neighbour): (LinkId, NodeId),
        (request, wanted): (&Value, &Value),
    ) {
        let Some(encoding) = IdEncoding::of(wanted) else { return };
        let Some(id) = text_bytes(wanted).and_then(|text| NodeId::from_text(text).ok()) else {
            return;
        };
        // An rs2p node answers for itself before it relays the request.
        if id == neighbour && cx.links.get(link).is_some_and(Link::is_rs2p) {
            return;
        }
        let address = if id == cx.id() {
            cx.local().advertised().cloned()
        } else {
            let link = peers.get(&id).and_then(|peer| cx.links.get(peer.link()));
            let address = link.and_then(|link| Some((link.peer()?.address.as_ref()?, link)));
            address
                .filter(|(it, link)| is_credible(it, link.remote(), cx.has_key))
                .map(|(it, _)| it.clone())
        };
        let Some(address) = address else { return };
        // Other nodes give the same answer, and one copy is enough.
        let asked_as = text_bytes(request).unwrap_or_default();
        let _ = self.routes.back(now, asked_as, &(&address, id));
        let found = Value::Array(vec![address.to_value(), encoding.value(&id.to_string())]);
        let payload = [SubFlag::Response.into(), request.clone(), found];
        // A broadcast, but told to the asking side alone.
        if let Ok(message) =
            broadcast.encode_broadcast(cx, peers, now, MainFlag::Broadcast, &payload)
        {
            cx.links.send(now, link, &mut Fanout::new(message));
        }
    }

    pub(crate) fn on_response(
        &mut self,
        cx: &mut Cx,
        membership: &mut Membership,
        now: Time,
        link: LinkId,
        message: &Message,
    ) {
        let Some(teller) = cx.links.get(link).map(|link| link.remote().clone()) else { return };
        if let Some((request, (address, id))) = read_answer(cx, message)
            && is_credible(&address, &teller, cx.has_key)
        {
            self.on_found(cx, membership, now, &request, id, address);
        }
    }

    /// Passes an answer on towards the node that asked.
    pub(crate) fn return_answer(&mut self, cx: &mut Cx, now: Time, message: &Message) {
        let Some((request, found)) = read_answer(cx, message) else {
            cx.counts.malformed += 1;
            return;
        };
        let back = self.routes.back(now, &request, &found);
        if !back.is_empty() {
            cx.counts.relayed += 1;
        }
        let mut fanout = Fanout::new(message.clone());
        for link in back {
            cx.links.send(now, link, &mut fanout);
        }
    }

    /// A broadcast in this node's name has come that it never sent. Another node may have the same id:
    /// asks the network where that is, and dials it. Both notice then. The broadcast goes no further
    /// from here: an author does not relay itself.
    pub(crate) fn on_own_broadcast(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        message: &Message,
        started: Option<Time>,
    ) {
        // What a former life of this node has said may still be under way.
        let is_of_this_life = started.is_some_and(|started| {
            Time::from_secs(message.time()) > cx.network_time(started) + SeenCache::WINDOW
        });
        let has_searched =
            self.search.as_ref().is_some_and(|search| now.since(search.since) < SEARCH_EVERY);
        if !is_of_this_life || has_searched {
            return;
        }
        let request = cx.request_id();
        let asked_as = name_request(cx, now, request);
        let own = (cx.id(), IdEncoding::Bin);
        if let Err(error) = self.ask_where(cx, peers, broadcast, now, &asked_as, own) {
            cx.problems.note(now, error);
        }
        self.search = Some(Search { since: now, asked_as, dials_left: MAX_DIALS });
    }

    /// Asks the network for the address of a deferred message's receiver. py2p knows ids in binary
    /// only, js2p as text only.
    fn ask_for(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        request: RequestId,
        encoding: IdEncoding,
    ) -> Result<(), SendError> {
        let Some(deferred) = self.deferred.get(&request) else { return Ok(()) };
        let (asked_as, to) = (deferred.asked_as.clone(), deferred.to);
        self.ask_where(cx, peers, broadcast, now, &asked_as, (to, encoding))
    }

    /// Asks the network for a node's address.
    fn ask_where(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        broadcast: &mut Broadcast,
        now: Time,
        asked_as: &str,
        (id, encoding): (NodeId, IdEncoding),
    ) -> Result<(), SendError> {
        let payload = [SubFlag::Request.into(), asked_as.into(), encoding.value(&id.to_string())];
        // With a binary sender, by which a node knows that the answer is welcome.
        let message = cx.encode(now, MainFlag::Broadcast, IdEncoding::Bin, &payload)?;
        let message = broadcast.distinct(cx, now, message)?;
        self.routes.note(now, asked_as.as_bytes(), None);
        flood(cx, peers, now, message, None);
        Ok(())
    }

    /// A response names the address of a node.
    fn on_found(
        &mut self,
        cx: &mut Cx,
        membership: &mut Membership,
        now: Time,
        asked_as: &[u8],
        id: NodeId,
        address: Endpoint,
    ) {
        let is_own = cx.local().advertised() == Some(&address);
        if is_own || membership.is_dialling(&address) {
            return;
        }
        if id == cx.id() {
            return self.look_at_duplicate(cx, membership, now, asked_as, address);
        }
        let is_wanted = |deferred: &&mut Deferred| {
            deferred.to == id && deferred.asked_as.as_bytes() == asked_as && deferred.dials_left > 0
        };
        let Some(deferred) = self.deferred.values_mut().find(is_wanted) else { return };
        deferred.dials_left -= 1;
        membership.dial_known(cx, address, id);
    }

    /// Handles a report that a node at another address has this node's id.
    fn look_at_duplicate(
        &mut self,
        cx: &mut Cx,
        membership: &mut Membership,
        now: Time,
        asked_as: &[u8],
        address: Endpoint,
    ) {
        let is_asked = |search: &&mut Search| {
            search.asked_as.as_bytes() == asked_as
                && search.dials_left > 0
                && now.since(search.since) < ANSWERED_WITHIN
        };
        if let Some(search) = self.search.as_mut().filter(is_asked) {
            search.dials_left -= 1;
            membership.dial_any(cx, address);
        }
    }
}

fn whisper_to(
    cx: &mut Cx,
    peers: &Peers,
    now: Time,
    to: NodeId,
    payload: &[Value],
) -> Result<MessageId, SendError> {
    let link = peers.get(&to).and_then(|peer| cx.links.get(peer.link()));
    let (link, encoding) =
        link.map(|link| (link.id(), Link::encoding(link))).ok_or(SendError::NoPeers)?;
    let message = cx.encode(now, MainFlag::Whisper, encoding, payload)?;
    let id = message.id();
    cx.links.try_send(now, link, &mut Fanout::new(message))?;
    cx.counts.sent += 1;
    Ok(id)
}

/// A text by which answers to a request to the network are known.
fn name_request(cx: &Cx, now: Time, request: RequestId) -> String {
    let local = cx.local();
    NodeId::derive(local.id_text(), &local.protocol(), &format!("{request:?} {now}")).to_string()
}

/// The name of the request that a message answers, and the node that was found.
fn read_answer(cx: &Cx, message: &Message) -> Option<(Vec<u8>, (Endpoint, NodeId))> {
    let mut payload = message.elements(&cx.local().config().limits).ok()?;
    let (3, Some(request), Some(found)) = (payload.len(), payload.nth(1), payload.next()) else {
        return None;
    };
    Some((request.text_bytes()?.to_vec(), read_listed(&found)?))
}

/// The node repeats a request in js2p's encoding if no answer arrives within this time.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// Addresses dialled for one message or search. Anyone may answer a request, and with anything.
const MAX_DIALS: u8 = 4;
/// How often another node with this node's id is searched for, at the most.
const SEARCH_EVERY: Duration = Duration::from_secs(600);
/// How long answers to a search are taken.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
