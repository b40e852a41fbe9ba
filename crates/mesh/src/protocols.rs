//! Several protocols on one mesh.

use std::any::Any;
use std::fmt;
use std::mem;
use std::sync::Arc;

use rs2p_base::{Deadlines, Identity, NodeId, ProtocolVersion, RequestId, Time, Verifier};
use rs2p_wire::MessageId;

use crate::error::DeliverError;
use crate::event::{MeshEvent, PeerInfo, Received};
use crate::init::MeshInit;
use crate::protocol::{Context, Host, Protocol};

/// Protocols that share a mesh, each of another type and name.
///
/// A [`MeshSocket`](crate::MeshSocket) runs them. In the simulator, a
/// [`MeshNode<Protocols>`](crate::MeshNode) does.
#[derive(Default)]
pub struct Protocols {
    members: Vec<Box<dyn Member>>,
}

/// An event of one of several [`Protocols`].
#[derive(Clone, Debug)]
pub struct AnyEvent {
    event: Arc<dyn Payload>,
    request: Option<RequestId>,
    pub(crate) size: usize,
}

trait Payload: Any + fmt::Debug + Send + Sync {}

impl<E: Any + fmt::Debug + Send + Sync> Payload for E {}

impl AnyEvent {
    fn new<P: Protocol>(event: P::Event, size: usize) -> Self {
        Self { request: P::completes(&event), size, event: Arc::new(OfProtocol::<P>(event)) }
    }

    /// The event, if `P` has emitted it.
    #[must_use]
    pub fn of<P: Protocol>(&self) -> Option<&P::Event> {
        let event: &dyn Any = &*self.event;
        event.downcast_ref::<OfProtocol<P>>().map(|OfProtocol(event)| event)
    }
}

/// Two protocols may have events of the same type.
struct OfProtocol<P: Protocol>(P::Event);

impl<P: Protocol> fmt::Debug for OfProtocol<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Protocols {
    /// Adds a protocol. It replaces an earlier one of the same type.
    #[must_use]
    pub fn and<P: Protocol>(mut self, protocol: P) -> Self {
        self.members.retain(|member| member.as_any().downcast_ref::<Hosted<P>>().is_none());
        self.members.push(Box::new(Hosted { protocol, timers: Deadlines::new(), message_size: 0 }));
        self
    }

    /// The protocol of this type, if there is one.
    #[must_use]
    pub fn get<P: Protocol>(&self) -> Option<&P> {
        let mut members = self.members.iter();
        let hosted = members.find_map(|member| member.as_any().downcast_ref::<Hosted<P>>())?;
        Some(&hosted.protocol)
    }

