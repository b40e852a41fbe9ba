//! The broadcast of a delta.

use rs2p_base::Signature;
use rs2p_wire::{Element, Limits, MainFlag, Message, MessageWriter, RawValue, SubFlag};

use crate::fit;
use crate::owner::Owner;
use crate::record::Patch;
use crate::stamp::Stamp;

/// Writes the three packets and the trailer by which an author announces a patch.
pub(crate) fn write_patch(writer: &mut MessageWriter, key: &[u8], patch: &Patch) {
    let Stamp { term, start, seq, lease, ttl, .. } = patch.stamp;
    writer.unsigned(SubFlag::Delta.into());
    writer.binary(key);
    writer.raw(&patch.entries);
    writer.trailer(1, |writer| {
        writer.array(3, |writer| {
            let numbers = [term, start, seq.into(), lease.into(), ttl.into()];
            writer.array(5, |writer| numbers.into_iter().for_each(|it| writer.unsigned(it)));
            match patch.follows {
                Some(term) => writer.unsigned(term),
                None => writer.nil(),
            }
            writer.raw(&patch.removed);
        });
    });
}

/// That message. Its signature proves the patch.
pub(crate) fn patch_message(key: &[u8], patch: &Patch, limits: &Limits) -> Option<Message> {
    let Stamp { owner, time, .. } = &patch.stamp;
    let (name, room) = (std::str::from_utf8(owner.text()).ok()?, key.len() + patch.size());
    let mut writer =
        MessageWriter::with_room(room, MainFlag::Broadcast, owner.encoding(), name, *time, 3);
    write_patch(&mut writer, key, patch);
    writer.finish(limits).ok()
}

/// The key and the patch in a delta of this owner. `None` if a legacy peer or an older release wrote it.
pub(crate) fn read_patch<'a>(
    message: &'a Message,
    limits: &Limits,
    owner: &Owner,
) -> Option<(&'a [u8], Patch)> {
    let [numbers, follows, removed @ Element::Map(_)] = message.trailer(limits)?.as_array_of()?
    else {
        return None;
    };
    let [term, start, seq, lease, ttl] = numbers.as_array_of()?.map(|it| it.as_u64());
    let [seq, lease, ttl] = [seq, lease, ttl].map(|it| u32::try_from(it?).ok());
    let (owner, time) = (owner.clone(), message.time());
    let stamp =
        Stamp { term: term?, start: start?, owner, time, seq: seq?, lease: lease?, ttl: ttl? };
    let mut payload = message.elements(limits).ok()?;
    let key = payload.nth(1)?.text_bytes()?;
    let changes = [payload.next()?, removed].map(|map| RawValue::canonical(&map));
    // Peers would refuse every message with the history of this map.
    changes.iter().try_for_each(|map| fit::check(map, limits)).ok()?;
    let signature = message.signature().map(|(_, it)| Signature::from_bytes(it));
    Some((key, Patch::new(key, stamp, follows.as_u64(), changes).signed(signature)))
}
