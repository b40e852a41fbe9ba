//! Identities, network keys, signatures and encrypted streams, without I/O.

pub(crate) mod authentication;
pub(crate) mod batch;
pub(crate) mod fingerprint;
pub(crate) mod identity;
pub(crate) mod network_key;
pub mod noise;
pub(crate) mod revocation;

fn fill_random(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    cfg_select! {
        feature = "sim" => crate::net::System::current().fill_random(bytes),
        _ => getrandom::fill(bytes),
    }
}
