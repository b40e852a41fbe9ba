//! Protocols that run on a mesh.

use std::fmt;

use rs2p_base::{NodeId, ProtocolVersion, RequestId};
use rs2p_wire::{MessageId, SubFlag};

use crate::context::Context;
use crate::error::DeliverError;
use crate::event::{MeshEvent, PeerInfo, Received};
use crate::init::MeshInit;

/// Marks messages of named protocols: the name follows, then the packets.
pub(crate) const PROTOCOL: SubFlag = SubFlag::Other(0x24);

/// A protocol on a mesh, such as a shared counter, a lock service or a set of topics.
///
/// The mesh connects the nodes and relays broadcasts. It calls the protocol for each event, and
/// passes a [`Context`] with the time, the peers, and the operations of the node. Several protocols
/// can share one mesh.
///
/// A protocol reads no clock, opens no socket and starts no thread, so it also runs in the simulator,
/// where the same seed gives the same run. Its operations are ordinary methods with a [`Context`]:
///
/// ```
/// use rs2p_mesh::{Context, MeshSocket, Protocol, Received, SendError};
///
/// /// Counts greetings.
/// #[derive(Default)]
/// struct Greetings {
///     received: usize,
/// }
///
/// impl Greetings {
///     fn greet(&mut self, cx: &mut Context<'_, Self>) -> Result<(), SendError> {
///         cx.broadcast(["hello".into()]).map(drop)
///     }
/// }
///
/// impl Protocol for Greetings {
///     const NAME: &'static str = "greetings";
///     type Event = usize;
///     type Timer = ();
///
///     fn on_message(&mut self, cx: &mut Context<'_, Self>, _message: &Received) {
///         self.received += 1;
///         cx.emit(self.received);
///     }
/// }
///
/// # #[cfg(feature = "plain")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let one = MeshSocket::builder().host(Greetings::default()).await?;
/// let two = MeshSocket::builder().host(Greetings::default()).await?;
/// two.mesh().connect(one.mesh().address().ok_or("it listens")?).await?;
///
/// two.with(|greetings, cx| greetings.greet(cx))??;
/// one.wait_for(|greetings| (greetings.received == 1).then_some(())).await?;
/// # Ok(())
/// # }
/// # #[cfg(not(feature = "plain"))]
/// # fn main() {}
/// ```
///
/// Peers can send anything, so bound all state that their messages can grow. Senders are only
/// authenticated in networks with a key.
pub trait Protocol: Sized + Send + 'static {
    /// Identifies the messages of the protocol. Protocols that share a mesh need different names.
    const NAME: &'static str;

    /// The version of its messages. Raise it when nodes of the previous version would misread or ignore
    /// them. Nodes that have no version in common do not become peers, and report that as
    /// [`MeshEvent::Incompatible`].
    ///
    /// Only peers are compared: a node that does not run the protocol relays the broadcasts of all its
    /// versions.
    const VERSION: u8 = 1;

    /// The lowest version that the protocol still speaks, for rolling upgrades: a node has to understand
    /// all versions from this one on, and to send what [its peer](Context::version_with) understands.
    const OLDEST_VERSION: u8 = Self::VERSION;

    /// The events that the protocol reports to the application.
    type Event: Clone + fmt::Debug + Send + Sync + 'static;

    /// Identifies a timer: `()` if one is enough, or an enum.
    type Timer: Copy + Ord + fmt::Debug + Send + 'static;

    /// Called once, before the mesh is created. Use it to change the mesh's options, or to record
    /// the node's id.
    fn configure(&mut self, _init: &mut MeshInit) {}

    /// Called once, after the mesh is created and before any event. Use it to set the first timer.
    fn on_start(&mut self, _cx: &mut Context<'_, Self>) {}

    /// Handles a message of this protocol. [`Received::packets`] returns what
    /// [`Context::broadcast`] or [`Context::send_to`] sent.
    fn on_message(&mut self, cx: &mut Context<'_, Self>, message: &Received);

    /// A node has become a peer.
    fn on_connected(&mut self, _cx: &mut Context<'_, Self>, _peer: &PeerInfo) {}

    /// A node is no longer a peer.
    fn on_disconnected(&mut self, _cx: &mut Context<'_, Self>, _peer: NodeId) {}

    /// A [timer](Context::set_timer) has expired.
    fn on_timer(&mut self, _cx: &mut Context<'_, Self>, _timer: Self::Timer) {}

    /// A [`Context::send_to`] has ended.
    fn on_delivered(
        &mut self,
        _cx: &mut Context<'_, Self>,
        _request: RequestId,
        _result: &Result<MessageId, DeliverError>,
    ) {
    }

    /// Any other event of the mesh. The application receives it, too.
    fn on_event(&mut self, _cx: &mut Context<'_, Self>, _event: &MeshEvent) {}

    /// Sends pending data. Called after every operation and event, and when the send queue of a
    /// peer has room again. The protocol can therefore keep what it cannot send now.
    fn flush(&mut self, _cx: &mut Context<'_, Self>) {}

    /// The request that an event completes, for operations that return a [`RequestId`].
    fn completes(_event: &Self::Event) -> Option<RequestId> {
        None
    }

    /// The versions that the node announces for this protocol. Override it only in a protocol that
    /// combines several, or that [recognises](ProtocolVersion::if_unannounced) peers without
    /// announcements.
    fn versions(&self) -> Vec<ProtocolVersion> {
        vec![ProtocolVersion::new(Self::NAME, Self::VERSION).since(Self::OLDEST_VERSION)]
    }

    /// Whether a message belongs to this protocol. Override it only if the protocol does not mark
    /// its messages with its name.
    fn accepts(&self, message: &Received) -> bool {
        message.is_of(Self::NAME)
    }
}
