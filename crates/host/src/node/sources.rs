//! The source of a watcher: a watch of the library, or a feed that it shares with others.

use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_mesh::WatchEvent;
use tokio::time::Instant;

use crate::node::host::Host;
use crate::node::layer::Changes;
use crate::node::watchers::Source;
use crate::node::watchers::barrier::Barrier;
use crate::node::watchers::feed::{Feed, Reader};

impl Host {
    /// The changes of the keys with a prefix.
    pub(super) async fn changes(
        self: &Arc<Self>,
        prefix: &[u8],
        lists: bool,
    ) -> Result<Changes, Error> {
        let (source, is_first, followed) = self.source(prefix, lists);
        let (changes, prefix) =
            (self.follow(source, is_first, followed, lists).await?, prefix.to_vec());
        let is_wanted = move |event: &WatchEvent| match event {
            WatchEvent::Current(change, _) | WatchEvent::Changed(change, _) => {
                change.key.starts_with(&prefix)
            }
            _ => true,
        };
        let pass = move |event| {
            let event = Some(event).filter(&is_wanted);
            tokio::task::consume_budget().map(|()| event)
        };
        Ok(changes.filter_map(pass).boxed())
    }

    /// The source for a prefix, whether it is new, and its own prefix. A member of a ring has only 256 watches. When
    /// they run short, watchers share that of a folder, such as `jobs/` for `jobs/17`, and at last that of all keys.
    fn source<'a>(&self, prefix: &'a [u8], lists: bool) -> (Arc<Source>, bool, &'a [u8]) {
        let mut sources = self.watchers.sources.lock().unwrap_or_else(PoisonError::into_inner);
        sources.retain(|_, source| source.strong_count() > 0);
        let watches: usize = sources.values().map(|source| source.strong_count().min(2)).sum();
        let has_room = |prefix: &[u8], limit| {
            let is_shared = |source: &Weak<Source>| source.strong_count() > 1;
            watches < limit || sources.get(&(prefix.to_vec(), lists)).is_some_and(is_shared)
        };
        let folder = prefix.split_inclusive(|byte| b"/:".contains(byte)).next().unwrap_or_default();
        let followed = if self.layer.name() == "sync" || has_room(prefix, EXACT_WATCHES) {
            prefix
        } else if has_room(folder, FOLDER_WATCHES) {
            folder
        } else {
            &[]
        };
        let known = sources.entry((followed.to_vec(), lists)).or_default();
        let source = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&source);
        (source, known.strong_count() == 1, followed)
    }

    /// The first watcher of a prefix reads a watch of the library at its own pace. Each such watch holds all its keys, so
    /// further watchers share one.
    async fn follow(
        self: &Arc<Self>,
        source: Arc<Source>,
        is_first: bool,
        prefix: &[u8],
        lists: bool,
    ) -> Result<Changes, Error> {
        let changes = if is_first {
            self.layer.watch(prefix, lists).await?
        } else {
            let joined = Instant::now();
            let barrier = self.feed(&source, prefix, lists).await?;
            let (reader, unconfirmed) =
                (barrier.feed.clone().reader(lists), lists.then(|| (prefix.to_vec(), joined)));
            let shared = Shared { host: self.clone(), barrier, reader, unconfirmed };
            let next = |mut shared: Shared| async { Some((shared.next().await?, shared)) };
            stream::unfold(shared, next).boxed()
        };
        Ok(changes.inspect(move |_| _ = &source).boxed())
    }

    async fn feed(
        &self,
        source: &Source,
        prefix: &[u8],
        lists: bool,
    ) -> Result<Arc<Barrier>, Error> {
        let mut shared = tokio::time::timeout(OPENING, source.lock()).await.map_err(|_| {
            Error::new(ErrorKind::Timeout, "the watch has not started in time: try again later")
        })?;
        // A watch reports a gap only until it has caught up, so a later gap needs a new one.
        let node = self.dictionary()?;
        let has_gap = lists && (node.lack()?.is_some() || node.gap()?.is_some());
        let is_outdated = |feed: &Feed| feed.has_ended() || has_gap && feed.has_caught_up();
        if let Some(barrier) = shared.upgrade().filter(|it| !is_outdated(&it.feed)) {
            return Ok(barrier);
        }
        let opened = Instant::now();
        let feed = Feed::start(
            self.layer.watch(prefix, lists).await?,
            lists,
            self.watchers.memory.clone(),
        );
        let barrier = Arc::new(Barrier::new(feed, opened));
        *shared = Arc::downgrade(&barrier);
        Ok(barrier)
    }

    /// Why changes do not reach this node. It asks the node once for all watchers.
    pub(super) fn outage(&self) -> Option<String> {
        let mut last = self.watchers.outage.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(time, _)| time.elapsed() >= CHECK_EVERY / 2);
        let look = || {
            if let Some(why) = self.cut_off() {
                Some(why.to_owned())
            } else {
                self.layer.dictionary()?.outage()
            }
        };
        last.get_or_insert_with(|| (Instant::now(), look())).1.clone()
    }
}

/// A watcher that reads a feed.
struct Shared {
    host: Arc<Host>,
    barrier: Arc<Barrier>,
    reader: Reader,
    /// Until its first `CaughtUp`: its prefix, and when it has joined the feed.
    unconfirmed: Option<(Vec<u8>, Instant)>,
}

impl Shared {
    async fn next(&mut self) -> Option<WatchEvent> {
        let node = self.host.layer.dictionary()?;
        loop {
            let event = self.reader.next(|key| async move { node.get(&key).await.ok()? }).await?;
            let is_end = event == WatchEvent::CaughtUp;
            let Some((prefix, joined)) = self.unconfirmed.take_if(|_| is_end) else {
                return Some(event);
            };
            // A task, because other watchers wait for it even if this one is not read.
            let (host, barrier) = (self.host.clone(), self.barrier.clone());
            let passed =
                tokio::spawn(
                    async move { barrier.pass(joined, host.layer.watch(&prefix, true)).await },
                );
            match passed.await.ok()? {
                Ok(()) => self.reader.repeat_state(),
                Err(reason) => return Some(self.reader.miss(reason)),
            }
        }
    }
}

/// Watches of a ring from which on new watchers share that of their folder, and that of all keys.
const EXACT_WATCHES: usize = 224;
const FOLDER_WATCHES: usize = 240;

/// How long a watcher waits for others that try to start the same watch.
const OPENING: Duration = Duration::from_secs(10);

/// How often a watch checks that changes can reach its node.
pub(super) const CHECK_EVERY: Duration = Duration::from_secs(2);
