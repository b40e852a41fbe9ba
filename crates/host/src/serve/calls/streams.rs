//! The calls that go on after their reply: watches, locks and kept keys.
//!
//! Only a cancellation releases a lock or deletes a key. When the connection or the node ends, the
//! holder may still be at work, and may continue on another member.
//!
//! Clients up to 0.1.3 hold locks and keys in this way. Later ones renew by themselves.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use rs2p_control::calls::End;
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_control::names::{
    HOLD, KEEP, KEY_LOST, KEY_RENEWED, LOCK_LOST, LOCK_RENEWED, WATCH, WATCH_MESSAGES,
};
use rs2p_control::output::Output;
use rs2p_control::replies::Grant;
use rs2p_control::replies::data::OfKey;
use rs2p_control::stream::{Claim, Hold, Stream, Subject};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::Connection;
use super::outbox::Frame;
use crate::classify::classify;
use crate::node::grants::{Held, Id};
use crate::node::host::Host;
use crate::node::keep::Kept;
use crate::node::render::on;
use crate::node::watch::Subscription;
use crate::serve::hold::with_deadline;

pub(super) enum Open<'a> {
    Watch(Subscription),
    Lock(Lock),
    Key(Kept<'a>),
}

pub(super) struct Lock {
    id: Id,
    lease: Duration,
    deadline: Instant,
    /// Nothing if the client has brought its token, so that no guard renews the lock.
    held: Option<Held>,
}

/// What a stream does next.
enum Step {
    Event(Output),
    /// An event that its client has to answer within this time.
    Renewal(Output, Duration),
    /// The end, with the event that precedes it.
    Last(Option<Output>, End),
}

impl<'a> Open<'a> {
    /// Starts a stream, and returns its reply.
    pub(super) async fn start(
        host: &'a Arc<Host>,
        stream: Stream,
    ) -> Result<(Output, Self), Error> {
        Ok(match stream {
            Stream::Watch(subject) => {
                let name =
                    if matches!(subject, Subject::Messages) { WATCH_MESSAGES } else { WATCH };
                (Output::reply(name), Self::Watch(host.watch(subject).await?))
            }
            Stream::Hold(hold) => {
                let lock = Lock::take(host, hold).await?;
                let warning = lock.held.as_ref().and_then(|held| held.warning.clone());
                let reply =
                    on(HOLD, &lock.id.0).with(Grant { token: lock.id.1.to_string(), warning });
                (with_deadline(reply, lock.deadline.into_std()), Self::Lock(lock))
            }
            Stream::Keep(keep) => {
                let kept = host.keep(keep).await?;
                (on(KEEP, kept.key()), Self::Key(kept))
            }
        })
    }

    /// Sends the reply and all events but `end`.
    pub(super) async fn follow(
        mut self,
        id: u64,
        connection: &Connection,
        reply: Output,
        cancelled: oneshot::Receiver<()>,
    ) -> End {
        let host = &connection.host;
        let is_sent = connection.outbox.send(Frame::of(id, reply)).await;
        if !is_sent && matches!(&self, Self::Lock(Lock { held: Some(_), .. })) {
            // No client has its token.
            return self.finish(host).await;
        }
        // Holders get a moment to release what they have.
        let is_watch = matches!(self, Self::Watch(_));
        let stop = async { if is_watch { host.ending().await } else { host.closing().await } };
        tokio::select! {
            biased;
            cancelled = cancelled => if cancelled.is_err() {
                return End::because("the client has closed the connection");
            },
            () = stop => return End::because("the node stops"),
            end = self.report(id, connection) => return end,
        }
        self.finish(host).await
    }

    async fn report(&mut self, id: u64, connection: &Connection) -> End {
        let begun = Instant::now();
        loop {
            let (event, end) = match self.step(&connection.host).await {
                // A client that has waited for its lock has had nothing to answer.
                Step::Renewal(_, limit)
                    if begun.elapsed() > limit && connection.has_vanished(limit) =>
                {
                    return End::because("the client has not answered the renewals");
                }
                // The rights of its token can have changed.
                Step::Renewal(..)
                    if let Some(Err(refusal)) =
                        connection.remote.as_ref().map(|it| it.admit(HOLD)) =>
                {
                    return End::because(refusal.text);
                }
                Step::Event(event) | Step::Renewal(event, _) => (Some(event), None),
                Step::Last(event, end) => (event, Some(end)),
            };
            if let Some(event) = event {
                // If this fails, the connection ends all its calls.
                connection.outbox.send(Frame::of(id, event)).await;
            }
            if let Some(end) = end {
                return end;
            }
        }
    }

