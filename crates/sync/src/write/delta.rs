//! Deltas of this node.

use rs2p_wire::{Element, RawValue, Value};

use super::{Edit, Writer, no_such_key, restarted};
use crate::context::{Cx, check_peers_read, clock, limits};
use crate::error::WriteError;
use crate::fit;
use crate::key::to_bytes;
use crate::legacy::{WriteKind, older};
use crate::merge_rule::{Joined, join, with_patch};
use crate::messages::write_patch;
use crate::options::WriteOptions;
use crate::record::{Patch, Record};
use crate::source::Source;
use crate::stamp::{Stamp, Write};

impl Writer<'_> {
    /// Removes some entries of a map and sets others, here and on all nodes.
    pub(crate) fn patch(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        (entries, removed): (&[(Value, Value)], &[Value]),
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        self.check_key(key)?;
        let held = self.redate_if_wrong(cx, key);
        let time = self.check_lease(cx, key, held.as_ref(), options.force)?;
        let map = held.as_ref().filter(|it| !it.is_placeholder()).and_then(Record::live);
        match map.map(RawValue::element) {
            None if entries.is_empty() && !removed.is_empty() => return Err(no_such_key(key)),
            None | Some(Element::Map(_)) => {}
            Some(_) => return Err(WriteError::NotAMap { key: to_bytes(key) }),
        }
        let (me, limits) = (self.store.me(cx), limits(cx));
        let lease = self.lease_of(key, options.lease, clock(cx));
        let ttl = map.and(held.as_ref()).map_or(0, |held| restarted(cx, held.stamp.ttl));
        let changes = fit::encode_changes(map, entries, removed, &limits)?;
        let patch = self.store.patch(cx, key, &Write { owner: &me, time, lease, ttl }, changes);

        // A delta cannot replace a placeholder on legacy peers, nor a value that has expired before its time.
        let is_blocked = held.as_ref().is_some_and(|it| it.is_placeholder() || it.is_early(time));
        let joined = with_patch(key, held.as_ref(), patch.clone()).filter(|_| !is_blocked);
        let value = joined.as_ref().and_then(|it| it.record.value.clone());
        let value = value.unwrap_or_else(|| RawValue::with_entries(map, patch.changes()));
        fit::check_map(&value, &patch, &limits)?;
        // Concurrent deltas can have taken the map beyond its limit.
        if map.is_none_or(|map| value.len() > map.len()) {
            self.check_size(cx, key, Some(&value))?;
        }
        let has_older =
            self.legacy.has_older_peers() || held.as_ref().is_some_and(|it| it.is_merged);
        match joined {
            Some(joined) if has_older && !patch.removes() => {
                let (record, message) =
                    older::delta_with_result(cx, self.store, key, &patch, joined.record);
                self.send_write(cx, key, WriteKind::Delta, &record, message)?;
                self.store.counts.written += 1;
                self.store.put(cx, key, record);
                Ok(())
            }
            Some(joined)
                if !has_older && self.store.has_room_for_history(cx, key, &joined.record) =>
            {
                self.send_patch(cx, key, patch, joined)?;
                self.fold_if_long(cx, key);
                Ok(())
            }
            _ => {
                let options = if ttl > 0 { options.restarted() } else { *options };
                self.write(cx, key, &Edit::Set(value), &options)
            }
        }
    }

    fn send_patch(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        patch: Patch,
        mut joined: Joined,
    ) -> Result<(), WriteError> {
        // Legacy peers know no removal, and so also get the whole map.
        let before = patch.removes().then(|| self.legacy.before_change(self.store, key)).flatten();
        let mut writer = cx.mesh().begin_broadcast(patch.stamp.time, 3, key.len() + patch.size());
        write_patch(&mut writer, key, &patch);
        let signature = self.send_write(cx, key, WriteKind::Delta, &joined.record, writer)?;
        if signature.is_some() {
            let held = self.store.table.get(key);
            joined = with_patch(key, held.as_ref(), patch.signed(signature)).unwrap_or(joined);
        }
        self.store.counts.written += 1;
        self.store.put(cx, key, joined);
        self.legacy.pass_on(self.store, key, before, None);
        Ok(())
    }

    /// Replaces the older half of a long history by its result. Removed entries would otherwise stay in it for ever.
    fn fold_if_long(&mut self, cx: &mut Cx<'_>, key: &[u8]) {
        let Some(held) = self.store.table.get(key) else { return };
        let longest = LONG + LONG_PER_BYTE * held.size(&[]);
        if held.history_size() <= longest.min(self.store.largest_history(cx, key) / 2) {
            return;
        }
        let mut left = held.history_size() / 2;
        let Some(middle) = held.patches().find(|patch| {
            left = left.saturating_sub(patch.size());
            left == 0
        }) else {
            return;
        };
        let older = held.patches().take_while(|it| it.stamp.term <= middle.stamp.term).cloned();
        let value =
            Record::of_parts(held.base().cloned(), older, Source::OWN).and_then(|it| it.value);
        if value.as_ref().is_some_and(|it| it.len() <= self.store.largest_value(cx, key)) {
            let stamp = Stamp { term: middle.stamp.term, ..held.stamp.clone() };
            // The next delta tries again.
            let _ = self.write_base(cx, key, Record::new(value, stamp, Source::OWN));
        }
    }

    /// Puts another base below the deltas of a map. Legacy peers must not take it for the value.
    fn write_base(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        mut base: Record,
    ) -> Result<(), WriteError> {
        self.store.sign(cx, key, &mut base);
        super::send_records(cx, &[(key, &base)])?;
        if let Some(joined) = join(key, self.store.table.get(key).as_ref(), &base) {
            self.store.put(cx, key, joined);
        }
        Ok(())
    }
}

/// A history is long with so many bytes, and so many more for each byte of its map.
const LONG: usize = 4 << 20;
const LONG_PER_BYTE: usize = 32;
