//! Executes the operations that reach the owner of their point.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `execute` | what operations do to records |
//! | `listing` | keys in the order of the ring, or in their own |
//! | `owned` | lets locks and expiries decide on a record |
//!
//! Every write and answer passes through a [`Permit`], which replicates the one and delays the other.

mod execute;
mod listing;
mod owned;

use rs2p_base::NodeId;

pub(crate) use self::owned::Owned;
use crate::config::Partition;
use crate::context::Cx;
use crate::error::Refusal;
use crate::marks::Mark;
use crate::replica::{Permit, Replica};
use crate::ring::Peers;
use crate::route::{Answer, Op, Route};
use crate::space::{Expiry, Lookup, Record, Signed, Slot, Version, ZERO, ceiling};
use crate::storage::Held;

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

/// Executes an operation. Its answer follows in [`Replica::poll_answer`].
pub(crate) fn serve(cx: &mut Cx<'_>, peers: &Peers, replica: &mut Replica, route: Route, op: Op) {
    if matches!(op, Op::Inquire { .. })
        && let Some(answer) = replica.progress(&route)
    {
        return replica.reply(route, answer);
    }
    let (point, sender) = (op.point(), route.hops.first().copied());
    let is_unreported = matches!(&op, Op::Write { change, .. } if !change.is_reported());
    let not_ready = match &op {
        Op::Write { id, .. } if id.is_dated() => Answer::declining(*id, 0),
        _ => Answer::NotReady,
    };
    let written = replica.written().as_ref().map_or(0, Vec::len);
    // The last hop is this node.
    if !replica.is_merging(peers, route.hops.iter().nth_back(1).copied())
        && let Some(mut permit) = replica.permit(cx, point)
        && let Some(outcome) = run(cx, &mut permit, sender, op)
    {
        cx.counts.served += 1;
        match outcome {
            Outcome::Now(answer) => replica.reply(route, answer),
            Outcome::Replicated(slot, answer) => permit.answer(cx, slot, route, answer),
            Outcome::Saved(slot, record, answer) => {
                permit.answer_read(cx, slot, record, route, answer)
            }
            Outcome::Repeated(slot, record, answer) => {
                permit.answer_again(cx, slot, record, route, answer)
            }
        }
        if is_unreported {
            hide_from_watches(replica, written);
        }
    } else {
        replica.reject_with(route, point, not_ready);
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

/// `None` if the client has to try again.
fn run(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    sender: Option<NodeId>,
    op: Op,
) -> Option<Outcome> {
    if matches!(op, Op::Write { slot, .. } if !permit.may_write(cx, slot)) {
        return None;
    }
    let (store, lease) = (permit.store(), permit.lease());
    let is_replica = sender.is_some_and(|id| permit.has_replica(id));
    let (slot, answer) = match op {
        Op::Find { .. }
        | Op::Adopt { .. }
        | Op::Flush { .. }
        | Op::Lock { .. }
        | Op::Watch { .. } => return None,
        Op::Inquire { attempt, .. } => return Some(Outcome::Now(Answer::Missing { attempt })),
        _ if permit.is_unknown()
            && op.needed_home().is_some_and(|home| store.get(home).is_none()) =>
        {
            (op.needed_home(), Answer::Incomplete { known: None })
        }
        Op::Check { slot, .. } if store.get(slot).is_some_and(|held| !held.is_tombstone()) => {
            return Some(Outcome::Now(Answer::Checked { has_value: true }));
        }
        Op::Check { slot, .. } => {
            confirm(cx, permit, slot).ok()?;
            (Some(slot), Answer::Checked { has_value: false })
        }
        Op::Get { slot, ref key } => {
            confirm(cx, permit, slot).ok()?;
            let record = permit.store().load(slot).ok()?;
            let answer = execute::get(record.as_ref(), key.as_deref());
            if op.needed_home().is_some() {
                return Some(Outcome::Saved(slot, record, answer));
            }
            (Some(slot), answer)
        }
        Op::Fetch { slot } => {
            confirm(cx, permit, slot).ok()?;
            let record = permit.store().load(slot).ok()?;
            let answer = Answer::Record { record: record.clone() };
            if slot.is_home() {
                return Some(Outcome::Saved(slot, record, answer));
            }
            (Some(slot), answer)
        }
        Op::List { from } => (None, listing::keys(permit, from, &[])),
        Op::Scan { from, prefix, order: Some(order), .. } => {
            (None, permit.qualify(ZERO, listing::sorted(cx, permit, from, &prefix, &order)))
        }
        Op::Scan { from, prefix, counts: true, .. } => {
            (None, listing::count(permit, from, &prefix))
        }
        Op::Scan { from, prefix, values: Some(true), .. } => {
            (None, listing::items(cx, permit, from, &prefix))
        }
        Op::Scan { from, prefix, .. } => (None, listing::keys(permit, from, &prefix)),
        Op::Write { slot, key, change, earlier: Some(earlier), .. }
            if !execute::may_precede(slot, key.as_deref(), &earlier, &change) =>
        {
            (Some(slot), Answer::Refused { reason: Refusal::Invalid })
        }
        Op::Write { slot, .. }
            if store.get(slot).is_some_and(|held| held.expiry() == Some(Expiry::LOCK)) =>
        {
            (Some(slot), Answer::Refused { reason: Refusal::Invalid })
        }
        Op::Write { slot, key, id, change, earlier } => {
            let held = if change.reads_value() {
                store.load(slot)
            } else {
                store.load_to_replace(slot, id)
            };
            let mut record = held.ok()?.unwrap_or_else(|| store.blank(slot));
            if store.has_purged(id) && !matches!(record.writers.lookup(id), Lookup::Executed(_)) {
                return Some(Outcome::Now(Answer::Forgotten));
            }
            let rank_before = store.get(slot).map(|held| held.rank());
            let is_versioned = slot.is_home() && key.is_some();
            record.key = record.key.or(key);
            let earlier = earlier.filter(|_| record.writers.lookup(id) == Lookup::New);
            record.version.counter += earlier.as_ref().map_or(0, Vec::len) as u64;
            let mut answer = execute::write(cx, permit, is_versioned, &mut record, id, &change);
            let is_written = matches!(answer, Answer::Written { .. });
            if is_written && rank_before == Some(record.rank()) {
                return Some(Outcome::Repeated(slot, record, answer));
            }
            if is_written && let Err(reason) = write(cx, permit, slot, record) {
                answer = Answer::Refused { reason };
            } else if let Some(values) = earlier {
                permit.announce_earlier(slot, execute::earlier_values(cx, values, &answer));
            }
            (Some(slot), answer)
        }
        // The sender would drop its copy. An available ring has mirrors, whose offers must not wait.
        Op::Offer { .. } if permit.is_thin() && cx.config.partition == Partition::Consistency => {
            return None;
        }
        Op::Offer { slot, record } if permit.is_single_copy(slot, &record) => {
            let result = permit.accept(cx, slot, record);
            return Some(Outcome::Now(accepted(result, sender == Some(cx.id))));
        }
        Op::Offer { slot, record } if store.is_outdated(slot, record.rank()) => {
            let is_final = cx.config.partition == Partition::Consistency || is_replica;
            (Some(slot), accepted(is_final.then_some(()).ok_or(Refusal::Invalid), is_replica))
        }
        // The owner may have it as a single copy, which `write` replicates.
        Op::Offer { slot, record } if record.is_spare(slot) => {
            (Some(slot), accepted(write(cx, permit, slot, record), is_replica))
        }
        Op::Offer { slot, record } => {
            (Some(slot), accepted(permit.accept(cx, slot, record), is_replica))
        }
        Op::Supersede { .. } if is_replica => (None, Answer::Accepted { is_replica }),
        // The sender's promise is the only proof that its store has the keys.
        Op::Supersede { .. } if permit.is_unknown() => (None, Answer::Incomplete { known: None }),
        Op::Supersede { epoch, .. } if epoch < lease.epoch => {
            (None, Answer::Superseded { end: permit.end_of_known() })
        }
        Op::Supersede { epoch, .. } if epoch > ceiling(cx.now) => {
            cx.counts.refused += 1;
            (None, Answer::Refused { reason: Refusal::Invalid })
        }
        Op::Supersede { epoch, .. } => {
            permit.request_epoch_above(epoch);
            return None;
        }
    };
    Some(Outcome::Replicated(slot, answer))
}

/// With consistency, makes a record final before a read shows it: see [`execute::needs_confirmation`].
fn confirm(cx: &mut Cx<'_>, permit: &mut Permit<'_>, slot: Slot) -> Result<(), Refusal> {
    let epoch = permit.lease().epoch;
    if slot.is_home()
        && permit
            .store()
            .get(slot)
            .is_some_and(|held| execute::needs_confirmation(permit, slot, held.version()))
        && let Ok(Some(held)) = permit.store().load(slot)
    {
        let record = Record { version: Version { epoch, ..held.version }, ..held };
        cx.counts.marks.hit(Mark::Confirmed);
        permit.absorb(cx, slot, record)?;
    }
    Ok(())
}

fn write(
    cx: &mut Cx<'_>,
    permit: &mut Permit<'_>,
    slot: Slot,
    record: Record,
) -> Result<(), Refusal> {
    let sequence = |record: &Record| Signed::sequence(record.key.as_ref()?, record.value.as_ref()?);
    let is_compared = |held: Held<'_>| held.rank() == record.rank() || held.rank().is_signed();
    // The write has loaded it then.
    if permit.store().get(slot).is_some_and(is_compared)
        && let Ok(Some(held)) = permit.store().load(slot)
    {
        if held == record {
            // A repeated attempt finds out which replicas have the write by now.
            permit.replicate(slot, record);
            return Ok(());
        }
        if sequence(&held).is_some()
            && sequence(&held) >= sequence(&record)
            && held.value != record.value
        {
            cx.counts.refused += 1;
            return Err(Refusal::Invalid);
        }
    }
    permit.accept(cx, slot, record)
}

fn accepted(result: Result<(), Refusal>, is_replica: bool) -> Answer {
    result.map_or_else(|reason| Answer::Refused { reason }, |()| Answer::Accepted { is_replica })
}
