//! A call that takes options until it is awaited.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_core::future::BoxFuture;
use rs2p_machine::Error;

/// A read or write of a dictionary or a ring. Add options, and await it:
/// `ring.set(key, &value).expire_after(time).await`.
///
/// It begins when it is first polled. Later options have no effect.
#[must_use = "a call does nothing until it is awaited"]
pub struct Call<'a, O, T> {
    options: O,
    begin: Option<Begin<'a, O, T>>,
    running: Option<BoxFuture<'a, Result<T, Error>>>,
}

type Begin<'a, O, T> = Box<dyn FnOnce(O) -> BoxFuture<'a, Result<T, Error>> + Send + 'a>;

impl<'a, O: Default, T> Call<'a, O, T> {
    #[doc(hidden)]
    pub fn new<F>(begin: impl FnOnce(O) -> F + Send + 'a) -> Self
    where
        F: Future<Output = Result<T, Error>> + Send + 'a,
    {
        let begin: Begin<'a, O, T> = Box::new(|options| Box::pin(begin(options)));
        Self { options: O::default(), begin: Some(begin), running: None }
    }
}

impl<O: Expiring, T> Call<'_, O, T> {
    /// Deletes the value after this long, unless it is set again. A dictionary rounds up to whole seconds.
    pub fn expire_after(self, ttl: Duration) -> Self {
        Self { options: self.options.expire_after(ttl), ..self }
    }

    /// Replaces all options with `WriteOptions` that were built before.
    pub fn with(self, options: O) -> Self {
        Self { options, ..self }
    }
}

impl<O: Leasing, T> Call<'_, O, T> {
    /// In a dictionary: leases the key for this long, from one second to one day.
    pub fn lease(self, lease: Duration) -> Self {
        Self { options: self.options.lease(lease), ..self }
    }
}

impl<T> Call<'_, Option<Duration>, T> {
    /// Gives a read a time limit that nothing extends.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { options: Some(timeout), ..self }
    }
}

impl<O: Copy + Unpin, T> Future for Call<'_, O, T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(begin) = self.begin.take() {
            self.running = Some(begin(self.options));
        }
        self.running.as_mut().map_or(Poll::Pending, |running| running.as_mut().poll(cx))
    }
}

impl<O: fmt::Debug, T> fmt::Debug for Call<'_, O, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("options", &self.options).finish_non_exhaustive()
    }
}

/// The options of a write.
#[doc(hidden)]
pub trait Expiring: Copy + Default + Send + Unpin + 'static {
    #[must_use]
    fn expire_after(self, ttl: Duration) -> Self;
}

/// The options of a write to a dictionary.
#[doc(hidden)]
#[diagnostic::on_unimplemented(
    message = "only a dictionary has leases",
    note = "a ring has `lock`"
)]
pub trait Leasing {
    #[must_use]
    fn lease(self, lease: Duration) -> Self;
}
