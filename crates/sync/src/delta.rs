//! Entries that are merged into a map.
//!
//! The stamp of a map names its *base*: the record that the first delta changed. Deltas never remove an entry, so two
//! maps with the same base can be united without bringing back anything that a write has replaced.

use std::collections::BTreeMap;

use rs2p_wire::{Limits, RawValue, Sha256, Value, text_bytes, write_values};

use crate::error::WriteError;
use crate::fit;
use crate::record::Record;
use crate::stamp::{BASES, NO_BASE};

/// The entries of a map, in the order in which it is encoded.
pub(crate) type Entries = Vec<(Value, Value)>;

/// The base of a delta to this record. A new lease does not change it.
pub(crate) fn base_of(held: Option<&Record>) -> u32 {
    let Some(held) = held else { return NO_BASE };
    let mut hash = Sha256::new_with_prefix(held.stamp.term.to_be_bytes());
    match (held.live(), held.stamp.base()) {
        (Some(_), Some(base)) => return base,
        (Some(value), None) => hash.update(value.as_bytes()),
        (None, _) => hash.update(held.stamp.seq.to_be_bytes()),
    }
    let digest = hash.finalize().first_chunk().copied().unwrap_or_default();
    (u32::from_be_bytes(digest) % BASES).max(NO_BASE + 1)
}

/// The entries of a value; `None` if it is not a map. No value is an empty map.
pub(crate) fn entries(value: Option<&RawValue>) -> Option<Entries> {
    match value.map(RawValue::to_value) {
        None => Some(Vec::new()),
        Some(Value::Map(entries)) => Some(entries),
        Some(_) => None,
    }
}

/// A map in the form in which it is stored. Entries that are fine on their own can make one that exceeds a limit,
/// or that some nodes cannot read.
pub(crate) fn encode(entries: Entries, limits: &Limits) -> Result<RawValue, WriteError> {
    fit::encode(&Value::Map(entries), limits)
}

/// A map with those of `others` that it lacks; `None` if it lacks none.
pub(crate) fn complete(map: &[(Value, Value)], others: Entries) -> Option<Entries> {
    Some(merge(others, map)).filter(|united| united.len() > map.len())
}

/// A map with entries merged into it. Text and bytes are the same key.
pub(crate) fn merge(mut map: Entries, delta: &[(Value, Value)]) -> Entries {
    let key_of = |key: &Value| match text_bytes(key) {
        Some(text) => (true, text.to_vec()),
        None => (false, write_values(std::slice::from_ref(key))),
    };
    let keys = map.iter().enumerate().map(|(at, (key, _))| (key_of(key), at));
    let mut places: BTreeMap<(bool, Vec<u8>), usize> = keys.collect();
    for (key, value) in delta {
        let at = *places.entry(key_of(key)).or_insert(map.len());
        match map.get_mut(at) {
            Some((_, known)) => *known = value.clone(),
            None => map.push((key.clone(), value.clone())),
        }
    }
    map
}
