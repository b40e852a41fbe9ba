//! Fetches the records of a range from another node.
//!
//! The receiver asks for one page of the sender's changes, and then for the records that it lacks.
//! The sender keeps no state. A transfer continues where it has stopped, so most records move while
//! the range is in service, and only the last changes while it is not. It skips what the receiver's
//! [checkpoints](Checkpoint) cover. Without one, as after a restart, a receiver that has many records begins with a [`Survey`].
//!
//! If the sender has purged tombstones that the receiver may never have had, it lists the whole range. The receiver
//! then retires the records that the sender's [`Horizons`] cover, and that were not listed.
//!
//! # Why this is safe
//!
//! Horizons say that a missing record was deleted, so they are only true beside all records that their sender had
//! with them. A sender can also lose records by handing its range off, at any time. A transfer therefore ends only
//! with a last page all of whose records have arrived, and uses the horizons of that page and no others.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_base::NodeId;

use super::copies::{Checkpoint, Copies};
use super::message::{Listed, Outbox, ReplicaMessage, Spares};
use super::survey::{Part, Query, Survey};
use crate::config::Partition;
use crate::context::Cx;
use crate::ring::Revision;
use crate::space::{HorizonList, Horizons, Range, Rank, Record, Slot};
use crate::storage::Store;
use crate::timeouts::{CLOGGED, IDLE_TRANSFER, LATE};

/// By the sender, and the node that claims the range: the sender or this one.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    transfers: BTreeMap<(NodeId, NodeId), Transfer>,
    count: u64,
}

#[derive(Debug)]
struct Transfer {
    range: Range,
    partition: Partition,
    /// The sender's changes are listed up to here.
    cursor: u64,
    /// While it lasts, the cursor is 0.
    survey: Option<Survey>,
    /// Whether the sender had no later ones then, and has lost no record of that page since.
    is_last: bool,
    missing: Vec<(Slot, Rank)>,
    checkpoints: Vec<Checkpoint>,
    /// The number of the unanswered request, and its age in ticks.
    request: Option<(u64, u32)>,
    /// The most slots in a request for records, and the ticks that the last request has taken.
    page: usize,
    took: u32,
    /// Ticks since it was last needed.
    idle: u32,
    has_progressed: bool,
    /// Those of the last page, until the store has them.
    horizons: Option<HorizonList>,
    /// While the whole range is listed: the horizons at its beginning, and the slots for which the sender has records.
    listing: Option<(Horizons, BTreeSet<Slot>)>,
}

/// An answer to [`ReplicaMessage::ListChanges`].
pub(super) struct Page {
    pub(super) listed: Vec<Listed>,
    pub(super) extent: Extent,
    pub(super) horizons: Option<HorizonList>,
}

/// What a page covers.
pub(super) enum Extent {
    Changes { until: u64, is_last: bool },
    Surveyed { head: u64, parts: Vec<Part> },
}

impl Transfers {
    pub(super) fn is_empty(&self) -> bool {
        self.transfers.is_empty()
    }

