//! The node's side of `rs2p export`, `rs2p import` and `rs2p backup`.
//!
//! The client asks for one page, or sends one batch, at a time. The node keeps nothing between them.

use std::path::Path;

use async_trait::async_trait;
use bytes::Bytes;

use crate::model::budget::{self, LISTINGS, Share};
use crate::model::command::{Command, Flags};
use crate::model::error::{Error, ErrorKind};
use crate::model::export::{Line, Record};
use crate::model::names::{EXPORT_PAGE, FORCE, IMPORT_LINES};
use crate::model::operation::Operation;
use crate::model::output::{Answer, Output, printable};
use crate::model::parameter::{FILE, switch, word};
use crate::model::replies::{ExportPage, ImportCounts};
use crate::model::spec::CommandSpec;
use crate::model::{cost, key};
use crate::node::dictionary::{self, Dictionary, remark};

/// A dictionary that can be copied to files, and filled from them.
#[async_trait]
pub(crate) trait Transfer: Sync {
    /// The records that follow a key, in an order of the layer's choice. With `force`, unknown keys are left out.
    async fn page(&self, after: Option<&[u8]>, force: bool) -> Result<Page, Error>;

    /// Writes records up to the first that is refused, and waits until they are stored. Returns the
    /// outcomes in the order of the records; those that were not tried have none.
    async fn import(
        &self,
        records: &[Record],
        flags: Flags,
    ) -> Result<Vec<Result<Outcome, Error>>, Error>;

    /// Copies the node's store to a new file, and returns its size.
    async fn backup(&self, path: &Path) -> Result<u64, Error>;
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

pub(crate) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new("backup", &[FILE], "copy this node's store to a new file")
        .parses(|it| Ok(Operation::Backup(it.word(0).to_owned()).into())),
    CommandSpec::new(
        EXPORT_PAGE,
        &[word("AFTER").optional(), switch(FORCE)],
        "one step of `rs2p export`, for programs",
    )
    .no_subcommand()
    .parses(Command::parse_export)
    .reads()
    .needs_network(),
    CommandSpec::new(
        IMPORT_LINES,
        &[word("LINE").repeated()],
        "one step of `rs2p import`, for programs",
    )
    .with_arity(0, None)
    .no_subcommand()
    .parses(Command::parse_import)
    .writes()
    .needs_network(),
];

pub(super) async fn backup(node: &dyn Transfer, path: &Path) -> Answer {
    let path = std::path::absolute(path)?;
    let size = node.backup(&path).await?;
    let text = format!("copied the store to {} ({})", path.display(), dictionary::bytes(size));
    tracing::info!("backup: {}", printable(&text));
    let output = Output::reply("backup").field("path", path.to_string_lossy()).field("size", size);
    Ok(output.line([remark(text)]))
}

pub(super) async fn export(
    node: &dyn Dictionary,
    after: Option<Vec<u8>>,
    flags: Flags,
    cut_off: Option<&'static str>,
) -> Answer {
    let turn = LISTINGS.take().await?;
    let mut warning = None;
    let Page { records, next, total } = match node.page(after.as_deref(), false).await {
        Err(error) if error.kind == ErrorKind::Incomplete => {
            if !flags.force {
                return Err(error.map_text(|it| format!("{it}. {FORCE} exports the other keys")));
            }
            warning = Some(error.text);
            node.page(after.as_deref(), true).await?
        }
        page => page?,
    };
    let cost: usize = records.iter().map(|it| cost::of_item(&it.key, &it.value)).sum();
    // An export is the way out of a machine that is too small, so no page counts as too large.
    let share = Share::for_answer(cost.min(budget::page())).await?;
    drop(turn);
    // Before the first record is written, and before the export counts as complete.
    if (after.is_none() && !flags.force || next.is_none())
        && let Some(gap) = dictionary::gap(node, cut_off).await?
    {
        if !flags.force {
            let text = format!("{gap}. Use another node, or {FORCE} for what this one has");
            return Err(Error::new(ErrorKind::Incomplete, text));
        }
        warning.get_or_insert(format!("keys may be missing: {gap}"));
    }
    let text = format!("{}; `rs2p export` prints all", dictionary::count_of_keys(records.len()));
    let lines = records.into_iter().map(|record| Line::Record(record).to_text()).collect();
    let page = ExportPage {
        lines,
        warning,
        total: total.map(|it| it as u64),
        next: next.map(|key| key::to_hex(&key)),
    };
    Ok(Output::reply(EXPORT_PAGE).with(page).holding(share).line([remark(text)]))
}

pub(super) async fn import(
    node: &dyn Dictionary,
    records: &[Record],
    flags: Flags,
    cut_off: Option<&'static str>,
) -> Answer {
    if let Some(why) = cut_off
        && !flags.force
    {
        return Err(Error::failed(format!(
            "{why}. Wait, use another node, or import with {FORCE}"
        )));
    }
    let outcomes = node.import(records, flags).await?;
    let count = |outcome| outcomes.iter().flatten().filter(|it| **it == outcome).count() as u64;
    let [written, unchanged, expired] =
        [Outcome::Written, Outcome::Unchanged, Outcome::Expired].map(count);
    let index = outcomes.iter().position(Result::is_err);
    let output = match outcomes.into_iter().find_map(Result::err) {
        Some(error) => error.to_output(IMPORT_LINES),
        None => Output::reply(IMPORT_LINES).line([remark("imported".to_owned())]),
    };
    Ok(output.with(ImportCounts { index, written, unchanged, expired }))
}
