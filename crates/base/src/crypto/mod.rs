//! Identities, network keys, signatures and encrypted streams, without I/O.

pub(crate) mod authentication;
pub(crate) mod batch;
#[cfg(feature = "noise")]
pub(crate) mod fingerprint;
pub(crate) mod identity;
#[cfg(feature = "noise")]
pub(crate) mod network_key;
#[cfg(feature = "noise")]
pub mod noise;
pub(crate) mod revocation;
