//! Keys, and their order in comparisons.

use bytes::Bytes;
use rs2p_wire::Sha256;

/// A key. Most are short, and take no memory on the heap. Clones of others share theirs.
pub(crate) type Key = hipstr::HipByt<'static>;

/// A key as users get it.
pub(crate) fn to_bytes(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(key)
}

/// The position of a key among all keys: the first 64 bits of its SHA-256.
pub(crate) fn position(key: &[u8]) -> u64 {
    u64::from_be_bytes(Sha256::digest(key).first_chunk().copied().unwrap_or_default())
}
