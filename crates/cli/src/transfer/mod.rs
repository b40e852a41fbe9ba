//! The node's side of `rs2p export`, `rs2p import` and `rs2p backup`.
//!
//! The client asks for one page, or sends one batch, at a time. The node keeps nothing between them.

mod format;

use std::path::Path;

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::Value as Json;

use crate::dictionary::{self, Answer, Dictionary, parse_key, remark};
use crate::key;
use crate::session::{Call, CommandError, CommandSpec, Completes, ErrorKind, Output};

pub(crate) use format::{Line, Record};

/// A dictionary that can be copied to files, and filled from them.
#[async_trait]
pub(crate) trait Transfer: Dictionary {
    /// The records that follow a key, in an order of the layer's choice.
    async fn page(&self, after: Option<&[u8]>) -> Result<Page, CommandError>;

    /// Writes records up to the first that is refused, and waits until they are stored. Returns the
    /// outcomes in the order of the records; those that were not tried have none.
    async fn import(
        &self,
        records: &[Record],
        flags: Flags,
    ) -> Result<Vec<Result<Outcome, CommandError>>, CommandError>;

    /// Copies the node's store to a new file, and returns its size.
    async fn backup(&self, path: &Path) -> Result<u64, CommandError>;
}

/// A part of an export.
pub(crate) struct Page {
    pub(crate) records: Vec<Record>,
    /// The key that the next page follows; `None` after the last page.
    pub(crate) next: Option<Bytes>,
    /// The number of all keys, if the node knows it.
    pub(crate) total: Option<usize>,
}

/// What the import of a record did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Written,
    Unchanged,
    Expired,
}

/// Options of an export or import.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flags {
    pub(crate) force: bool,
    pub(crate) drop_expiry: bool,
}

pub(crate) const EXPORT_PAGE: &str = "export_page";
pub(crate) const IMPORT_LINES: &str = "import_lines";
pub(crate) const FORCE: &str = "--force";
pub(crate) const DROP_EXPIRY: &str = "--drop-expiry";

pub(crate) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "backup",
        "backup FILE",
        "copy this node's store to a new file",
        (1, Some(1)),
        Completes::Paths,
    ),
    CommandSpec::new(
        EXPORT_PAGE,
        "export_page [AFTER] [--force]",
        "one step of `rs2p export`, for programs",
        (0, Some(2)),
        Completes::Nothing,
    )
    .needs_network(),
    CommandSpec::new(
        IMPORT_LINES,
        "import_lines LINE ...",
        "one step of `rs2p import`, for programs",
        (0, None),
        Completes::Nothing,
    )
    .needs_network(),
];

/// Runs a command of [`COMMANDS`], or of any dictionary; nothing if it is another one.
pub(crate) async fn run(node: &dyn Transfer, call: Call<'_>) -> Option<Answer> {
    Some(match call.name {
        "backup" => backup(node, Path::new(&call.words[0])).await,
        EXPORT_PAGE => export(node, call).await,
        IMPORT_LINES => import(node, call).await,
        _ => return dictionary::run(node, call).await,
    })
}

async fn backup(node: &dyn Transfer, path: &Path) -> Answer {
    let path = std::path::absolute(path)?;
    let size = node.backup(&path).await?;
    let text = format!("copied the store to {} ({})", path.display(), dictionary::bytes(size));
    let output = Output::reply("backup").field("path", path.to_string_lossy()).field("size", size);
    Ok(output.line([remark(text)]))
}

async fn export(node: &dyn Transfer, call: Call<'_>) -> Answer {
    let (flags, words) = split_flags(call.words);
    let after = words.first().map(|word| parse_key(word)).transpose()?;
    let Page { records, next, total } = node.page(after.as_deref()).await?;
    // Before the first record is written, and before the export counts as complete.
    if (after.is_none() || next.is_none())
        && !flags.force
        && let Some(gap) = dictionary::gap(node, call).await?
    {
        let text = format!("{gap}. Use another node, or {FORCE} for what this one has");
        return Err(CommandError::new(ErrorKind::Incomplete, text));
    }
    let text = format!("{}; `rs2p export` prints all", dictionary::count_of_keys(records.len()));
    let lines: Json = records.into_iter().map(|record| Line::Record(record).to_text()).collect();
    let output = Output::reply(EXPORT_PAGE).field("lines", lines).field("total", total);
    Ok(output.field("next", next.map(|key| key::to_hex(&key))).line([remark(text)]))
}

async fn import(node: &dyn Transfer, call: Call<'_>) -> Answer {
    let (flags, lines) = split_flags(call.words);
    let record = |line: &str| match Line::parse(line) {
        Ok(Line::Record(record)) => Ok(record),
        Ok(_) => Err(CommandError::new(ErrorKind::Usage, "this line is not a record")),
        Err(reason) => Err(CommandError::new(ErrorKind::Usage, reason)),
    };
    let records = lines.into_iter().map(record).collect::<Result<Vec<_>, _>>()?;
    if call.is_cut_off && !flags.force {
        return Err(format!("{}. Wait, or import with {FORCE}", dictionary::CUT_OFF).into());
    }
    let outcomes = node.import(&records, flags).await?;
    let count = |outcome| outcomes.iter().flatten().filter(|it| **it == outcome).count();
    let output =
        match outcomes.iter().enumerate().find_map(|(at, it)| Some((at, it.as_ref().err()?))) {
            Some((at, error)) => {
                Output::error(&error.text, error.kind, IMPORT_LINES).field("index", at)
            }
            None => Output::reply(IMPORT_LINES).line([remark("imported".to_owned())]),
        };
    Ok(output
        .field("written", count(Outcome::Written))
        .field("unchanged", count(Outcome::Unchanged))
        .field("expired", count(Outcome::Expired)))
}

/// The flags among some words, and the other words.
fn split_flags(words: &[String]) -> (Flags, Vec<&str>) {
    let (flags, rest): (Vec<_>, _) =
        words.iter().map(String::as_str).partition(|word| [FORCE, DROP_EXPIRY].contains(word));
    (Flags { force: flags.contains(&FORCE), drop_expiry: flags.contains(&DROP_EXPIRY) }, rest)
}
