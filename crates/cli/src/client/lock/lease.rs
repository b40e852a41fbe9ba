//! The client's side of the command `hold`: how long the lock is certain to last.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use rs2p_control::connection::{Connection, Protocol};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::key::{self, parse_key};
use rs2p_control::names::{END, LOCK_LOST, LOCK_RELEASE, LOCK_RENEWED, UNLOCK};
use rs2p_control::output::{Answer, Output};
use rs2p_control::replies::{Grant, LockDeadline};
use rs2p_control::stream::{Claim, Hold};
use tokio::time::{Instant, sleep, timeout};

use crate::client::target::Target;
use crate::client::{ask, call};

/// A lock that a node holds, or waits for, on behalf of this process. By URL, it moves to another
/// member of a ring when its node fails.
pub(super) struct Lease {
    target: Target,
    node: Connection,
    is_connected: bool,
    key: Vec<u8>,
    length: Duration,
    token: u64,
    end: Deadline,
    loss: Option<Loss>,
    /// The search for a member that renews the lock. It finds none if the lock has ended.
    moving: Option<LocalBoxFuture<'static, Option<(Connection, Output)>>>,
}

/// Why the lock cannot be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The node has reported it before the deadline.
    Reported,
    Disconnected,
    /// Only the time that the command needs to end is left of the lease.
    NotRenewed,
}

impl Lease {
    pub(super) async fn connect(target: &Target, length: Duration) -> Result<Self, Error> {
        let urls = target.urls();
        let protocol = if urls.is_empty() { Protocol::Records } else { Protocol::Calls };
        Ok(Self {
            target: target.clone(),
            node: target.connect_to(&urls, protocol).await?,
            is_connected: true,
            key: Vec::new(),
            length,
            token: 0,
            end: Deadline::after(Duration::ZERO),
            loss: None,
            moving: None,
        })
    }

    /// Waits for the lock, for `wait` since the command has `begun`. Returns the node's warning, if it has one.
    pub(super) async fn take(
        &mut self,
        key: &str,
        wait: Option<Duration>,
        begun: Instant,
    ) -> Result<Option<String>, Error> {
        self.key = parse_key(key)?;
        // Whole seconds are enough for a further attempt, and keep the wait in messages readable.
        let rest =
            || wait.map(|it| it.saturating_sub(Duration::from_secs(begun.elapsed().as_secs())));
        let hold = self.hold(Claim::Wait(rest()));
        let answer = if self.is_remote() {
            let words = || Hold { claim: Claim::Wait(rest()), ..hold.clone() }.to_words();
            // Even a single try passes over members that refuse at once.
            let until = wait.and_then(|wait| begun.checked_add(wait.max(SHORTEST_ATTEMPT)));
            call::start(&self.target, &mut self.node, words, until).await?
        } else {
            self.ask_locally(&hold).await?
        };
        let Grant { token, warning } = answer.read()?;
        let token = token.parse().ok();
        (self.token, self.end) = token.zip(Deadline::of(&answer, &self.node)).ok_or_else(|| {
            Error::failed(format!("the node `{}` has sent no token or deadline", self.node.node))
        })?;
        Ok(warning)
    }

    async fn ask_locally(&mut self, hold: &Hold) -> Answer {
        self.node.send(&hold.to_words()).await?;
        let answer = self.node.next().await?.ok_or_else(|| self.node.ended())?;
        // The arguments are valid, so the node does not know the command.
        if answer.kind() == Some(ErrorKind::Usage) {
            return Err(self.node.outdated());
        }
        answer.check().cloned()
    }

    pub(super) fn token(&self) -> u64 {
        self.token
    }

    /// Why the command has to end, if it has to. A loss is final.
    pub(super) fn loss(&mut self) -> Option<Loss> {
        if self.end.left() <= self.length / 4 {
            self.loss.get_or_insert(Loss::NotRenewed);
        }
        self.loss
    }

    /// Whether the command has to be killed, to be gone when the lease ends.
    pub(super) fn is_over(&self) -> bool {
        self.end.left() <= self.length / 10
    }

    /// Waits for the next report of a node. Cancel safe.
    pub(super) async fn changed(&mut self) {
        // Renewals come long before half of the lease has passed.
        let is_failing = !self.is_connected || self.end.left() <= self.length / 2;
        if is_failing && self.can_move() && self.loss.is_none() && self.moving.is_none() {
            let (urls, hold) =
                (self.target.urls_after(&self.node.node), self.hold(Claim::Token(self.token)));
            self.moving = Some(find_member(self.target.clone(), urls, hold).boxed_local());
        }
        tokio::select! {
            biased;
            output = next(&mut self.node), if self.is_connected => {
                if self.note(output).is_some_and(|it| it.is(LOCK_RENEWED)) && self.is_remote() {
                    call::acknowledge(&mut self.node).await;
                }
            }
            Some(found) = OptionFuture::from(self.moving.as_mut()) => {
                self.moving = None;
                let Some((node, reply)) = found else { return self.lose() };
                self.end = Deadline::of(&reply, &node).unwrap_or(self.end);
                // The former node notices the end of its connection, and stops renewing.
                (self.node, self.is_connected) = (node, true);
            }
            else => std::future::pending().await,
        }
    }

