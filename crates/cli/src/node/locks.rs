//! Locks of the library that the node holds for its clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rs2p_mesh::LockGuard;
use tokio::sync::OwnedRwLockReadGuard;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::model::error::{Error, ErrorKind};
use crate::model::key;
use crate::model::output::{Answer, Style};
use crate::model::values::Lease;
use crate::node::dictionary::on;
use crate::node::host::Host;

/// A lock in use. Dropping it lets the lease run out.
pub(crate) struct Held {
    pub(crate) guard: Option<LockGuard>,
    /// Why the node may not know of other holders.
    pub(crate) warning: Option<String>,
    _local: OwnedRwLockReadGuard<()>,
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

/// The locks of clients without a lasting connection. Each is released unless its client renews it.
#[derive(Clone, Default)]
pub(super) struct Grants(Arc<Mutex<BTreeMap<Id, Granted>>>);

/// A key and a fencing token.
type Id = (Vec<u8>, u64);

struct Granted {
    held: Held,
    lease: Duration,
    until: Instant,
    timer: JoinSet<()>,
}

impl Host {
    pub(crate) async fn take_lock(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Held, Error> {
        let name = key::to_text(key);
        let not_free = || {
            let text = match wait.filter(|wait| !wait.is_zero()).map(humantime::format_duration) {
                Some(wait) => format!("the lock `{name}` was not free within {wait}"),
                None => format!("the lock `{name}` is not free"),
            };
            Error::new(ErrorKind::Conflict, text)
        };
        let warning = self.ready_for_commands().await;
        self.require_member()?;
        let begun = Instant::now();
        let local = timeout(wait.unwrap_or(Duration::MAX), self.local_lock(key).read_owned());
        let local = local.await.map_err(|_| not_free())?;
        let wait = wait.map(|wait| wait.saturating_sub(begun.elapsed()));
        let guard = self.layer.lock(key, lease, wait).await?.ok_or_else(not_free)?;
        // The holder's lease also runs out here if this node is excluded while it waits.
        self.require_member()?;
        Ok(Held { guard: Some(guard), warning, _local: local })
    }

    /// On `sync`, a lock rests on the lease of its key, so the library would leave that key out of a deletion.
    pub(super) async fn check_unlocked(&self, prefix: &[u8]) -> Result<(), Error> {
        for key in self.locked_keys() {
            if self.layer.name() == "sync"
                && key.starts_with(prefix)
                && self.dictionary()?.get(&key).await?.is_some()
            {
                let text =
                    format!("nothing was deleted: release the lock {} first", key::to_word(&key));
                return Err(Error::new(ErrorKind::Conflict, text));
            }
        }
        Ok(())
    }

    pub(super) async fn release(&self, id: &Id) -> Answer {
        let held = self.grants.table().remove(id).ok_or_else(|| not_held(id))?.held;
        let was_held = held.guard.as_ref().is_some_and(LockGuard::is_held);
        held.release().await;
        if !was_held {
            return Err(not_held(id));
        }
        // A guard does not report whether its release has reached the network.
        let holder = self.dictionary()?.holder(&id.0).await;
        if holder.is_ok_and(|it| it.is_none_or(|(_, token)| token != Some(id.1))) {
            return Ok(on("lock_release", &id.0));
        }
        let text = "the release is not confirmed: the lock ends with its lease at the latest";
        Err(Error::new(ErrorKind::Timeout, text))
    }

    pub(super) async fn acquire(
        &self,
        key: Vec<u8>,
        Lease(lease): Lease,
        wait: Duration,
    ) -> Answer {
        if let Some(why) = self.cut_off() {
            return Err(Error::new(ErrorKind::Incomplete, format!("{why}: use another node")));
        }
        check_room(&self.grants.table())?;
        let mut held = self.take_lock(&key, lease, Some(wait)).await?;
        let id = (key, held.guard.as_ref().map_or(0, LockGuard::token));
        let mut table = self.grants.table();
        // Other requests may have taken the room meanwhile.
        check_room(&table).inspect_err(|_| drop(held.guard.take()))?;
        table.insert(
            id.clone(),
            Granted { held, lease, until: Instant::now() + lease, timer: JoinSet::new() },
        );
        drop(table);
        Ok(self.grants.renew("lock_acquire", &id)?.line([(Style::Plain, id.1.to_string())]))
    }
}

impl Grants {
    pub(super) fn renew(&self, command: &str, id: &Id) -> Answer {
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
        let left = granted.until.min(confirmed.into()) - now;
        Ok(on(command, &id.0)
            .field("token", id.1.to_string())
            .field("left_ms", left.as_millis() as u64))
    }

    /// Lets all leases run out, because their holders may still be at work.
    pub(super) fn abandon(&self) {
        self.table().clear();
    }

    async fn expire(self, id: Id, until: Instant) {
        sleep_until(until).await;
        let mut table = self.table();
        if table.get(&id).is_some_and(|it| it.until == until) {
            // Dropping the guard itself releases the lock.
            drop(table.remove(&id).and_then(|mut it| it.held.guard.take()));
        }
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<Id, Granted>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn check_room(table: &BTreeMap<Id, Granted>) -> Result<(), Error> {
    if table.len() < MAX_GRANTS {
        return Ok(());
    }
    let text = format!("this node holds {MAX_GRANTS} locks: release some, or use another node");
    Err(Error::new(ErrorKind::Full, text))
}

fn not_held((key, token): &Id) -> Error {
    let text = format!(
        "this node does not hold the lock {} with the token {token}: it has ended, or another node \
         has granted it. Stop the work, and acquire it again",
        key::to_word(key)
    );
    Error::new(ErrorKind::Conflict, text)
}

const MAX_GRANTS: usize = 1_024;
