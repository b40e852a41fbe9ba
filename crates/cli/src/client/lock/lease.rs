//! The client's side of the command `hold`: how long the lock is certain to last.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::{Instant, timeout};

use crate::client::connection::Connection;
use crate::client::verbs::Target;
use crate::model::error::{Error, ErrorKind};
use crate::model::key::parse_key;
use crate::model::names::{HOLD, LOCK_LOST, LOCK_RENEWED, UNLOCK};
use crate::model::output::Output;
use crate::model::replies::{Grant, LockDeadline};

/// A lock that a node holds, or waits for, on behalf of this process.
pub(super) struct Lease {
    node: Connection,
    is_connected: bool,
    length: Duration,
    token: u64,
    end: Deadline,
    loss: Option<Loss>,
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
        let node = target.connect().await?;
        let end = Deadline::after(Duration::ZERO);
        Ok(Self { node, is_connected: true, length, token: 0, end, loss: None })
    }

    /// Waits for the lock. Returns the node's warning, if it has one.
    pub(super) async fn take(
        &mut self,
        key: &str,
        wait: Option<Duration>,
    ) -> Result<Option<String>, Error> {
        parse_key(key)?;
        let mut words = vec![HOLD.to_owned(), key.to_owned()];
        let times = [Some(self.length), wait].into_iter().flatten();
        words.extend(times.map(|time| humantime::format_duration(time).to_string()));
        self.node.send(&words).await?;
        let answer = self.node.next().await?.ok_or_else(|| self.node.ended())?;
        // The arguments are valid, so the node does not know the command.
        if answer.kind() == Some(ErrorKind::Usage) {
            let text = format!(
                "the node `{}` runs an older rs2p: restart it with this one",
                self.node.node
            );
            return Err(Error::new(ErrorKind::Unsupported, text));
        }
        let Grant { token, warning } = answer.check()?.read()?;
        let token = token.parse().ok();
        (self.token, self.end) = token.zip(Deadline::of(&answer)).ok_or_else(|| {
            Error::failed(format!("the node `{}` has sent no token or deadline", self.node.node))
        })?;
        Ok(warning)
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

    /// Waits for the node's next report. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if !self.is_connected {
            return std::future::pending().await;
        }
        self.receive().await;
    }

    /// Releases the lock, or leaves its queue. Returns whether the node has confirmed that.
    pub(super) async fn release(&mut self) -> bool {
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

    async fn receive(&mut self) -> Option<Output> {
        let output = loop {
            match self.node.next().await {
                Ok(Some(output)) => break output,
                // The deadline decides how long the node may be silent.
                Err(failure) if failure.kind == ErrorKind::Unresponsive => {}
                Ok(None) | Err(_) => {
                    self.is_connected = false;
                    self.loss.get_or_insert(Loss::Disconnected);
                    return None;
                }
            }
        };
        match output.get("event").and_then(|it| it.as_str()) {
            Some(LOCK_RENEWED) => self.end = Deadline::of(&output).unwrap_or(self.end),
            Some(LOCK_LOST) => {
                let is_early = !self.end.left().is_zero();
                self.loss.get_or_insert(if is_early { Loss::Reported } else { Loss::NotRenewed });
                self.end = Deadline::after(self.end.left().min(AFTER_LOSS + self.length / 10));
            }
            _ => {}
        }
        Some(output)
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

    fn of(report: &Output) -> Option<Self> {
        let LockDeadline { left_ms, until_ms } = report.read().ok()?;
        let monotonic = Instant::now().checked_add(Duration::from_millis(left_ms))?;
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

/// How long a command may clean up when others can have the lock already.
const AFTER_LOSS: Duration = Duration::from_secs(1);
