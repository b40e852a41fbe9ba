//! Connects a state machine to its links: delivers its inputs and executes its outputs.
//!
//! - **Calls run on the caller's thread**, under a mutex that is never held across an `await`. A
//!   task that owned the machine would add microseconds to reads that take nanoseconds. The mutex
//!   is reentrant, so a user's closure can read the node. A panic stops the node only if it
//!   interrupts a change.
//! - **A full event stream drops its oldest events**, and reports their number. A *paced* stream
//!   instead makes the node stop reading from its links. If the reader takes nothing for one
//!   second, the node continues without it.
//! - **Lasting failures are logged once**: no free file descriptors, no route, or a name that fails
//!   to resolve twice. The node logs when the condition begins, and when it has been over for ten
//!   seconds. `Node::problems` lists it in between. A listener retries at least once per second.
//! - **Each dial resolves its name again**, and tries the addresses in parallel, 250 ms apart (RFC
//!   8305). A node that listens on a name accepts peers at all of its addresses, on one port.
//!   `localhost` is always 127.0.0.1 and `::1`. There are no IPv4-mapped addresses, and zones of
//!   IPv6 addresses are never sent.
//! - **A new connection replaces the oldest one without a handshake** if the node is full. A limit
//!   alone would let a few hundred idle sockets keep all peers out.
//! - **Idle links share one read buffer** for each thread. Idle queues allocate nothing, and every
//!   task ends with its node.

mod timer;

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::ReentrantMutexGuard;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{Instrument as _, debug, debug_span, error, info, warn};

use super::clock::Clock;
use super::config::NetConfig;
use super::hosted::{AnyHosted, Emitted, Hosted};
use super::limits::{self, LimitReports};
use super::link_slots::{LinkSlots, Refused, Slot};
use super::machine_lock::{Guarded, MachineLock, OpenLink, State, refuse_nested_use};
use super::observe::{self, Traffic};
use super::problems::{NetFault, Problems};
use super::read_link::Inbound;
use super::receive_memory::ReceiveMemory;
use super::send_queue::{Full, Queued, SendMemory, SendQueue};
use super::stop::StopCause;
use super::system::System;
use super::transport::{Connection, Transport};
use super::udp::{Batch, Udp};
use super::verification::Verification;
use super::write_link::Outbound;
use crate::endpoint::Endpoint;
use crate::limit::PeerLimit;
use crate::link::out_frame::OutFrame;
use crate::machine::{CloseReason, DialError, Input, Output};
use rs2p_machine::{DialId, LinkId, Machine, Origin, Time};
use rs2p_wire::RawFrame;

/// What a node's tasks and handles share. Only [`TypedDriver`] names the type of the machine.
pub(super) struct Driver<H: ?Sized = dyn AnyHosted> {
    pub(super) clock: Clock,
    pub(super) config: NetConfig,
    pub(super) verification: Option<Verification>,
    pub(super) traffic: Traffic,
    slots: Arc<LinkSlots>,
    pub(super) receive_memory: Arc<ReceiveMemory>,
    send_memory: Arc<SendMemory>,
    /// Frames that are large, or can become so, are decompressed one by one.
    pub(super) decompressions: Semaphore,
    /// Told when a paced stream of events has room again.
    pub(super) room: Arc<Notify>,
    /// Told when frames have left a send queue, and when a link is gone.
    pub(super) flushed: Notify,
    pub(super) stop: CancellationToken,
    /// Set under the lock, when the node stops.
    cause: OnceLock<StopCause>,
    pub(super) tasks: TaskTracker,
    timer: Notify,
    pub(super) transport: Arc<dyn Transport>,
    datagrams: Vec<Arc<Udp>>,
    pub(super) problems: Problems,
    pub(super) limits: LimitReports,
    pub(super) runtime: Handle,
    system: System,
    congested: AtomicBool,
    /// When the log last warned of a rejected peer.
    warned: Mutex<Option<Time>>,
    state: MachineLock<H>,
}

/// A driver, and the type of its machine.
pub(super) struct TypedDriver<M: Machine> {
    typed: Arc<Driver<Hosted<M>>>,
    /// The same driver.
    pub(super) any: Arc<Driver>,
}

