//! Counts connections. Clients without the token cannot keep others out, and clients with it leave
//! room for probes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use metrics::Gauge;
use rs2p_host::config::descriptors::{self, Descriptor};
use tokio::sync::Notify;

use crate::limit::Limit;
use crate::reply::Problem;

pub(crate) struct Places {
    /// Connections that may use `/v1`.
    limit: usize,
    max_anonymous: usize,
    table: Mutex<Table>,
    open: Gauge,
}

#[derive(Default)]
struct Table {
    next: u64,
    /// Connections that have not sent the token, from the oldest.
    anonymous: BTreeMap<u64, Arc<Notify>>,
    authorized: BTreeSet<u64>,
}

/// The place of one connection, which is free again when this is dropped.
pub(crate) struct Place {
    places: Arc<Places>,
    number: u64,
    evicted: Arc<Notify>,
    descriptor: OnceLock<Descriptor>,
}

impl Places {
    pub(crate) fn new(limit: usize, max_anonymous: usize) -> Arc<Self> {
        metrics::describe_gauge!(OPEN, "Open HTTP connections.");
        Arc::new(Self {
            limit,
            max_anonymous,
            table: Mutex::default(),
            open: metrics::gauge!(OPEN),
        })
    }

    /// Admits a connection. If all places are taken, it replaces the oldest one without the token.
    pub(crate) fn admit(self: &Arc<Self>) -> Place {
        let mut table = self.table();
        let room = self.limit.saturating_add(SPARE) - table.authorized.len();
        if table.anonymous.len() >= room.min(self.max_anonymous)
            && let Some((_, oldest)) = table.anonymous.pop_first()
        {
            Limit::ANONYMOUS.count();
            oldest.notify_one();
        }
        table.next += 1;
        let place = Place {
            places: self.clone(),
            number: table.next,
            evicted: Arc::default(),
            descriptor: OnceLock::new(),
        };
        table.anonymous.insert(place.number, place.evicted.clone());
        self.open.increment(1);
        place
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// Records that the connection has sent the token, unless too many others have.
    pub(crate) fn authorize(&self) -> Result<(), Problem> {
        if self.descriptor.get().is_none() {
            let descriptor = descriptors::admit_client()
                .map_err(|it| Problem::refusal(Limit::CONNECTIONS, it.text))?;
            let _ = self.descriptor.set(descriptor);
        }
        let (mut table, limit) = (self.places.table(), self.places.limit);
        if table.authorized.len() < limit && table.anonymous.remove(&self.number).is_some() {
            table.authorized.insert(self.number);
        }
        if table.authorized.contains(&self.number) {
            return Ok(());
        }
        Err(Problem::refusal(
            Limit::CONNECTIONS,
            format!(
                "all {limit} connections to /v1 are in use: retry later, or raise --http-max-connections"
            ),
        ))
    }

    /// Records that the connection takes no more requests, so that another one can.
    pub(crate) fn deauthorize(&self) {
        let mut table = self.places.table();
        if table.authorized.remove(&self.number) {
            table.anonymous.insert(self.number, self.evicted.clone());
        }
    }

    /// Frees the place of a connection that the node counts as a watcher.
    pub(crate) fn leave(&self) {
        self.places.table().authorized.remove(&self.number);
    }

    /// Completes when a newer connection has taken this place.
    pub(crate) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut table = self.places.table();
        table.anonymous.remove(&self.number);
        table.authorized.remove(&self.number);
        self.places.open.decrement(1);
    }
}

/// Places that remain for probes and new clients.
const SPARE: usize = 64;

const OPEN: &str = "rs2p_http_connections";

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_new_connection_replaces_the_oldest_one_without_the_token() {
        let places = Places::new(1, usize::MAX);
        let mut all: Vec<_> = (0..=SPARE).map(|_| places.admit()).collect();
        assert!(all[0].authorize().is_ok() && all[0].authorize().is_ok());
        assert!(all[2].authorize().is_err());
        all.push(places.admit());
        let evicted =
            all.iter().enumerate().filter(|(_, it)| it.evicted().now_or_never().is_some());
        assert_eq!(evicted.map(|(index, _)| index).collect::<Vec<_>>(), [1]);
        drop(all.remove(0));
        assert!(all[1].authorize().is_ok());
    }
}