    async fn step(&mut self, host: &Host) -> Step {
        let event = |name, key| Output::event(name).with(OfKey(key));
        match self {
            Self::Watch(events) => match events.next().await {
                Some(event) if event.is("missed") && event.get("reason").is_some() => {
                    Step::Last(Some(event), End::because("changes were missed"))
                }
                Some(event) => Step::Event(event),
                None => Step::Last(None, End::because("the watch has ended")),
            },
            Self::Lock(lock) => match lock.renewal(host).await {
                Some(deadline) => {
                    lock.deadline = deadline;
                    let renewed =
                        with_deadline(event(LOCK_RENEWED, &lock.id.0), deadline.into_std());
                    Step::Renewal(renewed, lock.lease)
                }
                None if host.is_closing() => Step::Last(None, End::because("the node stops")),
                None => {
                    Step::Last(Some(event(LOCK_LOST, &lock.id.0)), End::because("the lock is lost"))
                }
            },
            Self::Key(kept) => match kept.renew().await {
                Ok(true) => Step::Renewal(event(KEY_RENEWED, kept.key()), kept.ttl()),
                Ok(false) => {
                    let end = End::because("the key was replaced or deleted");
                    Step::Last(Some(event(KEY_LOST, kept.key())), end)
                }
                Err(error) => Step::Last(None, End::because(error.text)),
            },
        }
    }

    /// Releases the lock, or deletes the key.
    async fn finish(self, host: &Host) -> End {
        let is_shared = host.dictionary().is_ok_and(|node| node.shared_locks().is_some());
        let finished = match self {
            Self::Watch(_) => Ok(()),
            Self::Lock(Lock { held: Some(held), .. }) if !is_shared => {
                held.release().await;
                Ok(())
            }
            // Unlike a guard, a release by token reports whether the ring has confirmed it.
            Self::Lock(Lock { id, held, .. }) => {
                drop(held);
                host.release(&id).await.map(drop)
            }
            Self::Key(kept) => kept.delete().await,
        };
        // A conflict means that it is no longer the client's.
        let failure = finished.err().filter(|error| error.kind != ErrorKind::Conflict);
        End { reason: None, warning: failure.map(|error| error.text) }
    }
}

impl Lock {
    async fn take(host: &Host, Hold { key, lease, claim, .. }: Hold) -> Result<Self, Error> {
        match claim {
            Claim::Wait(wait) => {
                let held = host.take_lock(&key, lease, wait).await?;
                let guard = held.guard.as_ref().ok_or(rs2p_mesh::Stopped).map_err(classify)?;
                let deadline = guard.deadline().map_or_else(Instant::now, Instant::from_std);
                Ok(Self { id: (key, guard.token()), lease, deadline, held: Some(held) })
            }
            Claim::Token(token) => {
                let id = (key, token);
                let deadline = host.renew_shared(&id).await?;
                Ok(Self { id, lease, deadline, held: None })
            }
        }
    }

    /// The next deadline; nothing once the lock is lost.
    async fn renewal(&self, host: &Host) -> Option<Instant> {
        if let Some(held) = &self.held {
            let changed = held.guard.as_ref()?.deadline_changed(self.deadline.into_std()).await;
            // The network has ended the locks of an excluded node.
            return changed.filter(|_| !host.is_excluded()).map(Instant::from_std);
        }
        let renewed = async {
            sleep(self.deadline.saturating_duration_since(Instant::now()) / 4).await;
            loop {
                match host.renew_shared(&self.id).await {
                    Err(error) if error.outcome != Outcome::Refused => sleep(PAUSE).await,
                    result => return result.ok(),
                }
            }
        };
        timeout_at(self.deadline, renewed).await.ok()?
    }
}

/// Before a renewal that has failed is repeated.
const PAUSE: Duration = Duration::from_millis(100);