impl<M> TypedDriver<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    pub(super) fn new(
        machine: M,
        transport: Arc<dyn Transport>,
        datagrams: Vec<Arc<Udp>>,
        config: NetConfig,
        verification: Option<Verification>,
    ) -> Self {
        let typed = Arc::new(Driver {
            state: MachineLock::new(Guarded::new(Hosted::new(machine))),
            clock: Clock::new(),
            slots: Arc::new(LinkSlots::new(&config)),
            receive_memory: Arc::new(ReceiveMemory::new(config.receive_memory)),
            send_memory: SendMemory::new(config.send_memory),
            decompressions: Semaphore::new(1),
            config,
            verification,
            traffic: Traffic::default(),
            room: Arc::default(),
            flushed: Notify::new(),
            stop: CancellationToken::new(),
            cause: OnceLock::new(),
            tasks: TaskTracker::new(),
            timer: Notify::new(),
            transport,
            datagrams,
            problems: Problems::new(),
            limits: LimitReports::default(),
            runtime: Handle::current(),
            system: System::current(),
            congested: AtomicBool::new(false),
            warned: Mutex::new(None),
        });
        let any: Arc<Driver> = typed.clone();
        any.stop_on_crash();
        Self { any, typed }
    }

    /// Runs `act`, which may change the machine, then carries out its outputs.
    pub(super) fn with<R>(&self, act: impl FnOnce(&Hosted<M>, Time) -> R) -> Option<R> {
        let (typed, mut act, mut result) = (self.typed.state.lock(), Some(act), None);
        self.any.with(&mut |_, now| result = act.take().map(|act| act(&typed.hosted, now)));
        result
    }

    /// A panic of `look` leaves the node as it is.
    pub(super) fn read<R>(&self, look: impl FnOnce(&M) -> R) -> Option<R> {
        let guarded = self.typed.lock()?;
        let Ok(machine) = guarded.hosted.machine.try_borrow() else { return refuse_nested_use() };
        Some(look(&machine))
    }
}

impl<H: ?Sized> Driver<H> {
    /// Keeps other threads out of the node; `None` if it has stopped.
    pub(super) fn lock(&self) -> Option<ReentrantMutexGuard<'_, Guarded<H>>> {
        let guarded = self.state.lock();
        self.cause.get().map(StopCause::publish).is_none().then_some(guarded)
    }

    pub(super) fn stop_cause(&self) -> Option<&StopCause> {
        self.cause.get()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.cause.get().is_some()
    }
}

impl Driver {
    /// Runs `act`, which may change the machine. A panic stops the node, so that nobody waits for a machine that is
    /// in pieces.
    fn change<R>(&self, act: impl FnOnce(&mut State) -> R) -> Option<R> {
        let guarded = self.lock()?;
        let Some(mut state) = guarded.exclusive() else { return refuse_nested_use() };
        #[cfg(feature = "sim")]
        let _entered = self.system.enter();
        Some(catch_unwind(AssertUnwindSafe(|| act(&mut state))).unwrap_or_else(|panic| {
            let cause = StopCause::of_panic(&*panic);
            error!("a node has stopped: {cause}");
            self.end(&mut state, cause);
            resume_unwind(panic)
        }))
    }

    /// Runs `act` at once, or in a task if this thread is within the node.
    pub(super) fn now_or_later(&self, act: Box<dyn FnOnce() + Send>) {
        if self.lock().is_none_or(|guarded| guarded.exclusive().is_some()) {
            return act();
        }
        self.runtime.spawn(async { act() });
    }

    /// Lets the node stop without a word to its peers when its simulated host crashes.
    fn stop_on_crash(self: &Arc<Self>) {
        let driver = Arc::downgrade(self);
        self.system.on_crash(move || {
            if let Some(driver) = driver.upgrade() {
                driver.change(|state| driver.end(state, StopCause::Crashed));
            }
        });
    }

    /// Stops the node: nothing more reaches the machine, and everything that waits for it wakes.
    ///
    /// The flags that a task may loop on change under the lock alone, so they keep the values that
    /// they get here.
    fn end(&self, state: &mut State, cause: StopCause) {
        self.cause.get_or_init(|| cause).publish();
        self.congested.store(false, Ordering::Relaxed);
        self.stop.cancel();
        state.links.values().for_each(|link| link.queue.close());
        state.dials.values().for_each(AbortHandle::abort);
        state.hosted.close();
        self.tasks.close();
        self.flushed.notify_waiters();
        self.room.notify_waiters();
    }

