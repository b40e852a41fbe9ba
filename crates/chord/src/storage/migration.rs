//! Reads the entries of format 1, which ordered writes by their time and author, and had no replica groups.

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_wire::{RawValue, read_values};

use crate::space::{Position, Record, Slot, Table, UNLIMITED, Version};

/// Decodes an entry. `None` if it has another format.
///
/// The record gets epoch 0, below that of any lease: every new write replaces it. Among each other, such records
/// keep their order.
pub(super) fn read_format_1(name: &[u8], bytes: &[u8]) -> Option<(Slot, Record)> {
    let (table, position) = name.split_first()?;
    let (high, point) = position.split_first_chunk()?;
    let point = NodeId::from_bytes(point.try_into().ok()?);
    let position = Position::of_parts(u128::from_be_bytes(*high), point);
    let slot = Slot::new(*Table::ALL.get(usize::from(*table))?, position);

    let fields = read_values(bytes, 5, &UNLIMITED).ok()?;
    let [format, time, author, key, value] = &fields[..] else { return None };
    if format.as_u64()? != 1 {
        return None;
    }
    let value = value.as_slice().map(|bytes| RawValue::from_bytes(bytes, &UNLIMITED));
    let record = Record {
        version: Version { epoch: 0, counter: time.as_u64()? },
        key: key.as_slice().map(Bytes::copy_from_slice),
        value: value.transpose().ok()?,
        // Writes of legacy peers count on from here.
        tie: u64::from_be_bytes(*author.as_slice()?.first_chunk()?) >> 1,
        ..Record::default()
    };
    Some((slot, record))
}
