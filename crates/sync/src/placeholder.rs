//! The value of a key that exists only for its lock. A lease needs a record with a value, also on legacy peers.

use std::sync::LazyLock;

use rs2p_wire::{Limits, RawValue, Value};

/// No user writes it by accident, so every node tells it from their values.
const TEXT: &str = "\0rs2p: locked";

pub(crate) fn value() -> Value {
    TEXT.into()
}

pub(crate) fn is(value: &RawValue) -> bool {
    value.as_bytes().split_first() == Some((&(0xa0 | TEXT.len() as u8), TEXT.as_bytes()))
}

/// A value as an entry or an event shows it: a placeholder is `true`.
pub(crate) fn shown(value: &RawValue) -> &RawValue {
    static TRUE: LazyLock<Option<RawValue>> =
        LazyLock::new(|| RawValue::new(&true.into(), &Limits::default()).ok());
    if is(value) { TRUE.as_ref().unwrap_or(value) } else { value }
}
