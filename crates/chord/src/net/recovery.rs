//! The operator's commands for a whole ring.

use std::convert::Infallible;

use rs2p_base::{Error, NodeId};
use rs2p_mesh::cause::SaveError;
use rs2p_mesh::{Context, Stopped};

use crate::event::ChordEvent;
use crate::net::socket::ChordSocket;
use crate::node::Chord;
use crate::replica::Recovered;

impl ChordSocket {
    /// Creates the consistent ring of members that [await this](crate::ChordConfig::creates), and waits until
    /// this node serves: see [`Chord::init`]. Returns `false` if the ring exists already.
    ///
    /// Cancel safe: the attempt continues for up to five seconds.
    ///
    /// # Errors
    /// [`InitError`](crate::cause::InitError), above all if a seed does not answer; or the node has stopped.
    pub async fn init(&self) -> Result<bool, Error> {
        let begin =
            |chord: &mut Chord, cx: &mut Context<'_, Chord>| Ok::<_, Infallible>(chord.init(cx));
        let Ok(ChordEvent::Init { result, .. }) = self.chord.request(begin).await? else {
            return Err(Stopped.into());
        };
        let has_created = result?;
        if has_created {
            self.joined().await?;
        }
        Ok(has_created)
    }

    /// A handle whose listings and counts leave out the keys whose stores are [away](crate::cause::Unavailable::StoresAway),
    /// and whose reads show [unsaved](crate::cause::Unavailable::Unsaved) writes, instead of failing.
    /// Use it to save what is left of an available ring.
    #[must_use]
    pub fn known(&self) -> Self {
        Self { skips_unknown: true, ..self.clone() }
    }

    /// Changes the number of replicas of the whole ring, to between 1 and 8. It waits for this node's disk, but
    /// not for the copies. Cancel safe: the number is changed at once.
    ///
    /// Stores keep the number, and from now on it overrides [`replicas`](field@crate::ChordConfig::replicas), also on
    /// members that are absent or join later. Of two concurrent changes, one wins on all members.
    ///
    /// # Errors
    /// [`ReplicasError`](crate::cause::ReplicasError); the disk fails; or the node has stopped.
    pub async fn set_replicas(&self, replicas: usize) -> Result<(), Error> {
        self.chord.with(|chord, cx| chord.set_replicas(cx, replicas))??;
        self.save_if_stored().await
    }

    /// Waits until a change that only this node has is on its disk.
    pub(super) async fn save_if_stored(&self) -> Result<(), Error> {
        match self.save().await {
            Err(error) if matches!(error.downcast_ref(), Some(SaveError::NoStore)) => Ok(()),
            saved => saved,
        }
    }

    /// Removes a member that has failed for good, and does not wait for the copies of its records. It returns `false`, and
    /// changes nothing, if the member is this node or has been heard within a second.
    ///
    /// Unlike [`recover`](Self::recover), this loses no write: a range that lacks a majority keeps waiting. A range is
    /// done when its owner no longer [waits for](crate::admin::ChordStatus::waits_for) the member. If that runs again, it rejoins.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn remove_member(&self, id: NodeId) -> Result<bool, Error> {
        Ok(self.chord.with(|chord, cx| chord.remove_member(cx, id))?)
    }

    /// Gives up all members that are unreachable, and waits until each remaining one serves its
    /// range. The [unknown](crate::cause::Unavailable::StoresAway) keys of an available ring become absent. Call it on one
    /// member, while all remaining members run.
    ///
    /// **This can lose acknowledged writes:** those that only lost members have stored. The lost
    /// members must never run again with their stores, or they can form a second ring.
    ///
    /// The wait does not end if another member fails meanwhile, so combine it with a timeout. The
    /// call can be repeated. Cancel safe: the recovery continues.
    ///
    /// # Errors
    /// The node is a client, its ring needs no operator, the missing replicas run with failing disks, or it has stopped.
    pub async fn recover(&self) -> Result<Recovered, Error> {
        self.chord.with(Chord::recover)??;
        self.wait_for(Chord::recovered).await
    }
}