    /// Records in these ranges must stay: the transfers count on having them.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range> {
        self.transfers.values().map(|transfer| transfer.range)
    }

    /// Whether this node has what `from` had in a range at its change `head`. If not, fetches more.
    /// Even for the change 0, it needs a last page.
    pub(super) fn pull(
        &mut self,
        cx: &Cx<'_>,
        out: &mut Outbox,
        (store, copies): (&Store, &Copies),
        from: NodeId,
        range: Range,
        head: u64,
    ) -> bool {
        if from == cx.id {
            return true;
        }
        let new = || Transfer {
            range,
            partition: cx.config.partition,
            cursor: 0,
            survey: Survey::new(store, range),
            is_last: false,
            missing: Vec::new(),
            checkpoints: Vec::new(),
            request: None,
            page: MAX_LISTED,
            took: 0,
            idle: 0,
            has_progressed: false,
            horizons: None,
            listing: None,
        };
        let transfer = self.transfers.entry((from, range.from)).or_insert_with(new);
        if range.exceeds(transfer.range) {
            *transfer = new();
        }
        transfer.range = range;
        transfer.idle = 0;
        let is_done = transfer.has_reached(head);
        if !is_done && transfer.request.is_none() {
            self.count += 1;
            let number = (cx.incarnation >> 16) + self.count;
            // On a thin line, pings wait behind a page, and its sender would become suspect.
            if transfer.took >= CLOGGED {
                transfer.page = SMALL_PAGE;
            } else if transfer.took == 0 {
                transfer.page = MAX_LISTED;
            }
            transfer.took = 0;
            transfer.request = Some((number, 0));
            transfer.checkpoints =
                if transfer.listing.is_some() { Vec::new() } else { copies.checkpoints(range) };
            out.push_back((from, transfer.request(number)));
        }
        is_done
    }

    /// Makes the transfers for a claimant continue up to the latest changes of their senders.
    pub(super) fn renew(&mut self, claimant: NodeId) {
        for transfer in self.transfers.values_mut().filter(|it| it.range.from == claimant) {
            transfer.is_last = false;
        }
    }

    /// Whether a page has arrived for the range of a claimant since the last call.
    pub(super) fn take_progress(&mut self, claimant: NodeId) -> bool {
        let transfers = self.transfers.values_mut().filter(|it| it.range.from == claimant);
        transfers.fold(false, |any, transfer| any | std::mem::take(&mut transfer.has_progressed))
    }

    /// Returns `false` if the page was not requested.
    pub(super) fn on_changes(&mut self, store: &Store, reply: (NodeId, u64), page: Page) -> bool {
        let Some(transfer) = self.awaiting(reply) else { return false };
        let Some(equal) = transfer.advance(store, page.extent) else { return false };
        transfer.request = None;
        transfer.has_progressed = true;
        let theirs = page.horizons.as_ref().map(|list| Horizons::of(transfer.range, list));
        let is_news = |theirs: &Horizons| {
            store.horizons().lack(theirs)
                && transfer.listing.as_ref().is_none_or(|it| it.0.lack(theirs))
        };
        if let Some(theirs) = theirs.filter(is_news) {
            transfer.cursor = 0;
            transfer.survey = Survey::new(store, transfer.range);
            transfer.is_last = false;
            transfer.horizons = None;
            transfer.listing = Some((theirs, BTreeSet::new()));
            transfer.missing.clear();
            return true;
        }
        transfer.missing.clear();
        transfer.horizons = page.horizons;
        let range = transfer.range;
        if transfer.listing.is_some() {
            for (slot, held) in equal.into_iter().flat_map(|part| store.iter(part, None)) {
                transfer.note_listed(slot, held.rank());
            }
        }
        let listed = page.listed.into_iter().filter(|it| range.contains(it.slot.point()));
        for Listed { slot, rank, stamp } in listed {
            if store.get(slot).is_some_and(|held| held.surely_beats(rank, stamp)) {
                transfer.note_listed(slot, rank);
            } else if !transfer.is_outdated(store, slot, rank) {
                transfer.missing.push((slot, rank));
            }
        }
        true
    }

    /// The range for which a reply may contain records.
    pub(super) fn requested_range(&mut self, reply: (NodeId, u64)) -> Option<Range> {
        self.awaiting(reply).map(|transfer| transfer.range)
    }

    /// Passes the first `count` of the requested records to `absorb`, as far as the sender still had them. Returns
    /// `false` if that refuses one, or they were not requested.
    pub(super) fn on_records(
        &mut self,
        store: &mut Store,
        reply: (NodeId, u64),
        mut records: Vec<(Slot, Record)>,
        count: u64,
        mut absorb: impl FnMut(&mut Store, Slot, Record) -> bool,
    ) -> bool {
        let Some(transfer) = self.awaiting(reply) else { return false };
        // A record that the sender no longer has is not listed, even if another node has sent it meanwhile.
        let mut has_lost = (records.len() as u64) < count;
        records.retain(|(slot, it)| {
            transfer.range.contains(slot.point()) && !transfer.is_outdated(store, *slot, it.rank())
        });
        for (slot, record) in records {
            let rank = record.rank();
            if !absorb(store, slot, record) {
                return false;
            }
            transfer.note_listed(slot, rank);
        }
        if !(1..=transfer.missing.len() as u64).contains(&count) {
            return false;
        }
        transfer.request = None;
        transfer.has_progressed = true;
        for (slot, rank) in Vec::from_iter(transfer.missing.drain(..count as usize)) {
            has_lost |= !has(store, slot, rank) && !transfer.is_outdated(store, slot, rank);
        }
        if has_lost {
            // Only another page shows whether the sender has purged it, or handed it off.
            transfer.is_last = false;
        }
        true
    }

    /// Gives the store the horizons of a sender whose records it has. Returns the ranges that have lost records by that.
    pub(super) fn settle(&mut self, cx: &Cx<'_>, store: &mut Store) -> Vec<Range> {
        let mut reduced = Vec::new();
        for transfer in self.transfers.values_mut().filter(|it| it.is_last && it.missing.is_empty())
        {
            let listing = transfer.listing.take();
            let Some(list) = transfer.horizons.take() else { continue };
            let horizons = Horizons::of(transfer.range, &list);
            if let Some((_, listed)) = listing
                && store.remove_stale(cx, transfer.range, &horizons, &listed) > 0
            {
                reduced.push(transfer.range);
            }
            store.change_horizons(|it| it.unite(&horizons));
        }
        reduced
    }

    /// The peer may return as another incarnation, which numbers its changes anew.
    pub(super) fn on_disconnected(&mut self, peer: NodeId) {
        self.transfers.retain(|(from, _), _| *from != peer);
    }

    /// A claim has ended.
    pub(super) fn on_commit(&mut self, claimant: NodeId) {
        self.transfers.retain(|_, transfer| transfer.range.from != claimant);
    }

    pub(super) fn forget_finished(&mut self) {
        self.transfers.retain(|_, transfer| transfer.request.is_some());
    }

    /// Repeats requests, and forgets idle transfers other than those of a `claimant`.
    pub(super) fn on_tick(
        &mut self,
        out: &mut Outbox,
        claimant: Option<NodeId>,
        is_moving: impl Fn(NodeId) -> bool,
    ) {
        self.transfers.retain(|(from, _), transfer| {
            if transfer.request.is_some() && is_moving(*from) {
                // The reply is on its way, or behind another large message.
                transfer.has_progressed = true;
            } else if let Some((number, ticks)) = transfer.request {
                transfer.request = Some((number, ticks + 1));
                // A page can take long, and each repetition is answered in full. But the range may be out of
                // service until the last few records arrive. Pauses must not grow, since a transfer outlives a claim.
                let is_urgent = transfer.is_last
                    && transfer.missing.len() <= FEW
                    && transfer.idle < IDLE_TRANSFER;
                if is_urgent && ticks >= LATE || ticks > 0 && ticks.is_multiple_of(REPEAT_EVERY) {
                    out.push_back((*from, transfer.request(number)));
                }
            }
            if transfer.request.is_some() {
                transfer.took = transfer.took.saturating_add(1);
            }
            transfer.idle += 1;
            transfer.idle < IDLE_TRANSFER || Some(transfer.range.from) == claimant
        });
    }

    fn awaiting(&mut self, (from, number): (NodeId, u64)) -> Option<&mut Transfer> {
        let mut transfers =
            self.transfers.iter_mut().filter(|((sender, _), _)| *sender == from).map(|(_, it)| it);
        transfers.find(|it| it.request.is_some_and(|(request, _)| request == number))
    }
}

