//! Commands for a node that runs in another process.
//!
//! A client writes commands, a line each, and reads a JSON object on each line, as over the node's
//! standard input with `--json`. [`ask`] runs one command and ends,
//! [`lock`] holds a key while a command runs, [`export`] and [`import`] move all records, and
//! [`attach`] is the prompt. The [`target`] can also be a member at one of some URLs. [`files`] chooses between a
//! running node and a [`temporary`] one.

pub(crate) mod argument;
mod ask;
mod attach;
mod backup;
mod batches;
mod export;
mod files;
mod foreign;
mod health;
mod import;
mod init;
mod invocation;
mod keep;
mod lock;
mod pipes;
mod progress;
pub(crate) mod prompt;
pub(crate) mod stores;
pub(crate) mod target;
mod temporary;
mod value;
pub(crate) mod verbs;
mod watch;
