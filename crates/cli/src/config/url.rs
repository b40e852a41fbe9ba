//! What a command needs to reach a node by its URL, and which commands can do that.

use std::path::PathBuf;

use clap::{Args, Command};

use crate::model::names::{BACKUP_STREAM, EXPORT_PAGE, IMPORT_LINES};
use crate::model::values::node_name;

/// The commands that work by URL, each with the command that it sends, and whether a read-only token permits that.
/// None of those names a file of the node's machine, or ends the node.
pub(crate) const BY_URL: &[(&str, &str, bool)] = &[
    ("get", "get", true),
    ("set", "set", false),
    ("del", "del", false),
    ("ls", "ls", true),
    ("items", "items", true),
    ("clear", "clear", false),
    ("watch", "watch", true),
    ("health", "health", true),
    ("members", "members", true),
    ("peers", "peers", true),
    ("status", "status", true),
    ("export", EXPORT_PAGE, true),
    ("import", IMPORT_LINES, false),
    ("backup", BACKUP_STREAM, false),
    ("lock_acquire", "lock_acquire", false),
    ("lock_renew", "lock_renew", false),
    ("lock_release", "lock_release", false),
    ("lock_holder", "lock_holder", true),
];

pub(crate) fn works_by_url(command: &str) -> bool {
    BY_URL.iter().any(|it| it.0 == command)
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Access {
    /// Read the node's token from this file [default: the token in `RS2P_TOKEN`]
    #[arg(long, value_name = "FILE", env = "RS2P_TOKEN_FILE", help_heading = HEADING)]
    pub(crate) token_file: Option<PathBuf>,

    /// Trust only the certificate authorities in this PEM file [default: those of the system]
    #[arg(long, value_name = "FILE", env = "RS2P_CA", help_heading = HEADING)]
    pub(crate) ca: Option<PathBuf>,

    /// Send the token and the data to another machine without encryption
    #[arg(long, env = "RS2P_ALLOW_HTTP", help_heading = HEADING)]
    pub(crate) allow_http: bool,
}

/// Removes the options for URLs from the help of a command that does not work by URL.
pub(crate) fn hide_unusable(command: Command) -> Command {
    if works_by_url(command.get_name()) {
        return command;
    }
    command.mut_args(|arg| match arg.get_help_heading() {
        Some(HEADING) => arg.hide(true),
        _ if arg.get_id() == "node" => {
            arg.value_name("NAME").help("Name of the running node; needed only if several run")
        }
        _ => arg,
    })
}

/// A URL is checked when it is used: an error of clap would repeat it, and it may contain a token.
pub(crate) fn name_or_url(text: &str) -> Result<String, String> {
    if is_url(text) {
        return Ok(text.to_owned());
    }
    node_name(text).map_err(|rule| format!("{rule}; a URL begins with http:// or https://"))
}

pub(crate) fn is_url(node: &str) -> bool {
    node.contains("://") || node.contains(['#', '?', '@'])
}

/// Why a command that is not in [`BY_URL`] is refused.
pub(crate) fn local_only() -> String {
    format!(
        "this command does not work by URL: run it on the node's machine, with -n NAME. By URL, a node \
         takes {}",
        Vec::from_iter(BY_URL.iter().map(|it| it.0)).join(", ")
    )
}

const HEADING: &str = "Node by URL";
