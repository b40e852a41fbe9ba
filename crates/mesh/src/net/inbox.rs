//! The queue of messages that the application has not read yet.

use std::borrow::Cow;

use rs2p_base::net::{EventStream, Node, RecvError, Stopped, StreamConfig};
use tokio::sync::Mutex;

use crate::event::{MeshEvent, Received};
use crate::net::Hosting;
use crate::node::NodeEvent;
use crate::protocols::AnyEvent;

/// Messages that no handler has taken.
///
/// Until the first one is read, nobody may ever read them: the node then waits for no reader.
#[derive(Debug)]
pub(crate) struct Inbox(Mutex<Reader>);

#[derive(Debug)]
struct Reader {
    messages: EventStream<Received>,
    /// The limits that apply from the first read on.
    config: Option<StreamConfig>,
}

impl Inbox {
    pub(crate) fn new(node: &Node<Hosting>, config: StreamConfig) -> Result<Self, Stopped> {
        let config = StreamConfig { backpressure: true, ..config };
        let unread = StreamConfig { backpressure: false, ..config };
        let mut messages = node.subscribe_owned(unread, message, weight)?;
        // Any other number is the application's choice, and strict.
        if config.events == StreamConfig::default().events {
            messages = messages.stretching();
        }
        Ok(Self(Mutex::new(Reader { messages, config: Some(config) })))
    }

    pub(crate) async fn recv(&self) -> Result<Received, RecvError> {
        self.0.lock().await.messages().recv().await
    }

    pub(crate) async fn recv_many(&self, limit: usize) -> Result<Vec<Received>, RecvError> {
        self.0.lock().await.messages().recv_many(limit).await
    }
}

impl Reader {
    fn messages(&mut self) -> &mut EventStream<Received> {
        if let Some(config) = self.config.take() {
            self.messages.configure(config);
        }
        &mut self.messages
    }
}

fn message(event: Cow<'_, NodeEvent<AnyEvent>>) -> Option<Received> {
    match event {
        Cow::Owned(NodeEvent::Mesh(MeshEvent::Message(received))) => Some(received),
        Cow::Borrowed(NodeEvent::Mesh(MeshEvent::Message(received))) => Some(received.clone()),
        _ => None,
    }
}

/// The event, if it is one of the mesh.
pub(crate) fn mesh_event(event: &NodeEvent<AnyEvent>) -> Option<&MeshEvent> {
    match event {
        NodeEvent::Mesh(event) => Some(event),
        NodeEvent::Protocol(_) => None,
    }
}

/// The bytes that a message keeps allocated.
pub(crate) fn weight(received: &Received) -> usize {
    received.message().body().len()
}
