//! Why a call has failed, and whether it may have changed something.

use rs2p_control::error::Outcome;
use serde::Deserialize;

/// A failed call. Its text names the cause, and the remedy if there is one.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    kind: ErrorKind,
    text: String,
    pub(crate) outcome: Outcome,
    /// Whether the condition of a write did not hold. Other conflicts are leases and locks.
    pub(crate) is_mismatch: bool,
    /// The error that this one rewords.
    pub(crate) cause: Option<Box<Self>>,
}

/// The kinds of error of the JSON interface, and those of this client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ErrorKind {
    /// The network has not answered in time.
    Timeout,
    /// The call needs a peer, and the node has none.
    NoPeers,
    /// A store or a queue has reached its limit.
    Full,
    /// A key, a value or a call is over its limit.
    TooLarge,
    /// The write has taken effect, and is not on disk yet.
    NotSaved,
    /// The node may lack a part of the data.
    Incomplete,
    /// An argument, a setting or the token is wrong.
    Usage,
    /// Only another kind or version of node has this function.
    Unsupported,
    /// No node was reached, its connection has ended, or the client is closed.
    Unreachable,
    /// The node shows no sign of life.
    Unresponsive,
    /// There is no such key.
    NotFound,
    /// Another node has the key's lease, or another client has replaced a kept key.
    Conflict,
    /// The node belongs to another network or ring than the first one.
    OtherNetwork,
    /// The lock has ended before its release.
    LockLost,
    /// A value does not fit its Rust type.
    Convert,
    /// Any other failure.
    #[serde(other)]
    Failed,
}

impl Error {
    /// What a program decides by.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether a write may have taken effect nevertheless. To repeat it could apply it twice.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        self.outcome == Outcome::Unknown
    }

    /// Whether nothing has changed, and the same call can succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.outcome == Outcome::NotNow
    }

    pub(crate) fn new(kind: ErrorKind, text: impl ToString) -> Self {
        use ErrorKind::{Full, Incomplete, NoPeers, Timeout, Unreachable, Unresponsive};
        let outcome = match kind {
            Full | Incomplete | NoPeers | Timeout | Unreachable | Unresponsive => Outcome::NotNow,
            _ => Outcome::Refused,
        };
        Self { kind, text: text.to_string(), outcome, is_mismatch: false, cause: None }
    }

    pub(crate) fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }

    pub(crate) fn with_cause(self, cause: Self) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    pub(crate) fn closed() -> Self {
        Self::new(ErrorKind::Unreachable, "the client is closed").with_outcome(Outcome::Refused)
    }

    pub(crate) fn stopped() -> Self {
        Self::new(ErrorKind::Unreachable, "the runtime of its task has stopped")
    }

    pub(crate) fn unreadable(cause: impl std::fmt::Display) -> Self {
        Self::new(ErrorKind::Failed, format!("the answer of the node cannot be read: {cause}"))
    }

    /// A failure to connect, whose remedy names an option of the program.
    pub(crate) fn of_dial(error: rs2p_control::error::Error) -> Self {
        const SETTINGS: [(&str, &str); 6] = [
            ("--allow-http", "`Builder::allow_http`"),
            ("--ca FILE", "`Builder::ca`"),
            ("--ca ", "`Builder::ca` "),
            ("--timeout", "`Builder::timeout`"),
            ("--token-file FILE", "`Builder::token`"),
            ("-n NAME", "`Builder::node`"),
        ];
        let text =
            SETTINGS.iter().fold(error.text.clone(), |text, (from, to)| text.replace(from, to));
        let kind =
            ErrorKind::deserialize(serde_json::json!(error.kind)).unwrap_or(ErrorKind::Failed);
        Self::new(kind, text).with_cause(Self::new(kind, error.text))
    }
}

/// Turns one kind of error into `None`.
pub(crate) fn allow<T>(kind: ErrorKind, result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind == kind => Ok(None),
        result => result.map(Some),
    }
}
