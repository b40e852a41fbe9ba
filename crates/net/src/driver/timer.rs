//! The task that wakes a machine at its deadlines.

use std::sync::Arc;
use std::time::Duration;

use rs2p_machine::Time;

use super::Driver;
use crate::stop::StopCause;

impl Driver {
    /// Sleeps from deadline to deadline.
    pub(crate) fn run_timer(self: Arc<Self>) -> impl Future<Output = ()> {
        let timer = TimerTask(self);
        async move { timer.0.follow_deadlines().await }
    }

    async fn follow_deadlines(self: &Arc<Self>) {
        while let Some(deadline) = self.handle_due() {
            let changed = self.timer.notified();
            let due = async {
                match deadline {
                    // A machine that breaks its contract must not spin.
                    Some(deadline) => {
                        let wait = deadline.since(self.clock.now()).max(Duration::from_millis(1));
                        tokio::time::sleep(wait).await;
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = due => {}
                () = changed => {}
                () = self.stop.cancelled() => return,
            }
            // Timers emit events too. They wait only once, so that busy links cannot starve them.
            if self.is_congested() {
                self.stop.run_until_cancelled(self.wait_for_readers()).await;
            }
        }
    }

    /// Lets the machine act on what is due, and tells its next deadline; nothing once stopped.
    fn handle_due(self: &Arc<Self>) -> Option<Option<Time>> {
        self.feed(|state| {
            let now = self.now_for(state);
            state.timer_at = Some(Time::from_millis(0));
            if state.hosted.poll_timeout().is_some_and(|deadline| deadline <= now) {
                state.hosted.handle_clock_lead(self.clock.lead());
                state.hosted.handle_timeout(now);
                debug_assert!(state.hosted.poll_timeout().is_none_or(|next| next > now));
                self.drain(state, now);
            }
            state.timer_at = state.hosted.poll_timeout();
            state.timer_at
        })
    }
}

/// It lives as long as the node, unless the runtime drops it. Calls would then wait for ever.
struct TimerTask(Arc<Driver>);

impl Drop for TimerTask {
    fn drop(&mut self) {
        self.0.change(|state| self.0.end(state, StopCause::RuntimeEnded));
    }
}
