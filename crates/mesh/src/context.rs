//! The interface between a protocol and its node.

use std::time::Duration;

use rand::Rng;
use rs2p_base::{NodeId, RequestId, Time};
use rs2p_wire::{MainFlag, Value};

use crate::error::SendError;
use crate::event::{PeerInfo, Receipt};
use crate::machine::Mesh;
use crate::protocol::{PROTOCOL, Protocol};

/// Gives a [`Protocol`] access to its node: time, peers, messages, timers and events.
///
/// Its messages are sent when the call of the protocol returns.
pub struct Context<'a, P: Protocol> {
    pub(crate) mesh: &'a mut Mesh,
    pub(crate) now: Time,
    pub(crate) host: &'a mut dyn Host<P>,
}

/// Where a protocol runs.
pub(crate) trait Host<P: Protocol> {
    fn emit(&mut self, event: P::Event);
    fn set_timer(&mut self, timer: P::Timer, at: Option<Time>);
    fn timer(&self, timer: P::Timer) -> Option<Time>;
}

impl<P: Protocol> Context<'_, P> {
    /// The current time. It is constant during a call, and never decreases.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// The network time, which compensates for a wrong local clock: see [`Mesh::network_time`].
    #[must_use]
    pub fn network_time(&self) -> Time {
        self.mesh.network_time(self.now)
    }

    /// The id of this node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.mesh.id()
    }

    /// A random number generator. In the simulator, it depends on the seed of the run only.
    pub fn rng(&mut self) -> &mut impl Rng {
        &mut self.mesh.rng
    }

    /// The peers, ordered by id.
    pub fn peers(&self) -> impl Iterator<Item = PeerInfo> {
        self.mesh.peers()
    }

    /// The highest version of this protocol that both this node and a peer speak; `None` if the node is
    /// no peer, or does not run the protocol.
    #[must_use]
    pub fn version_with(&self, peer: NodeId) -> Option<u8> {
        let theirs = self.mesh.peer_versions(peer).into_iter().find(|it| it.name() == P::NAME)?;
        Some(theirs.version().min(P::VERSION))
    }

    /// The mesh itself, for what this context does not offer.
    pub fn mesh(&mut self) -> &mut Mesh {
        self.mesh
    }

    /// Sends a message to this protocol on all nodes of the network. Nodes without it relay the
    /// message, py2p and js2p nodes included.
    ///
    /// # Errors
    /// There are no peers, their send queues are full, or the message exceeds a limit. Nothing was
    /// sent then: try again in [`Protocol::flush`].
    pub fn broadcast(
        &mut self,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<Receipt, SendError> {
        self.mesh.broadcast_payload(self.now, MainFlag::Broadcast, &payload::<P>(packets))
    }

    /// Sends a message to this protocol on one node, and connects to it first if it is no peer.
    /// [`Protocol::on_delivered`] reports the result.
    ///
    /// # Errors
    /// There are no peers, the receiver's send queue is full, too many messages wait for
    /// connections, or the message exceeds a limit. Nothing was sent.
    pub fn send_to(
        &mut self,
        to: NodeId,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<RequestId, SendError> {
        self.mesh.send_payload(self.now, to, payload::<P>(packets))
    }

    /// Schedules a call of [`Protocol::on_timer`] after this time, at least one millisecond. It
    /// replaces an earlier deadline of the same timer.
    pub fn set_timer(&mut self, timer: P::Timer, after: Duration) {
        let after = after.max(Duration::from_millis(1));
        self.host.set_timer(timer, Some(self.now + after));
    }

    /// Cancels a timer, if it is set.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.host.set_timer(timer, None);
    }

    /// When [`Protocol::on_timer`] will be called for this timer; `None` if it is not set.
    #[must_use]
    pub fn timer(&self, timer: P::Timer) -> Option<Time> {
        self.host.timer(timer)
    }

    /// Reports an event to the application.
    pub fn emit(&mut self, event: P::Event) {
        self.host.emit(event);
    }

    /// Allocates an id for an operation that ends with an event: see [`Protocol::completes`].
    pub fn request_id(&mut self) -> RequestId {
        self.mesh.request_id()
    }
}

fn payload<P: Protocol>(packets: impl IntoIterator<Item = Value>) -> Vec<Value> {
    [PROTOCOL.into(), P::NAME.into()].into_iter().chain(packets).collect()
}
