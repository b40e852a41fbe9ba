//! Identities, network keys, signatures and encrypted streams, without I/O.

pub(crate) mod authentication;
pub(crate) mod batch;
pub(crate) mod fingerprint;
pub(crate) mod identity;
pub(crate) mod network_key;
pub mod noise;
pub(crate) mod random;
pub(crate) mod revocation;
