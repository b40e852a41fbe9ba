//! Restores a node from its file, before it starts.

use rs2p_base::{NetworkKey, NodeId};

use super::MeshBuilder;
use crate::known_peers::KnownPeer;
use crate::net::file::opening::Opened;
use crate::net::pending::Startup;
use crate::net::start_error::StartError;
use crate::protocol::durable::Placement;
use crate::revocations::Revocations;

impl MeshBuilder {
    /// Opens the file, if there is one, and restores the identity, the revocations, the peers and the protocols.
    pub(super) async fn resume(
        &mut self,
        startup: &mut Startup,
    ) -> Result<Option<Opened>, StartError> {
        let Some(path) = self.store.take() else { return Ok(None) };
        let adopts = self.adopts_store == Some(true);
        let placement = Placement {
            subnet: self.subnet_name().to_owned(),
            network: self.subnet_with_settings(),
            signs: self.signs(),
            has_key: self.has_key(),
            adopts,
            is_shortcut: self.is_shortcut,
        };
        let parts = self.protocols.iter().filter_map(|protocol| protocol.part()).collect();
        let mut opened = Opened::new(path, placement, self.key.clone(), parts).await?;
        let file = &mut opened.file;
        self.keep_revocations(&file.revocations, adopts)?;
        let has_lost_id = file.id.take_if(|id| !self.keep_id(*id)).is_some();
        self.identity = self.identity.take().or_else(|| file.identity.clone());
        opened.load(&mut self.protocols, has_lost_id)?;
        if self.protocols.iter().any(|protocol| protocol.forgets_peers()) {
            opened.file.known_peers = None;
        }
        // The node can do without a list of another version.
        let known_peers = opened.file.known_peers.as_deref().map(KnownPeer::decode);
        startup.known_peers = known_peers.and_then(Result::ok).unwrap_or_default();
        Ok(Some(opened))
    }

    /// Starts the node with an id that has no secret key, as stores of format 1 have it. Returns `false` if the
    /// node needs another id: one was given, or the network demands proof.
    fn keep_id(&mut self, kept: NodeId) -> bool {
        let needs_proof = self.has_key() || self.signs();
        !needs_proof && self.identity.is_none() && *self.id.get_or_insert(kept) == kept
    }

    /// Starts the node with the revocations of its store. A store that the node `adopts` can come from a network
    /// with another administrator, whose lists end here.
    fn keep_revocations(&mut self, kept: &[u8], adopts: bool) -> Result<(), StartError> {
        let lists = Revocations::decode(kept).ok_or(StartError::Revocations)?;
        let only = if adopts { self.key.as_ref().and_then(NetworkKey::admin) } else { None };
        self.revoked
            .extend(lists.into_iter().filter(|list| only.is_none() || list.signer() == only));
        Ok(())
    }
}
