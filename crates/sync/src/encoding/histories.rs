//! The formats 6 and 7, in which rs2p 0.1.3 has stored maps as the logs of their deltas.

use rs2p_wire::{Element, RawValue};

use super::{OWN_FILE, Parsed, Row, parse, whole};
use crate::owner::Owners;
use crate::record::entry::{Changes, is_map};
use crate::record::{Choice, Touch};

/// A record with an array of binaries as its value: the base or `nil`, and the deltas.
pub(super) const MAP: u64 = 6;
/// A delta: its entries are the value, and the last two of twelve fields are `follows` and the removed names.
pub(super) const PATCH: u64 = 7;

/// The names of the rows with the latest deltas of a large map begin with this, and end with a number.
pub(super) const LOG: &[u8] = b"\xff\0rs2p: log\0";
/// In place of that number: it is the record of a key that begins like such a row.
pub(super) const NO_ROW: [u8; 4] = [u8::MAX; 4];

pub(super) fn read(owners: &mut Owners, parsed: Parsed<'_>) -> Option<Row> {
    if parsed.0 == PATCH {
        return Some(Row::History { base: None, deltas: vec![read_delta(parsed)?] });
    }
    let Element::Bin(bytes) = parsed.1.live()?.element() else { return None };
    let parts = RawValue::from_bytes(bytes, &OWN_FILE).ok()?;
    let mut parts = parts.element().as_array()?;
    let base = match parts.next()?.text_bytes() {
        Some(base) => Some(whole(parse(owners, &RawValue::from_bytes(base, &OWN_FILE).ok()?)?)?.0),
        None => None,
    };
    let deltas = parts.map(|part| {
        read_delta(parse(owners, &RawValue::from_bytes(part.text_bytes()?, &OWN_FILE).ok()?)?)
    });
    Some(Row::History { base, deltas: deltas.collect::<Option<_>>()? })
}

/// Its signature covers all of its entries at once, so it is dropped.
fn read_delta((format, record, mut rest): Parsed<'_>) -> Option<(Touch, Changes)> {
    let follows = rest.next()?.as_u64();
    let changes = Changes { entries: record.value?, removed: RawValue::canonical(&rest.next()?) };
    // The last delta decided the expiry.
    let choice = Choice { term: Choice::first_term(record.stamp.time), since: 0 };
    let is_sound = format == PATCH && is_map(&changes.entries) && is_map(&changes.removed);
    is_sound.then(|| (Touch::new(record.stamp, follows, Some(choice)), changes))
}
