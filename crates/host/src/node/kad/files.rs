//! Shared files: share, fetch, and what is shared.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rs2p_bytestag::{
    Availability, FetchError, FetchProgress, Key, Magnet, ScanNote, ScanProgress, ScanRoot, Shared,
};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::operation::{FetchMode, Sharing};
use rs2p_control::output::{Answer, Output, Style};
use rs2p_control::replies::files::{PublicShare, SharedFile, SharedFiles, SharedPaths};
use rs2p_control::replies::kad::{StableLinks, Unpublished};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::nodes::explained;
use super::{KadNode, copies, notice};
use crate::classify::classify;
use crate::node::files::Update;
use crate::node::files::arguments::{self, place};
use crate::node::files::progress_bar::{Hashing, StageProgress, Step};
use crate::node::files::replies::{self, Skipped, files};
use crate::node::render::bytes;
use crate::streams::progress::Progress;

impl KadNode {
    pub(super) async fn share(
        &self,
        paths: &[String],
        sharing: &Sharing,
        progress: &Progress,
    ) -> Answer {
        sharing.check(true)?;
        let (path, hidden) = match paths {
            [path] if sharing.is_basic() => (path.as_str(), sharing.hidden),
            _ => {
                return Err(Error::failed(
                    "usage: share [--hidden] [--stable] PATH; quote a path with spaces",
                ));
            }
        };
        let preview =
            self.node.preview(ScanRoot { path: place(path), hidden }).await.map_err(classify)?;
        let before = skipped(&preview.found.notes, preview.found.notes_left_out);
        if preview.found.files > 0 {
            let found =
                before.describe(notice::before_sharing(path, &preview), &Skipped::default());
            if self.logs_notices {
                notice::log(&found);
            }
            progress.print(found).await;
        }
        let root = preview.root.path.clone();
        let hashing = Hashing::new(progress);
        let mut report = hashing.reporter();
        let shared = self.node.share_previewed(preview, move |at: ScanProgress<'_>| {
            report(&Step {
                path: at.path,
                magnet: None,
                files: Some((at.files_done, at.files)),
                bytes: (at.bytes_done, at.bytes),
            })
        });
        let shared = shared.await.map_err(classify)?;
        drop(hashing);
        let size: u64 = shared.files.iter().map(|(file, _)| file.size()).sum();
        let (magnet, record) = match sharing.stable || shared.stable.is_some() {
            true => (
                self.node.stable_link(&root).to_string(),
                Some(self.node.publish_link(&root).await),
            ),
            false => (shared.magnet.to_string(), None),
        };
        let fields = PublicShare {
            magnet: magnet.clone(),
            path: path.to_owned(),
            files: shared.files.len(),
            size,
        };
        // Others can fetch from this node at once, so the link does not wait for copies.
        let text =
            format!("{path}: {}, {}, shared as", files(shared.files.len() as u64), bytes(size));
        let lines = [[(Style::Plain, text)], [(Style::Bold, magnet.clone())]];
        let event = Output::event("shared").with(&fields);
        progress.print(lines.into_iter().fold(event, Output::line)).await;
        let unpublished = self.publish(path, &shared, progress).await?;
        let held = self.node.share_copies(&root).map_err(classify)?;
        let (mut availability, mut warnings) = (held.availability, Vec::new());
        if record.is_some() && self.store.is_none() {
            warnings.push(
                "this node has no store, so it cannot update this link after a restart".to_owned(),
            );
        }
        if record.is_some() && std::path::PathBuf::from_iter(&place(path)).is_symlink() {
            warnings.push(format!(
                "the stable link belongs to {}, also if {path} leads elsewhere later",
                root.display()
            ));
        }
        match record {
            Some(Ok(record)) => {
                availability.copies = availability.copies.min(record.copies);
                availability.until = availability.until.min(Some(record.expires));
            }
            Some(Err(error)) => {
                availability = Availability::default();
                warnings.push(format!("only this node knows the stable link: {error}"));
            }
            None => {}
        }
        let unpublished = if availability.copies == 0 { unpublished.max(1) } else { unpublished };
        let output = Output::reply("share")
            .with(fields)
            .with(Unpublished { unpublished, unpublished_files: held.unpublished_files })
            .with(copies::confirmed(availability));
        let output = skipped(&shared.notes, shared.notes_left_out).conclude(output, &before);
        let line = match copies::lasting(availability) {
            Some(text) if unpublished == 0 => {
                (Style::Good, format!("copies are at {text}: this node can stop"))
            }
            Some(text) => {
                (Style::Bad, format!("copies are at {text}, but other data has none: see `status`"))
            }
            None => (Style::Bad, copies::lacking(&held)),
        };
        Ok(warnings
            .into_iter()
            .fold(output, |output, it| output.line([(Style::Bad, it)]))
            .line([line]))
    }

    /// Waits until other nodes have what is shared, as long as that makes progress. Returns how many
    /// values no other node has.
    async fn publish(
        &self,
        path: &str,
        shared: &Shared,
        progress: &Progress,
    ) -> Result<usize, Error> {
        let mut progress_bar = StageProgress::new(progress, "share", "publishing");
        let first = self.node.status().map_err(classify)?.unpublished;
        let (mut least, mut moved) = (first, Instant::now());
        let mut ticks = interval(GLANCE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let status = self.node.status().map_err(classify)?;
            let left = status.unpublished;
            // Under a limit of the rate, one part can take longer than `PATIENCE`.
            if left < least || self.rate.is_some() && status.uploads > 0 && status.operations > 0 {
                (least, moved) = (left, Instant::now());
            }
            let done = first.saturating_sub(left) as u64;
            progress_bar.values(Path::new(path), &shared.magnet, (done, first as u64));
            if left == 0 || status.contacts == 0 || moved.elapsed() > PATIENCE {
                return Ok(left);
            }
        }
    }

    pub(super) async fn unshare(&self, path: &str) -> Answer {
        let was_shared = self.node.unshare(place(path)).await.map_err(classify)?;
        let output =
            replies::unshared(path, was_shared, "other nodes delete their copies within a day")?;
        let real = std::fs::canonicalize(place(path)).unwrap_or_else(|_| place(path));
        let within = self.node.shared_roots().into_iter().filter(|root| root.starts_with(&real));
        Ok(within.fold(output, |output, root| {
            let text = format!(
                "{} was shared by itself, and stays public: unshare it, too",
                root.display()
            );
            output.line([(Style::Faint, text)])
        }))
    }

    pub(super) fn shared(&self) -> Answer {
        let roots = self.node.shared_roots();
        let all = self.node.shared();
        let files = all.iter().map(|(file, magnet)| SharedFile {
            path: file.path().to_string_lossy().into_owned(),
            size: file.size(),
            files: None,
            link: None,
            magnet: Some(magnet.to_string()),
        });
        let paths = roots.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        let output = Output::reply("shared")
            .with(SharedPaths { paths })
            .with(SharedFiles { files: files.collect() });
        let all = all.iter().map(|(file, magnet)| (file.path(), file.size(), magnet.to_string()));
        let (mut output, mut stable) = (replies::listing(output, all), BTreeMap::new());
        for share in self.node.shares() {
            let (path, Some(link)) = (share.path.display().to_string(), share.stable) else {
                continue;
            };
            output = output
                .line([(Style::Bold, path.clone()), (Style::Faint, "  stable link".to_owned())])
                .line([(Style::Plain, format!("  {link}"))]);
            stable.insert(path, link.to_string());
        }
        Ok(output.with(StableLinks { stable }))
    }

    pub(super) async fn fetch(
        &self,
        word: &str,
        to: &str,
        (mode, rate): (FetchMode, Option<u64>),
        progress: &Progress,
    ) -> Answer {
        let to = place(to);
        if arguments::is_private(word) {
            let link = arguments::link(word)?;
            if link.invitation().is_some() {
                return crate::node::files::fetch_directly(
                    &link,
                    &to,
                    None,
                    (mode, rate.or(self.rate)),
                    progress,
                )
                .await;
            }
            let text = "this link belongs to a private network: fetch it with a `sync`, `chord` or `mesh` node \
                        that has its key";
            return Err(Error::new(ErrorKind::Unsupported, text));
        }
        let magnet = link(word)?;
        let mut progress_bar = StageProgress::new(progress, "fetch", "fetching");
        let node = rate.map_or_else(|| self.node.clone(), |rate| self.node.with_fetch_rate(rate));
        let progress = |at: FetchProgress<'_>| {
            progress_bar.at(&Step {
                path: at.path,
                magnet: Some(&magnet),
                files: Some((at.files_done as u64, at.files as u64)),
                bytes: (at.bytes_done, at.bytes),
            });
        };
        let fetched = if mode.is_update() {
            let update = Update { to: to.clone(), mode };
            node.update(&magnet, to, move |plan| update.approve(plan), progress).await
        } else {
            node.fetch(&magnet, to, progress).await
        };
        let fetched = fetched.map_err(|error| match error {
            FetchError::Node(error) => explained(error),
            error => classify(error),
        })?;
        let reply = replies::fetched(&fetched.path, fetched.size, fetched.files.len() as u64);
        Ok(reply)
    }

    pub(super) fn shared_paths(&self) -> Vec<String> {
        self.node.shared_roots().iter().filter_map(|path| arguments::word(path)).collect()
    }
}

/// `more` entries have no note.
fn skipped(notes: &[ScanNote], more: u64) -> Skipped {
    let mut skipped = Skipped::new(notes.len() as u64 + more);
    for note in notes {
        skipped.add(note.reason.kind(), 1, [&*note.path], &note.reason);
    }
    skipped
}

/// A link as it was typed; a key is a link to the value with that key.
fn link(word: &str) -> Result<Magnet, Error> {
    let word = arguments::unwrapped(word);
    match word.parse() {
        Ok(magnet) => Ok(magnet),
        Err(error) => {
            let key: Result<Key, _> = word.parse();
            key.map(Magnet::new).map_err(|_| Error::failed(error))
        }
    }
}

/// How often publishing is looked at.
const GLANCE: Duration = Duration::from_millis(100);

/// How long publishing may make no progress.
const PATIENCE: Duration = Duration::from_secs(15);
