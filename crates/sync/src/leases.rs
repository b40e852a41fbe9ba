//! Leases that are renewed or ended, and new expiries. None changes the term of a value, so a value that a write has
//! replaced stays replaced.

use std::time::Duration;

use crate::context::{Cx, check_peers_read, clock, limits};
use crate::error::WriteError;
use crate::fit::{count_in_message, room_in_broadcast};
use crate::key::{Key, position};
use crate::messages::{LEASE, LEASE_BYTES, MAX_LEASES, NewLease, size_of_leases, write_leases};
use crate::options::WriteOptions;
use crate::record::{Choice, OVERLAY, Record, Touch, content};
use crate::source::Source;
use crate::stamp::{Lease, Stamp, Write};
use crate::store::Store;
use crate::write::{Writer, no_such_key, restart, ttl_of};

/// Smaller values are sent again, because legacy peers only understand that.
const SMALL_VALUE: usize = 256;

/// See `Replica::renew`.
pub(crate) fn renew(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
    lease: Duration,
) -> Result<(), WriteError> {
    let (held, time) = leasable(writer, cx, key, false)?;
    let (me, (choice, ttl)) = (writer.store.me(cx), restart(cx, Some(&held)));
    let write =
        Write { owner: &me, time, lease: writer.lease_of(key, Some(lease), clock(cx))?, ttl };
    if held.overlay.is_none() {
        return restamp(writer, cx, key, &held, &write);
    }
    let stamp = same_rank(writer, cx, &held, &write);
    writer.touch(cx, key, Touch::new(stamp, Some(held.base_term()), choice));
    Ok(())
}

/// See `Replica::expire`.
pub(crate) fn expire(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
    options: &WriteOptions,
) -> Result<(), WriteError> {
    let (held, time) = leasable(writer, cx, key, options.force)?;
    let ttl = options.expiry.map_or(0, |expiry| ttl_of(cx, expiry, time, Some(&held)));
    let (me, lease) = (writer.store.me(cx), writer.lease_of(key, options.lease, clock(cx))?);
    let write = Write { owner: &me, time, lease, ttl };
    if held.overlay.is_none() && held.size(key) + OVERLAY > Store::largest_record(cx) {
        // The value fills a frame, and leaves no room for a second stamp.
        return restamp(writer, cx, key, &held, &write);
    }
    let stamp = same_rank(writer, cx, &held, &write);
    // Entries that have expired here can have lived on elsewhere, by an expiry that this node has missed.
    let choice = Choice { since: 0, ..Choice::over(&held, time) };
    writer.touch(cx, key, Touch::new(stamp, Some(held.base_term()), Some(choice)));
    Ok(())
}

/// The stamp of a write that keeps the value of `held`, and its rank among other values.
fn same_rank(writer: &Writer<'_>, cx: &Cx<'_>, held: &Record, write: &Write<'_>) -> Stamp {
    let stamp = write.renewal(&held.stamp);
    // An earlier run may have redated the same value.
    if held.stamp.owner == *write.owner && writer.store.is_ahead(held, clock(cx)) {
        return stamp.over_redated();
    }
    stamp
}

/// Gives a value without an overlay the lease and the time to live of a write, here and on all nodes.
fn restamp(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
    held: &Record,
    write: &Write<'_>,
) -> Result<(), WriteError> {
    let stamp = same_rank(writer, cx, held, write);
    if held.size(&[]) <= SMALL_VALUE {
        let mut record = Record::new(held.value.clone(), stamp, Source::OWN);
        writer.send_store(cx, key, &mut record)?;
        writer.store.counts.written += 1;
        writer.store.put(cx, key, record);
    } else {
        announce_leases(writer, cx, vec![(writer.store.table.own_key(key), stamp)]);
    }
    Ok(())
}

