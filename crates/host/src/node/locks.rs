//! Locks of the library that the node takes for its clients.
//!
//! Any member of a ring renews or releases a lock by its token, so a node keeps no guard for it. In a
//! dictionary, only the granting node can do that.

use std::time::Duration;

use futures_util::future::join_all;
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_control::key;
use rs2p_control::names::{LOCK_ACQUIRE, LOCK_RELEASE, LOCK_RENEW};
use rs2p_control::output::{Answer, Style};
use rs2p_control::replies::Grant;
use rs2p_control::values::Lease;
use rs2p_mesh::LockGuard;
use tokio::time::{Instant, sleep};

use super::grants::{Claimant, Granted, Grants, Held, Id, Issued, not_held, renewal};
use crate::classify::classify;
use crate::node::host::Host;
use crate::node::render::on;

impl Host {
    /// Waits for a lock. The `wait` counts from this call.
    pub(crate) async fn take_lock(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Held, Error> {
        tokio::select! {
            biased;
            taken = self.request_lock(key, lease, wait) => taken,
            Some(outage) = self.outage_after(wait) => {
                let text = format!("the lock `{}` was not granted in time: {outage}", key::to_text(key));
                Err(Error::new(ErrorKind::Timeout, text).with_outcome(Outcome::NotNow))
            }
        }
    }

    /// Completes when the wait is over, and the ring has no majority. The library goes on waiting for
    /// the answer of the owner, which is right for a slow connection and for a takeover.
    async fn outage_after(&self, wait: Option<Duration>) -> Option<String> {
        // A dictionary grants locks without its peers.
        let node = self.layer.dictionary().filter(|node| node.shared_locks().is_some())?;
        sleep(wait?.max(SHORTEST_WAIT)).await;
        loop {
            if let Some(outage) = node.outage() {
                return Some(outage);
            }
            sleep(GLANCE).await;
        }
    }

    async fn request_lock(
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
        let begun = Instant::now();
        let left = || wait.map(|wait| wait.saturating_sub(begun.elapsed()));
        let warning = self.ready_for_commands().await;
        self.require_member()?;
        let mark = self.mark_locked(key);
        let guard = self.layer.lock(key, lease, left()).await?.ok_or_else(not_free)?;
        // The holder's lease also runs out here if this node is excluded while it waits.
        self.require_member()?;
        Ok(Held { guard: Some(guard), warning, _mark: mark })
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

    pub(super) async fn renew(&self, id: &Id) -> Answer {
        if let Some(locks) = self.dictionary()?.shared_locks() {
            self.require_member()?;
            let deadline = locks.renew(&id.0, id.1).await?.ok_or_else(|| ended(id))?;
            return Ok(renewal(LOCK_RENEW, id, deadline));
        }
        // The network has ended the locks of an excluded node, so the holder has to stop now.
        if self.is_excluded()
            && self.grants.table().get(id).is_some_and(|lock| lock.place.is_some())
        {
            return Err(ended(id));
        }
        self.require_member()?;
        Ok(renewal(LOCK_RENEW, id, self.grants.renew(id)?))
    }

    /// Leaves the renewals of a lock that has been taken to its client. Returns the deadline with it.
    pub(crate) fn hand_over(
        &self,
        key: Vec<u8>,
        lease: Duration,
        held: Held,
        claimant: Claimant,
    ) -> Result<(Id, Grant, Instant), Error> {
        let guard = held.guard.as_ref().ok_or(rs2p_mesh::Stopped).map_err(classify)?;
        let id = (key, guard.token());
        let grant = Grant { token: id.1.to_string(), warning: held.warning.clone() };
        // A client requests a lock again if it has no time left.
        let deadline = if self.dictionary()?.shared_locks().is_some() {
            // The guard is abandoned, because any member renews the lock by its token.
            guard.deadline().map_or_else(Instant::now, Instant::from_std)
        } else {
            self.grants.table().insert(id.clone(), Granted::new(held, lease, Some(claimant)));
            self.grants.renew(&id).unwrap_or_else(|_| Instant::now())
        };
        Ok((id, grant, deadline))
    }

    pub async fn release(&self, id: &Id) -> Answer {
        if let Some(locks) = self.dictionary()?.shared_locks() {
            let was_held = locks.release(&id.0, id.1).await?;
            let tokens = &mut self.issued.lock().await.tokens;
            if tokens.get(&id.0) == Some(&id.1) {
                tokens.remove(&id.0);
            }
            return if was_held { Ok(on(LOCK_RELEASE, &id.0)) } else { Err(ended(id)) };
        }
        let granted = self.grants.table().remove(id).ok_or_else(|| not_held(id))?;
        if !granted.release().await {
            return Err(not_held(id));
        }
        // A guard does not report whether its release has reached the network.
        let holder = self.dictionary()?.holder(&id.0).await;
        if holder.is_ok_and(|it| it.is_none_or(|(_, token)| token != Some(id.1))) {
            return Ok(on(LOCK_RELEASE, &id.0));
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
        self.require_network()?;
        if self.dictionary()?.shared_locks().is_some() {
            return self.acquire_shared(key, lease, wait).await;
        }
        check_room(Grants::without_place(&self.grants.table()))?;
        let mut held = self.take_lock(&key, lease, Some(wait)).await?;
        let id = (key, held.guard.as_ref().map_or(0, LockGuard::token));
        let mut table = self.grants.table();
        // Other requests may have taken the room meanwhile.
        check_room(Grants::without_place(&table)).inspect_err(|_| drop(held.guard.take()))?;
        table.insert(id.clone(), Granted::new(held, lease, None));
        drop(table);
        let reply = renewal(LOCK_ACQUIRE, &id, self.grants.renew(&id)?);
        Ok(reply.line([(Style::Plain, id.1.to_string())]))
    }

    async fn acquire_shared(&self, key: Vec<u8>, lease: Duration, wait: Duration) -> Answer {
        self.make_room(&mut *self.issued.lock().await).await?;
        let mut held = self.take_lock(&key, lease, Some(wait)).await?;
        // Until the end, a failure or a cancellation drops the guard, which releases the lock.
        let guard = held.guard.take().ok_or(rs2p_mesh::Stopped).map_err(classify)?;
        let mut issued = self.issued.lock().await;
        self.make_room(&mut issued).await?;
        let id = (key, guard.token());
        let deadline = guard.deadline().ok_or_else(|| ended(&id))?;
        issued.tokens.insert(id.0.clone(), id.1);
        guard.abandon();
        Ok(renewal(LOCK_ACQUIRE, &id, deadline.into()).line([(Style::Plain, id.1.to_string())]))
    }

    /// At the limit, forgets the locks that have expired, or that another member has released.
    async fn make_room(&self, issued: &mut Issued) -> Result<(), Error> {
        let is_known = issued.full_since.is_some_and(|since| since.elapsed() < RECOUNT);
        if issued.tokens.len() >= MAX_GRANTS && !is_known {
            let node = self.dictionary()?;
            let holders = join_all(issued.tokens.keys().map(|key| node.holder(key))).await;
            let mut holders = holders.into_iter();
            issued.tokens.retain(|_, token| match holders.next() {
                Some(Ok(holder)) => holder.is_some_and(|(_, held)| held == Some(*token)),
                _ => true,
            });
            issued.full_since = (issued.tokens.len() >= MAX_GRANTS).then(Instant::now);
        }
        check_room(issued.tokens.len())
    }
}

fn ended((key, token): &Id) -> Error {
    let text = format!(
        "the token {token} does not hold the lock {}: it has ended. Stop the work, and acquire it again",
        key::to_word(key)
    );
    Error::new(ErrorKind::Conflict, text)
}

fn check_room(count: usize) -> Result<(), Error> {
    if count < MAX_GRANTS {
        return Ok(());
    }
    let text = format!("this node holds {MAX_GRANTS} locks: release some, or use another node");
    Err(Error::new(ErrorKind::Full, text))
}

/// How long even a single attempt waits for the ring. The lock's range may have a majority although
/// that of this node has none.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);

/// How often an overdue request looks for an outage.
const GLANCE: Duration = Duration::from_millis(250);

const MAX_GRANTS: usize = 1_024;

/// How long a node at its limit refuses locks before it checks the others again.
const RECOUNT: Duration = Duration::from_secs(5);
