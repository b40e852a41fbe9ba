//! The replies to `share`, `unshare`, `shared` and `fetch`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use rs2p_control::error::Error;
use rs2p_control::output::{Answer, Output, Style};
use rs2p_control::replies::files::{
    Arrival, FetchedCopy, Mistakes, Noted, OfPath, PrivateShare, SkippedCounts, SkippedPaths,
};
use rs2p_files::{Fetched, Paths, Shared};

use crate::node::render::bytes;

/// The reply to a private `share` of `paths`.
pub fn shared(paths: &[String], shared: &Shared) -> Output {
    let path = if let [path] = paths { path } else { "files" };
    let link = shared.link.to_string();
    let text = format!("{path}: {}, {}, shared as", files(shared.files), bytes(shared.size));
    let several = if paths.len() > 1 { paths } else { &[] };
    let mut output = Output::reply("share")
        .with(PrivateShare {
            link: link.clone(),
            path: path.to_owned(),
            files: shared.files,
            size: shared.size,
            paths: several.to_vec(),
        })
        .with(Mistakes { warnings: shared.warnings.clone() })
        .line([(Style::Plain, text)])
        .line([(Style::Bold, link)]);
    if !several.is_empty() {
        let text = format!("the folder `files` has: {}", paths.join(", "));
        output = output.line([(Style::Faint, text)]);
    }
    let mut skipped = Skipped::new(shared.skipped.total());
    for (reason, count) in shared.skipped.counts() {
        let paths = shared.skipped.paths().filter(|(_, it)| *it == reason);
        skipped.add(reason.kind(), count, paths.map(|(path, _)| path), &reason);
    }
    let output = skipped.conclude(output, &Skipped::default());
    let failed = shared.skipped.paths().filter(|(_, it)| !ON_PURPOSE.contains(&it.kind()));
    failed.fold(output, |output, (path, _)| {
        output.line([(Style::Faint, format!("missing: {}", path.display()))])
    })
}

/// The reply to `unshare`. `copies` says what becomes of them.
pub(crate) fn unshared(path: &str, was_shared: bool, copies: &str) -> Answer {
    if !was_shared {
        return Err(Error::failed(format!("{path} is not shared; `shared` lists what is")));
    }
    let text = format!("no longer shared; {copies}");
    Ok(Output::reply("unshare").with(OfPath { path: path.to_owned() }).line([(Style::Faint, text)]))
}

/// Adds the text of `shared`: paths, sizes and links.
pub(crate) fn listing<'a>(
    output: Output,
    all: impl ExactSizeIterator<Item = (&'a Path, u64, String)>,
) -> Output {
    if all.len() == 0 {
        let text = "nothing: `share PATH` shares a file or a directory";
        return output.line([(Style::Faint, text.to_owned())]);
    }
    all.fold(output, |output, (path, size, link)| {
        let (path, size) = (path.display().to_string(), bytes(size));
        output
            .line([(Style::Bold, path), (Style::Faint, format!("  {size}"))])
            .line([(Style::Plain, format!("  {link}"))])
    })
}

/// The reply to `fetch`.
pub(crate) fn fetched(path: &Path, size: u64, count: u64) -> Output {
    let path = path.strip_prefix(".").unwrap_or(path);
    let output = Output::reply("fetch").with(FetchedCopy {
        path: path.to_string_lossy().into_owned(),
        size: Some(size),
        files: Some(count),
    });
    let text = format!("  {}, {}", files(count), bytes(size));
    output.line([(Style::Bold, path.display().to_string()), (Style::Plain, text)])
}

/// The reply to a private `fetch`.
pub(super) fn received(copy: &Fetched) -> Output {
    let Fetched { path, size, files, received, renamed, missing, extra, .. } = copy;
    let output =
        fetched(path, *size, *files).with(Arrival { received: *received, renamed: *renamed });
    let output = with_notes(output, [&copy.replaced, &copy.skipped, &copy.outdated]);
    let output = with_missing(with_paths(output, EXTRA, "only in this copy", extra), missing);
    if *renamed == 0 {
        return output;
    }
    let text = format!("{renamed} of the names were changed, because this system cannot hold them");
    output.line([(Style::Faint, text)])
}

/// The reply to a `fetch` in which some files have failed.
pub(super) fn lacking(path: &Path, missing: &Paths, notes: [&Paths; 3]) -> Output {
    let path = path.to_string_lossy().into_owned();
    let advice = "with a new link, `rs2p fetch --update LINK PATH` completes this copy";
    let output = Output::reply("fetch")
        .with(FetchedCopy { path: path.clone(), size: None, files: None })
        .line([(Style::Bold, path)]);
    with_missing(with_notes(output, notes), missing).line([(Style::Faint, advice.to_owned())])
}

/// Names the entries that a receiver should know about, although they fail no fetch.
fn with_notes(output: Output, [replaced, skipped, outdated]: [&Paths; 3]) -> Output {
    let output = with_paths(output, REPLACED, "replaced", replaced);
    let output = with_paths(
        output,
        SKIPPED,
        "not shared (a link that leads outside, or no ordinary file)",
        skipped,
    );
    with_paths(output, OUTDATED, "changed at the sharer since the link was made", outdated)
}

