//! The operator's command that changes the number of replicas.

use rs2p_mesh::Context;

use super::Chord;
use crate::config::ChordConfig;
use crate::error::ReplicasError;

impl Chord {
    /// See `ChordSocket::set_replicas`.
    #[doc(hidden)]
    pub fn set_replicas(
        &mut self,
        cx: &mut Context<'_, Self>,
        replicas: usize,
    ) -> Result<(), ReplicasError> {
        if !(1..=ChordConfig::MAX_REPLICAS).contains(&replicas) {
            return Err(ReplicasError::OutOfRange);
        }
        if self.ring().is_none() || self.serves().is_err() {
            return Err(ReplicasError::NotServing);
        }
        self.enter(cx, |node, cx| {
            node.lifecycle.admission.set_replicas(cx, &mut node.peers, replicas);
            node.replica.request_save(cx);
        });
        Ok(())
    }
}
