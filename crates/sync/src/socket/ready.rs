//! Waits until a node has received the dictionary.

use rs2p_base::net::Stopped;
use rs2p_mesh::MeshError;

use super::SyncSocket;
use crate::replica::Replica;

impl SyncSocket {
    /// Waits until the node holds everything that its peers held when they connected, so that a read
    /// finds every key that exists. Call it after [`connect`](Self::connect), or after the start
    /// of a node with seeds. It still lacks records that it rejects: see [`gap`](Self::gap).
    ///
    /// - A node without seeds and peers is ready at once: it is the first one.
    /// - A node with seeds waits until one of them has answered and sent all it holds. While a seed is
    ///   down, the wait continues, so combine it with a timeout.
    /// - A peer that is itself still catching up does not count, unless all peers are. An empty node
    ///   that has lost a peer with the dictionary keeps waiting even then.
    /// - A slow or silent peer is waited for until its connection ends.
    /// - Legacy peers (py2p, js2p) do not say when they have sent everything. They count after a
    ///   pause of 300 ms.
    ///
    /// It does not wait for later writes. Cancel safe.
    ///
    /// # Errors
    /// The node cannot join, for example because its network key is wrong, or has stopped: see
    /// [`MeshSocket::ready`](rs2p_mesh::MeshSocket::ready).
    pub async fn ready(&self) -> Result<(), MeshError> {
        self.sync.try_wait_for(|sync| sync.is_caught_up().then_some(())).await
    }

    /// As [`ready`](Self::ready), but keeps waiting if the node cannot join.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn caught_up(&self) -> Result<(), Stopped> {
        self.wait_for(|sync| sync.is_caught_up().then_some(())).await
    }

    /// Whether the node [can answer for its network](Replica::serves) now.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn serves(&self) -> Result<bool, Stopped> {
        self.sync.read(Replica::serves)
    }
}
