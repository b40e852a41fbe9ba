//! The changes of some keys as a stream.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;

use futures_core::Stream;
use rs2p_base::RequestId;
use rs2p_mesh::{AnyEvent, Change, Handle, NodeEvent, WatchEvent};
use rs2p_net::{EventStream, StreamConfig};

use crate::event::ChordEvent;
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::node::Chord;

/// The keys that begin with a prefix, and then their changes: see [`ChordSocket::watch`].
///
/// The node holds each of these keys with a digest, and a few megabytes of changes. No write waits for
/// the reader. Dropping it ends the watch. Like a socket, it keeps the node running.
#[derive(Debug)]
pub struct Watch {
    chord: Handle<Chord>,
    id: RequestId,
    /// Has an item when the node has more events.
    wakeups: EventStream<()>,
    events: vec::IntoIter<WatchEvent>,
    has_ended: bool,
    /// The event that has ended it, if a reader of changes has passed over that.
    missed: Option<WatchEvent>,
}

impl ChordSocket {
    /// Reports all keys that begin with a prefix, and then every change of them: sets, deletions and
    /// values that expire. An empty prefix stands for all keys.
    ///
    /// The stream reports completed writes, in their order for each key. It can skip values if its
    /// reader is slow or an owner changes, but never the last one. While a range is unavailable, its
    /// changes wait. The stream ends when the node stops, or when more than
    /// [`max_keys`](field@crate::ChordConfig::max_keys) keys have the prefix: [`Watch::recv_event`] reports why.
    ///
    /// ```
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = rs2p_chord::ChordSocket::builder().start().await?;
    /// let mut jobs = node.watch("jobs/")?;
    /// node.set("jobs/7", "done").await?;
    /// let change = jobs.recv().await.ok_or("the node has stopped")?;
    /// assert_eq!(change.value, Some("done".into()));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The prefix is longer than a key can be, the node has too many watches, or it has stopped.
    pub fn watch(&self, prefix: impl AsRef<[u8]>) -> Result<Watch, ChordError> {
        let prefix = prefix.as_ref();
        self.stream(self.chord.with(|chord, cx| chord.watch(cx, prefix))??)
    }

    /// As [`watch`](Self::watch), but neither fetches nor reports the current values. It waits until
    /// the watch has [started](Watch::started). Cancel safe.
    ///
    /// # Errors
    /// An owner does not answer in time; or as [`watch`](Self::watch).
    pub async fn watch_changes(&self, prefix: impl AsRef<[u8]>) -> Result<Watch, ChordError> {
        let prefix = prefix.as_ref();
        let watch = self.stream(self.chord.with(|chord, cx| chord.watch_changes(cx, prefix))??)?;
        watch.started().await?;
        Ok(watch)
    }

    /// Waits until all owners have answered the subscription of [`events`](Self::events), so that each
    /// later write causes its [`Add`](ChordEvent::Add) or [`Delete`](ChordEvent::Delete). It returns at once if
    /// there is no such stream. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get). The node keeps trying.
    pub async fn subscribed(&self) -> Result<(), ChordError> {
        Ok(self.chord.wait_for(|chord| chord.watch_started(None)).await??)
    }

    fn stream(&self, id: RequestId) -> Result<Watch, ChordError> {
        let select = move |event: &NodeEvent<AnyEvent>| {
            let NodeEvent::Protocol(event) = event else { return None };
            matches!(event.of::<Chord>()?, ChordEvent::Watched { watch } if *watch == id)
                .then_some(())
        };
        let latest = StreamConfig { events: 1, ..StreamConfig::default() };
        let wakeups = self.mesh().node().subscribe(latest, select, |()| 0)?;
        // The wake-up for these came before the stream.
        let events = self.chord.with(|chord, cx| chord.take_watched(cx, id))?.into_iter();
        Ok(Watch { chord: self.chord.clone(), id, wakeups, events, has_ended: false, missed: None })
    }
}

impl Watch {
    /// The next change; `None` once the watch has ended. Unless the node has stopped, [`recv_event`](Self::recv_event)
    /// then returns the cause. Cancel safe.
    pub async fn recv(&mut self) -> Option<Change> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// As [`recv`](Self::recv), but distinguishes the first values from changes, and reports when they
    /// are complete. [`CaughtUp`](WatchEvent::CaughtUp) with a `gap` reports that a range does not answer,
    /// and without one that all do again. [`Missed`](WatchEvent::Missed) ends the watch. Changes have no
    /// author. Cancel safe.
    pub async fn recv_event(&mut self) -> Option<WatchEvent> {
        poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Waits until all owners have answered, so that each later write is reported as
    /// [`Changed`](WatchEvent::Changed), and not as [`Current`](WatchEvent::Current). Cancel safe.
    ///
    /// # Errors
    /// As [`ChordSocket::get`]. The watch keeps trying.
    pub async fn started(&self) -> Result<(), ChordError> {
        Ok(self.chord.wait_for(|chord| chord.watch_started(Some(self.id))).await??)
    }

    pub(super) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Option<WatchEvent>> {
        while !self.has_ended {
            if let Some(event) = self.events.next() {
                self.has_ended = matches!(event, WatchEvent::Missed { .. });
                return Poll::Ready(Some(event));
            }
            let wakeup = ready!(Pin::new(&mut self.wakeups).poll_next(cx));
            match wakeup
                .and_then(|_| self.chord.with(|chord, cx| chord.take_watched(cx, self.id)).ok())
            {
                Some(events) => self.events = events.into_iter(),
                None => self.has_ended = true,
            }
        }
        Poll::Ready(self.missed.take())
    }
}

impl Stream for Watch {
    type Item = Change;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Change>> {
        loop {
            match ready!(self.poll_event(cx)) {
                Some(WatchEvent::Current(change, _) | WatchEvent::Changed(change, _)) => {
                    return Poll::Ready(Some(change));
                }
                Some(WatchEvent::Missed { reason }) => {
                    self.missed = Some(WatchEvent::Missed { reason });
                    return Poll::Ready(None);
                }
                Some(_) => {}
                None => return Poll::Ready(None),
            }
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // A node that has stopped has no watches.
        let id = self.id;
        self.chord.on_drop(move |chord, _| chord.unwatch(id));
    }
}
