//! The writer of a simulated host. A thread would race the virtual clock, so tasks and callers commit.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::retry::{LONGEST_PAUSE, Pause};
use super::{MarkClosed, Shared};
use crate::compaction::Load;

impl Shared {
    /// A crash frees the file, although handles remain. Queued changes are lost.
    pub(super) fn close_on_crash(self: &Arc<Self>) {
        let shared = Arc::downgrade(self);
        self.system.on_crash(move || drop(shared.upgrade().as_deref().map(MarkClosed)));
    }

    /// Makes room for changes of this size, and schedules their commit.
    pub(super) fn prepare_write(self: &Arc<Self>, bytes: usize) {
        // A caller that blocks until there is room would block the commit, too.
        if self.state().bytes().saturating_add(bytes) > self.config.queue_bytes {
            self.commit();
        }
        let state = self.state();
        if state.waiting.is_empty() && !state.is_closed {
            let shared = Arc::clone(self);
            self.system.spawn(async move {
                shared.commit_soon().await;
                while shared.is_failing() && !shared.state().is_closed {
                    sleep(LONGEST_PAUSE).await;
                    shared.commit();
                }
            });
        }
    }

    /// Each caller waits for a timer of its own, because a `watch` channel wakes its receivers in a random order.
    pub(super) async fn commit_soon(&self) {
        sleep(LATENCY).await;
        self.commit();
    }

    pub(super) fn close_now(&self) {
        let _closed = MarkClosed(self);
        let Some(store) = self.state().store.clone() else { return };
        self.commit();
        self.finish(&store, self.is_failing());
    }

    fn commit(&self) {
        let mut state = self.state();
        let is_due = self.progress.borrow().saved < state.submitted;
        let Some(store) = state.store.clone().filter(|_| is_due) else { return };
        let (changes, number) = (mem::take(&mut state.waiting), state.submitted);
        drop(state);
        match store.commit(&changes) {
            Ok(()) => {
                self.succeed(changes.len(), number);
                store.keep_up(Load::Busy);
            }
            Err(error) => self.fail(Arc::new(changes), &store, error, &mut Pause::default()),
        }
    }

    fn is_failing(&self) -> bool {
        self.problem.borrow().is_some()
    }
}

/// How long a change takes to become durable.
const LATENCY: Duration = Duration::from_millis(2);
