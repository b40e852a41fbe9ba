//! The operator's decision about withheld values.

use bytes::Bytes;
use rs2p_base::Error;

use crate::net::ready::LOOK_EVERY;
use crate::net::socket::ChordSocket;
use crate::node::Chord;

impl ChordSocket {
    /// Up to `limit` of the keys whose old values this node keeps to itself, because the ring has deleted them
    /// while the node was away. Only a ring with [availability](crate::Partition::Availability) has any.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn withheld(&self, limit: usize) -> Result<Vec<Bytes>, Error> {
        Ok(self.chord.read(|chord| chord.withheld().take(limit).cloned().collect())?)
    }

    /// Deletes the withheld values on this node, and returns their number. Cancel safe: they are deleted at once.
    ///
    /// # Errors
    /// The disk fails, or the node has stopped.
    pub async fn drop_withheld(&self) -> Result<usize, Error> {
        let count = self.chord.with(|chord, _| chord.drop_withheld())?;
        self.save_if_stored().await.map(|()| count)
    }

    /// Writes the withheld values to those of their keys that have none, and returns their number. Cancel safe: the
    /// writes continue.
    ///
    /// # Errors
    /// A write has failed, and some values are still withheld; or the node has stopped.
    pub async fn offer_withheld(&self) -> Result<usize, Error> {
        let count = self.chord.with(|chord, _| chord.offer_withheld())?;
        loop {
            // Each write has a timeout, and emits no event.
            if let Some(result) = self.chord.read(Chord::withheld_offered)? {
                return Ok(result.map(|()| count)?);
            }
            self.pause(LOOK_EVERY).await;
        }
    }
}
