//! The records that are left in a damaged store.

use std::collections::BTreeMap;

use rs2p_base::Time;
use rs2p_store::{Omitted, Salvage};
use rs2p_wire::Value;

use super::rows::Loader;
use crate::encoding::read_row;
use crate::horizon::Horizon;
use crate::key::{Key, user_key};
use crate::merge_rule::resolve;
use crate::old_stores::{self, key_of};
use crate::owner::Owners;
use crate::record::Record;
use crate::source::Source;
use crate::store::Memory;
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
                let rows = match read_row(&bytes, &mut owners) {
                    Ok(row) => vec![(Key::from(&name[..]), row)],
                    Err(_) => {
                        old_stores::convert(name, &bytes, &mut owners).unwrap_or_default().rows
                    }
                };
                for (key, row) in rows {
                    loader.add(&mut table, key, row);
                }
            }
        }
        loader.finish(&mut table);
        let Some(record) = table.get(key).and_then(|record| at(&table, key, record, now)) else {
            omitted.unreadable += 1;
            continue;
        };
        // A row that is lost can be an entry of any map.
        let is_confirmed = names.iter().all(|name| store.is_confirmed(name))
            && (record.overlay.is_none() || store.is_whole());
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

/// Whether a merge had taken the dictionary beyond its limits: see [`Page::is_over_limits`](crate::Page).
#[must_use]
pub fn is_over_limits(store: &Salvage) -> bool {
    store
        .memories()
        .iter()
        .filter_map(|bytes| Memory::from_bytes(bytes))
        .any(|memory| memory.is_over_limits)
}

/// A record without what has expired by now. `None` if the row of its base is lost.
fn at(table: &Table, key: &[u8], mut record: Record, now: Time) -> Option<Record> {
    let Some(overlay) = record.overlay.as_deref().cloned() else {
        record.expire_at(key, now.as_secs());
        return Some(record);
    };
    if overlay.last.base_tick() > overlay.base_tick() {
        return None;
    }
    // An earlier time would give a new map the expiry of the one before it.
    let clock = now.as_secs().max(overlay.ended);
    Some(resolve(table, key, None, (overlay, Vec::new()), clock, Source::OWN).record)
}

/// The horizon that covers the withheld records, as `Replica::restore` reads it.
fn withheld(memory: &[u8]) -> Option<Horizon> {
    let old = || old_stores::read_memory(memory, &Table::new(0), 0, true);
    Memory::from_bytes(memory).or_else(old)?.withheld
}
