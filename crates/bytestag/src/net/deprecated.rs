//! Former names, which keep the programs of earlier releases compiling.

use crate::net::background::KnownNodes;
use crate::net::node::{DhtError, DhtNode};

#[doc(hidden)]
impl DhtNode {
    #[deprecated(note = "a node with a store saves its contacts by itself")]
    pub async fn save_contacts(&self) -> Result<(), DhtError> {
        let Some(writer) = &self.writer else { return Ok(()) };
        KnownNodes::default().save(&self.node, writer);
        writer.flush().await.map_err(DhtError::Unsaved)
    }
}