impl Transfer {
    /// A record that changes again moves to the end of the list, so only the end proves anything.
    fn has_reached(&self, head: u64) -> bool {
        self.is_last && self.cursor >= head && self.missing.is_empty()
    }

    /// Returns the parts whose records count as listed, or `None` if the page is no progress.
    fn advance(&mut self, store: &Store, extent: Extent) -> Option<Vec<Range>> {
        match extent {
            Extent::Changes { until, is_last } => ((until, is_last) > (self.cursor, self.is_last))
                .then(|| {
                    (self.cursor, self.is_last, self.survey) = (until, is_last, None);
                    Vec::new()
                }),
            Extent::Surveyed { head, parts } => {
                let survey = self.survey.as_mut().filter(|_| self.missing.is_empty())?;
                let equal = survey.on_parts(store, head, &parts)?;
                if let Some(head) = survey.result() {
                    (self.cursor, self.survey) = (head, None);
                }
                Some(equal)
            }
        }
    }

    fn is_outdated(&self, store: &Store, slot: Slot, rank: Rank) -> bool {
        let overrules = |list| {
            !self.partition.has_branches()
                && Horizons::of(self.range, list).are_later(store.horizons(), slot.point())
        };
        store.is_outdated(slot, rank) && !self.horizons.as_ref().is_some_and(overrules)
    }