/// See `Replica::release`.
pub(crate) fn release(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
) -> Result<(), WriteError> {
    let (held, time) = leasable(writer, cx, key, false)?;
    let (me, key) = (writer.store.me(cx), writer.store.table.own_key(key));
    if held.stamp.owner == me {
        release_own(writer, cx, vec![key]);
    } else if writer.store.config.leasing && !held.is_free(clock(cx)) {
        // The owner is revoked, or its clock was wrong. Only this node can sign the change.
        let ttl = held.expiry().map_or(0, |expiry| expiry.saturating_sub(time).max(1));
        let ttl = u32::try_from(ttl).unwrap_or(u32::MAX);
        let write = Write { owner: &me, time, lease: Lease::Released.into(), ttl };
        let stamp = same_rank(writer, cx, &held, &write);
        announce_leases(writer, cx, vec![(key, stamp)]);
    }
    Ok(())
}

/// As [`release_own`], except for the keys of locks that are in use.
pub(crate) fn release_unlocked(writer: &mut Writer<'_>, cx: &mut Cx<'_>, keys: &[Key]) {
    let keys = keys.iter().filter(|key| !writer.store.locked.contains_key(&position(key)));
    let keys = keys.cloned().collect();
    release_own(writer, cx, keys);
}

/// Ends the leases that this node has of these keys. The records change in nothing else: even with a later time,
/// one from a backup would beat what this node has written since.
fn release_own(writer: &mut Writer<'_>, cx: &mut Cx<'_>, keys: Vec<Key>) {
    writer.store.send_batch(cx);
    let (me, clock) = (writer.store.me(cx), clock(cx));
    let released = keys.into_iter().filter_map(|key| {
        let held = writer.store.table.get(&key)?;
        let is_leased = held.stamp.owner == me && held.stamp.lease > 0 && !held.is_free(clock);
        let stamp = held.stamp.clone().with_lease(Lease::Released);
        (is_leased && !held.is_released()).then_some((key, stamp))
    });
    let released = released.collect();
    announce_leases(writer, cx, released);
}

/// The record of a key whose lease this node may change, and the time of that change.
fn leasable(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
    force: bool,
) -> Result<(Record, u64), WriteError> {
    writer.begin(cx)?;
    let held = writer.store.table.live(key).is_some().then(|| writer.redate_if_wrong(cx, key));
    let held = held.flatten().filter(|held| held.live().is_some());
    let held = held.ok_or_else(|| no_such_key(key))?;
    let time = writer.check_lease(cx, key, Some(&held), force)?;
    Ok((held, time))
}

/// Holds new leases, and broadcasts them as far as peers have room. Peers fetch the others when they compare.
fn announce_leases(writer: &mut Writer<'_>, cx: &mut Cx<'_>, stamps: Vec<(Key, Stamp)>) {
    let (mut leases, mut records) = (Vec::new(), Vec::new());
    for (key, stamp) in stamps {
        let Some(held) = writer.store.table.get(&key) else { continue };
        if held.overlay.is_some() {
            writer.touch(cx, &key, Touch::new(stamp, Some(held.base_term()), None));
            continue;
        }
        let mut record = Record::new(held.value, stamp.clone(), Source::OWN);
        writer.store.sign(cx, &key, &mut record);
        let (content, signature) = (record.live().map_or(0, content), record.signature.clone());
        leases.push(NewLease { position: position(&key), content, stamp, signature });
        records.push((key, record));
    }
    let limits = room_in_broadcast(&limits(cx), &writer.store.config);
    let most = count_in_message((LEASE_BYTES, LEASE), &limits);
    for leases in leases.chunks(most.min(MAX_LEASES)) {
        if check_peers_read(cx).is_err() {
            break;
        }
        let (now, time, (packets, room)) = (cx.now(), clock(cx), size_of_leases(leases));
        let mut message = cx.mesh().begin_broadcast(time, packets, room);
        write_leases(&mut message, leases);
        // It is within all limits.
        let _ = cx.mesh().finish_broadcast(now, message, |_, _| true);
    }
    for (key, new) in records {
        let before = writer.legacy.before_new_lease(writer.store, &key, &new);
        writer.store.put(cx, &key, new);
        if before.is_some() {
            writer.legacy.pass_on(writer.store, &key, before, None);
        }
    }
}
