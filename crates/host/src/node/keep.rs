//! Keys that end with their holder. A key belongs to its holder while it has the holder's value, so
//! any node can take over its renewal.

use std::time::Duration;

use rs2p_control::command::Write;
use rs2p_control::condition::Condition;
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_control::key;
use rs2p_control::names::KEEP;
use rs2p_control::stream::{Expects, Keep};
use rs2p_wire::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::dictionary::{Conditional, Dictionary};
use super::host::Host;
use crate::node::render::on;

/// A key that is set. Dropping it lets the key expire.
pub(crate) struct Kept<'a> {
    node: &'a dyn Dictionary,
    keep: Keep,
    /// When the last confirmed write was sent.
    renewed: Instant,
}

impl Host {
    pub(crate) async fn keep(&self, keep: Keep) -> Result<Kept<'_>, Error> {
        let node = self.dictionary()?;
        if keep.value.is_nil() {
            return Err(Error::usage("null deletes a key: keep another value"));
        }
        self.require_network()?;
        let mut kept = Kept { node, keep, renewed: Instant::now() };
        // The holder may come from another node.
        if kept.extend().await? {
            return Ok(kept);
        }
        let Keep { key, value, ttl, expects, .. } = &kept.keep;
        let options = Write { force: false, ..node.keeping(*ttl) };
        let conflict =
            |what| Error::new(ErrorKind::Conflict, format!("{} was {what}", key::to_word(key)));
        match expects {
            Expects::Anything => {
                let written = node.write(on(KEEP, key), key, Some(value.clone()), options).await?;
                written.finish().await?;
            }
            Expects::OwnOrNothing => {
                let is_absent = Condition::equal_to(&Value::Nil);
                let written = node.set_if(key, &is_absent, value.clone(), options).await?;
                if let Conditional::Rejected(_) = written {
                    return Err(conflict("replaced"));
                }
            }
            Expects::Own => return Err(conflict("replaced or deleted")),
        }
        Ok(kept)
    }
}

impl Kept<'_> {
    pub(crate) fn key(&self) -> &[u8] {
        &self.keep.key
    }

    pub(crate) fn ttl(&self) -> Duration {
        self.keep.ttl
    }

    /// Renews the key when that is due. `false`: it was replaced or deleted. Fails if it may have expired.
    pub(crate) async fn renew(&mut self) -> Result<bool, Error> {
        let ttl = self.keep.ttl;
        let deadline = self.renewed + ttl / 10 * 9;
        sleep_until(self.renewed + ttl / 4).await;
        while let Ok(result) = timeout_at(deadline, self.extend()).await
            && Instant::now() < deadline
        {
            match result {
                Err(error) if error.outcome != Outcome::Refused => sleep(PAUSE).await,
                result => return result,
            }
        }
        Err(Error::new(ErrorKind::Timeout, "the key was not renewed in time"))
    }

    /// Deletes the key, unless it has another value.
    pub(crate) async fn delete(self) -> Result<(), Error> {
        let Keep { key, value, ttl, .. } = &self.keep;
        let options = Write { expiry: None, ..self.node.keeping(*ttl) };
        self.node.set_if(key, &Condition::equal_to(value), Value::Nil, options).await.map(drop)
    }

    async fn extend(&mut self) -> Result<bool, Error> {
        let (Keep { key, value, ttl, .. }, sent) = (&self.keep, Instant::now());
        let is_own = self.node.expire(key, Some(value.clone()), self.node.keeping(*ttl)).await?;
        self.renewed = sent;
        Ok(is_own)
    }
}

/// Before a renewal that has failed is repeated.
const PAUSE: Duration = Duration::from_millis(100);
