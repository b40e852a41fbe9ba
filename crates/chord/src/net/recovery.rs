//! The operator's command for a ring that has lost members for good.

use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::node::Chord;
use crate::replica::Recovered;

impl ChordSocket {
    /// A handle whose listings and counts leave out the keys whose stores are [away](crate::Unavailable::StoresAway),
    /// and whose reads show [unsaved](crate::Unavailable::Unsaved) writes, instead of failing.
    /// Use it to save what is left of an available ring.
    #[must_use]
    pub fn known(&self) -> Self {
        Self { chord: self.chord.clone(), skips_unknown: true }
    }

    /// Gives up all members that are unreachable, and waits until each remaining one serves its
    /// range. **This can lose acknowledged writes:** see [`Chord::recover`].
    ///
    /// The wait does not end if another member fails meanwhile, so combine it with a timeout. The
    /// call can be repeated. Cancel safe: the recovery continues.
    ///
    /// # Errors
    /// The node is a client, its ring needs no operator, or it has stopped.
    pub async fn recover(&self) -> Result<Recovered, ChordError> {
        self.chord.with(Chord::recover)??;
        Ok(self.wait_for(Chord::recovered).await?)
    }
}
