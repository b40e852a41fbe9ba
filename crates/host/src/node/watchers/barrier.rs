//! Makes sure that a shared [`Feed`] has the writes that were complete when a watcher joined it.
//!
//! A change can still be on its way to the feed then. A new watch of the library lists it, so the
//! feed is up to date once it has agreed with such a listing on every key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use rs2p_control::condition::etag;
use rs2p_control::error::Error;
use rs2p_mesh::WatchEvent;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::feed::Feed;
use crate::node::layer::Changes;

pub(crate) struct Barrier {
    pub(crate) feed: Arc<Feed>,
    /// When the last listing began, and why it has failed. Watchers that have joined before share it.
    last: Mutex<(Instant, Result<(), String>)>,
}

impl Barrier {
    /// `listed` is a time before the feed's own watch began.
    pub(crate) fn new(feed: Arc<Feed>, listed: Instant) -> Self {
        Self { feed, last: Mutex::new((listed, Ok(()))) }
    }

    /// Waits until the feed is as recent as `joined`. `open` starts a new watch of its keys.
    pub(crate) async fn pass(
        &self,
        joined: Instant,
        open: impl Future<Output = Result<Changes, Error>>,
    ) -> Result<(), String> {
        let mut last = self.last.lock().await;
        if last.0 < joined {
            let begun = Instant::now();
            let compared =
                async { compare(&self.feed, open.await.map_err(|error| error.text)?).await };
            *last = (begun, compared.await);
        }
        last.1.clone()
    }
}

async fn compare(feed: &Feed, mut fresh: Changes) -> Result<(), String> {
    // The keys on which the two have not agreed yet, with the entity tags of the new watch.
    let (mut listed, mut open) = (BTreeSet::new(), BTreeMap::new());
    loop {
        match fresh.next().await.ok_or("the node has stopped")? {
            WatchEvent::Current(change, _) | WatchEvent::Changed(change, _) => {
                // A copy, because the key can be a part of a large message.
                let (key, tag) = (change.key.to_vec(), change.value.as_ref().map(etag));
                if (listed.insert(key.clone()) || open.remove(&key).is_some())
                    && feed.tag(&key) != tag
                {
                    open.insert(key, tag);
                }
            }
            // A gap of the node is one of the feed, too.
            WatchEvent::CaughtUp | WatchEvent::Stalled { .. } => break,
            WatchEvent::Missed { reason } => return Err(reason),
            _ => {}
        }
        tokio::task::consume_budget().await;
    }
    open.extend(feed.keys_except(&listed).into_iter().map(|key| (key, None)));
    let agreed = async {
        loop {
            let changed = feed.changed();
            open.retain(|key, tag| feed.tag(key) != *tag);
            if open.is_empty() {
                return;
            }
            tokio::select! {
                () = changed => {}
                // The feed can be the more recent one.
                Some(WatchEvent::Changed(change, _)) = fresh.next() => {
                    if let Some(tag) = open.get_mut(&*change.key) {
                        *tag = change.value.as_ref().map(etag);
                    }
                }
            }
        }
    };
    timeout(AGREEING, agreed).await.map_err(|_| "changes do not reach this node in time".to_owned())
}

const AGREEING: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};
    use rs2p_mesh::Change;
    use tokio::sync::{Semaphore, mpsc};

    use super::*;

    fn changed(key: &'static str, value: Option<u8>) -> WatchEvent {
        WatchEvent::Changed(Change::new(key.into(), value.map(Into::into)), None)
    }

    #[tokio::test]
    async fn a_feed_is_confirmed_only_when_it_has_each_write_and_deletion_of_a_new_listing() {
        let (source, mut events) = mpsc::unbounded_channel();
        let events = stream::poll_fn(move |cx| events.poll_recv(cx)).boxed();
        let feed = Feed::start(events, true, Semaphore::new(0).into());
        let deliver = async |event| {
            let arrived = feed.changed();
            source.send(event).unwrap();
            arrived.await;
        };
        deliver(changed("a", Some(1))).await;
        deliver(changed("b", Some(1))).await;
        let listing = stream::iter([changed("a", Some(2)), WatchEvent::CaughtUp]);
        let mut compared = Box::pin(compare(&feed, listing.chain(stream::pending()).boxed()));
        for late in [changed("a", Some(2)), changed("b", None)] {
            assert!((&mut compared).now_or_never().is_none());
            deliver(late).await;
        }
        assert_eq!(compared.await, Ok(()));
    }
}