    /// Runs `act` under the lock, then carries out the outputs of the machine.
    fn with(self: &Arc<Self>, act: &mut dyn FnMut(&mut State, Time)) {
        self.change(|state| {
            let now = self.clock.now();
            act(state, now);
            self.drain(state, now);
        });
    }

    /// Runs `act`, which passes inputs or the time to the machine, and then what has to follow those.
    fn feed<R>(&self, act: impl FnOnce(&mut State) -> R) -> Option<R> {
        let guarded = self.lock()?;
        let result = self.change(act);
        if let Some(follow) = guarded.after_inputs.get() {
            #[cfg(feature = "sim")]
            let _entered = self.system.enter();
            follow();
        }
        result
    }

    pub(super) fn input(self: &Arc<Self>, input: Input) {
        self.feed(|state| {
            let now = self.clock.now();
            state.hosted.handle_input(now, input);
            self.drain(state, now);
        });
    }

    /// Hands over what arrived on a link, and returns how much is left: at most as much work is done at
    /// a time as others can wait for, and none while a paced stream of events is full.
    pub(super) fn inputs(
        self: &Arc<Self>,
        link: LinkId,
        inputs: &mut std::vec::IntoIter<Input>,
    ) -> usize {
        /// Inputs and outputs together, a few hundred microseconds.
        const MAX_WORK: usize = 512;
        let Some(guarded) = self.lock() else { return 0 };
        let is_single = guarded.after_inputs.get().is_some();
        let mut work = 0;
        let mut hand_over = |state: &mut State| {
            let now = self.clock.now();
            while !self.is_congested() && state.links.contains_key(&link) && work < MAX_WORK {
                let Some(input) = inputs.next() else { break };
                if let Input::Malformed { error, .. } = &input
                    && let (Some(limit), Some(open)) =
                        (limits::of_message(error), state.links.get(&link))
                {
                    self.limits.note(now, limit, open.remote.clone());
                }
                state.hosted.handle_input(now, input);
                work += 1 + self.drain(state, now);
                if is_single {
                    return None;
                }
            }
            Some(if state.links.contains_key(&link) { inputs.len() } else { 0 })
        };
        loop {
            if let Some(left) = self.feed(&mut hand_over).unwrap_or(Some(0)) {
                return left;
            }
        }
    }

    /// Drops frames whose message is known, and returns how many.
    pub(super) fn drop_duplicates(&self, frames: &mut Vec<RawFrame>) -> usize {
        let before = frames.len();
        self.change(|state| state.hosted.drop_duplicates(frames));
        before - frames.len()
    }

    /// Whether the peer on a link has completed its handshake.
    pub(super) fn is_established(&self, link: LinkId) -> bool {
        self.change(|state| state.hosted.is_established(link)) == Some(true)
    }

    /// Hands over datagrams of one sender.
    pub(super) fn datagrams(self: &Arc<Self>, from: SocketAddr, datagrams: Bytes, length: usize) {
        let mut rest = datagrams;
        self.with(&mut |state, now| {
            while !rest.is_empty() {
                let data = rest.split_to(length.clamp(1, rest.len()));
                state.hosted.handle_input(now, Input::Datagram { from, data });
            }
        });
    }

