//! The records that are left in a damaged store.

use rs2p_base::Time;
use rs2p_store::{Omitted, Salvage};
use rs2p_wire::{Value, read_values};

use crate::config::SyncConfig;
use crate::horizon::Horizon;
use crate::replica::Replica;
use crate::replica::persist::OWN_FILE;

/// Passes on each key with the value and the expiry of its highest record, and whether that is confirmed to be the
/// latest in the store.
///
/// # Errors
/// The first one of `emit`.
pub fn salvage<E>(
    store: &Salvage,
    now: Time,
    mut emit: impl FnMut(&[u8], Value, Option<Time>, bool) -> Result<(), E>,
) -> Result<Omitted, E> {
    let (mut reader, mut omitted) = (Replica::new(SyncConfig::default()), Omitted::default());
    let horizons: Vec<_> = store.memories().iter().filter_map(|it| withheld(it)).collect();
    for key in store.keys() {
        let records = store.values(key).into_iter().filter_map(|it| reader.read_record(&it).ok());
        let Some((record, has_expired)) =
            records.max_by(|a, b| crate::merge_rule::order(&a.0, &b.0))
        else {
            omitted.unreadable += 1;
            continue;
        };
        let Some(value) = record.live() else { continue };
        let expiry = record.stamp.expiry().map(Time::from_secs);
        if has_expired || expiry.is_some_and(|it| it <= now) || record.is_placeholder() {
            continue;
        }
        if horizons.iter().any(|it| it.covers(&record.stamp)) {
            omitted.withheld += 1;
        } else {
            emit(key, value.to_value(), expiry, store.is_confirmed(key))?;
        }
    }
    Ok(omitted)
}

/// The horizon that covers the withheld records, as [`Replica::restore`] reads it.
fn withheld(memory: &[u8]) -> Option<Horizon> {
    let horizons = read_values(memory, 5, &OWN_FILE).ok()?.pop()?;
    let Value::Binary(bytes) = horizons.as_array()?.get(1)? else { return None };
    Horizon::from_bytes(bytes, u64::MAX)
}
