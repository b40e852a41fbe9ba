//! Locks and kept keys, which a node renews, and which the client takes to another member.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rmpv::Value;
use rs2p_control::condition::Condition;
use rs2p_control::key;
use rs2p_control::names::{FORCE, HOLD, KEEP, LOCK_RELEASE, RESUME, SET_IF};
use rs2p_control::values::Lease;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::answer::{Answer, Event};
use crate::client::Client;
use crate::error::{Error, ErrorKind, allow};
use crate::guard::{Deadline, Guard, KeyGuard, LockGuard, Status, lock_lost};
use crate::link::{Departure, Link, Stream};
use crate::request::{Request, seconds};
use crate::route::PAUSE;
use crate::target::Search;

impl Client {
    /// Waits for a lock, which outlasts a crashed holder by up to `lease`: whole seconds, at most one day. It is not
    /// reentrant. Dropping the future leaves the queue.
    pub async fn lock(&self, key: impl AsRef<[u8]>, lease: Duration) -> Result<LockGuard, Error> {
        self.acquire(key.as_ref(), lease, None).await
    }

    /// As [`lock`](Self::lock), but `None` unless the lock is free.
    pub async fn try_lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<Option<LockGuard>, Error> {
        self.lock_within(key, lease, Duration::ZERO).await
    }

    /// As [`lock`](Self::lock), but `None` unless the lock is free within `wait`.
    pub async fn lock_within(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<LockGuard>, Error> {
        let end = Instant::now().checked_add(wait);
        allow(ErrorKind::Conflict, self.acquire(key.as_ref(), lease, end).await)
    }

    /// Registers a key that ends with its guard, or at most `ttl` after this process.
    pub async fn set_ephemeral(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
        ttl: Duration,
    ) -> Result<KeyGuard, Error> {
        let (key, value) = (key.as_ref(), value.into());
        let request = Request::read(KEEP).key(key).payload(value.clone()).word(&seconds(ttl));
        let (stream, _) = self.begin(|| request.clone(), Departure::Abandon, None).await?;
        let period = ttl.max(Duration::from_secs(1));
        let (client, key, status) = (self.clone(), Bytes::copy_from_slice(key), Status::new(None));
        let subject = Subject::Key(value);
        Ok(KeyGuard(Holder { client, key, subject, period, request, stream, status }.spawn()))
    }

    async fn acquire(
        &self,
        key: &[u8],
        lease: Duration,
        end: Option<Instant>,
    ) -> Result<LockGuard, Error> {
        if lease > Lease::LONGEST {
            tracing::warn!("a lease lasts at most one day, so that of {lease:?} is shortened");
        }
        let period = lease.clamp(Duration::from_secs(1), Lease::LONGEST);
        for _ in 0..MAX_LATE_GRANTS {
            let mut grant = self.await_grant(key, period, end).await?;
            if grant.deadline.left() > period / 4 {
                return Ok(grant.into_guard());
            }
            // This process was paused, or the grant was delayed. Nothing has run under it.
            grant.holder.stream.link.doubt();
            grant.holder.release().await?;
        }
        Err(lock_lost("each grant has arrived too late: choose a longer lease"))
    }

    pub(crate) async fn await_grant(
        &self,
        key: &[u8],
        period: Duration,
        end: Option<Instant>,
    ) -> Result<Grant, Error> {
        let request = Request::read(HOLD).key(key).word(&seconds(period));
        // Rounded up, so that the node's message names the wait as the caller did.
        let millis = |end: Instant| (end - Instant::now()).as_micros().div_ceil(10_000) * 10;
        let waiting = || request.clone().optional(end.map(|end| format!("{}ms", millis(end))));
        let (stream, reply) = self.begin(waiting, Departure::Cancel, end).await?;
        let token = reply.token.as_ref().and_then(|token| token.parse().ok());
        let token = token.ok_or_else(|| Error::unreadable("it has no token"))?;
        let deadline = deadline_of(&reply, &stream.link);
        let holder = Holder {
            client: self.clone(),
            key: Bytes::copy_from_slice(key),
            subject: Subject::Lock(token),
            period,
            request: request.word(&format!("--token={token}")),
            stream,
            status: Status::new(Some(deadline)),
        };
        Ok(Grant { holder, token, deadline, warning: reply.warning })
    }

    /// Starts a stream on any member, and returns it with its reply.
    async fn begin(
        &self,
        request: impl Fn() -> Request,
        waiting: Departure,
        end: Option<Instant>,
    ) -> Result<(Stream, Box<Answer>), Error> {
        let persists = match self.0.holds.target.search {
            Search::OneRound => return self.begin_in_one_round(request, waiting, end).await,
            Search::Timeout => false,
            Search::WholeWait => matches!(waiting, Departure::Cancel),
        };
        let search = || {
            let mut attempts = self.0.holds.attempts();
            if let Some(end) = end {
                attempts.deadline =
                    attempts.deadline.min(end.max(Instant::now() + SHORTEST_SEARCH));
            }
            if persists {
                let latest = Instant::now() + LONGEST_SEARCH;
                attempts.deadline = attempts.deadline.max(end.unwrap_or(latest).min(latest));
            }
            attempts
        };
        let mut attempts = search();
        loop {
            let (link, sent) = (attempts.link().await?, Instant::now());
            match self.begin_on(&link, &request(), waiting).await {
                Ok(begun) => return Ok(begun),
                Err(error) => {
                    // The time in the queue of a member that has then failed does not count.
                    if link.health.borrow().is_over {
                        attempts.deadline =
                            search().deadline.min(attempts.deadline + sent.elapsed());
                    }
                    attempts.on_failure(&link, error).await?;
                }
            }
        }
    }

    async fn begin_in_one_round(
        &self,
        request: impl Fn() -> Request,
        waiting: Departure,
        end: Option<Instant>,
    ) -> Result<(Stream, Box<Answer>), Error> {
        let route = &self.0.holds;
        let end = end.map(|end| end.max(Instant::now() + SHORTEST_ROUND));
        let (mut refusals, mut drops) = (0, 0);
        loop {
            let (link, sent) = (route.link().await?, Instant::now());
            let error = match self.begin_on(&link, &request(), waiting).await {
                Err(error) if error.is_transient() && route.is_remote() => error,
                result => return result,
            };
            // A member that has failed has not refused.
            if link.health.borrow().is_over {
                // A call that has waited in a queue was taken, so it begins a new search.
                drops = if sent.elapsed() < SHORTEST_ROUND { drops + 1 } else { 0 };
                if PAUSE * drops > route.target.timeout.max(SHORTEST_ROUND) {
                    return Err(error);
                }
                sleep(PAUSE).await;
                continue;
            }
            refusals += 1;
            if refusals >= route.target.urls.len() || end.is_some_and(|end| Instant::now() > end) {
                return Err(error);
            }
            link.retire(&error);
        }
    }

    async fn begin_on(
        &self,
        link: &Arc<Link>,
        request: &Request,
        waiting: Departure,
    ) -> Result<(Stream, Box<Answer>), Error> {
        let begun = async {
            let mut stream = link.clone().open(request, [waiting, holding(link)])?;
            let reply = stream.next().await?;
            if let Some(warning) = &reply.warning {
                tracing::warn!("{warning}");
            }
            Ok((stream, reply))
        };
        let mut closing = self.0.closing.subscribe();
        tokio::select! {
            biased;
            // A waiter must not get the lock that its closing client releases.
            _ = closing.wait_for(|is_closing| *is_closing) => Err(Error::closed()),
            begun = begun => begun,
        }
    }
}

/// A lock whose renewals nobody follows yet.
pub(crate) struct Grant {
    holder: Holder,
    token: u64,
    deadline: Deadline,
    pub(crate) warning: Option<String>,
}

impl Grant {
    pub(crate) fn into_guard(self) -> LockGuard {
        LockGuard { guard: self.holder.spawn(), token: self.token }
    }
}

/// The task behind a guard.
struct Holder {
    client: Client,
    key: Bytes,
    subject: Subject,
    /// The lease, or the time to live.
    period: Duration,
    /// Continues the hold on any member.
    request: Request,
    stream: Stream,
    status: Status,
}

enum Subject {
    Lock(u64),
    Key(Value),
}

impl Holder {
    fn spawn(self) -> Guard {
        let ((wanted, dropped), closing) = (oneshot::channel(), self.client.0.closing.subscribe());
        let (key, status) = (self.key.clone(), self.status.clone());
        Guard { key, status, wanted, task: tokio::spawn(self.run(dropped, closing)) }
    }

