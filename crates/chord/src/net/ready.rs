//! Waits until a node has found its ring.

use rs2p_mesh::MeshError;

use crate::net::socket::{ChordError, ChordSocket};
use crate::node::Chord;
use crate::status::Membership;

impl ChordSocket {
    /// Waits until a member has [joined](Self::joined) the ring, or until a client
    /// [has a peer](rs2p_mesh::MeshSocket::ready). While a seed is down, the wait continues, so
    /// combine it with a timeout. Cancel safe.
    ///
    /// # Errors
    /// The node cannot join, for example because its network key is wrong; or it has stopped.
    pub async fn ready(&self) -> Result<(), ChordError> {
        match self.joined().await {
            Err(ChordError::NotJoining) => self.mesh().ready().await.map_err(not_joined),
            joined => joined,
        }
    }

    /// Waits until the node has the records and the lease of its range. There is no timeout: a node
    /// with seeds waits until it finds a ring. Cancel safe.
    ///
    /// # Errors
    /// The node is a client, or has stopped; or it has no peers, because its seeds refuse it or speak
    /// another version. It still joins when that changes.
    pub async fn joined(&self) -> Result<(), ChordError> {
        let has_ring = |chord: &Chord| (chord.membership() != Membership::Joining).then_some(());
        self.chord.try_wait_for(has_ring).await.map_err(not_joined)?;
        let outcome = |chord: &Chord| match chord.membership() {
            Membership::Joined => Some(Ok(())),
            Membership::Leeching => Some(Err(ChordError::NotJoining)),
            _ => None,
        };
        self.wait_for(outcome).await?
    }
}

fn not_joined(error: MeshError) -> ChordError {
    if let Some(mismatch) = error.version_mismatch() {
        return ChordError::OtherVersion(Box::new(mismatch.clone()));
    }
    match error {
        MeshError::Stopped(stopped) => stopped.into(),
        error => ChordError::Refused(error),
    }
}
