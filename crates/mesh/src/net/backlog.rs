//! Keeps the replies of a handler to unreachable senders from holding up its other messages.
//!
//! A handler takes one message at a time, and programs rely on that. So the wait of its `reply` ends early instead,
//! while the node continues to search for the receiver.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use rs2p_base::NodeId;
use rs2p_net::Node;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::event::Received;
use crate::net::Hosting;

tokio::task_local! {
    static TURN: Turn;
}

/// What the calls of one handler share.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    latest: watch::Sender<Run>,
    detached: Mutex<Vec<Detached>>,
}

/// Consecutive messages of one sender.
#[derive(Debug, Default)]
struct Run {
    number: u64,
    sender: Vec<u8>,
}

/// The replies to one node for which the handler no longer waits.
#[derive(Debug)]
struct Detached {
    to: NodeId,
    bytes: usize,
    latest: Instant,
}

/// The call of a handler for one message.
#[derive(Clone, Debug)]
pub(super) struct Turn {
    backlog: Arc<Backlog>,
    run: u64,
    message: Received,
}

impl Backlog {
    /// Records that a message enters the handler's queue.
    pub(super) fn enqueue(self: &Arc<Self>, message: Received) -> Turn {
        self.latest.send_if_modified(|run| {
            let is_new = run.sender != message.sender();
            if is_new {
                *run = Run { number: run.number + 1, sender: message.sender().to_vec() };
            }
            is_new
        });
        Turn { backlog: self.clone(), run: self.latest.borrow().number, message }
    }

    /// How long a reply may delay other senders; `None` if too much is detached. Each unreachable node halves the
    /// time, so that any number of them costs twice [`FIRST_WAIT`].
    fn allowance(&self, node: &Node<Hosting>, to: NodeId) -> Option<Duration> {
        let mut detached = self.detached();
        let is_missing = |id| node.read(|node| node.mesh().link_to(id).is_none()) == Ok(true);
        detached.retain(|replies| replies.latest.elapsed() < REMEMBERED && is_missing(replies.to));
        if detached.iter().map(|replies| replies.bytes).sum::<usize>() >= MAX_BYTES {
            None
        } else if detached.iter().any(|replies| replies.to == to) {
            Some(Duration::ZERO)
        } else {
            Some(FIRST_WAIT / (1 << detached.len().min(31)))
        }
    }

    fn detach(&self, to: NodeId, mut bytes: usize) {
        let mut detached = self.detached();
        bytes += detached
            .extract_if(.., |replies| replies.to == to)
            .map(|replies| replies.bytes)
            .sum::<usize>();
        detached.push(Detached { to, bytes, latest: Instant::now() });
    }

    fn detached(&self) -> MutexGuard<'_, Vec<Detached>> {
        self.detached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn {
    /// The call that this task runs, if it handles a message of `sender`.
    pub(super) fn of(sender: NodeId) -> Option<Self> {
        TURN.try_with(Self::clone).ok().filter(|turn| turn.message.sender_id() == Some(sender))
    }

    pub(super) fn message(&self) -> &Received {
        &self.message
    }

    pub(super) async fn run<F: Future>(self, call: F) -> F::Output {
        TURN.scope(self, call).await
    }

    /// Awaits the delivery of a reply of so many `bytes`; `None` if it takes too long while other senders wait.
    pub(super) async fn limit<F: Future>(
        &self,
        node: &Node<Hosting>,
        to: NodeId,
        bytes: usize,
        delivery: F,
    ) -> Option<F::Output> {
        let mut delivery = pin!(delivery);
        let mut overdue = pin!(async {
            match self.backlog.allowance(node, to) {
                None => std::future::pending().await,
                Some(Duration::ZERO) => tokio::task::yield_now().await,
                Some(allowance) => sleep(allowance).await,
            }
            // The backlog owns the sender, so the channel stays open.
            let _ = self.backlog.latest.subscribe().wait_for(|run| run.number > self.run).await;
            self.backlog.detach(to, bytes);
        });
        poll_fn(|cx| match delivery.as_mut().poll(cx) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending => overdue.as_mut().poll(cx).map(|()| None),
        })
        .await
    }
}

/// Enough for a search that has to ask twice.
const FIRST_WAIT: Duration = Duration::from_secs(2);
/// How long the node searches by default.
const REMEMBERED: Duration = Duration::from_secs(10);
/// The memory of detached replies from which a handler waits for each further one.
const MAX_BYTES: usize = 64 << 20;
