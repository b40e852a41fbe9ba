//! Entries that are merged into a map.

use std::collections::BTreeMap;

use rs2p_wire::{Value, text_bytes, write_values};

/// A map with entries merged into it. Text and bytes are the same key.
pub(crate) fn merge(mut map: Vec<(Value, Value)>, delta: &[(Value, Value)]) -> Value {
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
    Value::Map(map)
}
