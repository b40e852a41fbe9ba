//! The async handle to one topic, with values of the application's type.

use std::borrow::Cow;
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use rs2p_base::{Error, ErrorKind, NodeId, Retry, Retryable};
use rs2p_net::{EventStream, RecvError, Stopped, StreamConfig};
use rs2p_values::{ConvertError, from_first, to_packet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::error::Missed;
use crate::event::{MeshEvent, Receipt};
use crate::net::handle::Handle;
use crate::net::socket::MeshSocket;
use crate::node::NodeEvent;
use crate::protocols::AnyEvent;
use crate::queued::Queued;
use crate::topics::Topics;

impl MeshSocket {
    /// The handle to a topic whose values have the type `T`. From now on, the node runs [`Topics`]. Needs the feature
    /// `serde`.
    #[must_use]
    pub fn topic<T>(&self, name: impl AsRef<str>) -> Topic<T> {
        // If the node has stopped, each operation of the handle reports that.
        let _ = self.node().call(|node, _| {
            if node.get::<Topics>().is_none() {
                **node = std::mem::take(&mut **node).and(Topics::default());
            }
        });
        Topic {
            topics: Handle::without_share(self.clone()),
            name: name.as_ref().into(),
            values: PhantomData,
        }
    }
}

/// Publishes values to all subscribers of a name: see [`MeshSocket::topic`]. It keeps the node running.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let one = rs2p_mesh::MeshSocket::builder().start().await?;
/// let two = rs2p_mesh::MeshSocket::builder().start().await?;
/// two.connect(one.address().ok_or("it listens")?).await?;
///
/// let mut prices = one.topic::<u32>("prices").subscribe()?;
/// two.topic::<u32>("prices").publish(&42).await?;
/// assert_eq!(prices.recv().await?, (two.id(), 42));
/// # Ok(())
/// # }
/// ```
pub struct Topic<T> {
    topics: Handle<Topics>,
    name: Arc<str>,
    values: PhantomData<fn(T) -> T>,
}

impl<T> Topic<T> {
    /// Sends a value to all subscriptions, including those of this node. It waits while one of the latter is full, or
    /// the send queues of most peers are. Cancel safe: the value is sent completely or not at all.
    ///
    /// # Errors
    /// As [`MeshSocket::send`]. No subscription receives the value then.
    pub async fn publish(&self, value: &T) -> Result<Receipt, Error>
    where
        T: Serialize,
    {
        let packet = to_packet(value)?;
        self.topics.mesh().node().wait_for_readers().await;
        self.topics
            .when_there_is_room(|topics, cx| topics.publish_everywhere(cx, &self.name, packet))
            .await
    }

    /// Receives all values that arrive from now on. Each subscription has its own copy of them.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn subscribe(&self) -> Result<Subscription<T>, Error> {
        Ok(Subscription { arrivals: open(&self.topics, &self.name)?, topic: self.clone() })
    }
}

impl<T> Clone for Topic<T> {
    fn clone(&self) -> Self {
        Self { topics: self.topics.clone(), name: self.name.clone(), values: PhantomData }
    }
}

impl<T> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Topic").field(&self.name).finish()
    }
}

/// The values of a [`Topic`], each with its author. Only networks whose members sign authenticate authors. It is a
/// [`Stream`] that ends when the node is closed. It keeps the node running, and dropping it unsubscribes.
///
/// Its queue has the default limits of [the inbox](MeshSocket::recv). While it is full, publishers wait. If the
/// application reads nothing for a second then, it drops its oldest values and reports their number.
pub struct Subscription<T> {
    arrivals: EventStream<Arrival>,
    topic: Topic<T>,
}

impl<T: DeserializeOwned> Subscription<T> {
    /// Waits for the next value. Cancel safe.
    ///
    /// # Errors
    /// Values were lost, or one is not a `T`: the subscription continues. Or the node has stopped.
    pub async fn recv(&mut self) -> Result<(NodeId, T), Error> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await.ok_or(Stopped)?
    }
}

impl<T: DeserializeOwned> Stream for Subscription<T> {
    type Item = Result<(NodeId, T), Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(match ready!(Pin::new(&mut self.arrivals).poll_next(cx)) {
            Some(Ok(Arrival::Message(sender, value))) => {
                Some(decode(sender, value).map_err(|cause| InvalidMessage { sender, cause }.into()))
            }
            Some(Ok(Arrival::Missed(count))) => Some(Err(Missed { count }.into())),
            Some(Err(RecvError::Closed)) | None => None,
            Some(Err(loss)) => Some(Err(loss.into())),
        })
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        let name = self.topic.name.clone();
        self.topic.topics.on_drop(move |topics, _| topics.close_stream(&name));
    }
}

impl<T> fmt::Debug for Subscription<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Subscription").field(&self.topic.name).finish()
    }
}

/// A message does not have the type of its topic. The [`Subscription`] continues.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{cause}: use the same type for a topic on all nodes")]
#[non_exhaustive]
pub struct InvalidMessage {
    /// The author, if the message names a valid id.
    pub sender: Option<NodeId>,
    /// How the message differs.
    pub cause: ConvertError,
}

impl Retryable for InvalidMessage {
    fn retry(&self) -> Retry {
        Retry::Safe
    }

    fn kind(&self) -> ErrorKind {
        ErrorKind::Convert
    }
}

/// An item in the queue of a subscription.
enum Arrival {
    Message(Option<NodeId>, Option<Queued>),
    Missed(u64),
}

fn open(topics: &Handle<Topics>, name: &Arc<str>) -> Result<EventStream<Arrival>, Stopped> {
    let own = name.clone();
    let select = move |event: Cow<'_, NodeEvent<AnyEvent>>| match &*event {
        NodeEvent::Protocol(event) => {
            let message = event.of::<Topics>().filter(|message| message.topic == *own)?;
            let value = message.packets.first().map(Queued::from);
            Some((value.as_ref().map_or(0, Queued::size), Arrival::Message(message.sender, value)))
        }
        NodeEvent::Mesh(MeshEvent::Missed { count, .. }) => Some((0, Arrival::Missed(*count))),
        NodeEvent::Mesh(_) => None,
    };
    let config = StreamConfig { backpressure: true, ..StreamConfig::default() };
    let arrivals = topics.mesh().node().subscribe_sized(config, select)?;
    topics.with(|topics, _| topics.open_stream(name))?;
    Ok(arrivals)
}

fn decode<T: DeserializeOwned>(
    sender: Option<NodeId>,
    value: Option<Queued>,
) -> Result<(NodeId, T), ConvertError> {
    let anonymous =
        || ConvertError::new("the message has no author", "its sender is not a node id");
    Ok((sender.ok_or_else(anonymous)?, from_first(value.map(Queued::into_value))?))
}
