//! Leases that are renewed or ended without sending the value again.

use std::time::Duration;

use crate::context::{Cx, check_peers_read, clock};
use crate::error::WriteError;
use crate::key::{Key, position};
use crate::messages::{MAX_LEASES, NewLease, size_of_leases, write_leases};
use crate::options::WriteOptions;
use crate::record::{Record, content};
use crate::shares::Source;
use crate::stamp::{RELEASED, Write};
use crate::write::{Edit, Writer, no_such_key};

/// Smaller values are sent again, because legacy peers only understand that.
const SMALL_VALUE: usize = 256;

/// See `Replica::renew`.
pub(crate) fn renew(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
    lease: Duration,
) -> Result<(), WriteError> {
    let held = writer.store.table.get(key).and_then(|held| Some((held.live()?.clone(), held)));
    let (value, held) = held.ok_or_else(|| no_such_key(key))?;
    let mut options = WriteOptions::new().lease(lease);
    if held.stamp.ttl > 0 {
        options = options.expire_after(Duration::from_secs(held.stamp.ttl.into()));
    }
    let is_small = value.len() <= SMALL_VALUE;
    let edit = Edit::Set(value);
    if is_small {
        let chosen = held.chosen;
        writer.write(cx, key, &edit, &options)?;
        writer.store.table.set_chosen(key, chosen);
        return Ok(());
    }
    cx.mesh().check_id()?;
    check_peers_read(cx)?;
    let mut record = writer.prepare(cx, key, &edit, &options)?;
    record.chosen = writer.store.table.get(key).map_or(0, |held| held.chosen);
    announce_leases(writer, cx, vec![(writer.store.table.own_key(key), record)]);
    Ok(())
}

/// See `Replica::release`.
pub(crate) fn release(
    writer: &mut Writer<'_>,
    cx: &mut Cx<'_>,
    key: &[u8],
) -> Result<(), WriteError> {
    cx.mesh().check_id()?;
    check_peers_read(cx)?;
    let clock = clock(cx);
    let value = writer.store.table.live(key).cloned().ok_or_else(|| no_such_key(key))?;
    // Fails if this node may not write the key.
    writer.prepare(cx, key, &Edit::Set(value), &WriteOptions::new())?;
    if writer
        .store
        .table
        .get(key)
        .is_some_and(|held| writer.store.config.leasing && !held.is_free(clock))
    {
        let key = writer.store.table.own_key(key);
        release_keys(writer, cx, vec![key]);
    }
    Ok(())
}

/// See `Replica::release_all`.
pub(crate) fn release_all(writer: &mut Writer<'_>, cx: &mut Cx<'_>) {
    let (me, clock) = (writer.store.me(cx), clock(cx));
    let is_mine = |record: &Record| record.stamp.owner == me && !record.is_free(clock);
    let mut mine = if writer.store.config.leasing {
        writer.store.table.keys_where(is_mine)
    } else {
        Vec::new()
    };
    mine.retain(|key| !writer.store.locked.contains_key(&position(key)));
    for keys in mine.chunks(MAX_LEASES) {
        if check_peers_read(cx).is_err() {
            return;
        }
        release_keys(writer, cx, keys.to_vec());
    }
}

fn release_keys(writer: &mut Writer<'_>, cx: &mut Cx<'_>, keys: Vec<Key>) {
    let (me, clock) = (writer.store.me(cx), clock(cx));
    let mut released = Vec::with_capacity(keys.len());
    for key in keys {
        let Some(held) = writer.store.table.get(&key) else { continue };
        let time = clock.max(held.stamp.time);
        let ttl = held.stamp.expiry().map_or(0, |expiry| expiry.saturating_sub(time).max(1));
        let ttl = u32::try_from(ttl).unwrap_or(u32::MAX);
        let write = Write { owner: &me, time, lease: RELEASED, ttl };
        let stamp = write.over(&held.stamp, false);
        let mut record = Record::new(held.value.clone(), stamp, Source::OWN);
        record.chosen = held.chosen;
        released.push((key, record));
    }
    announce_leases(writer, cx, released);
}

/// Tells all nodes of new leases of values that they have.
fn announce_leases(writer: &mut Writer<'_>, cx: &mut Cx<'_>, mut records: Vec<(Key, Record)>) {
    let mut leases = Vec::with_capacity(records.len());
    for (key, record) in &mut records {
        writer.store.sign(cx, key, record);
        leases.push(NewLease {
            position: position(key),
            content: record.value.as_ref().map_or(0, content),
            stamp: record.stamp.clone(),
            signature: record.signature.as_deref().copied(),
        });
    }
    let (now, time, (packets, room)) = (cx.now(), clock(cx), size_of_leases(&leases));
    let mut message = cx.mesh().begin_broadcast(time, packets, room);
    write_leases(&mut message, &leases);
    // Only limits far below the default refuse it. Then others learn of it when they compare.
    let _ = cx.mesh().finish_broadcast(now, message, |_, _| true);
    for (key, record) in records {
        let before =
            writer.legacy.before_change(writer.store, &key).filter(|_| !record.is_released());
        writer.store.put(cx, &key, record);
        if before.is_some() {
            writer.legacy.pass_on(writer.store, &key, before, None);
        }
    }
}
