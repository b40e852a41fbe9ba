//! The lease of a locked key: what ordinary writers, and nodes that take no part in locks, see of a lock.

use std::time::Duration;

use rs2p_base::Time;

use crate::context::{Cx, clock, is_revoked};
use crate::error::WriteError;
use crate::key::position;
use crate::leases;
use crate::options::WriteOptions;
use crate::placeholder;
use crate::record::Record;
use crate::store::Store;
use crate::write::{Edit, Writer};

/// Who has the lease of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lease {
    Free,
    /// This node, by an ordinary write.
    Own,
    /// Another node, or an earlier holder on this node, until this time of the node's own clock.
    Taken(Time),
}

pub(super) fn of(cx: &mut Cx<'_>, store: &Store, key: &[u8], lock: u64) -> Lease {
    let (clock, now, network_time) = (clock(cx), cx.now(), cx.network_time());
    let taken = |end| Lease::Taken(now + Time::from_secs(end).since(network_time));
    if let Some(end) = store.locked.get(&lock).filter(|end| **end > clock) {
        return taken(*end);
    }
    let Some(held) = store.table.get(key) else { return Lease::Free };
    if held.is_free(clock) || store.is_ahead(&held, clock) {
        Lease::Free
    } else if held.stamp.owner.node_id() == store.id {
        Lease::Own
    } else if is_revoked(cx, &held.stamp.owner) {
        Lease::Free
    } else {
        taken(held.stamp.lease_end())
    }
}

/// This node's last write of a key, unless it is released, or another node has replaced it.
pub(super) fn own(store: &Store, key: &[u8]) -> Option<Record> {
    let held = store.table.get(key)?;
    (!held.is_released() && held.stamp.owner.node_id() == store.id).then_some(held)
}

/// A deletion from before this node last took the lease. It beats a placeholder, but is no reason to end the lock.
pub(super) fn earlier_deletion(store: &Store, key: &[u8], lease: Duration) -> Option<Record> {
    let taken = store.locked.get(&position(key))?.saturating_sub(lease.as_secs() + 1);
    store.table.get(key).filter(|held| held.live().is_none() && held.stamp.time < taken)
}

/// Takes or renews the lease.
pub(super) fn take(
    cx: &mut Cx<'_>,
    writer: &mut Writer<'_>,
    key: &[u8],
    lease: Duration,
) -> Result<(), WriteError> {
    let is_placeholder = writer.store.table.live(key).map(placeholder::is);
    // Times are rounded down to seconds, and a placeholder has to last for the whole lease.
    let ttl = lease + Duration::from_secs(1);
    let lasts = |held: Record| u64::from(held.stamp.lease) == lease.as_secs();
    let is_kept =
        |is_placeholder: bool| !is_placeholder || own(writer.store, key).is_some_and(lasts);
    if is_placeholder.is_some_and(is_kept) {
        leases::renew(writer, cx, key, lease)?;
    } else {
        let options = WriteOptions::new().lease(lease).expire_after(ttl);
        writer.write_value(cx, key, &placeholder::value(), &options)?;
    }
    writer.store.locked.insert(position(key), clock(cx) + lease.as_secs() + 1);
    Ok(())
}

/// Forgets the locks that have run out, such as those of an earlier run.
pub(super) fn prune(cx: &Cx<'_>, store: &mut Store) {
    let clock = clock(cx);
    store.locked.retain(|_, end| *end > clock);
}

/// Ends the lease, unless another write has replaced it.
pub(super) fn end(cx: &mut Cx<'_>, writer: &mut Writer<'_>, key: &[u8]) {
    writer.store.locked.remove(&position(key));
    // If the send queues of peers are full, the lease runs out.
    let _ = match own(writer.store, key) {
        Some(held) if held.is_placeholder() => {
            writer.write(cx, key, &Edit::Delete, &WriteOptions::new())
        }
        Some(held) if held.live().is_some() => leases::release(writer, cx, key),
        _ => Ok(()),
    };
}
