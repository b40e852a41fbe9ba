//! Deltas of this node while a peer runs rs2p 0.1.2 or earlier.

use rs2p_wire::{MessageWriter, SubFlag};

use crate::context::Cx;
use crate::legacy::whole_maps::{base_of, whole};
use crate::messages::write_trailer;
use crate::record::{Patch, Record, content};
use crate::source::Source;
use crate::stamp::Stamp;
use crate::stamp::marks::COUNTS;
use crate::store::Store;

/// The `result` of a delta as a whole map, and a broadcast of the delta with the digest and the signature of that map.
pub(crate) fn delta_with_result(
    cx: &mut Cx<'_>,
    store: &Store,
    key: &[u8],
    patch: &Patch,
    result: Record,
) -> (Record, MessageWriter) {
    let held = store.table.get(key).as_ref().map(whole);
    let mut stamp = result.stamp.with_base(base_of(held.as_ref()));
    if let Some(Record { stamp: held, .. }) = held
        && held.is_of(&stamp.owner, stamp.time)
        && held.marks() == stamp.marks()
        && held.count() + 1 < COUNTS
    {
        stamp = Stamp { term: held.term, start: held.start, seq: held.seq + 1, ..stamp };
    }
    let mut record = Record::new(result.value, stamp, Source::OWN);
    store.sign(cx, key, &mut record);
    let mut writer = cx.mesh().begin_broadcast(record.stamp.time, 3, key.len() + patch.size());
    writer.unsigned(SubFlag::Delta.into());
    writer.binary(key);
    writer.raw(&patch.entries);
    let content = record.live().map_or(0, content);
    write_trailer(&mut writer, &record.stamp, content, record.signature.as_deref());
    (record, writer)
}
