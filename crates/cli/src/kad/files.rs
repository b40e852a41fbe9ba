//! Shared files: share, fetch, and what is shared.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rs2p_bytestag::{FetchError, Key, Magnet, ScanNote, ScanProgress, ScanRoot, Shared};
use serde_json::{Value as Json, json};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::nodes::explained;
use super::progress_bar::{StageProgress, Step};
use super::{KadNode, notice};
use crate::classify::Classify as _;
use crate::dictionary::{Answer, bytes};
use crate::session::{CommandError, Output, Progress, Style};

impl KadNode {
    pub(super) async fn share(&self, words: &[String], progress: &Progress) -> Answer {
        let (hidden, path) = match words {
            [path] if path != HIDDEN => (false, path),
            [flag, path] | [path, flag] if flag == HIDDEN => (true, path),
            _ => {
                return Err(
                    format!("usage: share [{HIDDEN}] PATH; quote a path with spaces").into()
                );
            }
        };
        let preview = self.node.preview(ScanRoot { path: place(path), hidden }).await?;
        let before = Skipped::of(&preview.found.notes, preview.found.notes_left_out);
        if preview.found.files > 0 {
            let found =
                before.describe(notice::before_sharing(path, &preview), &Skipped::default());
            if self.logs_notices {
                notice::log(&found);
            }
            progress.print(found).await;
        }
        let stop = Stop::default();
        let mut hashing = StageProgress::new(progress, "share", "hashing");
        let flag = Arc::clone(&stop.0);
        let shared = self.node.share_previewed(preview, move |at: ScanProgress<'_>| {
            // Held while it draws: nothing is drawn once the command has been stopped.
            let is_stopped = flag.lock().unwrap_or_else(PoisonError::into_inner);
            if *is_stopped {
                return ControlFlow::Break(());
            }
            hashing.at(&Step {
                path: at.path,
                magnet: None,
                files: (at.files_done, at.files),
                bytes: (at.bytes_done, at.bytes),
            });
            ControlFlow::Continue(())
        });
        let shared = shared.await?;
        let size: u64 = shared.files.iter().map(|(file, _)| file.size()).sum();
        let magnet = shared.magnet.to_string();
        let describe = |output: Output| {
            output
                .field("magnet", &*magnet)
                .field("path", &**path)
                .field("files", shared.files.len())
                .field("size", size)
        };
        // Others can fetch from this node at once, so the link does not wait for copies.
        let text = format!("{path}: {}, {}, shared as", files(shared.files.len()), bytes(size));
        let lines = [[(Style::Plain, text)], [(Style::Bold, magnet.clone())]];
        let event = describe(Output::event("shared"));
        progress.print(lines.into_iter().fold(event, Output::line)).await;
        let unpublished = self.publish(path, &shared, progress).await?;
        let output = describe(Output::reply("share")).field("unpublished", unpublished);
        let skipped = Skipped::of(&shared.notes, shared.notes_left_out);
        let output = match (skipped.describe(output, &before), skipped.failures()) {
            (output, 0) => output,
            (output, count) => output.incomplete(&format!(
                "the link lacks {count} of the entries: they are unreadable, have changed, or exceed a limit"
            )),
        };
        let line = match unpublished {
            0 => (Style::Good, "other nodes have a copy: this node can stop".to_owned()),
            count => {
                let text =
                    format!("no other node has {count} of the values yet: keep this node running");
                (Style::Bad, text)
            }
        };
        Ok(output.line([line]))
    }

    /// Waits until other nodes have what is shared, as long as that makes progress. Returns how many
    /// values no other node has.
    async fn publish(
        &self,
        path: &str,
        shared: &Shared,
        progress: &Progress,
    ) -> Result<usize, CommandError> {
        let mut progress_bar = StageProgress::new(progress, "share", "publishing");
        let first = self.node.status()?.unpublished;
        let (mut least, mut moved) = (first, Instant::now());
        let mut ticks = interval(GLANCE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let status = self.node.status()?;
            let left = status.unpublished;
            if left < least {
                (least, moved) = (left, Instant::now());
            }
            let done = first.saturating_sub(left) as u64;
            progress_bar.values(Path::new(path), &shared.magnet, (done, first as u64));
            if left == 0 || status.contacts == 0 || moved.elapsed() > PATIENCE {
                return Ok(left);
            }
        }
    }

    pub(super) async fn unshare(&self, words: &[String]) -> Answer {
        let path = &words[0];
        if !self.node.unshare(place(path)).await? {
            return Err(format!("{path} is not shared; `shared` lists what is").into());
        }
        let text = "no longer shared; other nodes delete their copies within a day";
        Ok(Output::reply("unshare").field("path", &**path).line([(Style::Faint, text.to_owned())]))
    }

    pub(super) fn shared(&self) -> Answer {
        let roots = self.node.shared_roots();
        let all = self.node.shared();
        let list: Json = all
            .iter()
            .map(|(file, magnet)| {
                json!({
                    "path": file.path().to_string_lossy(),
                    "size": file.size(),
                    "magnet": magnet.to_string(),
                })
            })
            .collect();
        let paths: Json = roots.iter().map(|path| path.to_string_lossy()).collect();
        let mut output = Output::reply("shared").field("paths", paths).field("files", list);
        if all.is_empty() {
            let text = "nothing: `share PATH` shares a file or a directory";
            return Ok(output.line([(Style::Faint, text.to_owned())]));
        }
        for (file, magnet) in &all {
            let (path, size) = (file.path().display().to_string(), bytes(file.size()));
            output = output
                .line([(Style::Bold, path), (Style::Faint, format!("  {size}"))])
                .line([(Style::Plain, format!("  {magnet}"))]);
        }
        Ok(output)
    }

    pub(super) async fn fetch(&self, words: &[String], progress: &Progress) -> Answer {
        let magnet = link(&words[0])?;
        let to = place(words.get(1).map_or(".", String::as_str));
        let mut progress_bar = StageProgress::new(progress, "fetch", "fetching");
        let fetched = self.node.fetch(&magnet, to, |at| {
            progress_bar.at(&Step {
                path: at.path,
                magnet: Some(&magnet),
                files: (at.files_done as u64, at.files as u64),
                bytes: (at.bytes_done, at.bytes),
            });
        });
        let fetched = fetched.await.map_err(|error| match error {
            FetchError::Node(error) => explained(error),
            error => error.classified(),
        })?;
        let path = fetched.path.strip_prefix(".").unwrap_or(&fetched.path);
        let output = Output::reply("fetch")
            .field("path", path.to_string_lossy())
            .field("size", fetched.size)
            .field("files", fetched.files.len());
        let text = format!("  {}, {}", files(fetched.files.len()), bytes(fetched.size));
        Ok(output.line([(Style::Bold, path.display().to_string()), (Style::Plain, text)]))
    }

    pub(super) fn shared_paths(&self) -> Vec<String> {
        self.node.shared_roots().iter().filter_map(|path| word(path)).collect()
    }
}

