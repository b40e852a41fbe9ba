//! Messages by topic.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_base::NodeId;
use rs2p_wire::{MessageId, Value, memory_size};

use crate::error::SendError;
use crate::event::{Receipt, Received};
use crate::protocol::{Context, Protocol};

/// Publishes messages on topics, and reports those on the topics that the application subscribes
/// to.
///
/// Applications use it through `MeshSocket::topic` (feature `serde`), which waits for room and reports losses. The
/// methods here suit custom protocols and nodes without I/O.
///
/// All nodes relay the messages of all topics. Use separate networks for topics that must not share
/// bandwidth.
///
/// ```
/// # #[cfg(feature = "net")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use rs2p_mesh::{MeshSocket, Topics};
///
/// let one = MeshSocket::builder().host(Topics::default()).await?;
/// let two = MeshSocket::builder().host(Topics::default()).await?;
/// two.mesh().connect(one.mesh().address().ok_or("it listens")?).await?;
///
/// let mut news = one.events()?;
/// one.with(|topics, _| topics.subscribe("news"))?;
/// two.with(|topics, cx| topics.publish(cx, "weather", ["rain".into()]))??;
/// two.with(|topics, cx| topics.publish(cx, "news", ["rs2p has topics".into()]))??;
/// assert_eq!(news.recv().await?.packets[0].as_str(), Some("rs2p has topics"));
/// # Ok(())
/// # }
/// # #[cfg(not(feature = "net"))]
/// # fn main() {}
/// ```
#[derive(Clone, Debug, Default)]
pub struct Topics {
    subscribed: BTreeSet<String>,
    /// The number of open streams for each topic that has any.
    streams: BTreeMap<String, usize>,
}

/// A message about a topic.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TopicMessage {
    /// The topic.
    pub topic: String,
    /// The id of the message, the same on all nodes.
    pub id: MessageId,
    /// The claimed author. It is authenticated only in networks whose members sign.
    pub sender: Option<NodeId>,
    /// The content.
    pub packets: Vec<Value>,
}

impl Topics {
    /// Subscribes to a topic. Returns `false` if it was already subscribed.
    pub fn subscribe(&mut self, topic: impl Into<String>) -> bool {
        self.subscribed.insert(topic.into())
    }

    /// Unsubscribes from a topic. Returns whether it was subscribed.
    pub fn unsubscribe(&mut self, topic: &str) -> bool {
        self.subscribed.remove(topic)
    }

    /// Sends a message to all nodes that subscribe to the topic.
    ///
    /// # Errors
    /// As [`Context::broadcast`].
    pub fn publish(
        &mut self,
        cx: &mut Context<'_, Self>,
        topic: &str,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<Receipt, SendError> {
        cx.broadcast([topic.into()].into_iter().chain(packets))
    }
}

#[cfg(feature = "net")]
impl Topics {
    pub(crate) fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    pub(crate) fn open_stream(&mut self, topic: &str) {
        *self.streams.entry(topic.to_owned()).or_default() += 1;
    }

    pub(crate) fn close_stream(&mut self, topic: &str) {
        match self.streams.get_mut(topic) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.streams.remove(topic),
        }
    }

    /// As [`publish`](Self::publish), but the streams of this node receive the message, too.
    pub(crate) fn publish_everywhere(
        &mut self,
        cx: &mut Context<'_, Self>,
        topic: &str,
        packet: Value,
    ) -> Result<Receipt, SendError> {
        let copy = self.streams.contains_key(topic).then(|| vec![packet.clone()]);
        let receipt = self.publish(cx, topic, [packet])?;
        if let Some(packets) = copy {
            let sender = Some(cx.id());
            cx.emit(TopicMessage { topic: topic.to_owned(), id: receipt.id, sender, packets });
        }
        Ok(receipt)
    }
}

impl Protocol for Topics {
    const NAME: &'static str = "topics";
    type Event = TopicMessage;
    type Timer = ();

    fn event_size(event: &TopicMessage) -> Option<usize> {
        Some(event.topic.len() + event.packets.iter().map(memory_size).sum::<usize>())
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, message: &Received) {
        let mut packets = message.packets().into_iter();
        let topic = packets.next();
        let topic = topic.as_ref().and_then(Value::as_str);
        let is_wanted =
            |topic: &&str| self.subscribed.contains(*topic) || self.streams.contains_key(*topic);
        if let Some(topic) = topic.filter(is_wanted) {
            cx.emit(TopicMessage {
                topic: topic.to_owned(),
                id: message.id(),
                sender: message.sender_id(),
                packets: packets.collect(),
            });
        }
    }
}