    /// Carries out what the machine wants, and returns the number of its outputs.
    fn drain(self: &Arc<Self>, state: &mut State, now: Time) -> usize {
        let mut batch = Batch::default();
        let mut outputs = 0;
        while let Some(output) = state.hosted.poll_output() {
            outputs += 1;
            match output {
                Output::Datagram { to, data } => {
                    if !batch.takes(to, &data) {
                        self.send_datagrams(&mut batch);
                    }
                    batch.push(to, data);
                }
                Output::Send { link, frame, gather } => {
                    let Some(open) = state.links.get(&link) else { continue };
                    let pushed = open.queue.push(Queued::new(frame, gather));
                    if let Err(Full { queued, limit }) = pushed {
                        let reason = CloseReason::SlowReader { queued, limit };
                        self.close(state, now, link, reason);
                    }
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
        let deadline = state.hosted.poll_timeout();
        if deadline.is_some_and(|at| state.timer_at.is_none_or(|timer_at| at < timer_at)) {
            self.timer.notify_one();
        }
        outputs
    }

    /// Sends datagrams, or drops them: a protocol over datagrams expects some to get lost.
    fn send_datagrams(self: &Arc<Self>, batch: &mut Batch) {
        let datagrams = std::mem::take(&mut batch.datagrams);
        let (Some(to), false) = (batch.to, datagrams.is_empty()) else { return };
        let fits = |socket: &&Arc<Udp>| socket.address().is_ipv4() == to.is_ipv4();
        let Some(socket) = self.datagrams.iter().find(fits) else {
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

    /// Runs a task, which a node that shuts down waits for.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        // All tasks have one type, so that the runtime's part of them is compiled once.
        let task: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(task);
        self.system.spawn_own(self.tasks.track_future(task), &self.runtime)
    }

    /// Reports a fault of this machine, and its end once it comes.
    pub(super) fn failed(self: &Arc<Self>, fault: NetFault, error: &io::Error) {
        if self.problems.failed(fault.clone(), error) {
            let driver = self.clone();
            let end = async move {
                let end = driver.problems.wait_for_end(&fault);
                driver.stop.run_until_cancelled(end).await;
            };
            self.spawn(end.in_current_span());
        }
    }

    /// Waits until paced streams have room, their readers have timed out, or the node has stopped.
    pub(super) async fn wait_for_room(&self) {
        while self.is_congested() {
            self.wait_for_readers().await;
        }
    }

    /// As [`wait_for_room`](Self::wait_for_room), but others may have filled the streams again.
    async fn wait_for_readers(&self) {
        let room = self.room.notified();
        tokio::pin!(room);
        room.as_mut().enable();
        if self.update_congestion(false) {
            let waited = tokio::time::timeout(self.config.backpressure_timeout, room).await;
            self.update_congestion(waited.is_err());
        }
    }

    /// Whether the node should stop reading from its links. `give_up` ends the wait for the readers
    /// that cause it.
    fn update_congestion(&self, give_up: bool) -> bool {
        let Some(state) = self.lock() else { return false };
        if give_up {
            state.hosted.give_up();
        }
        let congested = state.hosted.is_congested();
        self.congested.store(congested, Ordering::Relaxed);
        congested
    }

    pub(super) fn is_congested(&self) -> bool {
        self.congested.load(Ordering::Relaxed)
    }

    /// Ends a link for the machine. What waits in its queue is still written.
    fn close(self: &Arc<Self>, state: &mut State, now: Time, link: LinkId, reason: CloseReason) {
        let Some(open) = state.links.remove(&link) else { return };
        let OpenLink { queue, remote, is_dialled } = open;
        queue.close();
        let is_foreign = matches!(
            reason,
            CloseReason::OtherTransport { .. }
                | CloseReason::OtherKeyKind { .. }
                | CloseReason::Impersonation
        );
        if is_foreign && !is_dialled {
            self.rejected(&remote, &reason);
        }
        if let Some(limit) = limits::of_close(&reason, is_dialled) {
            self.limits.note(now, limit, remote.clone());
        }
        debug!(link = link.0, %remote, %reason, "link closed");
        observe::link_closed(&reason);
        state.hosted.handle_input(now, Input::Closed { link, reason });
        // Who waits for room waits for this link no more.
        self.flushed.notify_waiters();
    }

    /// A link's task has found the end of it.
    pub(super) fn lost(self: &Arc<Self>, link: LinkId, reason: CloseReason) {
        self.feed(|state| {
            let now = self.clock.now();
            self.close(state, now, link, reason);
            self.drain(state, now);
        });
    }

    fn dial(self: &Arc<Self>, state: &mut State, dial: DialId, to: Endpoint) {
        let span = debug_span!("dial", %to);
        let (driver, stop) = (self.clone(), self.stop.clone());
        let attempt = async move {
            stop.run_until_cancelled(driver.attempt(dial, to)).await;
        };
        let task = self.spawn(attempt.instrument(span));
        state.dials.insert(dial, task.abort_handle());
    }

    async fn attempt(self: &Arc<Self>, dial: DialId, to: Endpoint) {
        /// How much longer than its deadline a transport may take.
        const GRACE: Duration = Duration::from_millis(500);
        let deadline = Instant::now() + self.config.dial_timeout;
        let dialling = self.transport.dial(&to, deadline);
        let opened = tokio::time::timeout_at(deadline + GRACE, dialling).await;
        let error = match opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(connection) => {
                self.problems.works(&[NetFault::NoDescriptors, NetFault::NoRoute]);
                self.problems.is_resolved(&to);
                return self.open(Origin::Dialled(dial), connection, None);
            }
            Err(error) => error,
        };
        debug!(%error, "dial failed");
        observe::dial_failed(&error);
        let fault = NetFault::of_dial(&to, &error);
        if !matches!(fault, Some(NetFault::Name(_))) {
            self.problems.is_resolved(&to);
        }
        match fault {
            // Most machines have no route to some addresses, such as those of IPv6.
            Some(NetFault::NoRoute) if self.links() > 0 => {}
            Some(fault) => self.failed(fault, &error),
            None => {}
        }
        // Held, so that the machine cannot cancel the dial in between.
        let _guarded = self.lock();
        if self.change(|state| state.dials.remove(&dial).is_some()) == Some(true) {
            self.input(Input::DialFailed { dial, error: DialError::new(to, &error) });
        }
    }

    /// A byte stream is open: makes it a link.
    pub(super) fn open(
        self: &Arc<Self>,
        origin: Origin,
        connection: Connection,
        slot: Option<Slot>,
    ) {
        self.feed(|state| self.add_link(state, origin, connection, slot));
    }

    fn add_link(
        self: &Arc<Self>,
        state: &mut State,
        origin: Origin,
        connection: Connection,
        slot: Option<Slot>,
    ) {
        if let Origin::Dialled(dial) = origin
            && state.dials.remove(&dial).is_none()
        {
            return;
        }
        let link = LinkId(state.next_link);
        state.next_link += 1;
        let Connection { reader, writer, remote, peer } = connection;
        let queue = Arc::new(SendQueue::new(self.config.hard_send_limit, self.send_memory.clone()));
        state.links.insert(
            link,
            OpenLink {
                queue: queue.clone(),
                remote: remote.clone(),
                is_dialled: origin.is_outgoing(),
            },
        );
        debug!(link = link.0, %remote, ?origin, "link opened");
        observe::link_opened(origin);
        let read = Inbound::new(link, self.clone(), queue.clone(), reader, peer, slot);
        let write = Outbound::new(link, self.clone(), queue, writer);
        let span = debug_span!("link", id = link.0, %remote);
        self.spawn(read.run().instrument(span.clone()));
        self.spawn(write.run().instrument(span));
        let now = self.clock.now();
        state.hosted.handle_input(now, Input::Opened { link, origin, remote });
        self.drain(state, now);
    }

    /// How many links there are.
    pub(super) fn links(&self) -> usize {
        self.lock().map_or(0, |guarded| guarded.links())
    }

    /// Gives a peer that has opened a socket its place.
    pub(super) fn admit(&self, from: SocketAddr) -> Result<Slot, Refused> {
        self.slots.admit(from, self.links() >= self.config.max_links)
    }

    /// Reports that a limit has refused a peer.
    pub(super) fn limited(&self, limit: &'static PeerLimit, peer: SocketAddr) {
        self.limits.note(self.clock.now(), limit, peer.into());
    }

    /// Reports a peer that uses another transport, or has no access. Whoever scans ports causes many.
    pub(super) fn rejected(&self, remote: &Endpoint, error: &dyn fmt::Display) {
        const WARN_EVERY: Duration = Duration::from_secs(60);
        observe::link_rejected(self.transport.encryption());
        let now = self.clock.now();
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.is_none_or(|at| now.since(at) >= WARN_EVERY) {
            *warned = Some(now);
            warn!(%remote, %error, "rejected a connection");
        } else {
            info!(%remote, %error, "rejected a connection");
        }
    }

    /// Ends all links, each after what waits in its queue is written, and all streams of events.
    pub(super) fn shut_down(self: &Arc<Self>) {
        self.change(|state| {
            let now = self.clock.now();
            // The machine can have put off a message until the timer's next turn.
            if !state.links.is_empty() && state.hosted.poll_timeout().is_some_and(|at| at <= now) {
                state.hosted.handle_timeout(now);
                self.drain(state, now);
            }
            let links: Vec<LinkId> = state.links.keys().copied().collect();
            for link in links {
                self.close(state, now, link, CloseReason::Shutdown);
            }
            self.drain(state, now);
            self.end(state, StopCause::Closed);
        });
    }
}

#[cfg(test)]
mod tests;
