//! Records and reports the outcome of a put at each node.

use rs2p_base::RequestId;

use crate::codec::packet::Contact;
use crate::codec::value::ValueId;
use crate::dht::outbox::Outbox;
use crate::event::{Copies, DhtEvent, Placement, StoreOutcome};

#[derive(Debug)]
pub(super) struct Tally {
    /// `None` for a put that the user has not asked for.
    request: Option<RequestId>,
    id: ValueId,
    /// Whether it emits events.
    reports: bool,
    copies: Copies,
    /// At most one for each request of the search.
    stores: Vec<(Contact, StoreOutcome)>,
}

impl Tally {
    pub(super) fn new(request: Option<RequestId>, id: ValueId, reports: bool) -> Self {
        Self { request, id, reports, copies: Copies::default(), stores: Vec::new() }
    }

    pub(super) fn start(&self, out: &mut Outbox, node: Contact) {
        if self.reports {
            out.emit(DhtEvent::StoreStarted { request: self.request, id: self.id, node });
        }
    }

    pub(super) fn end(&mut self, out: &mut Outbox, node: Contact, outcome: StoreOutcome) {
        *match outcome {
            StoreOutcome::Stored => &mut self.copies.stored,
            StoreOutcome::Had => &mut self.copies.had,
            StoreOutcome::Refused => &mut self.copies.refused,
            StoreOutcome::Silent => &mut self.copies.silent,
        } += 1;
        self.stores.push((node, outcome));
        if self.reports {
            out.emit(DhtEvent::StoreEnded { request: self.request, id: self.id, node, outcome });
        }
    }

    /// An outcome that the search has settled.
    pub(super) fn add(&mut self, out: &mut Outbox, node: Contact, outcome: StoreOutcome) {
        self.start(out, node);
        self.end(out, node, outcome);
    }

    /// No node has answered the search, which has asked so many.
    pub(super) const fn add_unreached(&mut self, nodes: usize) {
        self.copies.silent += nodes;
    }

    pub(super) const fn copies(&self) -> Copies {
        self.copies
    }

    /// The nodes that have confirmed a copy.
    pub(super) fn holders(&self) -> Vec<Contact> {
        let has = |outcome| matches!(outcome, StoreOutcome::Stored | StoreOutcome::Had);
        self.stores.iter().filter(|(_, outcome)| has(*outcome)).map(|(node, _)| *node).collect()
    }

    pub(super) fn placement(mut self) -> Placement {
        self.stores.sort_by_key(|(node, _)| self.id.key.distance(&node.id));
        Placement { copies: self.copies, stores: self.stores }
    }
}
