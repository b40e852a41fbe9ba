//! What identifies a replica in a group: its disk, which keeps its promises, and its run.

use rs2p_wire::{Element, MessageWriter};

use crate::context::Cx;
use crate::space::{Wire, wire_struct};

/// Two random numbers of 32 bits each: that of the disk, and that of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Incarnation(u64);

/// Decides whether this run continues the promises of the last one.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// As the store had it at the start, and as it has it now.
    loaded: Option<Label>,
    label: Option<Label>,
    has_changed: bool,
    /// Whether this node sends no promise and no acknowledgement before it is saved.
    pub(super) is_durable: bool,
    /// Differs between a file and each of its backups.
    pub(super) backup: u64,
}

/// It is saved together with the promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Label {
    /// `None` if the store can lack something that the node has sent.
    disk: Option<u64>,
    backup: u64,
    forgotten: u64,
}

impl Incarnation {
    pub(super) fn new(disk: u64, run: u64) -> Self {
        Self(disk << 32 | run & u64::from(u32::MAX))
    }

    pub(super) fn disk(self) -> u64 {
        self.0 >> 32
    }
}

impl Disk {
    /// Returns the highest epoch of which an earlier run has forgotten a promise.
    pub(super) fn restore(&mut self, label: Label) -> u64 {
        (self.loaded, self.label) = (Some(label), Some(label));
        label.forgotten
    }

    /// The label, if it has changed since the last call or `all` is needed.
    pub(super) fn take_changed(&mut self, all: bool) -> Option<Label> {
        self.label.filter(|_| std::mem::take(&mut self.has_changed) || all)
    }

    /// A node whose store may be outdated takes a new disk, and so counts in none of its groups.
    pub(super) fn incarnation(&self, cx: &Cx<'_>) -> Incarnation {
        let is_current =
            |label: &Label| self.is_durable && !cx.options.restored && label.backup == self.backup;
        let kept = self.loaded.filter(is_current).and_then(|label| label.disk);
        Incarnation::new(kept.unwrap_or(cx.incarnation >> 32), cx.incarnation)
    }

    /// Returns whether the label has changed.
    pub(super) fn update(&mut self, cx: &Cx<'_>, forgotten: u64) -> bool {
        let disk = self.is_durable.then(|| self.incarnation(cx).disk());
        let label = Label { disk, backup: self.backup, forgotten };
        if self.label.map_or(!self.is_durable, |it| it == label) {
            return false;
        }
        (self.label, self.has_changed) = (Some(label), true);
        true
    }
}

impl Wire for Incarnation {
    fn write(&self, writer: &mut MessageWriter) {
        self.0.write(writer);
    }

    fn read(element: Element<'_>) -> Option<Self> {
        u64::read(element).map(Self)
    }
}

wire_struct!(Label { disk, backup, forgotten });
