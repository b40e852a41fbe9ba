//! The lease of a locked key: what ordinary writers, and nodes that take no part in locks, see of a lock.

use std::time::Duration;

use rs2p_base::Time;
use rs2p_wire::Value;

use crate::context::{Cx, clock, is_revoked};
use crate::error::WriteError;
use crate::key::position;
use crate::leases;
use crate::options::WriteOptions;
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

/// Whether the value of a key is this node's, and not released.
pub(super) fn is_own(store: &Store, key: &[u8]) -> bool {
    store.table.get(key).is_some_and(|held| {
        held.live().is_some() && !held.is_released() && held.stamp.owner.node_id() == store.id
    })
}

/// Takes or renews the lease. Returns whether it has created the key.
pub(super) fn take(
    cx: &mut Cx<'_>,
    writer: &mut Writer<'_>,
    key: &[u8],
    lease: Duration,
) -> Result<bool, WriteError> {
    let is_created = writer.store.table.live(key).is_none();
    if is_created {
        // Times are rounded down to seconds, and the value has to last for the whole lease.
        let options = WriteOptions::new().lease(lease).expire_after(lease + Duration::from_secs(1));
        writer.write_value(cx, key, &Value::from(true), &options)?;
    } else {
        leases::renew(writer, cx, key, lease)?;
    }
    let clock = clock(cx);
    writer.store.locked.retain(|_, end| *end > clock);
    writer.store.locked.insert(position(key), clock + lease.as_secs() + 1);
    Ok(is_created)
}

/// Ends the lease, unless another write has replaced it.
pub(super) fn end(cx: &mut Cx<'_>, writer: &mut Writer<'_>, key: &[u8], is_created: bool) {
    writer.store.locked.remove(&position(key));
    if is_own(writer.store, key) {
        // If the send queues of peers are full, the lease runs out.
        let _ = if is_created {
            writer.write(cx, key, &Edit::Delete, &WriteOptions::new())
        } else {
            leases::release(writer, cx, key)
        };
    }
}
