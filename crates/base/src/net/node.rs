//! A machine on real sockets.

use std::borrow::Cow;
use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use thiserror::Error;
use tokio::sync::{oneshot, watch};
use tracing::{Instrument as _, info, info_span};

use super::config::NetConfig;
use super::driver::{Driver, TypedDriver};
use super::events::{self, EventStream, RecvError, StreamConfig};
use super::listen::{self, ListenError};
use super::observe::TrafficCount;
use super::problems::NetProblem;
use super::receive;
use super::transport::{Connection, Incoming, Listener, Transport};
use super::udp::Udp;
use crate::endpoint::Endpoint;
use crate::out_frame::OutFrame;
use rs2p_machine::Time;
use rs2p_machine::{Machine, RequestId};

/// Sockets for a machine that is about to be started.
///
/// Binding comes before the machine, since a machine wants to know the address it is reached by.
pub struct NodeBuilder {
    transport: Arc<dyn Transport>,
    config: NetConfig,
    listeners: Vec<(Box<dyn Listener>, SocketAddr)>,
    /// Those of other transports.
    others: Vec<(Box<dyn Listener>, SocketAddr)>,
    datagrams: Vec<(Arc<Udp>, SocketAddr)>,
}

impl NodeBuilder {
    /// A node that dials over `transport` and does not listen yet.
    #[must_use]
    pub fn new(transport: impl Transport) -> Self {
        Self {
            transport: Arc::new(transport),
            config: NetConfig::default(),
            listeners: Vec::new(),
            others: Vec::new(),
            datagrams: Vec::new(),
        }
    }

    /// Limits and timeouts.
    #[must_use]
    pub fn config(mut self, config: NetConfig) -> Self {
        self.config = config;
        self
    }

    /// Accepts peers at all addresses that an endpoint stands for: `localhost` is 127.0.0.1 and
    /// `::1`, and `[::]` is every address of this machine, IPv4 included. All have the same port,
    /// and port 0 picks a free one. Returns the first of the [addresses](Self::addresses).
    ///
    /// # Errors
    /// An address is in use, or none is this machine's; the name has no address.
    pub async fn listen(&mut self, endpoint: Endpoint) -> Result<SocketAddr, ListenError> {
        self.listeners = bind(&*self.transport, &endpoint).await?;
        first(&self.listeners, endpoint)
    }

    /// Also accepts peers over another transport, such as browsers over `WebSocket`, as
    /// [`listen`](Self::listen) does over the transport of the node. Peers are not told these addresses.
    ///
    /// # Errors
    /// As [`listen`](Self::listen).
    pub async fn listen_over(
        &mut self,
        transport: &dyn Transport,
        endpoint: Endpoint,
    ) -> Result<SocketAddr, ListenError> {
        let listeners = bind(transport, &endpoint).await?;
        let address = first(&listeners, endpoint)?;
        self.others.extend(listeners);
        Ok(address)
    }

    /// Receives datagrams at all addresses that an endpoint stands for, as [`listen`](Self::listen)
    /// accepts peers. The machine's datagrams leave from there, so an endpoint of one IP version
    /// reaches that one alone.
    ///
    /// # Errors
    /// As [`listen`](Self::listen).
    pub async fn listen_for_datagrams(
        &mut self,
        endpoint: Endpoint,
    ) -> Result<SocketAddr, ListenError> {
        self.datagrams = listen::bind(&endpoint, listen::udp).await?;
        first(&self.datagrams, endpoint)
    }

    /// Where the node accepts peers, IPv4 first.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.listeners.iter().map(|(_, address)| *address).collect()
    }

    /// Where the node receives datagrams, IPv4 first.
    #[must_use]
    pub fn datagram_addresses(&self) -> Vec<SocketAddr> {
        self.datagrams.iter().map(|(_, address)| *address).collect()
    }

    /// Starts the machine. Call it within a tokio runtime, which then runs the node's tasks.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start<M>(self, machine: M) -> Node<M>
    where
        M: Machine<Payload = OutFrame> + Send + 'static,
        M::Event: Clone + Send + 'static,
    {
        let Self { transport, config, mut listeners, others, datagrams } = self;
        listeners.extend(others);
        let sockets = datagrams.iter().map(|(socket, _)| socket.clone()).collect();
        let driver = TypedDriver::new(machine, transport, sockets, config);
        spawn_tasks(&driver.any, listeners, datagrams);
        // The machine can have outputs from the start.
        driver.with(|_, _| {});
        Node { handle: Arc::new(Handle { driver }) }
    }
}

