//! Executes the operations that reach the owner of their point.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `execute` | what operations do to records |
//! | `listing` | keys in the order of the ring, or in their own |
//! | `owned` | lets locks, expiries and transactions decide on a record |
//!
//! Every write and answer passes through a [`Permit`], which replicates the one and delays the other.

mod execute;
mod listing;
mod owned;

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_mesh::KeyHolder;
use rs2p_wire::RawValue;

pub(crate) use self::owned::Owned;
use crate::config::Partition;
use crate::context::Cx;
use crate::error::Refusal;
use crate::marks::Mark;
use crate::replica::{Permit, Replica};
use crate::ring::Peers;
use crate::route::{Answer, Change, Offered, Op, Route};
use crate::space::{Expiry, Lookup, Record, Signed, Slot, WriteId, ZERO, ceiling};

/// When an answer may be sent.
enum Outcome {
    /// At once: it promises nothing about the replicas.
    Now(Answer),
    /// When the replicas have the slot that it shows, or all slots.
    Replicated(Option<Slot>, Answer),
    /// When the record that it shows is on a disk.
    Saved(Slot, Option<Record>, Answer),
    /// When the round of an earlier attempt is complete, which has produced this record.
    Repeated(Slot, Record, Answer),
}

/// The owner cannot show a record now.
struct TryAgain;

/// Executes an operation. Its answer follows in [`Replica::poll_answer`].
pub(crate) fn serve(cx: &mut Cx<'_>, peers: &Peers, replica: &mut Replica, route: Route, op: Op) {
    if matches!(op, Op::Inquire { .. })
        && let Some(answer) = replica.progress(&route)
    {
        return replica.reply(route, answer);
    }
    let point = op.point();
    let client = route.hops.first().copied();
    // The last hop is this node.
    let previous_hop = route.hops.iter().nth_back(1).copied();
    let is_hidden_from_watches = matches!(&op, Op::Write { change, .. } if !change.is_reported());
    let written_before = replica.written().as_ref().map_or(0, Vec::len);
    let rejection = Answer::rejecting(&op);

    if replica.is_merging(peers, previous_hop) || replica.is_busy() && !route.is_urgent {
        return replica.reject_with(route, point, rejection);
    }
    let Some(mut permit) = replica.permit(cx, point) else {
        return replica.reject_with(route, point, rejection);
    };
    let Some(outcome) = run(cx, &mut permit, client, op) else {
        return replica.reject_with(route, point, rejection);
    };
    cx.counts.served += 1;
    match outcome {
        Outcome::Now(answer) => replica.reply(route, answer),
        Outcome::Replicated(slot, answer) => permit.answer(cx, slot, route, answer),
        Outcome::Saved(slot, record, answer) => permit.answer_read(cx, slot, record, route, answer),
        Outcome::Repeated(slot, record, answer) => {
            permit.answer_again(cx, slot, record, route, answer)
        }
    }
    if is_hidden_from_watches {
        hide_from_watches(replica, written_before);
    }
}

/// Lets the records after the first `written` ones count as amendments of themselves. Watches then note their ranks,
/// and report nothing.
fn hide_from_watches(replica: &mut Replica, written: usize) {
    let new = replica.written().iter_mut().flatten().skip(written);
    for write in new.filter(|write| write.record.is_native()) {
        write.before = write.record.version;
    }
}

/// Chooses the function for an operation. Like those, it returns `None` if the client has to try
/// again.
fn run(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    client: Option<NodeId>,
    op: Op,
) -> Option<Outcome> {
    if let Op::Write { slot, .. } = op
        && !permit.may_write(cx, slot)
    {
        return None;
    }
    // While the stores that had the keys are away, a missing record does not mean an absent key.
    if permit.is_unknown()
        && let Some(home) = op.needed_home()
        && permit.store().get(home).is_none()
    {
        return Some(Outcome::Replicated(Some(home), Answer::Incomplete { known: None }));
    }
    // A listing shows many slots, so it waits until the replicas have all of them.
    let listed = |answer| Some(Outcome::Replicated(None, answer));
    match op {
        // Other modules execute these. The client of one that gets here tries again.
        Op::Find { .. }
        | Op::Adopt { .. }
        | Op::Flush { .. }
        | Op::Lock { .. }
        | Op::Step { .. }
        | Op::Watch { .. } => None,
        // `serve` has found no answer that waits for a round.
        Op::Inquire { attempt, .. } => Some(Outcome::Now(Answer::Missing { attempt })),
        Op::Check { slot, offered: None, .. } => check(cx, permit, slot),
        Op::Check { slot, offered: Some(offered), .. } => {
            check_offer(cx, permit, client, slot, offered)
        }
        Op::Get { slot, ref key } => {
            let record = read(cx, permit, slot).ok()?;
            let answer = execute::get(cx, record.as_ref(), key.as_deref());
            if op.needed_home().is_some() {
                Some(Outcome::Saved(slot, record, answer))
            } else {
                Some(Outcome::Replicated(Some(slot), answer))
            }
        }
        Op::Fetch { slot } => {
            let record = read(cx, permit, slot).ok()?;
            // Only the replicas of a record need its intent.
            let shown = record.clone().map(|record| Record { intent: None, ..record });
            let answer = Answer::Record { record: shown };
            if slot.is_home() {
                Some(Outcome::Saved(slot, record, answer))
            } else {
                Some(Outcome::Replicated(Some(slot), answer))
            }
        }
        Op::Scan { epoch: Some(epoch), .. }
            if (permit.lease().epoch..=ceiling(cx.now)).contains(&epoch) =>
        {
            permit.request_epoch_above(epoch);
            None
        }
        Op::List { from } => listed(listing::keys(permit, from, &[])),
        Op::Scan { from, prefix, order: Some(order), .. } => {
            listed(permit.qualify(ZERO, listing::sorted(cx, permit, from, &prefix, &order)))
        }
        Op::Scan { from, prefix, counts: true, .. } => {
            listed(listing::count(permit, from, &prefix))
        }
        Op::Scan { from, prefix, values: Some(true), .. } => {
            listed(listing::items(cx, permit, from, &prefix))
        }
        Op::Scan { from, prefix, .. } => listed(listing::keys(permit, from, &prefix)),
        Op::Write { slot, key, id, change, earlier, holder } => {
            write(cx, permit, slot, key, id, (&change, holder), earlier)
        }
        Op::Offer { slot, record } => offer(cx, permit, client, slot, record),
        Op::Supersede { epoch, .. } => supersede(cx, permit, client, epoch),
    }
}

