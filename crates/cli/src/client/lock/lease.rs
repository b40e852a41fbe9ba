//! A lock that a node holds, or waits for, on behalf of this process.

mod local;
mod remote;
mod term;

use std::time::Duration;

use rs2p_control::error::Error;
use rs2p_control::key::parse_key;
use tokio::time::Instant;

use crate::client::target::Target;
use local::Local;
use remote::Remote;
pub(super) use term::Loss;
use term::Term;

pub(super) struct Lease {
    holder: Holder,
    term: Term,
    token: u64,
}

enum Holder {
    Local(Box<Local>),
    Remote(Remote),
}

struct Granted {
    token: u64,
    warning: Option<String>,
}

impl Lease {
    pub(super) async fn connect(target: &Target, length: Duration) -> Result<Self, Error> {
        let holder = if target.urls().is_empty() {
            Holder::Local(Box::new(Local::new(target.connect().await?)))
        } else {
            Holder::Remote(Remote::new(target.client().await?))
        };
        Ok(Self { holder, term: Term::new(length), token: 0 })
    }

    /// Waits for the lock, for `wait` since the command has `begun`. Returns the node's warning, if it has one.
    pub(super) async fn take(
        &mut self,
        key: &str,
        wait: Option<Duration>,
        begun: Instant,
    ) -> Result<Option<String>, Error> {
        let key = parse_key(key)?;
        // Whole seconds are enough for a further attempt, and keep the wait in messages readable.
        let waited = Duration::from_secs(begun.elapsed().as_secs());
        let wait = wait.map(|wait| wait.saturating_sub(waited));
        let Granted { token, warning } = match &mut self.holder {
            Holder::Local(local) => local.take(key, wait, &mut self.term).await?,
            Holder::Remote(remote) => remote.take(&key, wait, &mut self.term).await?,
        };
        self.token = token;
        Ok(warning)
    }

    pub(super) fn token(&self) -> u64 {
        self.token
    }

    /// See [`Term::loss`].
    pub(super) fn loss(&mut self) -> Option<Loss> {
        if let Holder::Remote(remote) = &self.holder {
            remote.update(&mut self.term);
        }
        self.term.loss()
    }

    /// See [`Term::is_over`].
    pub(super) fn is_over(&self) -> bool {
        self.term.is_over()
    }

    /// Waits for the next report of a node. Cancel safe.
    pub(super) async fn changed(&mut self) {
        match &mut self.holder {
            Holder::Local(local) => local.changed(&mut self.term).await,
            Holder::Remote(remote) => remote.changed().await,
        }
    }

    /// Releases the lock, or leaves its queue. Returns whether a node has confirmed that.
    pub(super) async fn release(&mut self) -> bool {
        match &mut self.holder {
            Holder::Local(local) => local.release(&mut self.term).await,
            Holder::Remote(remote) => remote.release(&mut self.term).await,
        }
    }
}

/// How long a node may take to confirm a release.
const RELEASE: Duration = Duration::from_secs(5);
