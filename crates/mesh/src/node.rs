//! A mesh node with a protocol.
//!
//! `MeshNode` passes a `Context` to each call, and sends what the call produced, so no operation
//! can forget to. Protocols run inside the machine, and must not block. Messages carry the name of
//! their protocol; only `sync` and `chord` use numbers, as legacy peers do.

use std::collections::VecDeque;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use rs2p_base::{Deadlines, Input, LinkId, Machine, NodeId, OutFrame, Output, RequestId, Time};
use rs2p_wire::MessageId;

use crate::event::MeshEvent;
use crate::init::MeshInit;
use crate::machine::{Mesh, earliest};
use crate::protocol::{Context, Host, Protocol};

/// A mesh node that runs a [`Protocol`]: a [`Machine`] for sockets and for the simulator.
///
/// Methods of the protocol without a [`Context`] can be called directly, all others through
/// [`with`](Self::with).
pub struct MeshNode<P: Protocol> {
    mesh: Mesh,
    protocol: P,
    has_started: bool,
    timers: Deadlines<P::Timer>,
    output: VecDeque<Output<NodeEvent<P::Event>>>,
}

/// An event of a [`MeshNode`].
#[derive(Clone, Debug)]
pub enum NodeEvent<E> {
    /// An event of the mesh.
    Mesh(MeshEvent),
    /// An event of the protocol.
    Protocol(E),
}

impl<P: Protocol> MeshNode<P> {
    /// Creates a node that runs `protocol`.
    #[must_use]
    pub fn new(mut init: MeshInit, mut protocol: P) -> Self {
        protocol.configure(&mut init);
        let MeshInit { id, network, advertised, config, seed, .. } = init;
        Self {
            mesh: Mesh::with_versions(id, &network, advertised, config, seed, &protocol.versions()),
            protocol,
            has_started: false,
            timers: Deadlines::new(),
            output: VecDeque::new(),
        }
    }

    /// Calls an operation of the protocol.
    pub fn with<R>(&mut self, now: Time, act: impl FnOnce(&mut P, &mut Context<'_, P>) -> R) -> R {
        self.start(now);
        let result = self.enter(now, act);
        self.settle(now);
        result
    }

    /// The id of the node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.mesh.id()
    }

    /// The mesh.
    #[must_use]
    pub fn mesh(&self) -> &Mesh {
        &self.mesh
    }

    /// Calls an operation of the mesh.
    pub fn with_mesh<R>(&mut self, now: Time, act: impl FnOnce(&mut Mesh) -> R) -> R {
        self.start(now);
        self.enter(now, P::end_batch);
        let result = act(&mut self.mesh);
        self.settle(now);
        result
    }

    fn start(&mut self, now: Time) {
        if !std::mem::replace(&mut self.has_started, true) {
            self.enter(now, P::on_start);
        }
    }

    fn enter<R>(&mut self, now: Time, act: impl FnOnce(&mut P, &mut Context<'_, P>) -> R) -> R {
        let Self { mesh, protocol, timers, output, .. } = self;
        act(protocol, &mut Context { mesh, now, host: &mut NodeHost { timers, output } })
    }

    /// Acts on everything that has happened, and lets the protocol send what is waiting.
    fn settle(&mut self, now: Time) {
        self.take_output(now);
        self.enter(now, P::flush);
        self.take_output(now);
        self.mesh.watch_clock(now);
    }

    fn take_output(&mut self, now: Time) {
        while let Some(output) = self.mesh.poll_output() {
            match output.into_event() {
                Ok(event) => self.on_event(now, event),
                Err(output) => self.output.push_back(output),
            }
        }
    }

    fn on_event(&mut self, now: Time, event: MeshEvent) {
        self.enter(now, P::end_batch);
        match &event {
            MeshEvent::Custom(message) if self.protocol.accepts(message) => {
                return self.enter(now, |protocol, cx| protocol.on_message(cx, message));
            }
            MeshEvent::Connected(peer) => {
                self.enter(now, |protocol, cx| protocol.on_connected(cx, peer));
            }
            MeshEvent::Disconnected { peer, .. } => {
                self.enter(now, |protocol, cx| protocol.on_disconnected(cx, *peer));
            }
            MeshEvent::Delivered { request, result } => {
                self.enter(now, |protocol, cx| protocol.on_delivered(cx, *request, result));
            }
            event => self.enter(now, |protocol, cx| protocol.on_event(cx, event)),
        }
        self.output.push_back(Output::Event(NodeEvent::Mesh(event)));
    }
}

impl<P: Protocol> Deref for MeshNode<P> {
    type Target = P;

    fn deref(&self) -> &P {
        &self.protocol
    }
}

/// For operations that need no [`Context`], such as restoring the state before the node starts.
impl<P: Protocol> DerefMut for MeshNode<P> {
    fn deref_mut(&mut self) -> &mut P {
        &mut self.protocol
    }
}

impl<P: Protocol> fmt::Debug for MeshNode<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MeshNode").field("mesh", &self.mesh).finish_non_exhaustive()
    }
}

impl<P: Protocol> Machine for MeshNode<P> {
    type Payload = OutFrame;
    type Event = NodeEvent<P::Event>;

    fn handle_input(&mut self, now: Time, input: Input) {
        self.start(now);
        self.mesh.handle_input(now, input);
        self.settle(now);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.start(now);
        self.enter(now, P::end_batch);
        // A busy node reuses its queue, and an idle one returns the memory.
        self.output.shrink_to_fit();
        if self.mesh.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.mesh.handle_timeout(now);
            self.take_output(now);
        }
        // A timer that is set meanwhile is due later.
        while let Some(timer) = self.timers.pop_due(now) {
            self.enter(now, |protocol, cx| protocol.on_timer(cx, timer));
        }
        self.settle(now);
    }

    fn handle_clock_lead(&mut self, lead: Duration) {
        self.mesh.handle_clock_lead(lead);
    }

    fn handle_clock_steps(&mut self, total: Duration) {
        self.mesh.handle_clock_steps(total);
    }

    fn poll_output(&mut self) -> Option<Output<Self::Event>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        if !self.has_started {
            return Some(Time::default());
        }
        earliest(self.mesh.poll_timeout(), self.timers.next())
    }

    fn is_duplicate(&self, claimed: &MessageId) -> bool {
        self.mesh.is_duplicate(claimed)
    }

    fn is_established(&self, link: LinkId) -> bool {
        self.mesh.is_established(link)
    }

    fn completes(event: &Self::Event) -> Option<RequestId> {
        match event {
            NodeEvent::Mesh(event) => Mesh::completes(event),
            NodeEvent::Protocol(event) => P::completes(event),
        }
    }

    fn event_size(event: &Self::Event) -> usize {
        match event {
            NodeEvent::Mesh(event) => Mesh::event_size(event),
            NodeEvent::Protocol(event) => P::event_size(event).unwrap_or(0),
        }
    }
}

/// What the only protocol of a node reaches through its context.
struct NodeHost<'a, P: Protocol> {
    timers: &'a mut Deadlines<P::Timer>,
    output: &'a mut VecDeque<Output<NodeEvent<P::Event>>>,
}

impl<P: Protocol> Host<P> for NodeHost<'_, P> {
    fn emit(&mut self, event: P::Event) {
        self.output.push_back(Output::Event(NodeEvent::Protocol(event)));
    }

    fn set_timer(&mut self, timer: P::Timer, at: Option<Time>) {
        self.timers.set(timer, at);
    }

    fn timer(&self, timer: P::Timer) -> Option<Time> {
        self.timers.get(&timer)
    }
}
