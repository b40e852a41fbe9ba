//! The commands that share and fetch files.

use crate::names::{CANCEL, WAIT};
use crate::operation::FileOperation;
use crate::parameter::{Completes, PATH, word};
use crate::spec::CommandSpec;

/// The commands for files of all nodes over a mesh.
pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "share",
        &[PATH.repeated()],
        "share privately; takes --hidden, --exclude PATTERN, --once and --limit-rate RATE",
    )
    .parses(|it| FileOperation::parse_share(it).map(Into::into))
    .in_background(),
    UNSHARE,
    SHARED,
    CommandSpec::new(
        "fetch",
        &[word("LINK"), PATH.optional()],
        "fetch to here, or to a path; takes --update, --force and --limit-rate RATE",
    )
    .with_arity(1, Some(6))
    .parses(|it| FileOperation::parse_fetch(it).map(Into::into))
    .in_background(),
    CommandSpec::plain(WAIT, "wait until share and fetch are done").no_subcommand(),
    CommandSpec::plain(CANCEL, "stop them").no_subcommand(),
];

pub(super) const UNSHARE: CommandSpec = CommandSpec::new(
    "unshare",
    &[PATH.completing(Completes::Shared)],
    "stop sharing a file or directory",
)
.parses(|it| Ok(FileOperation::Unshare(it.word(0).to_owned()).into()));

pub(super) const SHARED: CommandSpec =
    CommandSpec::plain("shared", "list the shared files, and their links")
        .parses(|_| Ok(FileOperation::Shared.into()));
