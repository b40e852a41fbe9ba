//! Signatures of broadcasts, for protocols that store a broadcast and later prove its author to
//! others.

use rs2p_base::Signature;
use rs2p_wire::Message;

use crate::machine::Mesh;

impl Mesh {
    /// Whether the nodes of this network sign their broadcasts: see [`MeshConfig::signer`](crate::MeshConfig::signer).
    #[must_use]
    pub fn signs(&self) -> bool {
        self.signer.is_some()
    }

    /// Lets broadcasts that are sent together share one signature. All nodes of the network must be
    /// able to verify that.
    #[doc(hidden)]
    pub fn allow_batch_signatures(&mut self) {
        self.signs_batches = true;
    }

    /// Signs a message as this node signs its broadcasts. Returns `None` in a network without
    /// signatures.
    #[must_use]
    pub fn signature_for(&self, message: &Message) -> Option<Signature> {
        let identity = self.signer.as_ref()?;
        Some(identity.sign(self.local().protocol_text(), message.body()))
    }

    /// Whether the sender of a message has signed it.
    #[must_use]
    pub fn is_signed(&self, message: &Message, signature: &Signature) -> bool {
        let signer = signature.signer(self.local().protocol_text(), message.body());
        signer.is_some_and(|signer| message.sender() == signer.to_text().as_str().as_bytes())
    }
}
