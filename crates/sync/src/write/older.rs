//! Deltas of this node while a peer runs rs2p 0.1.2 or earlier.

use rs2p_wire::SubFlag;

use super::Writer;
use crate::context::Cx;
use crate::error::WriteError;
use crate::legacy::WriteKind;
use crate::legacy::whole_maps::{base_of, whole};
use crate::messages::write_trailer;
use crate::record::{Patch, Record, content};
use crate::source::Source;
use crate::stamp::Stamp;
use crate::stamp::marks::COUNTS;

impl Writer<'_> {
    /// Broadcasts a delta with the digest and the signature of its `result`, and holds that.
    pub(crate) fn write_for_older(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        patch: &Patch,
        result: Record,
    ) -> Result<(), WriteError> {
        let held = self.store.table.get(key).as_ref().map(whole);
        let mut stamp = result.stamp.with_base(base_of(held.as_ref()));
        if let Some(Record { stamp: held, .. }) = held
            && held.is_of(&stamp.owner, stamp.time)
            && held.marks() == stamp.marks()
            && held.count() + 1 < COUNTS
        {
            stamp = Stamp { term: held.term, start: held.start, seq: held.seq + 1, ..stamp };
        }
        let mut record = Record::new(result.value, stamp, Source::OWN);
        self.store.sign(cx, key, &mut record);
        let mut writer = cx.mesh().begin_broadcast(record.stamp.time, 3, key.len() + patch.size());
        writer.unsigned(SubFlag::Delta.into());
        writer.binary(key);
        writer.raw(&patch.entries);
        let content = record.live().map_or(0, content);
        write_trailer(&mut writer, &record.stamp, content, record.signature.as_deref());
        self.send_write(cx, key, WriteKind::Delta, &record, writer)?;
        self.store.counts.written += 1;
        self.store.put(cx, key, record);
        Ok(())
    }
}