    async fn run(
        mut self,
        mut dropped: oneshot::Receiver<()>,
        mut closing: watch::Receiver<bool>,
    ) -> Result<(), Error> {
        let status = self.status.clone();
        let loss = tokio::select! {
            biased;
            Err(error) = self.follow() => Some(error),
            _ = &mut dropped => None,
            _ = closing.wait_for(|is_closing| *is_closing) => None,
            error = status.lost() => Some(error),
        };
        status.set(Err(self.loss(loss.clone().unwrap_or_else(Error::closed))));
        let key = key::to_word(&self.key);
        if let Some(error) = loss {
            tracing::warn!("{key} is no longer held: {error}");
            return Err(self.loss(error));
        }
        let released = self.release().await;
        released.inspect_err(|error| tracing::warn!("{key} may stay until it expires: {error}"))
    }

    async fn follow(&mut self) -> Result<Infallible, Error> {
        // Renewals come every quarter of the period.
        let mut patience = self.period * 2 / 5;
        loop {
            let Ok(line) = timeout(patience, self.stream.next()).await else {
                self.stream.link.doubt();
                patience = self.period / 10;
                continue;
            };
            match line {
                Ok(line) if line.event == Some(Event::Lost) => return Err(replaced()),
                Ok(line) if matches!(line.event, None | Some(Event::Renewed)) => {
                    patience = self.period * 2 / 5;
                    if let Subject::Lock(_) = self.subject {
                        self.status.set(Ok(Some(deadline_of(&line, &self.stream.link))));
                    }
                }
                Ok(_) => {}
                Err(error) => {
                    self.resume(error).await?;
                    // The stream of a lock still owes its reply.
                    let owes_reply = matches!(self.subject, Subject::Lock(_));
                    patience = if owes_reply { self.period / 5 } else { self.period * 2 / 5 };
                }
            }
        }
    }