/// Tells a client whether its write would find a value.
fn check(cx: &mut Cx<'_>, permit: &mut Permit<'_>, slot: Slot) -> Option<Outcome> {
    // This answer promises nothing, because the write that follows decides.
    if permit.store().get(slot).is_some_and(|held| !held.is_tombstone()) {
        return Some(Outcome::Now(Answer::Checked { has_value: true }));
    }
    // This one ends the client's operation, so it has to be as certain as a read.
    confirm(cx, permit, slot).ok()?;
    Some(Outcome::Replicated(Some(slot), Answer::Checked { has_value: false }))
}

/// The record that a read may show.
fn read(cx: &mut Cx<'_>, permit: &mut Permit<'_>, slot: Slot) -> Result<Option<Record>, TryAgain> {
    confirm(cx, permit, slot).map_err(|_| TryAgain)?;
    permit.store().load(slot).map_err(|_| TryAgain)
}

/// Executes the fields of an [`Op::Write`], and stores the new record.
fn write(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    slot: Slot,
    key: Option<Bytes>,
    id: WriteId,
    (change, holder): (&Change, Option<KeyHolder>),
    earlier: Option<Vec<RawValue>>,
) -> Option<Outcome> {
    let refused = |reason| Some(Outcome::Replicated(Some(slot), Answer::Refused { reason }));
    let store = permit.store();
    if let Some(earlier) = &earlier
        && !execute::may_precede(slot, key.as_deref(), earlier, change)
    {
        return refused(Refusal::Invalid);
    }
    // Only the operations on locks may change their records.
    if store.get(slot).is_some_and(|held| held.expiry() == Some(Expiry::LOCK)) {
        return refused(Refusal::Invalid);
    }

    let held =
        if change.reads_value() { store.load(slot) } else { store.load_to_replace(slot, id) };
    let mut record = held.ok()?.unwrap_or_else(|| store.blank(slot));
    let lookup = record.writers.lookup(id);
    // A purged tombstone may have been the only memory of an earlier attempt.
    if store.has_purged(id) && !matches!(lookup, Lookup::Executed(_)) {
        return Some(Outcome::Now(Answer::Forgotten));
    }
    let rank_before = store.get(slot).map(|held| held.rank());
    let is_versioned = slot.is_home() && key.is_some();
    record.key = record.key.or(key);
    if is_versioned && cx.config.partition == Partition::Consistency {
        record.keep_value_version();
    }
    // The earlier writes of a batch count a version each, but only at their first execution.
    let earlier = if lookup == Lookup::New { earlier } else { None };
    if let Some(values) = &earlier {
        record.version.counter += values.len() as u64;
    }

    let answer = execute::write(cx, permit, is_versioned, &mut record, id, change, holder);
    if matches!(answer, Answer::Written { .. }) {
        if rank_before == Some(record.rank()) {
            return Some(Outcome::Repeated(slot, record, answer));
        }
        if let Err(reason) = store_record(cx, permit, slot, record) {
            return refused(reason);
        }
    }
    if let Some(values) = earlier {
        permit.announce_earlier(slot, execute::earlier_values(cx, values, &answer));
    }
    Some(Outcome::Replicated(Some(slot), answer))
}