fn spawn_tasks(
    driver: &Arc<Driver>,
    listeners: Vec<(Box<dyn Listener>, SocketAddr)>,
    datagrams: Vec<(Arc<Udp>, SocketAddr)>,
) {
    let encryption = driver.transport.encryption();
    let span = info_span!("node");
    for (_, address) in &listeners {
        info!(%address, encryption, "accepting peers");
    }
    for (_, address) in &datagrams {
        info!(%address, "receiving datagrams");
    }
    for (listener, _) in listeners {
        let accept = receive::accept(driver.clone(), listener);
        driver.spawn(accept.instrument(span.clone()));
    }
    for (socket, _) in datagrams {
        let receive = receive::receive(driver.clone(), socket);
        driver.spawn(receive.instrument(span.clone()));
    }
    driver.spawn(driver.clone().run_timer().instrument(span));
}

async fn bind(
    transport: &dyn Transport,
    endpoint: &Endpoint,
) -> Result<Vec<(Box<dyn Listener>, SocketAddr)>, ListenError> {
    let bind = |address| async move {
        let listener = transport.listen(address).await?;
        let address = listener.local_addr()?;
        Ok((listener, address))
    };
    listen::bind(endpoint, bind).await
}

fn first<S>(sockets: &[(S, SocketAddr)], endpoint: Endpoint) -> Result<SocketAddr, ListenError> {
    let none = || ListenError { address: endpoint, source: io::ErrorKind::AddrNotAvailable.into() };
    sockets.first().map(|(_, address)| *address).ok_or_else(none)
}

/// A running machine: a handle that is cheap to clone.
///
/// Operations are methods of the machine, called through [`call`](Self::call). The node runs until
/// it is [shut down](Self::shutdown) or the last handle is dropped.
pub struct Node<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    handle: Arc<Handle<M>>,
}

struct Handle<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    driver: TypedDriver<M>,
}

impl<M> Drop for Handle<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    fn drop(&mut self) {
        self.driver.any.shut_down();
    }
}

/// A handle that does not keep the node running.
#[derive(Debug)]
pub struct WeakNode<M>(Weak<Handle<M>>)
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static;

impl<M> WeakNode<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    /// The node, unless its last handle was dropped.
    #[must_use]
    pub fn upgrade(&self) -> Option<Node<M>> {
        self.0.upgrade().map(|handle| Node { handle })
    }
}

impl<M> Clone for Node<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    fn clone(&self) -> Self {
        Self { handle: self.handle.clone() }
    }
}

impl<M> fmt::Debug for Node<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("links", &self.handle.driver.any.links())
            .finish_non_exhaustive()
    }
}

