//! The task behind a lock or a kept key, from its request to its release.
//!
//! The holder renews. Its deadline is the time at which it sent the request, plus the time that the node grants,
//! so no clock of a node counts, and what a vanished holder has ends after one lease. The task also owns the first
//! request: a caller that is dropped leaves nothing behind.

use std::sync::Arc;

use bytes::Bytes;
use rs2p_control::key;
use rs2p_machine::ErrorKind;
use tokio::sync::{oneshot, watch};

use crate::client::Client;
use crate::error::CallError;
use crate::guard::{Guard, Status};
use crate::route::Route;

pub(crate) struct Holder {
    pub(crate) route: Arc<Route>,
    pub(crate) key: Bytes,
    pub(crate) status: Status,
    dropped: watch::Receiver<()>,
    closing: watch::Receiver<bool>,
    /// The client outlasts what it holds.
    _client: Client,
}

/// Reports the result of the first request to the caller.
pub(crate) type Begun<T> = oneshot::Sender<Result<T, CallError>>;

impl Client {
    /// Spawns the task, and waits until it holds its lock or key.
    pub(crate) async fn hold<T, F>(
        &self,
        key: &[u8],
        run: impl FnOnce(Holder, Begun<T>) -> F,
    ) -> Result<(Guard, T), CallError>
    where
        F: Future<Output = Result<(), CallError>> + Send + 'static,
    {
        let ((wanted, dropped), (begun, result)) = (watch::channel(()), oneshot::channel());
        let (key, status) = (Bytes::copy_from_slice(key), Status::new());
        let holder = Holder {
            route: self.routes().holds,
            key: key.clone(),
            status: status.clone(),
            dropped,
            closing: self.0.closing.subscribe(),
            _client: self.clone(),
        };
        let guard = Guard { key, status, wanted, task: tokio::spawn(run(holder, begun)) };
        Ok((guard, result.await.map_err(|_| CallError::stopped())??))
    }
}

impl Holder {
    /// Whether the guard is dropped, or the client closes.
    pub(crate) fn is_unwanted(&self) -> bool {
        self.dropped.has_changed().is_err() || *self.closing.borrow()
    }

    pub(crate) async fn unwanted(&self) {
        let (mut dropped, mut closing) = (self.dropped.clone(), self.closing.clone());
        tokio::select! {
            _ = dropped.changed() => {}
            _ = closing.wait_for(|is_closing| *is_closing) => {}
        }
    }

    /// Runs a step, unless its result is no longer wanted.
    pub(crate) async fn if_wanted<T>(
        &self,
        step: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        tokio::select! {
            biased;
            () = self.unwanted() => Err(CallError::closed()),
            result = step => result,
        }
    }

    pub(crate) fn lose(&self, error: CallError) -> CallError {
        tracing::warn!("{} is no longer held: {error}", key::to_word(&self.key));
        self.status.set(Err(error.clone()));
        error
    }

    pub(crate) fn warn_unreleased(&self, error: &CallError) {
        tracing::warn!("{} may stay until it expires: {error}", key::to_word(&self.key));
    }
}

impl Drop for Holder {
    /// The guard has to learn that no task renews for it. After a regular end, it has another reason already.
    fn drop(&mut self) {
        self.status.set(Err(CallError::stopped()));
    }
}

pub(crate) fn replaced() -> CallError {
    CallError::new(
        ErrorKind::Conflict,
        "it has expired, or another client has replaced or removed it",
    )
}