/// Stops the hashing when the command is no longer waited for.
#[derive(Default)]
struct Stop(Arc<Mutex<bool>>);

impl Drop for Stop {
    fn drop(&mut self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = true;
    }
}

/// What is not shared, counted by the kind of reason.
#[derive(Default)]
struct Skipped {
    total: u64,
    /// For each kind how many, and the first of them.
    kinds: BTreeMap<&'static str, (u64, ScanNote)>,
}

impl Skipped {
    fn of(notes: &[ScanNote], more: u64) -> Self {
        let mut kinds = BTreeMap::new();
        for note in notes {
            kinds.entry(note.reason.kind()).or_insert_with(|| (0, note.clone())).0 += 1;
        }
        Self { total: notes.len() as u64 + more, kinds }
    }

    /// The entries that should have been shared. Others are left out on purpose.
    fn failures(&self) -> u64 {
        let kinds = ["unreadable", "changed", "too_large", "too_many", "too_deep"];
        kinds.iter().filter_map(|kind| self.kinds.get(kind)).map(|(count, _)| count).sum()
    }

    /// Adds the numbers, and a line for each kind that was not described before.
    fn describe(&self, output: Output, before: &Self) -> Output {
        let kinds: Json = self.kinds.iter().map(|(kind, (count, _))| (*kind, *count)).collect();
        let output = output.field("skipped", self.total).field("skipped_by", kinds);
        let new = self.kinds.iter().filter(|(kind, _)| !before.kinds.contains_key(*kind));
        new.fold(output, |output, (kind, (count, first))| {
            let name = first.path.file_name().unwrap_or(first.path.as_os_str()).to_string_lossy();
            let more = if *count > 1 { format!(" and {} more", count - 1) } else { String::new() };
            let hint =
                if *kind == "hidden" { " (`share --hidden PATH` includes them)" } else { "" };
            let text = format!("not shared: {name}{more}: {}{hint}", first.reason);
            output.line([(Style::Faint, text)])
        })
    }
}

