//! The one error of all layers: what has failed, and whether the call can be repeated.

use std::error::Error as StdError;
use std::sync::Arc;
use std::{fmt, io};

/// The result of a call of any layer.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call has failed. Its text names the cause, and the remedy if there is one.
///
/// `?` converts every error of rs2p to it, and also [`io::Error`] and text. Decide by [`kind`](Self::kind) and
/// [`retry`](Self::retry). [`downcast_ref`](Self::downcast_ref) has the details.
///
/// ```
/// # use rs2p_machine::{Result, Retry};
/// /// Repeats a call that may run more than once.
/// async fn patiently<T>(mut call: impl AsyncFnMut() -> Result<T>) -> Result<T> {
///     for _ in 0..5 {
///         match call().await {
///             Err(error) if error.retry() != Retry::Never => {} // pause here
///             result => return result,
///         }
///     }
///     call().await
/// }
/// ```
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    retry: Retry,
    cause: Arc<dyn StdError + Send + Sync>,
}

/// What kind of failure an [`Error`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The network has not answered in time.
    Timeout,
    /// The call needs a peer, and the node has none.
    NoPeers,
    /// No node was reached at an address, or its connection has ended.
    Unreachable,
    /// The node of a client shows no sign of life.
    Unresponsive,
    /// A store or a queue has reached its limit.
    Full,
    /// A key, a value or a message is over its limit.
    TooLarge,
    /// The change is made, and is not on a disk.
    NotSaved,
    /// The node may lack a part of the data.
    Incomplete,
    /// A stream has lost items.
    Missed,
    /// There is no such key, or no such content.
    NotFound,
    /// Another node has the key's lease, or another write came first.
    Conflict,
    /// A lock has ended before its release.
    LockLost,
    /// A value does not fit its Rust type.
    Convert,
    /// An argument or a setting is wrong.
    Usage,
    /// Only another kind or version of node has this function.
    Unsupported,
    /// The other node belongs to another network or ring.
    OtherNetwork,
    /// The other node, or a file, is of a version that this one cannot use.
    OtherVersion,
    /// The node has stopped, or the client is closed.
    Stopped,
    /// Any other failure.
    Failed,
}

/// What repeating a failed call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retry {
    /// The cause may be temporary, and a repetition only does what the call has left undone. Repeat it after
    /// a pause.
    Safe,
    /// The call may have taken effect, perhaps in part. Repeat it only if a second effect does no harm, as
    /// with `set`. Otherwise read the result first.
    IfIdempotent,
    /// The call fails again until the program or an operator removes the cause.
    Never,
}

/// A cause of an [`Error`]. Implement it for an error of your own, and `?` converts that, too.
#[diagnostic::on_unimplemented(
    message = "`?` does not convert `{Self}` to the `Error` of rs2p",
    note = "name its kind, as in `.map_err(|error| Error::new(ErrorKind::Timeout, Retry::Safe, error))`, or return `Box<dyn std::error::Error>`"
)]
pub trait Retryable: StdError + Send + Sync + 'static {
    /// Whether the call that has returned this error can be repeated.
    fn retry(&self) -> Retry {
        Retry::Never
    }

    /// What kind of failure it is.
    fn kind(&self) -> ErrorKind {
        ErrorKind::Failed
    }
}

impl Error {
    /// An error with a text, or with any other error as its cause.
    pub fn new(
        kind: ErrorKind,
        retry: Retry,
        cause: impl Into<Box<dyn StdError + Send + Sync>>,
    ) -> Self {
        Self { kind, retry, cause: cause.into().into() }
    }

    /// What kind of failure it is.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether the call can be repeated.
    #[must_use]
    pub fn retry(&self) -> Retry {
        self.retry
    }

    /// The same failure, for a caller who knows better what a repetition does.
    #[must_use]
    pub fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// The cause, if it has this type, such as the `WriteError` that names the owner of a lease.
    #[must_use]
    pub fn downcast_ref<E: StdError + 'static>(&self) -> Option<&E> {
        self.cause.downcast_ref()
    }
}

impl<E: Retryable> From<E> for Error {
    fn from(cause: E) -> Self {
        Self { kind: cause.kind(), retry: cause.retry(), cause: Arc::new(cause) }
    }
}

impl From<&str> for Error {
    fn from(text: &str) -> Self {
        Self::new(ErrorKind::Failed, Retry::Never, text)
    }
}

impl From<String> for Error {
    fn from(text: String) -> Self {
        Self::new(ErrorKind::Failed, Retry::Never, text)
    }
}

impl Retryable for io::Error {}

impl Retryable for std::convert::Infallible {}

/// Errors are equal if they have the same kind and text.
impl PartialEq for Error {
    fn eq(&self, other: &Self) -> bool {
        (self.kind, self.retry, self.to_string()) == (other.kind, other.retry, other.to_string())
    }
}

impl Eq for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cause.fmt(f)
    }
}

/// It has the text, because `main` and `unwrap` print this form.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.kind, self.cause)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.cause.source()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0} requests wait")]
    struct Busy(u8);

    impl Retryable for Busy {
        fn retry(&self) -> Retry {
            Retry::Safe
        }

        fn kind(&self) -> ErrorKind {
            ErrorKind::Full
        }
    }

    #[test]
    fn an_error_has_the_kind_the_text_and_the_details_of_its_cause() {
        let error = Error::from(Busy(3));
        assert_eq!((error.kind(), error.retry()), (ErrorKind::Full, Retry::Safe));
        assert_eq!(format!("{error} / {error:?}"), "3 requests wait / Full: 3 requests wait");
        assert!(matches!(error.downcast_ref(), Some(Busy(3))));
        assert!(error.downcast_ref::<io::Error>().is_none());
        assert_ne!(error, Busy(4).into());
    }
}