impl<M> Node<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    /// A handle that does not keep the node running.
    #[must_use]
    pub fn downgrade(&self) -> WeakNode<M> {
        WeakNode(Arc::downgrade(&self.handle))
    }

    /// Calls the machine, at once and on this thread, and sets in motion what it wants done.
    ///
    /// The machine is locked meanwhile, so `act` should be short.
    ///
    /// # Errors
    /// The node has stopped.
    ///
    /// # Panics
    /// `act` uses this node through a handle. This also stops the node.
    pub fn call<R>(&self, act: impl FnOnce(&mut M, Time) -> R) -> Result<R, Stopped> {
        self.handle.driver.with(|hosted, now| act(&mut hosted.machine, now)).ok_or(Stopped)
    }

    /// Looks at the machine. Faster than [`call`](Self::call): it reads no clock and polls no output.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn read<R>(&self, look: impl FnOnce(&M) -> R) -> Result<R, Stopped> {
        self.handle.driver.read(look).ok_or(Stopped)
    }

    /// Starts an operation whose result comes as an event, and gives that event.
    ///
    /// # Errors
    /// The node has stopped; or what `start` itself refuses, as `Ok(Err(..))`.
    pub fn request<E>(
        &self,
        start: impl FnOnce(&mut M, Time) -> Result<RequestId, E>,
    ) -> Result<Result<Completion<M>, E>, Stopped> {
        let begun = self.handle.driver.with(|hosted, now| {
            let request = start(&mut hosted.machine, now)?;
            Ok((request, hosted.wait_for(request)))
        });
        let node = self.clone();
        Ok(begun.ok_or(Stopped)?.map(|(request, event)| Completion { node, request, event }))
    }

    /// Makes a stream that a peer has opened elsewhere a link, such as a WebSocket that a web server has
    /// accepted: see [`Connection`]. The [transport](Transport::accept) of the node completes it first, so a
    /// node with a key encrypts it. All limits for peers apply. The stream ends with the link.
    pub fn accept(&self, from: SocketAddr, connection: Connection) {
        let driver = &self.handle.driver.any;
        let transport = driver.transport.clone();
        let opening = Box::pin(async move { transport.accept(connection).await });
        receive::open(driver, Incoming { remote: from, opening });
    }

    /// All events from now on. A reader that falls behind is told how many it has missed.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn events(&self) -> Result<EventStream<M::Event>, Stopped> {
        self.subscribe(StreamConfig::default(), |event| Some(event.clone()), |_| 0)
    }

    /// Some events from now on: those of which `map` makes something. `weigh` tells how many bytes
    /// an event holds, for [`StreamConfig::bytes`]. Both are called with the machine locked.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn subscribe<T: Send + 'static>(
        &self,
        config: StreamConfig,
        map: impl Fn(&M::Event) -> Option<T> + Send + 'static,
        weigh: impl Fn(&T) -> usize + Send + 'static,
    ) -> Result<EventStream<T>, Stopped> {
        self.subscribe_owned(config, move |event| map(&event), weigh)
    }

    /// As [`subscribe`](Self::subscribe), for a `map` that keeps what is in the event: it receives the event
    /// itself if no other stream needs it, which saves a copy.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn subscribe_owned<T: Send + 'static>(
        &self,
        config: StreamConfig,
        map: impl Fn(Cow<'_, M::Event>) -> Option<T> + Send + 'static,
        weigh: impl Fn(&T) -> usize + Send + 'static,
    ) -> Result<EventStream<T>, Stopped> {
        let driver = &self.handle.driver.any;
        let (subscriber, stream) = events::stream(config, driver.room.clone(), map, weigh);
        self.handle.driver.with(|hosted, _| hosted.subscribe(subscriber)).ok_or(Stopped)?;
        Ok(stream)
    }

    /// Waits until some link has written something or is gone: the moment to try again what was
    /// refused with [`QueueFull`](crate::QueueFull). `attempt` is made first, and again each time,
    /// until it gives something. Cancel safe as far as `attempt` is.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn retry_when_flushed<R>(
        &self,
        mut attempt: impl FnMut(&mut M, Time) -> Option<R>,
    ) -> Result<R, Stopped> {
        if let Some(result) = self.call(&mut attempt)? {
            return Ok(result);
        }
        loop {
            let flushed = self.handle.driver.any.flushed.notified();
            tokio::pin!(flushed);
            flushed.as_mut().enable();
            if let Some(result) = self.call(&mut attempt)? {
                return Ok(result);
            }
            flushed.await;
        }
    }

    /// Waits until the machine has what is asked for. `look` is called first, and again whenever
    /// the machine has told something, until it gives something; a look may come after several
    /// events. Cancel safe as far as `look` is.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn wait_for<R>(
        &self,
        mut look: impl FnMut(&mut M, Time) -> Option<R>,
    ) -> Result<R, Stopped> {
        let latest = StreamConfig { events: 1, ..StreamConfig::default() };
        let mut events = self.subscribe(latest, |_| Some(()), |()| 0)?;
        loop {
            if let Some(result) = self.call(&mut look)? {
                return Ok(result);
            }
            if events.recv().await == Err(RecvError::Closed) {
                return Err(Stopped);
            }
        }
    }

    /// What has passed over the node's links so far.
    #[must_use]
    pub fn traffic(&self) -> TrafficCount {
        self.handle.driver.any.traffic.count()
    }

    /// What keeps the node from its network at the moment, as far as this machine is at fault; most
    /// of the time nothing. The node goes on trying, and logs when a problem starts and ends.
    #[must_use]
    pub fn problems(&self) -> watch::Receiver<Vec<NetProblem>> {
        self.handle.driver.any.problems.subscribe()
    }

    /// The runtime that runs the node's tasks.
    #[must_use]
    pub fn runtime(&self) -> &tokio::runtime::Handle {
        &self.handle.driver.any.runtime
    }

    /// Whether the node has stopped.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.handle.driver.any.is_stopped()
    }

    /// Waits until the node has stopped, whoever stopped it.
    pub async fn stopped(&self) {
        self.handle.driver.any.stop.cancelled().await;
    }

    /// Stops the node: no more links are taken or dialled, what was accepted for sending leaves,
    /// bounded by [`NetConfig::flush_timeout`] and [`NetConfig::linger_timeout`], and streams of events end once
    /// read. Dropping the future leaves the rest to the background.
    pub async fn shutdown(&self) {
        let driver = &self.handle.driver.any;
        driver.shut_down();
        driver.tasks.wait().await;
    }
}

/// The event that completes a request. Dropping it gives up waiting, not the request.
pub struct Completion<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    node: Node<M>,
    request: RequestId,
    event: oneshot::Receiver<M::Event>,
}

impl<M> Future for Completion<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    type Output = Result<M::Event, Stopped>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.event).poll(cx).map_err(|_| Stopped)
    }
}

impl<M> Drop for Completion<M>
where
    M: Machine<Payload = OutFrame> + Send + 'static,
    M::Event: Clone + Send + 'static,
{
    fn drop(&mut self) {
        let request = self.request;
        self.node.handle.driver.with(|hosted, _| hosted.forget(request));
    }
}

/// The node has stopped: it was shut down, or its machine panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the node has stopped")]
pub struct Stopped;
