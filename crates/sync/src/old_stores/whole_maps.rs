//! Turns a *whole map* into entries. Releases before 0.1.3 stored the result of deltas so: one record with one stamp.
//!
//! It does not say which of its entries are new, nor when its base was set. So all of them become entries without a
//! base. Two maps with different deltas are then united, and the later one decides the entries that both have.

use std::sync::Arc;

use rs2p_wire::RawValue;

use crate::key::LONGEST_RECORD_KEY;
use crate::merge_rule::resolve;
use crate::record::entry::Changes;
use crate::record::{Choice, Overlay, Touch};
use crate::source::Source;
use crate::stamp::Tick;
use crate::table::Table;
use crate::version::Version;

/// The base of this key is a whole map. Later deltas can lie above it.
pub(super) fn split(table: &mut Table, key: &[u8]) -> Option<()> {
    let held = table.get(key)?;
    let whole = held.base()?;
    let map = whole.live().filter(|value| RawValue::is_map(value))?;
    // The `set` that the deltas have changed can have the same term.
    let tick = Tick(whole.version.tick().0.saturating_add(1));
    let raised = |version: &Version| {
        let mut version = version.clone();
        version.stamp.tick = version.tick().max(tick);
        version
    };
    let changes = Changes { entries: map.clone(), ..Changes::none() };
    let entries = changes.to_entries(key, &raised(&whole.version), Source::OWN);
    // With a name that no row can have, the map stays a plain value.
    if entries.iter().any(|(key, _)| key.len() > LONGEST_RECORD_KEY) {
        return None;
    }

    let before = held.overlay.as_deref();
    let touch = |version, choice: Option<Choice>| {
        // Without a base, the expiry of that needs a choice of its own.
        let choice = choice.map(|choice| Choice { tick: choice.tick.max(tick), ..choice });
        Arc::new(Touch::new(raised(version), Some(Tick::ZERO), choice))
    };
    let chosen = match before {
        Some(before) => before.chosen(),
        None => held.expiry().map(|_| (Choice::default(), &whole.version)),
    };
    let overlay = Overlay {
        base: None,
        last: touch(&held.version, before.and_then(|before| before.last.choice)),
        expiry: chosen.map(|(choice, version)| touch(version, Some(choice))),
        ended: 0,
    };
    let joined = resolve(table, key, None, (overlay, entries), 0, Source::OWN);
    table.apply(key, joined);
    Some(())
}