/// Takes a record that another node holds for this range.
fn offer(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    sender: Option<NodeId>,
    slot: Slot,
    record: Record,
) -> Option<Outcome> {
    let is_consistent = cx.config.partition == Partition::Consistency;
    let is_replica = sender.is_some_and(|id| permit.has_replica(id));
    if !takes_offers(cx, permit) {
        return None;
    }
    if permit.is_single_copy(record.is_spare(slot)) {
        let result = permit.accept(cx, slot, record);
        return Some(Outcome::Now(accepted(result, sender == Some(cx.id))));
    }
    let result = if permit.store().is_outdated(slot, record.rank()) {
        // The record was deleted, and its tombstone purged, so it is not stored again.
        let is_final = is_consistent || is_replica;
        if is_final { Ok(()) } else { Err(Refusal::Invalid) }
    } else if record.is_spare(slot) {
        // The owner may have it as a single copy, which `store_record` replicates.
        store_record(cx, permit, slot, record)
    } else {
        permit.accept(cx, slot, record)
    };
    Some(Outcome::Replicated(Some(slot), accepted(result, is_replica)))
}

/// Answers as [`offer`] would, if the record would change nothing. Otherwise the sender has to offer it.
fn check_offer(
    cx: &Cx<'_>,
    permit: &Permit<'_>,
    sender: Option<NodeId>,
    slot: Slot,
    offered: Offered,
) -> Option<Outcome> {
    if !takes_offers(cx, permit) {
        return None;
    }
    let held = permit.store().get(slot);
    let has_record = held.is_some_and(|held| held.surely_beats(offered.rank, offered.stamp));
    let is_replica = sender.is_some_and(|id| permit.has_replica(id));
    if has_record && permit.is_single_copy(offered.is_spare) {
        Some(Outcome::Now(Answer::Accepted { is_replica: sender == Some(cx.id) }))
    } else if has_record && !offered.is_spare {
        Some(Outcome::Replicated(Some(slot), Answer::Accepted { is_replica }))
    } else {
        let has_value = held.is_some_and(|held| !held.is_tombstone());
        Some(Outcome::Now(Answer::Checked { has_value }))
    }
}

/// The sender would drop its copy, of which a thin group has too few. But an available ring has mirrors, whose offers
/// must not wait.
fn takes_offers(cx: &Cx<'_>, permit: &Permit<'_>) -> bool {
    !permit.is_thin() || cx.config.partition == Partition::Availability
}

/// Answers a node that is in another group for a point, with this `epoch`.
fn supersede(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    sender: Option<NodeId>,
    epoch: u64,
) -> Option<Outcome> {
    let answer = if sender.is_some_and(|id| permit.has_replica(id)) {
        Answer::Accepted { is_replica: true }
    } else if permit.is_unknown() {
        // The sender's promise is the only proof that its store has the keys.
        Answer::Incomplete { known: None }
    } else if epoch < permit.lease().epoch {
        Answer::Superseded { end: permit.end_of_known() }
    } else if epoch > ceiling(cx.now) {
        cx.counts.refused += 1;
        Answer::Refused { reason: Refusal::Invalid }
    } else {
        // The sender asks again while this node claims its range with a higher epoch.
        permit.request_epoch_above(epoch);
        return None;
    };
    Some(Outcome::Replicated(None, answer))
}

/// With consistency, makes a record final before a read shows it: see [`execute::needs_confirmation`].
fn confirm(cx: &mut Cx<'_>, permit: &mut Permit<'_>, slot: Slot) -> Result<(), Refusal> {
    let epoch = permit.lease().epoch;
    if slot.is_home()
        && permit
            .store()
            .get(slot)
            .is_some_and(|held| execute::needs_confirmation(permit, slot, held.version()))
        && let Ok(Some(mut record)) = permit.store().load(slot)
    {
        record.keep_value_version();
        record.version.epoch = epoch;
        cx.counts.marks.hit(Mark::Confirmed);
        permit.absorb(cx, slot, record)?;
    }
    Ok(())
}

/// Stores and replicates a record, unless it would roll back a signed one.
fn store_record(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    slot: Slot,
    record: Record,
) -> Result<(), Refusal> {
    let held_rank = permit.store().get(slot).map(|held| held.rank());
    // In both cases, the held value was loaded before the operation began.
    let needs_comparison = held_rank.is_some_and(|rank| rank == record.rank() || rank.is_signed());
    if needs_comparison && let Ok(Some(held)) = permit.store().load(slot) {
        if held == record {
            // A repeated attempt finds out which replicas have the write by now.
            permit.replicate(slot, record);
            return Ok(());
        }
        // Another value of a signed record needs a higher sequence number.
        let held_sequence = sequence(&held);
        if held_sequence.is_some()
            && held_sequence >= sequence(&record)
            && held.value != record.value
        {
            cx.counts.refused += 1;
            return Err(Refusal::Invalid);
        }
    }
    permit.accept(cx, slot, record)
}

/// The sequence number of a signed record.
fn sequence(record: &Record) -> Option<u64> {
    Signed::sequence(record.key.as_ref()?, record.value.as_ref()?)
}

fn accepted(result: Result<(), Refusal>, is_replica: bool) -> Answer {
    match result {
        Ok(()) => Answer::Accepted { is_replica },
        Err(reason) => Answer::Refused { reason },
    }
}
