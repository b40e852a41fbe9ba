//! Executes the outputs of a machine. Nothing here waits, because the machine is locked: a frame
//! goes to the send queue of its link, and a dial gets a task.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rs2p_base::{CloseReason, OutFrame, Output};
use rs2p_machine::{LinkId, Time};

use super::Driver;
use crate::hosted::Emitted;
use crate::machine_lock::State;
use crate::observe;
use crate::problems::NetFault;
use crate::send_queue::{Full, Queued};
use crate::udp::{Batch, Udp};

impl Driver {
    /// Executes all outputs of the machine, and returns their number.
    ///
    /// Closing a link is an input for the machine, so the loop also executes what follows from
    /// that.
    pub(super) fn drain(self: &Arc<Self>, state: &mut State, now: Time) -> usize {
        let mut batch = Batch::default();
        let mut outputs = 0;
        while let Some(output) = state.hosted.poll_output() {
            outputs += 1;
            match output {
                Output::Datagram { to, data } => {
                    // Consecutive datagrams to one address can share a system call.
                    if !batch.takes(to, &data) {
                        self.send_datagrams(&mut batch);
                    }
                    batch.push(to, data);
                }
                Output::Send { link, frame, gather } => {
                    self.send_frame(state, now, link, frame, gather)
                }
                Output::Close { link, reason } => self.close(state, now, link, reason),
                Output::Dial { dial, to } => self.dial(state, dial, to),
                Output::CancelDial { dial } => {
                    if let Some(task) = state.dials.remove(&dial) {
                        task.abort();
                    }
                }
                Output::Event(Emitted { is_congested }) => {
                    self.congested.store(is_congested, Ordering::Relaxed);
                }
            }
        }
        self.send_datagrams(&mut batch);
        self.reschedule_timer(state);
        outputs
    }

    /// Queues a frame for the task that writes to the link, or closes the link if its queue is
    /// full.
    fn send_frame(
        self: &Arc<Self>,
        state: &mut State,
        now: Time,
        link: LinkId,
        frame: OutFrame,
        gather: bool,
    ) {
        // The link can have closed since the machine emitted the frame.
        let Some(open) = state.links.get(&link) else { return };
        let pushed = open.queue.push(Queued::new(frame, gather));
        if let Err(Full { queued, limit }) = pushed {
            self.close(state, now, link, CloseReason::SlowReader { queued, limit });
        }
    }

    /// Wakes the timer task if it would sleep past the machine's next deadline. A postponed
    /// deadline needs nothing: the task asks for the next one whenever it wakes.
    fn reschedule_timer(&self, state: &State) {
        let Some(deadline) = state.hosted.poll_timeout() else { return };
        if state.timer_at.is_none_or(|wakes_at| deadline < wakes_at) {
            self.timer.notify_one();
        }
    }

    /// Sends datagrams, or drops them: a protocol over datagrams expects some to get lost.
    fn send_datagrams(self: &Arc<Self>, batch: &mut Batch) {
        let datagrams = std::mem::take(&mut batch.datagrams);
        let Some(to) = batch.to else { return };
        if datagrams.is_empty() {
            return;
        }
        let has_same_ip_version = |socket: &&Arc<Udp>| socket.address().is_ipv4() == to.is_ipv4();
        let Some(socket) = self.datagrams.iter().find(has_same_ip_version) else {
            return observe::datagrams_dropped(datagrams.len());
        };
        let (sent, result) = socket.send(to, &datagrams);
        if sent > 0 {
            observe::datagrams_sent(sent);
            self.problems.works(&[NetFault::NoRoute]);
        }
        if let Err(error) = result {
            observe::datagrams_dropped(datagrams.len() - sent);
            if let Some(fault) = NetFault::of(&error) {
                self.failed(fault, &error);
            }
        }
    }
}