    /// Releases the lock, or leaves its queue. Returns whether a node has confirmed that.
    pub(super) async fn release(&mut self) -> bool {
        if self.is_remote() {
            return self.release_remotely().await;
        }
        // A node that hangs finds the command when it continues.
        let limit =
            if matches!(self.loss, None | Some(Loss::Reported)) { RELEASE } else { Duration::ZERO };
        if !matches!(timeout(RELEASE, self.node.send(&[UNLOCK])).await, Ok(Ok(()))) {
            return false;
        }
        let confirmed = async {
            while let Some(output) = self.receive().await {
                if !output.is_event() {
                    return output.kind().is_none();
                }
            }
            false
        };
        timeout(limit, confirmed).await.unwrap_or(false)
    }

    async fn release_remotely(&mut self) -> bool {
        let is_doubtful = self.moving.take().is_some();
        let limit = if is_doubtful { call::PAUSE } else { RELEASE };
        if self.is_connected && timeout(limit, call::cancel(&mut self.node)).await == Ok(true) {
            return true;
        }
        let words = [LOCK_RELEASE.to_owned(), key::to_text(&self.key), self.token.to_string()];
        let quiet = Target { json: false, quiet: true, ..self.target.clone() };
        self.can_move()
            && matches!(
                timeout(RELEASE, ask::exchange(&quiet, &words)).await,
                Ok(Ok((answer, _))) if matches!(answer.kind(), None | Some(ErrorKind::Conflict))
            )
    }

    async fn receive(&mut self) -> Option<Output> {
        let output = next(&mut self.node).await;
        self.note(output)
    }

    /// Applies a report, or the end of the reports.
    fn note(&mut self, output: Option<Output>) -> Option<Output> {
        let Some(output) = output.filter(|output| !output.is(END)) else {
            self.is_connected = false;
            if !self.can_move() {
                self.loss.get_or_insert(Loss::Disconnected);
            }
            return None;
        };
        if output.is(LOCK_RENEWED) {
            self.end = Deadline::of(&output, &self.node).unwrap_or(self.end);
        } else if output.is(LOCK_LOST) {
            self.lose();
        }
        Some(output)
    }

    fn lose(&mut self) {
        let is_early = !self.end.left().is_zero();
        self.loss.get_or_insert(if is_early { Loss::Reported } else { Loss::NotRenewed });
        self.end = Deadline::after(self.end.left().min(AFTER_LOSS + self.length / 10));
    }

    fn hold(&self, claim: Claim) -> Hold {
        Hold { key: self.key.clone(), lease: self.length, claim }
    }

    fn is_remote(&self) -> bool {
        self.node.protocol == Protocol::Calls
    }

    fn can_move(&self) -> bool {
        self.is_remote() && self.node.layer == "chord" && self.token != 0
    }
}

/// The next output of a node; nothing once it has ended. Cancel safe.
async fn next(node: &mut Connection) -> Option<Output> {
    loop {
        match node.next().await {
            // The deadline decides how long the node may be silent.
            Err(failure) if failure.kind == ErrorKind::Unresponsive => {}
            result => return result.ok().flatten(),
        }
    }
}

/// Asks one member after the other to renew a lock, until one does, or reports that it has ended.
async fn find_member(
    target: Target,
    mut urls: Vec<String>,
    hold: Hold,
) -> Option<(Connection, Output)> {
    loop {
        sleep(call::PAUSE).await;
        let attempt = async {
            let mut node = target.connect_to(&urls, Protocol::Calls).await?;
            let reply = call::ask(&mut node, hold.to_words()).await?;
            Ok::<_, Error>((node, reply))
        };
        match timeout((hold.lease / 10).max(SHORTEST_ATTEMPT), attempt).await {
            Ok(Ok(found)) => return Some(found),
            Ok(Err(error)) if error.kind == ErrorKind::Conflict => return None,
            _ => urls.rotate_left(1),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reported => "the key was released, or another node has overwritten or taken it",
            Self::Disconnected => "the node has ended",
            Self::NotRenewed => "the node did not renew its lease in time",
        })
    }
}

/// A moment by two clocks, of which the earlier one counts. The monotonic clock misses the time that
/// a report spent on its way, and that of a suspended machine. The wall clock can be set back.
#[derive(Clone, Copy)]
struct Deadline {
    monotonic: Instant,
    since_1970: Duration,
}

impl Deadline {
    fn after(time: Duration) -> Self {
        Self { monotonic: Instant::now() + time, since_1970: wall_clock() + time }
    }

    fn of(report: &Output, node: &Connection) -> Option<Self> {
        let LockDeadline { left_ms, until_ms } = report.read().ok()?;
        let monotonic = Instant::now().checked_add(Duration::from_millis(left_ms))?;
        let until_ms = until_ms.saturating_add_signed(node.clock_lead.saturating_neg());
        Some(Self { monotonic, since_1970: Duration::from_millis(until_ms) })
    }

    fn left(self) -> Duration {
        let left = self.monotonic.saturating_duration_since(Instant::now());
        left.min(self.since_1970.saturating_sub(wall_clock()))
    }
}

fn wall_clock() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// How long a node may take to confirm a release.
const RELEASE: Duration = Duration::from_secs(5);

/// How long a member may take to continue a lock, however short its lease is.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(1_500);

/// How long a command may clean up when others can have the lock already.
const AFTER_LOSS: Duration = Duration::from_secs(1);
