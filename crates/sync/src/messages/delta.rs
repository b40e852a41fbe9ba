//! The broadcast of a delta, or of a new lease or expiry of a key with an [overlay](crate::record::Overlay).

use rs2p_base::Signature;
use rs2p_wire::{Element, Limits, Message, MessageWriter, RawValue, SubFlag};

use crate::fit;
use crate::owner::Owner;
use crate::record::entry::{Changes, Entry};
use crate::record::{Choice, Overlay, Proof, Record, Touch};
use crate::source::Source;
use crate::stamp::Stamp;

/// A delta as its author has made it.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    pub(crate) touch: Touch,
    pub(crate) changes: Changes,
    /// The record of each change. It has a signature of its own, so that it proves nothing but itself.
    pub(crate) entries: Vec<Entry>,
}

impl Delta {
    pub(crate) fn new(key: &[u8], touch: Touch, changes: Changes, source: Source) -> Self {
        Self { entries: changes.to_entries(key, &touch.stamp, source), touch, changes }
    }

    /// Its record of the key.
    pub(crate) fn to_record(&self, source: Source) -> Record {
        Overlay::of(self.touch.clone()).into_record(None, source)
    }

    /// Its bytes in a message, roughly.
    pub(crate) fn size(&self) -> usize {
        let signatures = self.signatures().count() * Signature::BYTES;
        self.changes.entries.len() + self.changes.removed.len() + signatures + 64
    }

    fn signatures(&self) -> impl Iterator<Item = &Proof> {
        let entries = self.entries.iter().map(|(_, entry)| &entry.signature);
        [&self.touch.signature].into_iter().chain(entries).filter_map(Option::as_deref)
    }
}

/// Writes the three packets and the trailer.
pub(crate) fn write_delta(writer: &mut MessageWriter, key: &[u8], delta: &Delta) {
    let Touch { stamp, follows, choice, .. } = &delta.touch;
    let signatures: Vec<u8> = delta.signatures().flat_map(Proof::to_bytes).collect();
    let is_extended = choice.is_some() || !signatures.is_empty();
    writer.unsigned(SubFlag::Delta.into());
    writer.binary(key);
    writer.raw(&delta.changes.entries);
    writer.trailer(1, |writer| {
        writer.array(if is_extended { 5 } else { 3 }, |writer| {
            let Stamp { term, start, seq, lease, ttl, .. } = *stamp;
            write_numbers(writer, &[term, start, seq.into(), lease.into(), ttl.into()]);
            match follows {
                Some(term) => writer.unsigned(*term),
                None => writer.nil(),
            }
            writer.raw(&delta.changes.removed);
            if is_extended {
                match choice {
                    Some(choice) => write_numbers(writer, &[choice.term, choice.since]),
                    None => writer.nil(),
                }
                writer.binary(&signatures);
            }
        });
    });
}

fn write_numbers(writer: &mut MessageWriter, numbers: &[u64]) {
    writer.array(numbers.len(), |writer| {
        for number in numbers {
            writer.unsigned(*number);
        }
    });
}

/// The key and the delta in a message of this owner. `None` if a legacy peer wrote it, or it is malformed.
pub(crate) fn read_delta<'a>(
    message: &'a Message,
    limits: &Limits,
    owner: &Owner,
    source: Source,
) -> Option<(&'a [u8], Delta)> {
    let mut trailer = message.trailer(limits)?.as_array()?;
    let [term, start, seq, lease, ttl] = trailer.next()?.as_array_of()?.map(|field| field.as_u64());
    let [seq, lease, ttl] = [seq, lease, ttl].map(|number| u32::try_from(number?).ok());
    let (owner, time) = (owner.clone(), message.time());
    let stamp =
        Stamp { term: term?, start: start?, owner, time, seq: seq?, lease: lease?, ttl: ttl? };
    let follows = trailer.next()?.as_u64();
    let removed @ Element::Map(_) = trailer.next()? else { return None };
    let choice = match trailer.next().and_then(|choice| choice.as_array_of()) {
        Some([term, since]) => Some(Choice { term: term.as_u64()?, since: since.as_u64()? }),
        None => None,
    };
    let mut payload = message.elements(limits).ok()?;
    let key = payload.nth(1)?.text_bytes()?;
    let [entries, removed] = [payload.next()?, removed].map(|map| RawValue::canonical(&map));
    // Peers would refuse every message with such an entry.
    [&entries, &removed].into_iter().try_for_each(|map| fit::check(map, limits)).ok()?;
    let touch = Touch::new(stamp, follows, choice);
    let mut delta = Delta::new(key, touch, Changes { entries, removed }, source);
    let signatures = trailer.next().and_then(|field| field.text_bytes()).unwrap_or_default();
    let mut signatures = signatures
        .as_chunks::<{ Signature::BYTES }>()
        .0
        .iter()
        .map(Signature::from_bytes)
        .map(Proof::single);
    delta.touch.signature = signatures.next();
    for (_, entry) in &mut delta.entries {
        entry.signature = signatures.next();
    }
    Some((key, delta))
}
