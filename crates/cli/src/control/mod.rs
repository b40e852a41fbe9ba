//! The control socket: other processes of this machine command a running node.
//!
//! A client writes commands, a line each, and reads a JSON object on each line, as over the node's
//! standard input with `--json`. [`server`] is the node's side; [`ask`] runs one command and ends,
//! [`lock`] holds a key while a command runs, [`export`] and [`import`] move all records, and
//! [`attach`] is the prompt. Some commands also reach a node by its [`url`]. [`files`] chooses between a
//! running node and a [`temporary`] one.

mod ask;
mod attach;
mod batches;
mod connection;
mod export;
mod files;
mod health;
mod import;
mod lock;
mod progress;
mod prompt;
mod search;
mod server;
mod socket;
mod temporary;
mod url;
mod value;
mod verbs;
mod watch;

pub(crate) use connection::Connection;
pub(crate) use prompt::Prompted;
#[cfg(feature = "http")]
pub(crate) use server::read as read_lines;
pub(crate) use server::serve;
pub(crate) use url::{Access, hide_unusable, name_or_url};
#[cfg(feature = "http")]
pub(crate) use url::{BY_URL, local_only};
pub(crate) use verbs::{Deadline, Verb, run};
