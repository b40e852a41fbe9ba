//! Deltas of this node, and its other writes that keep the value of a key.

use rs2p_wire::Value;

use super::{Writer, no_such_key, restart};
use crate::context::{Cx, check_peers_read, clock, limits};
use crate::error::WriteError;
use crate::fit;
use crate::key::to_bytes;
use crate::legacy::WriteKind;
use crate::merge_rule::{Joined, join};
use crate::messages::{Delta, write_delta};
use crate::options::WriteOptions;
use crate::record::entry::{Changes, is_map};
use crate::record::{Record, Touch};
use crate::source::Source;
use crate::stamp::Write;

impl Writer<'_> {
    /// Removes some entries of a map and sets others, here and on all nodes.
    pub(crate) fn patch(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        (entries, removed): (&[(Value, Value)], &[Value]),
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        self.begin(cx)?;
        self.check_key(key)?;
        let held = self.redate_if_wrong(cx, key);
        let time = self.check_lease(cx, key, held.as_ref(), options.force)?;
        let live = held.as_ref().filter(|held| held.live().is_some() && !held.is_placeholder());
        let map = live.and_then(Record::live);
        match map {
            None if entries.is_empty() && !removed.is_empty() => return Err(no_such_key(key)),
            Some(value) if !is_map(value) => {
                return Err(WriteError::NotAMap { key: to_bytes(key) });
            }
            _ => {}
        }
        let (me, limits) = (self.store.me(cx), limits(cx));
        let (lease, (choice, ttl)) =
            (self.lease_of(key, options.lease, clock(cx))?, restart(cx, live));
        let editor = &mut self.store.table.editor;
        let changes = fit::encode_changes(editor, map, entries, removed, &limits)?;
        let stamp = self.store.stamp(cx, key, &Write { owner: &me, time, lease, ttl }, true);
        let touch = Touch::new(stamp, held.as_ref().map(Record::base_term), choice);
        let Some((delta, joined)) = self.prepare_delta(cx, key, touch, changes) else {
            return Ok(());
        };
        if let Some(value) = joined.record.live() {
            fit::check_map(value, &delta.changes, &limits)?;
        }
        self.store.check_own_delta(cx, key, &joined)?;
        self.send_delta(cx, key, &delta, joined)
    }

    /// Changes the lease or the expiry of a key. It does not wait for peers to read: they fetch what was not sent.
    pub(crate) fn touch(&mut self, cx: &mut Cx<'_>, key: &[u8], touch: Touch) {
        let Some((delta, joined)) = self.prepare_delta(cx, key, touch, Changes::none()) else {
            return;
        };
        if check_peers_read(cx).is_err() || self.broadcast_delta(cx, key, &delta).is_err() {
            self.store.has_unsent = true;
        }
        self.hold_delta(cx, key, &delta, joined);
    }

    /// The signed delta, and its result. `None` if it changes nothing.
    fn prepare_delta(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        touch: Touch,
        changes: Changes,
    ) -> Option<(Delta, Joined)> {
        let touch = self.store.sign_touch(cx, key, touch);
        let mut delta = Delta::new(key, touch, changes, Source::OWN);
        for (key, entry) in &mut delta.entries {
            self.store.sign(cx, key, entry);
        }
        let (held, new) = (self.store.table.get(key), delta.to_record(Source::OWN));
        let new = (&new, delta.entries.clone());
        let joined = join(&mut self.store.table, key, held.as_ref(), new, clock(cx))?;
        Some((delta, joined))
    }

    fn send_delta(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        delta: &Delta,
        joined: Joined,
    ) -> Result<(), WriteError> {
        // The signatures of thousands of entries do not fit into a broadcast.
        if self.store.signs && delta.size() > self.store.largest_value(cx, key) {
            self.store.has_unsent = true;
        } else {
            self.broadcast_delta(cx, key, delta)?;
        }
        self.hold_delta(cx, key, delta, joined);
        Ok(())
    }

    fn broadcast_delta(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        delta: &Delta,
    ) -> Result<(), WriteError> {
        let stamp = &delta.touch.stamp;
        let mut writer = cx.mesh().begin_broadcast(stamp.time, 3, key.len() + delta.size());
        write_delta(&mut writer, key, delta);
        let write_kind = WriteKind::of(delta, self.store.table.get(key).as_ref());
        self.send_write(cx, key, write_kind, stamp, writer).map(drop)
    }

    fn hold_delta(&mut self, cx: &mut Cx<'_>, key: &[u8], delta: &Delta, joined: Joined) {
        let before = self.legacy.before_delta(self.store, key, delta);
        self.store.counts.written += 1;
        self.store.put(cx, key, joined);
        self.legacy.pass_on(self.store, key, before, None);
    }
}
