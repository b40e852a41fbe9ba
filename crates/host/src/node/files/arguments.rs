//! Paths and links as they are typed, and the completion of paths.

use std::path::{Path, PathBuf};

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::words::SCHEME;
use rs2p_files::Link;

/// Removes what mail programs and chats put around a link.
pub(crate) fn unwrapped(word: &str) -> &str {
    word.trim_matches(|it: char| it.is_whitespace() || matches!(it, '<' | '>' | '"'))
}

/// Whether a word is meant as a link of a private share.
pub fn is_private(word: &str) -> bool {
    !unwrapped(word).starts_with("magnet:") && word.to_ascii_lowercase().contains(SCHEME)
}

/// A link of a private share. Errors do not repeat it.
pub fn link(word: &str) -> Result<Link, Error> {
    let word = unwrapped(word);
    if word.starts_with("magnet:") {
        let text =
            "a magnet link belongs to the public network: fetch it with a node of `rs2p kad`";
        return Err(Error::new(ErrorKind::Unsupported, text));
    }
    Link::find(word).map_err(Error::usage)
}

/// A path as it was typed: no shell has replaced `~` by the home directory.
pub(crate) fn place(word: &str) -> PathBuf {
    match word.strip_prefix('~') {
        Some(rest) if rest.is_empty() || rest.starts_with(std::path::is_separator) => {
            let below = rest.trim_start_matches(std::path::is_separator);
            std::env::home_dir().map_or_else(|| word.into(), |home| home.join(below))
        }
        _ => word.into(),
    }
}

/// Files and directories that begin so, directories with a stroke at the end.
pub(crate) fn paths(begun: &str) -> Vec<String> {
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
pub(crate) fn word(path: &Path) -> Option<String> {
    let text = path.to_str()?;
    (rs2p_control::words::quote(text) == text).then(|| text.to_owned())
}

/// Entries of a directory that are looked at for completion.
const LOOKED_AT: usize = 10_000;

/// So many are read at a glance.
const OFFERED: usize = 256;
