//! One fetch, from its link through the head and the manifest to a complete copy.

use std::sync::Arc;

use bytes::Bytes;
use rs2p_base::NodeId;

use super::plan::Plan;
use super::search::Search;
use super::step::{Outcome, Step};
use super::transfer::Transfer;
use crate::config::FilesConfig;
use crate::error::FetchError;
use crate::event::Fetched;
use crate::layout::{Area, Head, Layout};
use crate::link::Secret;
use crate::manifest::Manifest;
use crate::memory::Memory;
use crate::message::{Access, Want};
use crate::paths::Paths;
use crate::storage::{Destination, Progress, Stored};

pub(super) struct Download {
    secret: Secret,
    access: Access,
    search: Search,
    /// Until the manifest has arrived.
    destination: Option<Box<dyn Destination>>,
    /// The head, and the manifest while it arrives.
    head: Option<(Head, Memory)>,
    /// Of the manifest, and then of the stream. `None` before, between and after them.
    transfer: Option<Transfer>,
    /// A step that is due.
    step: Option<Step>,
    /// The progress while there is no transfer of the stream.
    progress: Progress,
    received: u64,
    missing: Paths,
    /// Whether the copy has all files of the manifest.
    is_whole: bool,
}

/// A fetch that has succeeded.
pub(crate) struct Complete {
    pub(crate) fetched: Fetched,
    pub(crate) head: Head,
    pub(crate) manifest: Arc<Manifest>,
    pub(crate) stored: Stored,
    pub(crate) is_whole: bool,
}

impl Download {
    pub(super) fn new(own: NodeId, secret: Secret, destination: Box<dyn Destination>) -> Self {
        Self {
            secret,
            access: Access { topic: secret.topic(), token: secret.token(own) },
            search: Search::default(),
            destination: Some(destination),
            head: None,
            transfer: None,
            step: None,
            progress: Progress::default(),
            received: 0,
            missing: Paths::default(),
            is_whole: true,
        }
    }

    pub(super) const fn access(&self) -> Access {
        self.access
    }

    pub(super) const fn search(&self) -> &Search {
        &self.search
    }

    /// Whether a node that has proved its knowledge of a link would be a further holder.
    pub(super) fn is_called_by(&self, node: NodeId, access: &Access) -> bool {
        access.topic == self.access.topic
            && self.search.wants(node)
            && self.secret.admits(node, &access.token)
    }

    /// Returns whether the node has become a holder.
    pub(super) fn on_have(&mut self, holder: NodeId, head: &[u8], missing: &Paths) -> bool {
        if !self.search.wants(holder) || Secret::of_head(head) != self.secret {
            return false;
        }
        if self.head.is_none() {
            let Some(head) = Head::parse(head) else {
                self.search.exclude(holder);
                return false;
            };
            let layout = Layout::Manifest(head.clone());
            let manifest = Memory::new(vec![0; layout.len() as usize]);
            let plan = Plan::for_empty(&layout);
            self.transfer = Some(Transfer::new(layout, Box::new(manifest.clone()), plan));
            self.head = Some((head, manifest));
            self.search.on_data();
        }
        if self.missing.count == 0 {
            self.missing = missing.clone();
        }
        self.search.add(holder);
        true
    }

    /// Parts with a failed file have another hash, so only the sharer itself is believed.
    pub(super) fn on_lacks(&mut self, holder: NodeId, entries: &[u8]) {
        if let Some(transfer) = &mut self.transfer
            && self.head.as_ref().is_some_and(|(head, _)| head.is_by(holder))
        {
            transfer
                .leave_out(holder, entries.as_chunks().0.iter().map(|it| u32::from_be_bytes(*it)));
        }
    }

    pub(super) const fn on_ended(&mut self) {
        self.search.has_ended = true;
    }