/// A path as it was typed: no shell has replaced `~` by the home directory.
pub(super) fn place(word: &str) -> PathBuf {
    match word.strip_prefix('~') {
        Some(rest) if rest.is_empty() || rest.starts_with(std::path::is_separator) => {
            let below = rest.trim_start_matches(std::path::is_separator);
            std::env::home_dir().map_or_else(|| word.into(), |home| home.join(below))
        }
        _ => word.into(),
    }
}

/// A link as it was typed; a key is a link to the value with that key.
fn link(word: &str) -> Result<Magnet, CommandError> {
    // Mail programs put links into angle brackets.
    let word = word.trim_matches(|it: char| it.is_whitespace() || matches!(it, '<' | '>' | '"'));
    match word.parse() {
        Ok(magnet) => Ok(magnet),
        Err(error) => {
            let key: Result<Key, _> = word.parse();
            key.map(Magnet::new).map_err(|_| error.into())
        }
    }
}

/// Files and directories that begin so, directories with a stroke at the end.
pub(super) fn paths(begun: &str) -> Vec<String> {
    let start = begun.rfind(std::path::is_separator).map_or(0, |at| at + 1);
    let directory = &begun[..start];
    let within = if directory.is_empty() { ".".into() } else { place(directory) };
    let Ok(entries) = std::fs::read_dir(within) else { return Vec::new() };
    let names = entries.flatten().take(LOOKED_AT).filter_map(|entry| {
        let name = word(Path::new(&entry.file_name()))?;
        let stroke = if entry.path().is_dir() { "/" } else { "" };
        // Hidden ones only where they are meant.
        let is_hidden = name.starts_with('.') && begun.len() == start;
        (!is_hidden).then(|| format!("{directory}{name}{stroke}"))
    });
    let mut names: Vec<_> = names.filter(|name| name.starts_with(begun)).collect();
    names.sort();
    names.truncate(OFFERED);
    names
}

/// A path as it can be typed. The editor takes words apart at white space, whatever the quotes.
fn word(path: &Path) -> Option<String> {
    let text = path.to_str()?;
    (crate::words::quote(text) == text).then(|| text.to_owned())
}

pub(super) fn files(count: usize) -> String {
    if count == 1 { "1 file".to_owned() } else { format!("{count} files") }
}

/// Makes `share` include hidden files.
const HIDDEN: &str = "--hidden";

/// How often publishing is looked at.
const GLANCE: Duration = Duration::from_millis(100);

/// How long publishing may make no progress.
const PATIENCE: Duration = Duration::from_secs(15);

/// Entries of a directory that are looked at for completion.
const LOOKED_AT: usize = 10_000;

/// So many are read at a glance.
const OFFERED: usize = 256;