fn with_missing(output: Output, missing: &Paths) -> Output {
    let count = missing.count;
    if count == 0 {
        return output;
    }
    let text = format!(
        "the copy lacks {count} of the entries, which have changed, or which the sharer had to leave out"
    );
    with_paths(output, MISSING, "missing", missing).incomplete(&text)
}

pub(super) fn with_paths(output: Output, note: Note, title: &str, paths: &Paths) -> Output {
    if paths.count == 0 {
        return output;
    }
    let output = output.with(note(paths.count, paths.first.clone()));
    let more = Some(paths.count - paths.first.len() as u64).filter(|it| *it > 0);
    let lines = paths.first.iter().cloned().chain(more.map(|it| format!("{it} more")));
    lines.fold(output, |output, path| output.line([(Style::Faint, format!("{title}: {path}"))]))
}

pub fn files(count: u64) -> String {
    if count == 1 { "1 file".to_owned() } else { format!("{count} files") }
}

/// What is not shared, counted by the kind of reason.
#[derive(Default)]
pub(crate) struct Skipped {
    total: u64,
    kinds: BTreeMap<&'static str, Kind>,
}

struct Kind {
    count: u64,
    /// The first entries.
    paths: Vec<PathBuf>,
    /// That of the first entry.
    reason: String,
}

impl Skipped {
    pub(crate) fn new(total: u64) -> Self {
        Self { total, kinds: BTreeMap::new() }
    }

    pub(crate) fn add<'a>(
        &mut self,
        kind: &'static str,
        count: u64,
        paths: impl IntoIterator<Item = &'a Path>,
        reason: &dyn Display,
    ) {
        let new = || Kind { count: 0, paths: Vec::new(), reason: reason.to_string() };
        let kind = self.kinds.entry(kind).or_insert_with(new);
        kind.count += count;
        let room = NAMED - kind.paths.len();
        kind.paths.extend(paths.into_iter().take(room).map(Path::to_owned));
    }

    /// Adds the numbers, and a line for each kind that was not described before.
    pub(crate) fn describe(&self, output: Output, before: &Self) -> Output {
        let skipped_by =
            self.kinds.iter().map(|(kind, it)| ((*kind).to_owned(), it.count)).collect();
        let output = output.with(SkippedCounts { skipped: self.total, skipped_by });
        let new = self.kinds.iter().filter(|(kind, _)| !before.kinds.contains_key(*kind));
        new.fold(output, |output, (kind, Kind { count, paths, reason })| {
            // The user may have wanted these in the share, so each is named.
            let (named, hint) = match *kind {
                "hidden" => (NAMED, " (`share --hidden PATH` includes them)"),
                "secret" => (NAMED, " (only a private share of that one file sends it)"),
                _ => (1, ""),
            };
            let entries = names(&paths[..named.min(paths.len())], *count);
            output.line([(Style::Faint, format!("not shared: {entries}: {reason}{hint}"))])
        })
    }

    /// As [`describe`](Self::describe), for the reply: it is incomplete if an entry should have been shared.
    pub(crate) fn conclude(&self, output: Output, before: &Self) -> Output {
        let paths = self.kinds.values().flat_map(|kind| &kind.paths);
        let skipped_paths = paths.map(|path| path.to_string_lossy().into_owned()).collect();
        let output = output.with(SkippedPaths { skipped_paths });
        let failed = self.kinds.iter().filter(|(kind, _)| !ON_PURPOSE.contains(kind));
        match (self.describe(output, before), failed.map(|(_, it)| it.count).sum::<u64>()) {
            (output, 0) => output,
            (output, count) => output.incomplete(&format!(
                "the link lacks {count} of the entries: they are unreadable, have changed, or exceed a limit"
            )),
        }
    }
}

/// Lists the last names of the first of `count` paths.
fn names(first: &[PathBuf], count: u64) -> String {
    let names = first.iter().map(|path| path.file_name().unwrap_or(path.as_os_str()));
    let names = Vec::from_iter(names.map(|name| name.to_string_lossy())).join(", ");
    match count - first.len() as u64 {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}

/// Names a number of entries, and the first of them.
type Note = fn(u64, Vec<String>) -> Noted;

const REPLACED: Note = |replaced, replaced_paths| Noted::Replaced { replaced, replaced_paths };
const SKIPPED: Note = |skipped, skipped_paths| Noted::Skipped { skipped, skipped_paths };
const OUTDATED: Note = |outdated, outdated_paths| Noted::Outdated { outdated, outdated_paths };
const EXTRA: Note = |extra, extra_paths| Noted::Extra { extra, extra_paths };
pub(super) const MISSING: Note = |missing, missing_paths| Noted::Missing { missing, missing_paths };

/// How many entries of one kind a reply names.
const NAMED: usize = 20;

/// The kinds of entries that are left out on purpose.
const ON_PURPOSE: [&str; 8] = [
    "hidden",
    "secret",
    "link_outside",
    "link_repeated",
    "empty_directory",
    "incomplete",
    "not_a_file",
    "unlisted",
];
