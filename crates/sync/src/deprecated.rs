//! Former names, which keep the programs of earlier releases compiling.

use rs2p_base::NetworkId;
use rs2p_wire::IdEncoding;

use crate::owner::Owner;
use crate::replica::Replica;

/// The former name of [`Replica`].
#[deprecated(note = "renamed to `Replica`")]
#[doc(hidden)]
pub type Sync = Replica;

#[doc(hidden)]
impl Replica {
    #[deprecated(note = "renamed to `network`")]
    #[must_use]
    pub fn protocol(subnet: &str, encryption: &str, leasing: bool) -> NetworkId {
        Self::network(subnet, encryption, leasing)
    }
}

#[doc(hidden)]
impl Owner {
    #[deprecated(note = "renamed to `encoding`")]
    #[must_use]
    pub fn form(&self) -> IdEncoding {
        self.encoding()
    }
}

#[cfg(feature = "net")]
#[doc(hidden)]
impl crate::socket::SyncSocket {
    #[deprecated(note = "use `store_problems`")]
    pub async fn store_failed(&self) -> std::sync::Arc<rs2p_store::StoreError> {
        let problem =
            self.store_problems().wait_for(Option::is_some).await.map(|seen| seen.clone());
        match problem.ok().flatten() {
            Some(problem) => problem,
            None => std::future::pending().await,
        }
    }
}
