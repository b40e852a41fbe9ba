//! The operator's command that changes the number of replicas.

use rs2p_mesh::Context;

use super::Chord;
use crate::config::ChordConfig;
use crate::error::ReplicasError;

impl Chord {
    /// Changes the number of replicas of the whole ring. Each owner then copies or drops records while it serves.
    /// Stores keep the number, and from now on it overrides [`ChordConfig::replicas`](field@ChordConfig::replicas), also
    /// on members that are absent or join later. Of two concurrent changes, one wins on all members.
    ///
    /// # Errors
    /// The number is not from 1 to 8, this node serves no range, or one of its peers runs rs2p 0.1.2 or earlier.
    pub fn set_replicas(
        &mut self,
        cx: &mut Context<'_, Self>,
        replicas: usize,
    ) -> Result<(), ReplicasError> {
        let peers = &self.node.peers;
        if !(1..=ChordConfig::MAX_REPLICAS).contains(&replicas) {
            return Err(ReplicasError::OutOfRange);
        }
        if self.ring().is_none() || self.serves().is_err() {
            return Err(ReplicasError::NotServing);
        }
        if peers.earlier_release().is_some() {
            return Err(ReplicasError::EarlierRelease);
        }
        self.enter(cx, |node, cx| {
            node.lifecycle.admission.set_replicas(cx, &mut node.peers, replicas);
            node.replica.request_save(cx);
        });
        Ok(())
    }
}
