//! The disk of a replica: whether this run continues the promises of the last one, and the replies
//! that wait until a change is saved.

use std::collections::VecDeque;
use std::mem;

use rs2p_base::NodeId;

use super::message::{Ack, Outbox, ReplicaMessage};
use super::promises::Incarnation;
use crate::config::Partition;
use crate::context::Cx;
use crate::event::ChordEvent;
use crate::space::wire_struct;
use crate::storage::Store;
use crate::timeouts::{HUNG_DISK, SLOW_DISK};

#[derive(Debug, Default)]
pub(super) struct Disk {
    /// As the store had it at the start, and as it has it now.
    loaded: Option<Label>,
    label: Option<Label>,
    has_changed: bool,
    /// Differs between a file and each of its backups.
    pub(super) backup: u64,
    /// The last change that is on the disk; `None` if replies do not wait for one.
    saved: Option<u64>,
    /// Replies that wait until a change is on the disk, each with the tick since which it does.
    unsaved: VecDeque<(u64, NodeId, ReplicaMessage, u64)>,
    ticks: u64,
    /// Whether the last write has failed, and for how many ticks the last reply has waited.
    has_failed: bool,
    has_saved: bool,
    waited: u64,
}

/// It is saved together with the promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Label {
    /// `None` if the store can lack something that the node has sent.
    disk: Option<u64>,
    backup: u64,
    forgotten: u64,
}

impl Disk {
    /// Returns the highest epoch of which an earlier run has forgotten a promise.
    pub(super) fn restore(&mut self, label: Label) -> u64 {
        self.loaded = Some(label);
        self.label = Some(label);
        label.forgotten
    }

    /// The label, if it has changed since the last call or `all` is needed.
    pub(super) fn take_changed(&mut self, all: bool) -> Option<Label> {
        self.label.filter(|_| mem::take(&mut self.has_changed) || all)
    }

    /// A node whose store may be outdated takes a new disk, and so counts in none of its groups.
    pub(super) fn incarnation(&self, cx: &Cx<'_>) -> Incarnation {
        let is_current = |label: &Label| {
            self.saved.is_some() && !cx.options.restored && label.backup == self.backup
        };
        let kept = self.loaded.filter(is_current).and_then(|label| label.disk);
        Incarnation::new(kept.unwrap_or(cx.incarnation >> 32), cx.incarnation)
    }

    /// Keeps the label in step with the promises.
    pub(super) fn update(&mut self, cx: &mut Cx<'_>, store: &mut Store, forgotten: u64) {
        let disk = self.saved.map(|_| self.incarnation(cx).disk());
        let label = Label { disk, backup: self.backup, forgotten };
        if self.label.map_or(self.saved.is_some(), |it| it != label) {
            self.label = Some(label);
            self.has_changed = true;
            self.request_save(cx, store);
        }
    }

    /// Something has changed that is saved with the records, and no reply waits for it.
    pub(super) fn request_save(&self, cx: &mut Cx<'_>, store: &mut Store) {
        store.touch();
        if self.saved.is_some() {
            cx.events.push(ChordEvent::Unsaved);
        }
    }

    /// From now on, replies wait for the disk, which has the changes up to `saved`.
    pub(super) fn enable(&mut self, saved: u64) {
        self.saved = Some(saved);
    }

    pub(super) fn exists(&self) -> bool {
        self.saved.is_some()
    }

    pub(super) fn has(&self, change: u64) -> bool {
        self.saved.is_none_or(|saved| saved >= change)
    }

    /// Whether so many pages of records wait for a peer that its further requests have to be repeated.
    pub(super) fn has_records_for(&self, peer: NodeId) -> bool {
        let waiting = self.unsaved.iter().filter(|(_, to, ..)| *to == peer);
        waiting.filter(|it| matches!(it.2, ReplicaMessage::Records { .. })).count() >= MAX_PAGES
    }

    pub(super) fn is_awaited(&self) -> bool {
        !self.unsaved.is_empty()
    }

    /// For how many ticks replies wait; `u64::MAX` if the last write has failed.
    pub(super) fn lag(&self) -> u64 {
        let oldest = self.unsaved.front().map_or(0, |(.., since)| self.ticks - since);
        if self.has_failed { u64::MAX } else { oldest.max(self.waited) }
    }

    pub(super) fn cannot_vote(&self, cx: &Cx<'_>) -> bool {
        cx.config.partition == Partition::Consistency && self.lag() >= HUNG_DISK
    }

    pub(super) fn has_saved(&self) -> bool {
        self.saved.is_none() || self.has_saved
    }

    /// If it `probes`, the disk gets something to write, so that its state becomes known.
    pub(super) fn on_tick(&mut self, cx: &mut Cx<'_>, store: &mut Store, probes: bool) {
        self.ticks += 1;
        if probes && self.saved.is_some() && !self.is_awaited() {
            store.touch();
            self.reply_when_saved(cx, &mut Outbox::new(), store, cx.id, PROBE);
        }
    }

    /// With availability, a claim waits for a disk that is slow no more than for one that fails.
    pub(super) fn release_votes(&mut self, cx: &Cx<'_>, out: &mut Outbox) {
        if cx.config.partition == Partition::Consistency || self.lag() < SLOW_DISK {
            return;
        }
        for (_, to, reply, _) in &mut self.unsaved {
            if matches!(reply, ReplicaMessage::Promise { .. } | ReplicaMessage::Accepted { .. }) {
                out.push_back((mem::replace(to, cx.id), mem::replace(reply, PROBE)));
            }
        }
    }

    pub(super) fn reply_when_saved(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        store: &Store,
        to: NodeId,
        reply: ReplicaMessage,
    ) {
        if self.has(store.head()) {
            out.push_back((to, reply));
        } else if self.unsaved.len() < MAX_UNSAVED {
            if self.unsaved.is_empty() {
                cx.events.push(ChordEvent::Unsaved);
            }
            self.unsaved.push_back((store.head(), to, reply, self.ticks));
        } else {
            cx.counts.dropped += 1;
        }
    }

    /// The changes up to `count` are on the disk. `None`: it fails, and the replies report that.
    pub(super) fn on_saved(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, count: Option<u64>) {
        self.saved = self.saved.map(|saved| saved.max(count.unwrap_or(0)));
        self.has_failed = count.is_none();
        self.has_saved = self.has_saved || count.is_some();
        let mut waited = None;
        while let Some((_, to, mut reply, since)) =
            self.unsaved.pop_front_if(|(change, ..)| count.is_none_or(|it| *change <= it))
        {
            self.waited = *waited.get_or_insert(self.ticks - since);
            if let ReplicaMessage::Replicated { ack: Ack::Stored { is_saved, .. }, .. } = &mut reply
            {
                *is_saved = count.is_some();
            } else if count.is_none() && cx.config.partition == Partition::Consistency {
                // After a restart, this node would not know the group that it has accepted.
                continue;
            }
            out.push_back((to, reply));
        }
        if self.is_awaited() {
            cx.events.push(ChordEvent::Unsaved);
        }
    }
}

wire_struct!(Label { disk, backup, forgotten });

/// A reply that only measures the disk: no lease has this epoch.
const PROBE: ReplicaMessage = ReplicaMessage::Polled { number: 0, epoch: 0 };
const MAX_UNSAVED: usize = 16_384;
const MAX_PAGES: usize = 8;
