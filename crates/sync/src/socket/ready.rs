//! Waits until a node has received the dictionary.

use rs2p_base::Error;

use super::SyncSocket;
use crate::gap::Gap;
use crate::replica::Replica;

impl SyncSocket {
    /// Waits until the node [serves](Self::serves), so that a read finds every key that exists. Call it after the
    /// start of a node with seeds, and after [`connect`](Self::connect): it also waits for all that the connected
    /// node holds. The node still lacks records that it rejects: see [`gap`](Self::gap).
    ///
    /// - A node without seeds and peers is ready at once: it is the first one.
    /// - A node with seeds waits until one of them has answered and sent all it holds. While a seed is
    ///   down, the wait continues, so combine it with a timeout.
    /// - A peer that is itself still catching up does not count, unless all peers are. An empty node
    ///   that has lost a peer with the dictionary keeps waiting even then.
    /// - Legacy peers (py2p, js2p) do not say when they have sent everything. They count after a
    ///   pause of 300 ms.
    ///
    /// It waits neither for later writes, nor for peers that come later. Cancel safe.
    ///
    /// # Errors
    /// The node cannot join, for example because its network key is wrong, or has stopped: see
    /// [`MeshSocket::ready`](rs2p_mesh::MeshSocket::ready). Or a seed runs no dictionary, and the node has
    /// [waited](Self::joined) in vain for one that serves: that is `Incomplete`, and ends when it meets one.
    pub async fn ready(&self) -> Result<(), Error> {
        let outcome = |sync: &Replica| match sync.obstacle() {
            Some(gap) => Some(Err(gap.into())),
            None => sync.is_ready().then_some(Ok(())),
        };
        self.sync.try_wait_for(outcome).await?
    }

    /// Waits until the node holds everything that each of its present peers held when it connected. A slow or silent
    /// peer is waited for until its connection ends. Unlike [`ready`](Self::ready), it keeps waiting if the node
    /// cannot join.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn caught_up(&self) -> Result<(), Error> {
        self.wait_for(|sync| sync.is_caught_up().then_some(())).await
    }

    /// Waits while the node is joining its network: until it [serves](Self::serves), no peer has sent anything for
    /// 5 s, or 30 s have passed. These times count from the node's start, not from the call, so an offline node
    /// waits once. Each write does this first. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn joined(&self) -> Result<(), Error> {
        if self.sync.read(Replica::is_joining)? {
            self.wait_for(|sync| (!sync.is_joining()).then_some(())).await?;
        }
        Ok(())
    }

    /// Whether the node [can answer for its network](Replica::serves) now.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn serves(&self) -> Result<bool, Error> {
        Ok(self.sync.read(Replica::serves)?)
    }

    /// Why this node may lack records of its network: see [`Replica::gap`]. Meanwhile, listings fail with
    /// [`Incomplete`](crate::ErrorKind::Incomplete), and so do all calls that would report a key as absent.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn gap(&self) -> Result<Option<Gap>, Error> {
        Ok(self.sync.read(Replica::gap)?)
    }

    /// A handle to the same node that answers from what the node holds, also while it has a [gap](Self::gap).
    ///
    /// ```
    /// # fn example(notes: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::Error> {
    /// // This works on a laptop that has started without a network.
    /// let known = notes.local().items()?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn local(&self) -> Self {
        Self { is_local: true, ..self.clone() }
    }
}
