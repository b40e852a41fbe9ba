//! What a write does to a value.

use std::collections::BTreeMap;

use rs2p_base::Time;
use rs2p_wire::{Limits, RawValue, Value, text_bytes, write_values};

use super::message::Change;
use crate::context::Cx;
use crate::space::Expiry;

impl Change {
    /// Whether it fails on an absent key.
    pub(super) fn needs_value(&self) -> bool {
        matches!(
            self,
            Self::Delete
                | Self::Swap { expected: Some(_), .. }
                | Self::Replace { expected: Some(_), .. }
        )
    }

    /// Changes a value. Returns `false`, and leaves it, if the condition of the change does not hold.
    pub(crate) fn apply(&self, held: &mut Option<RawValue>, limits: &Limits) -> bool {
        let canonical =
            |value: &Option<RawValue>| value.as_ref().map(|it| RawValue::canonical(&it.element()));
        let is_held = |expected: &Option<RawValue>| {
            *expected == *held || canonical(expected) == canonical(held)
        };
        let new = match self {
            Self::Set { value } | Self::SetExpiring { value, .. } => Some(Some(value.clone())),
            Self::Delete => held.is_some().then_some(None),
            Self::Merge { delta } => merge(held.as_ref(), delta, limits).map(Some),
            Self::Swap { expected, value } => is_held(expected).then(|| value.clone()),
            Self::Replace { expected, value, .. } => is_held(expected).then(|| Some(value.clone())),
        };
        new.map(|new| *held = new).is_some()
    }

    /// The expiry of a record to which it has been applied, and which `held` this one.
    pub(crate) fn expiry(&self, cx: &Cx<'_>, held: Option<Expiry>) -> Option<Expiry> {
        match *self {
            Self::Set { .. }
            | Self::Delete
            | Self::Swap { value: None, .. }
            | Self::Replace { millis: None, .. } => None,
            Self::Merge { .. } | Self::Swap { .. } => held,
            Self::SetExpiring { millis, is_relative, .. }
            | Self::Replace { millis: Some(millis), is_relative, .. } => {
                let start = if is_relative { cx.mesh.network_time(cx.now).as_millis() } else { 0 };
                Some(Expiry::at(Time::from_millis(start.saturating_add(millis))))
            }
        }
    }
}

fn merge(held: Option<&RawValue>, delta: &RawValue, limits: &Limits) -> Option<RawValue> {
    let held = held.map_or(Value::Map(Vec::new()), RawValue::to_value);
    let (Value::Map(mut entries), Value::Map(delta)) = (held, delta.to_value()) else {
        return None;
    };
    // Text and bytes are the same key.
    let name =
        |key: &Value| write_values(&[text_bytes(key).map_or_else(|| key.clone(), Value::from)]);
    let mut indices: BTreeMap<_, _> = entries.iter().map(|(key, _)| name(key)).zip(0..).collect();
    for (key, value) in delta {
        let index = *indices.entry(name(&key)).or_insert(entries.len());
        match entries.get_mut(index) {
            Some(entry) => entry.1 = value,
            None => entries.push((key, value)),
        }
    }
    RawValue::new(&Value::Map(entries), limits).ok()
}
