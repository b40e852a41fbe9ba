//! The locks that a node holds for its clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::key;
use rs2p_control::output::Output;
use rs2p_control::replies::Renewal;
use rs2p_mesh::LockGuard;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::node::render::on;

/// A lock in use. Dropping it lets the lease run out.
pub(crate) struct Held {
    pub guard: Option<LockGuard>,
    /// Why the node may not know of other holders.
    pub warning: Option<String>,
    /// Lists the key among the locked ones of this node.
    pub(super) _mark: Arc<()>,
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(guard) = self.guard.take() {
            guard.abandon();
        }
    }
}

impl Held {
    pub(crate) async fn release(mut self) {
        if let Some(guard) = self.guard.take() {
            guard.release().await;
        }
    }
}

/// The locks of a dictionary that their clients renew. Each is released when its client does not.
#[derive(Clone, Default)]
pub(super) struct Grants(Arc<Mutex<BTreeMap<Id, Granted>>>);

/// The shared locks that this node has granted to such clients. They only count towards the limit.
#[derive(Default)]
pub(super) struct Issued {
    pub(super) tokens: BTreeMap<Vec<u8>, u64>,
    /// When a check has last found all of them held.
    pub(super) full_since: Option<Instant>,
}

/// A key and a fencing token.
pub(crate) type Id = (Vec<u8>, u64);

pub(super) struct Granted {
    held: Arc<Held>,
    lease: Duration,
    until: Instant,
    timer: JoinSet<()>,
    /// Reports a loss to the connection of the holder. It shares `held`.
    reporter: JoinSet<()>,
    /// The lock of a call counts towards the limit of calls.
    pub(super) place: Option<OwnedSemaphorePermit>,
}

/// The call that takes a lock, and renews it by further calls.
pub(crate) struct Claimant {
    pub(crate) place: Option<OwnedSemaphorePermit>,
    pub(crate) on_loss: Box<dyn FnOnce() + Send>,
}

impl Granted {
    pub(super) fn new(held: Held, lease: Duration, claimant: Option<Claimant>) -> Self {
        let (held, until) = (Arc::new(held), Instant::now() + lease);
        let (timer, reporter) = (JoinSet::new(), JoinSet::new());
        let mut granted = Self { held: held.clone(), lease, until, timer, reporter, place: None };
        if let Some(Claimant { place, on_loss }) = claimant {
            granted.place = place;
            granted.reporter.spawn(async move {
                if let Some(guard) = &held.guard {
                    guard.lost().await;
                    on_loss();
                }
            });
        }
        granted
    }

    /// Frees the lock. Returns whether it has lasted until now.
    pub(super) async fn release(mut self) -> bool {
        self.reporter.shutdown().await;
        let Some(held) = Arc::into_inner(self.held) else { return false };
        let was_held = held.guard.as_ref().is_some_and(LockGuard::is_held);
        held.release().await;
        was_held
    }
}

impl Grants {
    /// Returns the new deadline.
    pub(super) fn renew(&self, id: &Id) -> Result<Instant, Error> {
        let (mut table, now) = (self.table(), Instant::now());
        let granted = table.get_mut(id).filter(|it| now < it.until).ok_or_else(|| not_held(id))?;
        let guard = granted.held.guard.as_ref().filter(|guard| guard.is_held());
        let Some(confirmed) = guard.and_then(LockGuard::deadline) else {
            table.remove(id);
            return Err(not_held(id));
        };
        granted.until = now + granted.lease;
        granted.timer = JoinSet::new();
        granted.timer.spawn(self.clone().expire(id.clone(), granted.until));
        // If this node fails now, the lock lasts only as long as the network has confirmed.
        Ok(granted.until.min(confirmed.into()))
    }

    /// Lets all leases run out, because their holders may still be at work.
    pub(super) fn abandon(&self) {
        self.table().clear();
    }

    async fn expire(self, id: Id, until: Instant) {
        sleep_until(until).await;
        let expired =
            self.table().extract_if(&id..=&id, |_, granted| granted.until == until).next();
        if let Some((_, mut granted)) = expired {
            // This task is the timer, and has to outlast it.
            granted.timer.detach_all();
            granted.release().await;
        }
    }

    /// How many count towards the limit of `lock_acquire`.
    pub(super) fn without_place(table: &BTreeMap<Id, Granted>) -> usize {
        table.values().filter(|granted| granted.place.is_none()).count()
    }

    pub(super) fn table(&self) -> MutexGuard<'_, BTreeMap<Id, Granted>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn renewal(command: &str, (key, token): &Id, deadline: Instant) -> Output {
    let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis() as u64;
    on(command, key).with(Renewal { token: token.to_string(), left_ms })
}

pub(super) fn not_held((key, token): &Id) -> Error {
    let text = format!(
        "this node does not hold the lock {} with the token {token}: it has ended, or another node \
         has granted it. Stop the work, and acquire it again",
        key::to_word(key)
    );
    Error::new(ErrorKind::Conflict, text)
}
