//! Kept keys. A key belongs to its holder while it has the holder's value, so any member renews it.

use std::sync::Arc;
use std::time::Duration;

use rmpv::Value;
use rs2p_control::condition::Condition;
use rs2p_control::names::{FORCE, KEEP, ONCE, RENEW, RESUME, SET_IF};
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::error::{Error, ErrorKind, allow};
use crate::guard::KeyGuard;
use crate::hold::{Begun, Holder, replaced};
use crate::link::Link;
use crate::request::{Request, seconds};
use crate::route::PAUSE;
use crate::search::Search;
use crate::value::IntoValue;

impl Client {
    /// Registers a key that ends with its guard, or at most `ttl` after this process. A task of the current
    /// runtime renews it.
    pub async fn set_ephemeral<Kind>(
        &self,
        key: impl AsRef<[u8]>,
        value: impl IntoValue<Kind>,
        ttl: Duration,
    ) -> Result<KeyGuard, Error> {
        let value = value.into_value();
        let start = |holder, begun| Kept { holder, value, ttl }.run(begun);
        Ok(KeyGuard(self.hold(key.as_ref(), start).await?.0))
    }
}

struct Kept {
    holder: Holder,
    value: Value,
    ttl: Duration,
}

/// The last write that a node has confirmed.
struct Written {
    link: Arc<Link>,
    sent: Instant,
}

impl Kept {
    async fn run(self, begun: Begun<()>) -> Result<(), Error> {
        let first = self.register().await;
        // A caller that has left has dropped its guard, which the task notices.
        let _ = begun.send(first.as_ref().map(drop).map_err(Error::clone));
        let mut last = first?;
        loop {
            let mut news = last.link.news.subscribe();
            if !last.link.health.borrow().is_over {
                tokio::select! {
                    _ = timeout_at(last.sent + self.period() / 4, news.changed()) => {}
                    () = self.holder.unwanted() => {}
                }
            }
            // A renewal is not cancelled: it could write the key after its deletion.
            let renewed = match self.holder.if_wanted(self.holder.route.link()).await {
                Ok(link) => self.renew(link, &last).await,
                Err(error) => Err(error),
            };
            match renewed {
                Ok(written) => last = written,
                Err(_) if self.holder.is_unwanted() => break,
                Err(error) if error.is_transient() => sleep(PAUSE).await,
                Err(error) => return Err(self.holder.lose(error)),
            }
        }
        self.holder.status.set(Err(Error::closed()));
        self.delete().await.inspect_err(|error| self.holder.warn_unreleased(error))
    }

    async fn register(&self) -> Result<Written, Error> {
        let mut search = Search::new(&self.holder.route, None, false);
        loop {
            let link = self.holder.if_wanted(search.link()).await?;
            match self.write(&link, None).await {
                Ok(written) => return Ok(written),
                Err(error) => search.on_failure(&link, error).await?,
            }
        }
    }

    async fn renew(&self, link: Arc<Link>, last: &Written) -> Result<Written, Error> {
        // Without an outage, an absent key was deleted on purpose. After one, it may have expired.
        let is_unbroken = Arc::ptr_eq(&link, &last.link) && last.sent.elapsed() < self.period() / 2;
        match self.write(&link, Some(if is_unbroken { RENEW } else { RESUME })).await {
            Err(error) if error.kind() == ErrorKind::Conflict => {
                // A node that was frozen can get to a renewal when the key has expired.
                let is_in_time = last.sent.elapsed() < self.period();
                if (is_unbroken && is_in_time) || self.is_own(&link).await? == Some(false) {
                    return Err(replaced());
                }
                // The key has expired, or the last node of a dictionary has its lease, which runs out.
                Err(Error::new(ErrorKind::Incomplete, error))
            }
            result => result.inspect_err(|_| link.doubt()),
        }
    }

    async fn write(&self, link: &Arc<Link>, option: Option<&str>) -> Result<Written, Error> {
        let request = Request::read(KEEP).key(&self.holder.key).payload(self.value.clone());
        let request =
            request.word(&seconds(self.ttl)).optional(option.map(str::to_owned)).word(ONCE);
        let sent = Instant::now();
        link.ask(&request, self.period() / 6).await?;
        Ok(Written { link: link.clone(), sent })
    }

    /// Nothing if the key is absent.
    async fn is_own(&self, link: &Link) -> Result<Option<bool>, Error> {
        let read = Request::read("get").key(&self.holder.key);
        let found = link.ask(&read, self.period() / 6).await?.take_value()?;
        Ok(found.map(|found| Condition::equal_to(&found) == Condition::equal_to(&self.value)))
    }

    /// The condition makes this safe to repeat.
    async fn delete(&self) -> Result<(), Error> {
        let mut attempts = self.holder.route.attempts();
        loop {
            let link = attempts.link().await?;
            let request = Request::read(SET_IF).key(&self.holder.key).value(&self.value);
            // In a dictionary, the key can have the lease of another node.
            let force = (!link.is_ring).then(|| FORCE.to_owned());
            let deleted =
                link.ask(&request.value(&Value::Nil).optional(force), LATE_DELETION).await;
            match allow(ErrorKind::Conflict, deleted) {
                Ok(_) => return Ok(()),
                Err(error) => attempts.on_failure(&link, error).await?,
            }
        }
    }

    fn period(&self) -> Duration {
        self.ttl.max(Duration::from_secs(1))
    }
}

/// After so long without the confirmation of a deletion, the client looks for another member.
const LATE_DELETION: Duration = Duration::from_secs(1);
