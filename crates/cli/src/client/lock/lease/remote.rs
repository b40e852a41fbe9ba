//! A lock by URL. The client takes it to another member of a ring when its node fails.

use std::time::Duration;

use rs2p_client::{Client, ErrorKind, LockGuard, program};
use rs2p_control::error::Error;
use tokio::time::{Instant, timeout};

use super::term::{Deadline, Term};
use super::{Granted, RELEASE};

pub(super) struct Remote {
    client: Client,
    lock: Option<LockGuard>,
}

impl Remote {
    pub(super) fn new(client: Client) -> Self {
        Self { client, lock: None }
    }

    pub(super) async fn take(
        &mut self,
        key: &[u8],
        wait: Option<Duration>,
        term: &mut Term,
    ) -> Result<Granted, Error> {
        let end = wait.and_then(|wait| Instant::now().checked_add(wait));
        let granted = program::lock(&self.client, key, term.length(), end).await;
        let (lock, warning) = granted.map_err(program::failure)?;
        let token = self.lock.insert(lock).token();
        self.update(term);
        Ok(Granted { token, warning })
    }

    /// Cancel safe.
    pub(super) async fn changed(&self) {
        match &self.lock {
            Some(lock) => program::changed(lock).await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn update(&self, term: &mut Term) {
        // The clocks are read first, so that a pause of this process cannot extend the lease.
        let now = Deadline::now();
        match self.lock.as_ref().map(program::left) {
            Some(Ok(left)) => term.on_renewed(now.plus(left)),
            Some(Err(ErrorKind::Conflict)) => term.on_lost(),
            Some(Err(ErrorKind::LockLost)) | None => {}
            Some(Err(_)) => term.on_disconnected(),
        }
    }

    pub(super) async fn release(&mut self, term: &mut Term) -> bool {
        let Some(lock) = self.lock.take() else {
            return timeout(RELEASE, program::settle(&self.client)).await.is_ok();
        };
        let Ok(released) = timeout(RELEASE, lock.release()).await else { return false };
        if released.as_ref().is_err_and(|error| program::cause(error) == ErrorKind::Conflict) {
            term.on_lost();
        }
        released.is_ok()
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        // Without a release, a process of the job may still run, so the lease has to run out.
        std::mem::forget(self.lock.take());
    }
}
