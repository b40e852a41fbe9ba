//! The parts of one area on their way from the holders to a sink.
//!
//! All pieces of a part come from one holder, so a wrong hash shows who is to blame.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rs2p_base::NodeId;

use super::plan::Plan;
use super::step::{Part, Step, Written};
use crate::layout::Layout;
use crate::manifest::EntryKind;
use crate::storage::{Progress, Sink};

pub(super) struct Transfer {
    layout: Layout,
    plan: Plan,
    /// `None` while a step has it.
    sink: Option<Box<dyn Sink>>,
    assembling: BTreeMap<u32, Assembly>,
    /// The part of each holder that is not fully requested.
    begun: BTreeMap<NodeId, u32>,
    arrived: Vec<Part>,
    /// The parts in the running step.
    writing: Vec<u32>,
    /// Bytes that are in the sink.
    stored: u64,
    /// The entries whose files the sharer lacks, and its id.
    failed: BTreeSet<u32>,
    sharer: Option<NodeId>,
}

struct Assembly {
    holder: NodeId,
    /// The number of its first request. Answers to earlier ones belong to an attempt that was given up.
    first: u64,
    requested: usize,
    received: usize,
    pieces: Vec<Bytes>,
}

impl Transfer {
    /// Bytes of the parts that are requested and not yet written.
    const MAX_BYTES: usize = 16 << 20;

    pub(super) fn new(layout: Layout, sink: Box<dyn Sink>, plan: Plan) -> Self {
        Self {
            stored: layout.len() - plan.bytes(),
            layout,
            plan,
            sink: Some(sink),
            assembling: BTreeMap::new(),
            begun: BTreeMap::new(),
            arrived: Vec::new(),
            writing: Vec::new(),
            failed: BTreeSet::new(),
            sharer: None,
        }
    }

    pub(super) const fn layout(&self) -> &Layout {
        &self.layout
    }

    pub(super) const fn stored(&self) -> u64 {
        self.stored
    }

    pub(super) fn progress(&self) -> Progress {
        let complete = self.arrived.iter().map(|part| &part.index).chain(&self.writing);
        let complete = complete.map(|part| self.layout.length(*part));
        let received: usize = self.assembling.values().map(|it| it.received).chain(complete).sum();
        Progress { done: self.stored + received as u64, total: self.layout.len() }
    }

    /// Whether the next event has to come from a holder, and not from the disk.
    pub(super) const fn awaits_holders(&self) -> bool {
        self.sink.is_some()
    }

    /// The offset and length of the next piece for a holder, which is requested with this number.
    pub(super) fn request(
        &mut self,
        holder: NodeId,
        number: u64,
        room: usize,
    ) -> Option<(u64, usize)> {
        let part = match self.begun.get(&holder) {
            Some(part) => *part,
            None => self.begin_part(holder, number)?,
        };
        let assembly = self.assembling.get_mut(&part)?;
        let left = self.layout.length(part) - assembly.requested;
        let (offset, length) =
            (self.layout.offset(part) + assembly.requested as u64, left.min(room));
        assembly.requested += length;
        if length == left {
            self.begun.remove(&holder);
        }
        Some((offset, length))
    }

    fn begin_part(&mut self, holder: NodeId, first: u64) -> Option<u32> {
        let parts = self.assembling.len() + self.arrived.len() + self.writing.len();
        if parts * self.layout.part_size() >= Self::MAX_BYTES {
            return None;
        }
        let mut part = self.plan.take()?;
        while matches!(self.files_in(part), (1.., 0)) {
            self.stored += self.layout.length(part) as u64;
            self.plan.detach(part);
            part = self.plan.take()?;
        }
        let assembly = Assembly { holder, first, requested: 0, received: 0, pieces: Vec::new() };
        self.assembling.insert(part, assembly);
        self.begun.insert(holder, part);
        Some(part)
    }

    /// `bytes` have the requested length.
    pub(super) fn on_piece(&mut self, holder: NodeId, number: u64, offset: u64, bytes: Bytes) {
        let index = (offset / self.layout.part_size() as u64) as u32;
        let Some(assembly) = self.assembling.get_mut(&index) else { return };
        if assembly.holder != holder || number < assembly.first {
            return;
        }
        assembly.received += bytes.len();
        assembly.pieces.push(bytes);
        if assembly.received == self.layout.length(index)
            && let Some(Assembly { pieces, .. }) = self.assembling.remove(&index)
        {
            let is_partial = self.sharer == Some(holder) && self.files_in(index).0 > 0;
            if is_partial {
                self.plan.detach(index);
            }
            self.arrived.push(Part {
                index,
                holder,
                pieces,
                places: self.plan.places(index),
                is_partial,
            });
        }
    }

    pub(super) fn leave_out(&mut self, sharer: NodeId, entries: impl Iterator<Item = u32>) {
        let Layout::Stream(manifest) = &self.layout else { return };
        let is_file = |index| {
            (1..manifest.entries().len()).contains(&index)
                && matches!(manifest.entry(index).kind(), EntryKind::File { .. })
        };
        self.failed.extend(entries.filter(|it| is_file(*it as usize)));
        self.sharer = Some(sharer);
    }

    pub(super) fn failed(&self) -> Vec<u32> {
        self.failed.iter().copied().collect()
    }

    /// The spans of failed files in a part, and those of others. It counts none until a file has failed.
    fn files_in(&self, part: u32) -> (usize, usize) {
        let (Layout::Stream(manifest), false) = (&self.layout, self.failed.is_empty()) else {
            return (0, 0);
        };
        let spans = manifest.spans(self.layout.offset(part), self.layout.length(part));
        spans.into_iter().flatten().fold((0, 0), |(failed, others), span| {
            match self.failed.contains(&(span.entry as u32)) {
                true => (failed + 1, others),
                false => (failed, others + 1),
            }
        })
    }

    /// Leaves the incomplete parts of a holder to the others.
    pub(super) fn forget(&mut self, holder: NodeId) {
        self.begun.remove(&holder);
        let parts = self.assembling.extract_if(.., |_, assembly| assembly.holder == holder);
        for (part, _) in parts.collect::<Vec<_>>().into_iter().rev() {
            self.plan.put_back(part);
        }
    }

    pub(super) fn next_write(&mut self) -> Option<Step> {
        let sink = self.sink.take_if(|_| !self.arrived.is_empty())?;
        self.writing = self.arrived.iter().map(|part| part.index).collect();
        Some(Step::Write(self.layout.clone(), sink, std::mem::take(&mut self.arrived)))
    }

    /// Returns the holders that have sent wrong parts.
    pub(super) fn on_written(&mut self, written: Written) -> Vec<NodeId> {
        let Written { sink, bytes, unfinished, wrong } = written;
        (self.sink, self.writing) = (Some(sink), Vec::new());
        self.stored += bytes;
        self.arrived.splice(..0, unfinished);
        wrong.iter().for_each(|part| self.plan.put_back(part.index));
        wrong.iter().map(|part| part.holder).collect()
    }

    /// The sink, once it has all parts.
    pub(super) fn take_complete(&mut self) -> Option<Box<dyn Sink>> {
        let is_complete =
            self.plan.is_empty() && self.assembling.is_empty() && self.arrived.is_empty();
        self.sink.take_if(|_| is_complete)
    }
}