    /// Replaces a stream that has ended.
    async fn resume(&mut self, mut error: Error) -> Result<(), Error> {
        loop {
            let can_move = match self.subject {
                // Without a store, a node of this machine that restarts would grant the lock again.
                Subject::Lock(_) => {
                    error.is_transient()
                        && self.stream.link.is_ring
                        && self.client.0.holds.is_remote()
                }
                // A conflict is the lease of the last node of a dictionary, which runs out.
                Subject::Key(_) => error.is_transient() || error.kind() == ErrorKind::Conflict,
            };
            if !can_move {
                return Err(error);
            }
            self.stream.link.doubt();
            sleep(PAUSE).await;
            match self.reopen().await {
                Ok(stream) => {
                    self.stream = stream.ok_or_else(replaced)?;
                    return Ok(());
                }
                Err(next) => error = next,
            }
        }
    }

    /// Nothing if another client has replaced the key while no node could report that.
    async fn reopen(&self) -> Result<Option<Stream>, Error> {
        let route = &self.client.0.holds;
        if let Subject::Key(own) = &self.subject
            && let Some(found) =
                route.ask(Request::read("get").key(&self.key)).await?.take_value()?
            && Condition::equal_to(&found) != Condition::equal_to(own)
        {
            return Ok(None);
        }
        let link = route.link().await?;
        let departure = [Departure::Abandon, holding(&link)];
        if let Subject::Key(_) = self.subject {
            let mut stream = link.clone().open(&self.request.clone().word(RESUME), departure)?;
            let reply = loop {
                match timeout(self.period / 5, stream.next()).await {
                    Ok(reply) => break reply,
                    Err(_) => link.doubt(),
                }
            };
            // Nodes up to 0.1.2 cannot compare and write in one step.
            if allow(ErrorKind::Usage, reply)?.is_some() {
                return Ok(Some(stream));
            }
        }
        link.open(&self.request, departure).map(Some)
    }

    async fn release(&mut self) -> Result<(), Error> {
        self.stream.cancel();
        let error = loop {
            let Ok(line) = timeout(LATE_RELEASE, self.stream.next()).await else {
                self.stream.link.doubt();
                continue;
            };
            match line.map(|line| (line.event, line.warning)) {
                Ok((Some(Event::End), None)) => return Ok(()),
                Ok((Some(Event::End), Some(warning))) => {
                    break Error::new(ErrorKind::Timeout, warning);
                }
                Ok((Some(Event::Lost), _)) => return Err(self.loss(replaced())),
                Ok(_) => {}
                Err(error) => break error,
            }
        };
        let is_ring = self.stream.link.is_ring;
        // The token and the condition make these safe to repeat.
        let request = match &self.subject {
            Subject::Lock(_) if !is_ring => return Err(error),
            Subject::Lock(token) => {
                Request::read(LOCK_RELEASE).key(&self.key).word(&token.to_string())
            }
            Subject::Key(own) => {
                let deletion = Request::read(SET_IF).key(&self.key).value(own).value(&Value::Nil);
                deletion.optional((!is_ring).then(|| FORCE.to_owned()))
            }
        };
        allow(ErrorKind::Conflict, self.client.0.holds.ask(request).await).map(drop)
    }

    fn loss(&self, cause: Error) -> Error {
        match self.subject {
            Subject::Lock(_) if cause.kind() != ErrorKind::LockLost => {
                lock_lost(&cause).with_cause(cause)
            }
            _ => cause,
        }
    }
}

/// In a dictionary, a lock or a kept key rests on the lease of its node.
fn holding(link: &Link) -> Departure {
    if link.is_ring { Departure::Abandon } else { Departure::Stay }
}

fn deadline_of(report: &Answer, link: &Link) -> Deadline {
    // Clocks differ in speed.
    let certain = Duration::from_millis(report.left_ms.into()) * 49 / 50;
    let sent = link.local_time(report.until_ms.saturating_sub(report.left_ms.into()));
    Deadline::at(sent.map_or_else(Instant::now, |sent| sent + certain))
}

fn replaced() -> Error {
    Error::new(ErrorKind::Conflict, "it has expired, or another client has replaced or removed it")
}

/// After so many grants that have arrived too late to be of use, the lease counts as too short.
const MAX_LATE_GRANTS: usize = 3;

/// After so long without the confirmation of a release, the client looks for another member.
const LATE_RELEASE: Duration = Duration::from_secs(1);

/// How long a lock looks for a member, however short its wait is.
const SHORTEST_SEARCH: Duration = Duration::from_secs(5);

/// Even a lock that does not wait passes over members that refuse within this time.
const SHORTEST_ROUND: Duration = Duration::from_millis(1_500);

/// Stands for a wait without a limit.
const LONGEST_SEARCH: Duration = Duration::from_secs(365 * 86_400);