    fn note_listed(&mut self, slot: Slot, rank: Rank) {
        // See `Store::is_outdated`.
        if let Some((_, listed)) = &mut self.listing
            && rank.version.epoch > 0
            && slot.is_home()
        {
            listed.insert(slot);
        }
    }

    fn request(&self, number: u64) -> ReplicaMessage {
        if self.missing.is_empty() {
            let (range, checkpoints) = (self.range, self.checkpoints.clone());
            let survey = self.survey.as_ref().and_then(Survey::query);
            ReplicaMessage::ListChanges { number, range, since: self.cursor, checkpoints, survey }
        } else {
            let slots = self.missing.iter().take(self.page).map(|(slot, _)| *slot).collect();
            ReplicaMessage::FetchRecords { number, slots }
        }
    }
}

/// Whether the store has this record, or a later one.
fn has(store: &Store, slot: Slot, rank: Rank) -> bool {
    store.get(slot).is_some_and(|held| held.rank() >= rank)
}

/// Answers `ListChanges`, for a receiver of this revision.
pub(super) fn list_changes(
    store: &Store,
    number: u64,
    range: Range,
    (since, survey): (u64, Option<&Query>),
    spares: Spares,
    revision: Revision,
    limit: usize,
) -> ReplicaMessage {
    let horizons = (revision >= Revision::Horizons).then(|| store.horizons().list(range));
    let horizons = horizons.filter(|list| list.iter().any(|(_, it)| *it != Default::default()));
    let survey = survey.filter(|_| since == 0);
    if let Some((parts, listed)) = survey.and_then(|query| query.answer(store, spares, limit)) {
        return ReplicaMessage::Surveyed { number, head: store.head(), parts, listed, horizons };
    }
    let (mut changes, mut until, mut is_last) = (Vec::new(), store.head(), true);
    for (scanned, held) in store.changes_after(since).enumerate() {
        if changes.len() == limit || scanned == MAX_SCANNED {
            until = held.change() - 1;
            is_last = false;
            break;
        }
        if range.contains(held.slot().point()) && spares.includes(held) {
            let stamp = held.stamp().filter(|_| revision >= Revision::Branches);
            changes.push(Listed { stamp, ..Listed::of(held) });
        }
    }
    ReplicaMessage::Changes { number, changes, until, is_last, horizons }
}

/// Answers `FetchRecords`.
pub(super) fn fetch_records(store: &Store, number: u64, slots: &[Slot]) -> ReplicaMessage {
    let (mut records, mut bytes, mut count) = (Vec::new(), 0, 0);
    for slot in slots.iter().take(MAX_LISTED) {
        let Ok(record) = store.load(*slot) else { break };
        if let Some(record) = record {
            bytes += record.size();
            if bytes > MAX_BYTES && !records.is_empty() {
                break;
            }
            records.push((*slot, record));
        }
        count += 1;
    }
    ReplicaMessage::Records { number, records, count }
}

/// Ticks between the repetitions of a request that is not urgent.
const REPEAT_EVERY: u32 = 2 * LATE;
const FEW: usize = 16;
pub(super) const MAX_LISTED: usize = 512;
const SMALL_PAGE: usize = MAX_LISTED / 4;
const MAX_SCANNED: usize = 8_192;
/// Bytes of keys and values in a message, unless a single record is larger. One page is in flight,
/// so it is nearly as large as the soft limit of a send queue.
pub(crate) const MAX_BYTES: usize = 224 << 10;

#[cfg(test)]
mod tests;
