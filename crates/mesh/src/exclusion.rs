//! Closes the links of nodes that the administrator has excluded.
//!
//! The node sends the signed list before it closes such a link. The excluded node can therefore
//! verify the refusal, and no member can fake one. It keeps its data, and dials only occasionally,
//! to pass the list on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rs2p_base::{CloseReason, Fanout, Link, LinkId, NodeId, RevocationList, Time, VecMap};
use rs2p_wire::{IdEncoding, MainFlag, Value};

use crate::error::ConnectError;
use crate::machine::{Call, Mesh, Timer};
use crate::protocol::{PROTOCOL, Protocol as _};
use crate::revocations::Revocations;
use crate::status::Condition;

/// How often an excluded node dials another one.
const DIALS_APART: Duration = Duration::from_secs(60);
/// How long `connect` waits for a peer to accept or refuse this node.
const ADMITTED_AFTER: Duration = Duration::from_secs(2);

/// What a node of a network with an administrator knows of excluded nodes.
#[derive(Debug, Default)]
pub(crate) struct Exclusion {
    lists: Vec<Arc<RevocationList>>,
    /// Calls of `connect` whose peer can still refuse this node.
    admissions: VecMap<LinkId, (NodeId, Vec<Call>)>,
}

impl Mesh {
    /// The nodes that have lost access to the network. This node can be among them.
    #[must_use]
    pub fn revoked(&self) -> BTreeSet<NodeId> {
        let listed = self.lists().flat_map(RevocationList::nodes);
        listed.chain(self.gate.revoked.iter().copied()).collect()
    }

    /// Whether a node has lost access to the network.
    #[must_use]
    pub fn is_revoked(&self, node: NodeId) -> bool {
        self.list_with(node).is_some() || self.gate.revoked.contains(&node)
    }

    /// Enforces these lists from now on.
    pub(crate) fn exclude(&mut self, now: Time, lists: Vec<Arc<RevocationList>>) {
        self.exclusion.get_or_insert_default().lists = lists;
        self.problems.end(Condition::TooManyLists);
        if self.is_excluded() {
            let problem = format!(
                "{}, so no node accepts it. Its data is unchanged. To join again, start a node with a new \
                 store and the current key",
                CloseReason::Revoked
            );
            if self.problems.begin(now, Condition::Revoked, &problem) {
                tracing::error!("{problem}");
            }
        }
        let links: Vec<LinkId> = self.links.iter().map(Link::id).collect();
        for link in links {
            self.close_if_excluded(now, link);
        }
        self.drain(now);
    }

    /// A list of the administrator was not adopted.
    pub(crate) fn on_too_many_lists(&mut self, now: Time) {
        let problem = format!(
            "a list of revoked nodes is not in effect: the administrator has signed more than {} from \
             different copies of the key. Revoke all nodes again, with one copy",
            Revocations::MAX_LISTS
        );
        if self.problems.begin(now, Condition::TooManyLists, &problem) {
            tracing::error!("{problem}");
        }
    }

    /// Whether this node is excluded.
    pub(crate) fn is_excluded(&self) -> bool {
        self.list_with(self.id()).is_some()
    }

    /// The time before which this node does not dial, if it is excluded.
    pub(crate) fn excluded_until_next_dial(&self) -> Option<Time> {
        self.last_dial.filter(|_| self.is_excluded()).map(|last| last + DIALS_APART)
    }

    /// Why a link to this node, or to any, cannot last.
    pub(crate) fn exclusion_of(&self, peer: Option<NodeId>) -> Option<CloseReason> {
        if self.is_excluded() {
            return Some(CloseReason::Revoked);
        }
        self.list_with(peer?).map(|_| CloseReason::PeerRevoked)
    }

    /// Closes a link if one of its ends is excluded, after it has sent the proof.
    pub(crate) fn close_if_excluded(&mut self, now: Time, link: LinkId) -> bool {
        let via = self.links.get(link).filter(|via| !via.is_closing());
        let Some(peer) = via.and_then(|via| Some(via.peer()?.id)) else { return false };
        let Some(reason) = self.exclusion_of(Some(peer)) else { return false };
        let proofs = [peer, self.id()].map(|node| self.list_with(node).map(|it| it.to_bytes()));
        for proof in proofs.into_iter().flatten() {
            let payload = [PROTOCOL.into(), Revocations::NAME.into(), Value::Binary(proof)];
            match self.encode(now, MainFlag::Whisper, IdEncoding::Bin, &payload) {
                Ok(message) => self.links.send(now, link, &mut Fanout::new(message)),
                Err(error) => self.problems.note(now, error),
            }
        }
        self.counts.refused += 1;
        self.lose_peer(now, peer, link, &reason);
        self.links.close(now, link, reason);
        true
    }

    /// A link has become that of a peer. The peer refuses an excluded node only after the handshake, so calls of
    /// `connect` wait for what it sends next.
    pub(crate) fn await_admission(
        &mut self,
        now: Time,
        link: LinkId,
        peer: NodeId,
        calls: Vec<Call>,
    ) {
        match &mut self.exclusion {
            Some(exclusion) if calls.iter().any(|call| call.node.is_none()) => {
                exclusion.admissions.insert(link, (peer, calls));
                self.timers.set(Timer::Admission(link), Some(now + ADMITTED_AFTER));
            }
            _ => self.connect_done(calls, &Ok(peer)),
        }
    }

    /// The peer has sent its peers list, or has had time for that, or the link is `closed`.
    pub(crate) fn end_admission(&mut self, link: LinkId, closed: Option<&CloseReason>) {
        let waiting = self.exclusion.as_mut().and_then(|it| it.admissions.remove(&link));
        let Some((peer, calls)) = waiting else { return };
        self.timers.set(Timer::Admission(link), None);
        let refusal = closed.filter(|_| self.link_to(peer).is_none()).cloned();
        let refusal = self.exclusion_of(Some(peer)).or(refusal).map(ConnectError::Closed);
        self.connect_done(calls, &refusal.map_or(Ok(peer), Err));
    }

    pub(crate) fn lists(&self) -> impl Iterator<Item = &RevocationList> {
        self.exclusion.iter().flat_map(|exclusion| &exclusion.lists).map(|list| &**list)
    }

    fn list_with(&self, node: NodeId) -> Option<&RevocationList> {
        self.lists().find(|list| list.contains(node))
    }
}
