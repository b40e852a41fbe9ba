//! Whether a write is within the limits.
//!
//! Each write and each entry of a map has to fit into a message and into the file. A map as a whole has no limit but
//! that of the dictionary. Nodes that are apart can each fill that, so their merge has a limit of its own.

use rs2p_wire::RawValue;

use super::{AROUND_VALUE, Store};
use crate::context::{Cx, limits};
use crate::difference::DifferenceCause;
use crate::error::WriteError;
use crate::key::{LONGEST_RECORD_KEY, overlay_key};
use crate::options::Room;
use crate::record::entry::Entry;
use crate::record::{Joined, OVERLAY, Record};
use crate::table::counted_size;

/// Bytes that a record takes on disk besides its key and value: its owner and times, a signature, and its share of
/// partly filled pages.
const AROUND_RECORD: usize = 128;
const AROUND_SIGNED_RECORD: usize = 224;
/// So many of those bytes never count towards the limit.
const MIN_ALLOWANCE: usize = 64 << 10;

impl Store {
    /// The limit that a write of another node exceeds, if any.
    pub(super) fn exceeded_limit(
        &self,
        cx: &mut Cx<'_>,
        (key, held): (&[u8], Option<&Record>),
        joined: &Joined,
    ) -> Option<DifferenceCause> {
        let record = &joined.record;
        if key.len() > self.longest_key()
            || joined.entries.keys().any(|key| key.len() > LONGEST_RECORD_KEY)
        {
            return Some(DifferenceCause::KeyTooLong);
        }
        let largest = self.largest_value(cx, key);
        let mut parts = record.base().into_iter().chain(joined.entries.values().flatten());
        if parts.any(|part| part.live().map_or(0, RawValue::len) > largest)
            || longest_record(key, joined) > Self::largest_record(cx)
        {
            return Some(DifferenceCause::ValueTooLarge);
        }
        record.value.as_ref()?;
        let has_like_limits = self.peer_limits.get(&record.source) == Some(&true);
        let (keys, bytes) = self.totals(if has_like_limits { Room::Merged } else { Room::Usual });
        if held.and_then(Record::live).is_none() && self.table.len() >= keys {
            return Some(DifferenceCause::TooManyKeys);
        }
        let growth = self.growth(key, held, joined);
        (growth > 0 && self.table.live_bytes() + growth > bytes).then_some(DifferenceCause::Full)
    }

    /// The most keys, and the most bytes.
    fn totals(&self, room: Room) -> (usize, usize) {
        match room {
            Room::Usual => (self.config.key_limit(), self.config.byte_limit()),
            Room::Merged => self.config.merged_limits(),
        }
    }

    /// Bytes that a key may have. The file needs room for the row of its overlay, too.
    pub(crate) fn longest_key(&self) -> usize {
        self.config.max_key.min(LONGEST_RECORD_KEY / 2)
    }

    /// Bytes that a write to this key may have, so that it fits into every message that contains it.
    pub(crate) fn largest_value(&self, cx: &mut Cx<'_>, key: &[u8]) -> usize {
        self.config.max_value.min(Self::largest_record(cx).saturating_sub(key.len()))
    }

    /// The highest [`Record::sent_size`] that fits into a message.
    pub(crate) fn largest_record(cx: &mut Cx<'_>) -> usize {
        let limits = limits(cx);
        (limits.frame.min(limits.decompressed) as usize).saturating_sub(AROUND_VALUE)
    }

    /// Whether these entries of a map fit into messages and into the file, beside a base of so many bytes.
    pub(crate) fn check_entries(
        &self,
        cx: &mut Cx<'_>,
        (key, base): (&[u8], usize),
        entries: &[Entry],
    ) -> Result<(), WriteError> {
        let largest_record = Self::largest_record(cx);
        let limit = largest_record.saturating_sub(key.len() + OVERLAY);
        if base > limit {
            return Err(WriteError::ValueTooLarge { length: base, limit });
        }
        for (name, entry) in entries {
            if name.len() > LONGEST_RECORD_KEY {
                let around = overlay_key(key).len() + 1;
                let (length, limit) = (name.len() - around, LONGEST_RECORD_KEY - around);
                return Err(WriteError::NameTooLong { length, limit });
            }
            let (length, limit) = (entry.size(&[]), self.largest_value(cx, name));
            if length > limit {
                return Err(WriteError::ValueTooLarge { length, limit });
            }
        }
        Ok(())
    }

    /// The bytes by which a write fills the dictionary.
    pub(crate) fn growth(&self, key: &[u8], held: Option<&Record>, joined: &Joined) -> usize {
        let mut before = held.map_or(0, |held| counted_size(key, held));
        let mut after = counted_size(key, &joined.record);
        for (key, entry) in &joined.entries {
            before += self.table.get(key).map_or(0, |held| counted_size(key, &held));
            after += entry.as_ref().map_or(0, |entry| counted_size(key, entry));
        }
        after.saturating_sub(before)
    }

    /// The bytes that a key takes, with its entries. A `set` frees them.
    pub(crate) fn counted_size(&self, key: &[u8], held: &Record) -> usize {
        let mut size = counted_size(key, held);
        if held.overlay.is_some() {
            size += self
                .table
                .entries_of(key)
                .map(|(key, entry)| counted_size(&key, &entry))
                .sum::<usize>();
        }
        size
    }

    /// Whether this node has room to write so many more keys, and so many more bytes of keys and values.
    ///
    /// With a store, what records take besides keys and values counts too, so that the limit bounds the file. It does
    /// not count for writes of peers: replicas would differ if nodes with and without a store accepted different ones.
    pub(crate) fn check_room(
        &self,
        keys: usize,
        bytes: usize,
        room: Room,
    ) -> Result<(), WriteError> {
        let (most_keys, most_bytes) = self.totals(room);
        if keys > 0 && self.table.len() + keys > most_keys {
            return Err(WriteError::TooManyKeys { limit: most_keys });
        }
        let counts_file = self.journal.is_kept() && room == Room::Usual;
        let around = if counts_file { self.around_records(self.table.len() + keys) } else { 0 };
        let length = self.table.live_bytes() + bytes + around;
        if bytes > 0 && length > most_bytes {
            return Err(WriteError::Full { length, limit: most_bytes });
        }
        Ok(())
    }

    /// The bytes that count for so many records in a file, besides their keys and values.
    fn around_records(&self, count: usize) -> usize {
        let each = if self.signs { AROUND_SIGNED_RECORD } else { AROUND_RECORD };
        (count * each).saturating_sub((self.config.byte_limit() / 32).max(MIN_ALLOWANCE))
    }

    /// Whether this node would refuse a new key of the average size.
    pub(crate) fn is_full(&self) -> bool {
        let average = self.table.live_bytes().div_ceil(self.table.len().max(1));
        self.check_room(1, average, Room::Usual).is_err()
    }

    /// Whether a node with these limits and a store could not write all that this one holds.
    pub(crate) fn is_over_limits(&self) -> bool {
        let (keys, bytes) = (self.table.len(), self.table.live_bytes());
        keys > self.config.key_limit()
            || bytes + self.around_records(keys) > self.config.byte_limit()
    }
}

/// The highest [`Record::sent_size`] among the records of a write.
fn longest_record(key: &[u8], joined: &Joined) -> usize {
    let entries =
        joined.entries.iter().filter_map(|(key, entry)| Some(entry.as_ref()?.sent_size(key)));
    entries.fold(joined.record.sent_size(key), usize::max)
}
