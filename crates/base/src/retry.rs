//! Whether a call that has failed can be repeated.

use std::error::Error;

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

/// The errors of all operations of a running node implement this.
///
/// ```
/// use rs2p_base::{Retry, Retryable};
///
/// /// Repeats a call that may run more than once.
/// async fn patiently<T, E: Retryable>(mut call: impl AsyncFnMut() -> Result<T, E>) -> Result<T, E> {
///     for _ in 0..5 {
///         match call().await {
///             Err(error) if error.retry() != Retry::Never => {} // pause here
///             result => return result,
///         }
///     }
///     call().await
/// }
/// ```
pub trait Retryable: Error {
    /// Whether the call that has returned this error can be repeated.
    fn retry(&self) -> Retry;
}

impl Retryable for crate::QueueFull {
    fn retry(&self) -> Retry {
        Retry::Safe
    }
}
