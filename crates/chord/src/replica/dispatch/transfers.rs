//! The messages of a transfer: the receiver lists the changes of the sender page by page, and
//! fetches the records that it lacks.

use rs2p_base::NodeId;

use crate::context::Cx;
use crate::marks::Mark;
use crate::replica::Replica;
use crate::replica::copies::Checkpoint;
use crate::replica::message::Spares;
use crate::replica::survey::Query;
use crate::replica::transfer::{self, Fetched, Page};
use crate::ring::Peers;
use crate::space::{Range, Slot};
use crate::storage::Store;

/// The fields of a [`ListChanges`](crate::replica::ReplicaMessage::ListChanges).
#[derive(Debug)]
pub(super) struct ListRequest {
    pub(super) number: u64,
    pub(super) range: Range,
    pub(super) since: u64,
    pub(super) checkpoints: Vec<Checkpoint>,
    pub(super) survey: Option<Query>,
    pub(super) limit: Option<u64>,
}

impl Replica {
    /// Sends one page of the changes in a range.
    pub(super) fn on_list_changes(&mut self, cx: &Cx<'_>, from: NodeId, request: ListRequest) {
        let ListRequest { number, range, since, mut checkpoints, survey, limit } = request;
        let has_legacy_peers = self.intake.has_legacy_peers;
        let is_claimant = from == range.from;

        // Legacy peers turn single copies into records that the replicas lack. The rounds that a
        // replica has then no longer tell which records it has.
        if has_legacy_peers {
            checkpoints.clear();
        }
        let shared = self.acceptor.copies.shared_head(cx.id, &self.store, range, &checkpoints);
        // Single copies move to a new owner, but not to its replicas. Nor does a takeover wait for those of a member
        // that has lost its lease: that member returns, or offers them later.
        let hands_over = self.owner.is_some() || self.acceptor.has_left;
        let spares = if is_claimant && hands_over || has_legacy_peers {
            Spares::Listed
        } else {
            Spares::Omitted
        };
        let page = transfer::list_changes(
            &self.store,
            number,
            range,
            (since.max(shared), survey.as_ref()),
            spares,
            transfer::list_limit(cx, limit),
        );
        self.outbox.push_back((from, page));

        if is_claimant {
            self.on_working(from);
        }
    }

    /// A page of changes has arrived, or the answer to a survey.
    pub(super) fn on_page(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        from: NodeId,
        number: u64,
        page: Page,
    ) {
        // Horizons can remove records, so they count only from a live member, or during a claim of
        // this node. Otherwise the whole page is dropped: without its horizons, it would pass for
        // the page of a node that has purged nothing.
        let accepts_horizons = peers.is_live_member(from) || self.claimant.claim.is_some();
        if page.horizons.is_some() && !accepts_horizons {
            return;
        }
        if self.acceptor.transfers.on_changes(cx.now, &self.store, (from, number), page) {
            self.on_transferred(cx, from);
        }
    }

    /// Sends the records in these slots, if the link has room.
    pub(super) fn on_fetch_records(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        slots: &[Slot],
        bytes: Option<u64>,
    ) {
        // The receiver repeats its request. This one may be a repetition itself, and the first
        // answer may be what fills the link.
        if !cx.has_room_for_page(from) {
            cx.counts.dropped += 1;
            return;
        }
        self.acceptor.send_records(cx, &mut self.outbox, &self.store, (from, number), slots, bytes);
        self.on_working(from);
    }

    /// Stores the records that this node has requested.
    pub(super) fn on_records(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        fetched: Fetched,
    ) {
        let Self { store, owner, acceptor, intake, pacing, .. } = self;
        let Fetched { records, count, .. } = &fetched;
        // The request for an unreadable value belongs to no transfer, so the repair comes first.
        for (slot, record) in records {
            store.repair(*slot, record);
        }
        let Some(range) = acceptor.transfers.requested_range((from, number)) else { return };

        cx.counts.transferred += records.len() as u64;
        if (records.len() as u64) < *count {
            cx.counts.marks.hit(Mark::Vanished);
        }
        acceptor.copies.on_mixed(range);

        let now = cx.now;
        let bytes = records.iter().map(|(_, record)| record.size()).sum();
        let absorb = |store: &mut Store, slot, record| {
            intake.absorb(cx, store, owner.as_mut(), slot, record).is_ok()
        };
        if !acceptor.transfers.on_records(now, store, (from, number), fetched, absorb) {
            return;
        }
        let is_batch_complete = pacing.on_page(bytes, store.head());
        if is_batch_complete {
            acceptor.disk.request_save(cx, store);
        }
        self.on_transferred(cx, from);
    }

    /// A claimant says that records are moving for its claim.
    pub(super) fn on_progress_report(&mut self, peers: &Peers, from: NodeId) {
        // Only this message proves progress. A request for records does not, because it is repeated
        // until they arrive.
        if peers.is_live_member(from) {
            self.departure.has_progressed = true;
        }
        self.on_working(from);
    }
}
