//! The records that are left in a damaged store.

use std::collections::BTreeMap;
use std::sync::Arc;

use rs2p_base::Time;
use rs2p_store::{Omitted, Salvage};
use rs2p_wire::{Value, read_values};

use crate::encoding::{OWN_FILE, read_patch, read_record};
use crate::horizon::Horizon;
use crate::journal::key_of;
use crate::merge_rule::join;
use crate::owner::Owners;
use crate::record::Record;
use crate::source::Source;

/// Passes on each key with the value and the expiry of all its records joined, and whether that is confirmed to be the
/// latest in the store.
///
/// # Errors
/// The first one of `emit`.
pub fn salvage<E>(
    store: &Salvage,
    now: Time,
    mut emit: impl FnMut(&[u8], Value, Option<Time>, bool) -> Result<(), E>,
) -> Result<Omitted, E> {
    let (mut owners, mut omitted) = (Owners::default(), Omitted::default());
    let horizons: Vec<_> = store.memories().iter().filter_map(|it| withheld(it)).collect();
    let mut logs = BTreeMap::<_, Vec<_>>::new();
    for name in store.keys().filter(|name| key_of(name).1.is_some()) {
        logs.entry(key_of(name).0).or_default().push(name);
    }
    for name in store.keys() {
        let (key, None) = key_of(name) else { continue };
        let records = store.values(name).into_iter().filter_map(|bytes| {
            let (mut record, has_expired) = read_record(key, &bytes, &mut owners, true).ok()?;
            if has_expired {
                record.expire(key);
            }
            Some(record)
        });
        let joined = |held, new| join(key, Some(&held), &new).map_or(held, |it| it.record);
        let log = logs.remove(key).unwrap_or_default();
        let Some(record) = records.reduce(joined) else {
            omitted.unreadable += 1;
            continue;
        };
        let rows = log.iter().flat_map(|name| store.values(name));
        let patches = rows.filter_map(|it| read_patch(key, &it, &mut owners, &OWN_FILE));
        let logged = Record::of_parts(None, patches.map(Arc::new), Source::OWN);
        let record = logged.into_iter().fold(record, joined);
        // A row that is lost can be the last of any log.
        let is_confirmed = store.is_confirmed(name) && (log.is_empty() || store.is_whole());
        let Some(value) = record.live() else { continue };
        let expiry = record.stamp.expiry().map(Time::from_secs);
        if expiry.is_some_and(|it| it <= now) || record.is_placeholder() {
            continue;
        }
        if horizons.iter().any(|it| it.covers(record.origin())) {
            omitted.withheld += 1;
        } else {
            emit(key, value.to_value(), expiry, is_confirmed)?;
        }
    }
    logs.values().for_each(|_| omitted.unreadable += 1);
    Ok(omitted)
}

/// The horizon that covers the withheld records, as `Replica::restore` reads it.
fn withheld(memory: &[u8]) -> Option<Horizon> {
    let horizons = read_values(memory, 5, &OWN_FILE).ok()?.pop()?;
    let Value::Binary(bytes) = horizons.as_array()?.get(1)? else { return None };
    Horizon::from_bytes(bytes, u64::MAX)
}
