//! The records that are left in a damaged store.

use std::collections::BTreeMap;

use rs2p_base::Time;
use rs2p_store::{Omitted, Salvage};
use rs2p_wire::{Value, read_values};

use super::rows::Loader;
use crate::encoding::{OWN_FILE, Row, key_of, read_row};
use crate::horizon::Horizon;
use crate::key::user_key;
use crate::merge_rule::resolve;
use crate::owner::Owners;
use crate::record::Record;
use crate::source::Source;
use crate::table::Table;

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
    let horizons: Vec<_> = store.memories().iter().filter_map(|memory| withheld(memory)).collect();
    let mut names = BTreeMap::<_, Vec<_>>::new();
    for name in store.keys() {
        names.entry(user_key(key_of(name))).or_default().push(name);
    }
    for (key, names) in names {
        let (mut loader, mut table) = (Loader::default(), Table::new(0));
        for name in &names {
            for bytes in store.values(name) {
                let Ok(mut row) = read_row(key, &bytes, &mut owners, true) else { continue };
                if let Row::Record { record, has_expired: true } = &mut row {
                    record.expire(key);
                }
                loader.add(key_of(name).into(), row);
            }
        }
        loader.finish(&mut table);
        let Some(record) = table.get(key).and_then(|record| at(&mut table, key, record, now))
        else {
            omitted.unreadable += 1;
            continue;
        };
        // A row that is lost can be an entry of any map.
        let is_confirmed = names.iter().all(|name| store.is_confirmed(name))
            && (record.overlay.is_none() || store.is_whole());
        if record.is_placeholder() {
            continue;
        }
        let Some(value) = record.live() else { continue };
        let is_withheld = |record: &Record| {
            record.live().is_some()
                && horizons.iter().any(|horizon| horizon.covers(record.origin()))
        };
        if is_withheld(&record) || table.entries_of(key).any(|(_, entry)| is_withheld(&entry)) {
            omitted.withheld += 1;
        } else {
            emit(key, value.to_value(), record.expiry().map(Time::from_secs), is_confirmed)?;
        }
    }
    Ok(omitted)
}

/// A record without what has expired by now. `None` if the row of its base is lost.
fn at(table: &mut Table, key: &[u8], mut record: Record, now: Time) -> Option<Record> {
    let Some(overlay) = record.overlay.as_deref().cloned() else {
        record.expire_at(key, now.as_secs());
        return Some(record);
    };
    if overlay.last.base_term() > overlay.base_term() {
        return None;
    }
    // An earlier time would give a new map the expiry of the one before it.
    let clock = now.as_secs().max(overlay.ended);
    Some(resolve(table, key, None, (overlay, Vec::new()), clock, Source::OWN).record)
}

/// The horizon that covers the withheld records, as `Replica::restore` reads it.
fn withheld(memory: &[u8]) -> Option<Horizon> {
    let horizons = read_values(memory, 5, &OWN_FILE).ok()?.pop()?;
    let Value::Binary(bytes) = horizons.as_array()?.get(1)? else { return None };
    Horizon::from_bytes(bytes, u64::MAX)
}
