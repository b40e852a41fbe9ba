//! How long the first request of a lock or a kept key looks for a member that takes it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::CallError;
use crate::link::Link;
use crate::route::{Attempts, PAUSE, Route};
use crate::target::User;

pub(crate) struct Search<'a> {
    attempts: Attempts<'a>,
    /// The end of a lock's wait.
    end: Option<Instant>,
    /// Whether the search lasts for that whole wait.
    persists: bool,
    begun: Instant,
    /// When the last link was found.
    sent: Instant,
    /// For the program: the members that have refused, and the connections in a row that have failed at once.
    refusals: usize,
    drops: u32,
}

impl<'a> Search<'a> {
    pub(crate) fn new(route: &'a Route, end: Option<Instant>, persists: bool) -> Self {
        let (attempts, begun) = (route.attempts(), Instant::now());
        let mut search =
            Self { attempts, end, persists, begun, sent: begun, refusals: 0, drops: 0 };
        search.attempts.deadline = search.limit();
        search
    }

    pub(crate) async fn link(&mut self) -> Result<Arc<Link>, CallError> {
        let link = match self.attempts.route.target.user {
            User::Program => self.attempts.route.link().await,
            User::Application | User::LazyApplication => self.attempts.link().await,
        };
        self.sent = Instant::now();
        link
    }

    /// Returns the error, unless the request is to be repeated.
    pub(crate) async fn on_failure(
        &mut self,
        link: &Link,
        error: CallError,
    ) -> Result<(), CallError> {
        if self.attempts.route.target.user == User::Program {
            return self.on_failure_in_round(link, error).await;
        }
        // The time in the queue of a member that has then failed does not count.
        if link.health.borrow().is_over {
            self.attempts.deadline = self.limit().min(self.attempts.deadline + self.sent.elapsed());
        }
        self.attempts.on_failure(link, error).await
    }

    async fn on_failure_in_round(
        &mut self,
        link: &Link,
        error: CallError,
    ) -> Result<(), CallError> {
        let route = self.attempts.route;
        if !error.is_transient() || !route.is_remote() {
            return Err(error);
        }
        // A member that has failed has not refused.
        if link.health.borrow().is_over {
            // A call that has waited in a queue was taken, so it begins a new search.
            self.drops = if self.sent.elapsed() < SHORTEST_ROUND { self.drops + 1 } else { 0 };
            if PAUSE * self.drops > route.target.timeout.max(SHORTEST_ROUND) {
                return Err(error);
            }
            sleep(PAUSE).await;
            return Ok(());
        }
        self.refusals += 1;
        let end = self.end.map(|end| end.max(self.begun + SHORTEST_ROUND));
        if self.refusals >= route.target.urls.len() || end.is_some_and(|end| Instant::now() > end) {
            return Err(error);
        }
        link.retire(&error);
        Ok(())
    }

    /// The deadline of a search that begins now.
    fn limit(&self) -> Instant {
        let now = Instant::now();
        let mut limit = now + self.attempts.route.target.timeout;
        if let Some(end) = self.end {
            limit = limit.min(end.max(now + SHORTEST_SEARCH));
        }
        if self.persists {
            let latest = now + LONGEST_SEARCH;
            limit = limit.max(self.end.unwrap_or(latest).min(latest));
        }
        limit
    }
}

/// How long a lock looks for a member, however short its wait is.
const SHORTEST_SEARCH: Duration = Duration::from_secs(5);

/// Even a lock that does not wait passes over members that refuse within this time.
const SHORTEST_ROUND: Duration = Duration::from_millis(1_500);

/// Stands for a wait without a limit.
const LONGEST_SEARCH: Duration = Duration::from_secs(365 * 86_400);