    /// The next request to a holder, of at most `room` bytes.
    pub(super) fn request(&mut self, holder: NodeId, number: u64, room: usize) -> Option<Want> {
        let transfer = self.transfer.as_mut().filter(|_| self.search.has(holder))?;
        let (offset, length) = transfer.request(holder, number, room)?;
        let area = transfer.layout().area();
        let done = if area == Area::Stream { transfer.stored() } else { 0 };
        Some(Want { access: self.access, number, area, offset, length, done })
    }

    pub(super) fn on_data(&mut self, holder: NodeId, want: &Want, bytes: Bytes) {
        self.received += bytes.len() as u64;
        if bytes.len() != want.length {
            self.exclude(holder);
        } else if let Some(transfer) = &mut self.transfer {
            self.search.on_data();
            transfer.on_piece(holder, want.number, want.offset, bytes);
        }
    }

    pub(super) fn lose(&mut self, holder: NodeId) {
        self.search.lose(holder);
        if let Some(transfer) = &mut self.transfer {
            transfer.forget(holder);
        }
    }

    pub(super) fn exclude(&mut self, holder: NodeId) {
        self.lose(holder);
        self.search.exclude(holder);
    }

    /// The odds of the search that is due.
    pub(super) fn next_round(&mut self) -> Option<u8> {
        self.search.next_round()
    }

    /// Fails if the holders have been silent for too long. The time of steps does not count.
    pub(super) fn on_tick(&mut self, config: &FilesConfig) -> Result<(), FetchError> {
        let awaits_holders =
            self.transfer.as_ref().map_or(self.head.is_none(), Transfer::awaits_holders);
        if awaits_holders { self.search.wait(config) } else { Ok(()) }
    }

    /// The step that is due. It does not open the destination unless `may_open`.
    pub(super) fn next_step(&mut self, may_open: bool) -> Option<Step> {
        if self.step.is_none() {
            self.step = self.step_of_transfer();
        }
        self.step.take_if(|step| may_open || !matches!(step, Step::Open(..)))
    }

    fn step_of_transfer(&mut self) -> Option<Step> {
        let transfer = self.transfer.as_mut()?;
        let Some(sink) = transfer.take_complete() else { return transfer.next_write() };
        let transfer = self.transfer.take()?;
        match transfer.layout() {
            Layout::Manifest(_) => {
                let (_, manifest) = self.head.as_ref()?;
                Some(Step::Open(manifest.take().into(), self.destination.take()?))
            }
            Layout::Stream(manifest) => {
                self.progress = transfer.progress();
                let failed = transfer.failed();
                failed.iter().for_each(|it| self.missing.add(&manifest.entry(*it as usize).path()));
                self.is_whole = failed.is_empty();
                Some(Step::Finish(manifest.clone(), sink, failed))
            }
        }
    }

    pub(super) fn on_step(&mut self, outcome: Outcome) -> Option<Complete> {
        match outcome {
            Outcome::Checking(check) => {
                (self.progress.done, self.progress.total) = check.progress();
                self.step = Some(Step::Check(check));
            }
            Outcome::Planned(layout, sink, plan) => {
                self.transfer = Some(Transfer::new(layout, sink, plan));
            }
            Outcome::Written(written) => {
                if written.bytes > 0 {
                    self.search.on_verified();
                }
                for holder in self.transfer.as_mut()?.on_written(written) {
                    tracing::debug!(%holder, "a holder has sent a part with a wrong hash");
                    self.exclude(holder);
                }
            }
            Outcome::Stored(manifest, stored) => {
                let fetched = Fetched {
                    path: stored.path.clone(),
                    size: manifest.size(),
                    files: manifest.files(),
                    received: self.received,
                    renamed: stored.renamed,
                    missing: self.missing.clone(),
                    extra: stored.extra.clone(),
                };
                return Some(Complete {
                    fetched,
                    head: self.head.take()?.0,
                    manifest,
                    stored,
                    is_whole: self.is_whole,
                });
            }
        }
        None
    }

    /// Its total is 0 until the manifest has arrived.
    pub(super) fn progress(&self) -> Progress {
        let stream = self.transfer.as_ref().filter(|it| it.layout().area() == Area::Stream);
        stream.map_or(self.progress, Transfer::progress)
    }
}
