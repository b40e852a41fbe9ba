//! The error of the program, and its kinds, which scripts can distinguish.

use serde::{Deserialize, Serialize};

/// Why a command or the program has failed. No text converts to it, because that would lose the kind.
#[derive(Clone, Debug)]
pub struct Error {
    pub kind: ErrorKind,
    /// The cause and the remedy; empty if the user has seen them.
    pub text: String,
    pub outcome: Outcome,
    pub cause: Option<Cause>,
    /// An exit status other than that of the kind.
    status: Option<u8>,
}

/// What a write that has failed has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing, and it would fail again.
    Refused,
    /// Nothing. It can succeed later, or on another node.
    NotNow,
    /// It may have taken effect, perhaps in part.
    Unknown,
}

/// A cause that some caller treats apart from others of its kind, as HTTP does with a status of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Other clients hold the node's memory for requests and answers.
    Budget,
    /// The token has been removed.
    Token,
    /// The token may not write.
    ReadOnly,
    /// The token may not use the key.
    Prefix,
    /// The address to connect to is that of the node itself.
    OwnAddress,
}

impl Error {
    pub fn new(kind: ErrorKind, text: impl ToString) -> Self {
        Self { kind, text: text.to_string(), outcome: kind.outcome(), cause: None, status: None }
    }

    pub fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }

    pub fn with_cause(self, cause: Cause) -> Self {
        Self { cause: Some(cause), ..self }
    }

    pub fn failed(text: impl ToString) -> Self {
        Self::new(ErrorKind::Failed, text)
    }

    pub fn usage(text: impl ToString) -> Self {
        Self::new(ErrorKind::Usage, text)
    }

    pub fn unreachable(text: impl ToString) -> Self {
        Self::new(ErrorKind::Unreachable, text)
    }

    /// A failure whose text has been printed.
    pub fn printed(kind: ErrorKind) -> Self {
        Self::new(kind, "")
    }

    /// Ends the program silently, as with the status of a child.
    pub fn exit(status: u8) -> Self {
        Self { status: Some(status), ..Self::failed("") }
    }

    /// SIGINT or Ctrl-C, with the status that shells expect.
    pub fn interrupted(text: &str) -> Self {
        Self { status: Some(130), ..Self::failed(text) }
    }

    /// The same failure, with its text in a context.
    pub fn map_text(self, context: impl FnOnce(&str) -> String) -> Self {
        Self { text: self.text().map(context).unwrap_or_default(), ..self }
    }

    pub fn status(&self) -> u8 {
        self.status.unwrap_or(self.kind.status())
    }

    /// Whether a node cannot be reached, or does not answer.
    pub fn is_outage(&self) -> bool {
        matches!(self.kind, ErrorKind::Unreachable | ErrorKind::Unresponsive)
    }

    pub fn text(&self) -> Option<&str> {
        Some(&*self.text).filter(|text| !text.is_empty())
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::failed(error)
    }
}

/// What kind of failure it was. Its name is the field `kind` of an error object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorKind {
    /// None of the others.
    Failed,
    /// The network did not answer in time. A write may still take effect.
    Timeout,
    /// The node has no peer for a command that needs one.
    NoPeers,
    /// A store or a queue has reached its limit.
    Full,
    /// A key, a value or a command is over its limit.
    TooLarge,
    /// The write has taken effect, and is not on disk yet.
    NotSaved,
    /// Only a part of the data was returned or delivered.
    Incomplete,
    /// The output cannot be written.
    Output,
    Usage,
    /// Only another kind of node has the command.
    Unsupported,
    /// No node was reached.
    Unreachable,
    /// The node runs, and does not answer. A command may still take effect.
    Unresponsive,
    /// There is no such key.
    NotFound,
    /// Another node has the key's lease, or the key does not have the expected value.
    Conflict,
    /// The lock on which a write depends has ended.
    LockLost,
    OtherNetwork,
    /// The node speaks another version. Unlike its network, that changes when it is upgraded.
    OtherVersion,
}

impl ErrorKind {
    /// The outcome of such a failure, unless its source knows better.
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::Usage
            | Self::Unsupported
            | Self::TooLarge
            | Self::NotFound
            | Self::Conflict
            | Self::LockLost
            | Self::OtherNetwork
            | Self::OtherVersion => Outcome::Refused,
            Self::NoPeers | Self::Full | Self::Unreachable => Outcome::NotNow,
            Self::Failed
            | Self::Timeout
            | Self::NotSaved
            | Self::Incomplete
            | Self::Output
            | Self::Unresponsive => Outcome::Unknown,
        }
    }

    /// The exit status of a program that fails so.
    pub(crate) const fn status(self) -> u8 {
        match self {
            Self::Failed
            | Self::Timeout
            | Self::NoPeers
            | Self::Full
            | Self::TooLarge
            | Self::NotSaved
            | Self::Incomplete
            | Self::Output => 1,
            Self::Usage | Self::Unsupported => 2,
            Self::Unreachable | Self::Unresponsive => 3,
            Self::NotFound => 4,
            Self::Conflict | Self::LockLost => 7,
            Self::OtherNetwork | Self::OtherVersion => 8,
        }
    }

    /// The most general kind with this status.
    pub(crate) const fn of_status(status: u64) -> Self {
        match status {
            2 => Self::Usage,
            3 => Self::Unreachable,
            4 => Self::NotFound,
            7 => Self::Conflict,
            8 => Self::OtherNetwork,
            _ => Self::Failed,
        }
    }
}