    /// Calls an operation of the protocol of this type, if there is one.
    pub fn with<P: Protocol, R>(
        &mut self,
        cx: &mut Context<'_, Self>,
        act: impl FnOnce(&mut P, &mut Context<'_, P>) -> R,
    ) -> Option<R> {
        for (index, member) in self.members.iter_mut().enumerate() {
            if !member.as_any().is::<Hosted<P>>() {
                member.on(index, cx, Call::EndBatch);
            }
        }
        let mut members = self.members.iter_mut().enumerate();
        let (index, hosted) = members.find_map(|(index, member)| {
            Some((index, member.as_any_mut().downcast_mut::<Hosted<P>>()?))
        })?;
        Some(hosted.enter(index, cx, act))
    }
}

/// One of several protocols, whatever its type.
trait Member: Send {
    fn as_any(&self) -> &dyn Any;
    fn as_any_mut(&mut self) -> &mut dyn Any;
    fn configure(&mut self, init: &mut MeshInit);
    fn set_identity(&mut self, identity: &Identity);
    fn verifier(&self) -> Option<Verifier>;
    fn versions(&self) -> Vec<ProtocolVersion>;
    fn accepts(&self, message: &Received) -> bool;
    fn delays_ready(&self) -> bool;
    fn on(&mut self, index: usize, cx: &mut Context<'_, Protocols>, what: Call<'_>);
}

/// A call of a protocol by its mesh.
#[derive(Clone, Copy)]
enum Call<'a> {
    Start,
    Message(&'a Received),
    Connected(&'a PeerInfo),
    Disconnected(NodeId),
    Delivered(RequestId, &'a Result<MessageId, DeliverError>),
    Event(&'a MeshEvent),
    Timers,
    Flush,
    EndBatch,
    Close,
}

struct Hosted<P: Protocol> {
    protocol: P,
    timers: Deadlines<P::Timer>,
    /// Of the message that the next call handles.
    message_size: usize,
}

impl<P: Protocol> Hosted<P> {
    fn enter<R>(
        &mut self,
        index: usize,
        cx: &mut Context<'_, Protocols>,
        act: impl FnOnce(&mut P, &mut Context<'_, P>) -> R,
    ) -> R {
        let Self { protocol, timers, message_size } = self;
        let uncounted = mem::take(message_size);
        let next = timers.next();
        let mut host = MemberHost::<P> { timers, uncounted, outer: &mut *cx.host };
        let result =
            act(protocol, &mut Context { mesh: &mut *cx.mesh, now: cx.now, host: &mut host });
        if self.timers.next() != next {
            cx.host.set_timer(index, self.timers.next());
        }
        result
    }
}

impl<P: Protocol> Member for Hosted<P> {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn as_any_mut(&mut self) -> &mut dyn Any {
        self
    }

    fn configure(&mut self, init: &mut MeshInit) {
        self.protocol.configure(init);
    }

    fn set_identity(&mut self, identity: &Identity) {
        self.protocol.set_identity(identity);
    }

    fn verifier(&self) -> Option<Verifier> {
        self.protocol.verifier()
    }

    fn versions(&self) -> Vec<ProtocolVersion> {
        self.protocol.versions()
    }

    fn accepts(&self, message: &Received) -> bool {
        self.protocol.accepts(message)
    }

    fn delays_ready(&self) -> bool {
        self.protocol.delays_ready()
    }

    fn on(&mut self, index: usize, cx: &mut Context<'_, Protocols>, what: Call<'_>) {
        match what {
            Call::Start => self.enter(index, cx, P::on_start),
            Call::Message(message) => {
                self.message_size = message.message().body().len();
                self.enter(index, cx, |protocol, cx| protocol.on_message(cx, message));
            }
            Call::Connected(peer) => {
                self.enter(index, cx, |protocol, cx| protocol.on_connected(cx, peer))
            }
            Call::Disconnected(peer) => {
                self.enter(index, cx, |protocol, cx| protocol.on_disconnected(cx, peer));
            }
            Call::Delivered(request, result) => {
                self.enter(index, cx, |protocol, cx| protocol.on_delivered(cx, request, result));
            }
            Call::Event(event) => {
                self.enter(index, cx, |protocol, cx| protocol.on_event(cx, event))
            }
            Call::Timers => {
                while let Some(timer) = self.timers.pop_due(cx.now) {
                    self.enter(index, cx, |protocol, cx| protocol.on_timer(cx, timer));
                }
                cx.host.set_timer(index, self.timers.next());
            }
            Call::Flush => self.enter(index, cx, P::flush),
            Call::EndBatch => self.enter(index, cx, P::end_batch),
            Call::Close => self.enter(index, cx, P::on_close),
        }
    }
}

/// What one of several protocols reaches through its context.
struct MemberHost<'a, P: Protocol> {
    timers: &'a mut Deadlines<P::Timer>,
    /// Bytes of the current message for which no event has counted yet.
    uncounted: usize,
    outer: &'a mut dyn Host<Protocols>,
}

impl<P: Protocol> Host<P> for MemberHost<'_, P> {
    fn emit(&mut self, event: P::Event) {
        let size = P::event_size(&event).unwrap_or_else(|| mem::take(&mut self.uncounted));
        self.outer.emit(AnyEvent::new::<P>(event, size));
    }

    fn set_timer(&mut self, timer: P::Timer, at: Option<Time>) {
        self.timers.set(timer, at);
    }

    fn timer(&self, timer: P::Timer) -> Option<Time> {
        self.timers.get(&timer)
    }
}

impl Protocols {
    fn on_all(&mut self, cx: &mut Context<'_, Self>, what: Call<'_>) {
        for (index, member) in self.members.iter_mut().enumerate() {
            member.on(index, cx, what);
        }
    }
}

impl Protocol for Protocols {
    const NAME: &'static str = "";
    type Event = AnyEvent;
    /// The number of the protocol whose next timer is due.
    type Timer = usize;

    fn configure(&mut self, init: &mut MeshInit) {
        for member in &mut self.members {
            member.configure(init);
        }
    }

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.on_all(cx, Call::Start);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, message: &Received) {
        let mut members = self.members.iter_mut().enumerate();
        if let Some((index, member)) = members.find(|(_, member)| member.accepts(message)) {
            member.on(index, cx, Call::Message(message));
        }
    }

    fn on_connected(&mut self, cx: &mut Context<'_, Self>, peer: &PeerInfo) {
        self.on_all(cx, Call::Connected(peer));
    }

    fn on_disconnected(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        self.on_all(cx, Call::Disconnected(peer));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, index: usize) {
        if let Some(member) = self.members.get_mut(index) {
            member.on(index, cx, Call::Timers);
        }
    }

    fn on_delivered(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: RequestId,
        result: &Result<MessageId, DeliverError>,
    ) {
        self.on_all(cx, Call::Delivered(request, result));
    }

    fn on_event(&mut self, cx: &mut Context<'_, Self>, event: &MeshEvent) {
        self.on_all(cx, Call::Event(event));
    }

    fn on_close(&mut self, cx: &mut Context<'_, Self>) {
        self.on_all(cx, Call::EndBatch);
        self.on_all(cx, Call::Close);
    }

    fn delays_ready(&self) -> bool {
        self.members.iter().any(|member| member.delays_ready())
    }

    fn flush(&mut self, cx: &mut Context<'_, Self>) {
        self.on_all(cx, Call::Flush);
    }

    fn end_batch(&mut self, cx: &mut Context<'_, Self>) {
        self.on_all(cx, Call::EndBatch);
    }

    fn set_identity(&mut self, identity: &Identity) {
        for member in &mut self.members {
            member.set_identity(identity);
        }
    }

    fn verifier(&self) -> Option<Verifier> {
        self.members.iter().find_map(|member| member.verifier())
    }

    fn completes(event: &AnyEvent) -> Option<RequestId> {
        event.request
    }

    fn event_size(event: &AnyEvent) -> Option<usize> {
        Some(event.size)
    }

    fn versions(&self) -> Vec<ProtocolVersion> {
        self.members.iter().flat_map(|member| member.versions()).collect()
    }

    fn accepts(&self, message: &Received) -> bool {
        self.members.iter().any(|member| member.accepts(message))
    }
}
