//! Versions of the extension, and how packets announce them.
//!
//! Two nodes use the extension only if they have the same version. With any other version they use
//! the plain protocol of Bytestag, which all versions support.

use serde_json::Value;

use crate::codec::datagram::Object;

/// The version of the rs2p extension to Bytestag's protocol that this crate uses and announces.
pub const PROTOCOL_VERSION: u64 = 2;

/// The member with the sender's version of the extension. Legacy peers skip unknown members.
pub(crate) const EXTENDED: &str = "rs2p";

/// The member of an answer with the address from which the question came.
pub(crate) const SEEN_FROM: &str = "rs2p_from";

/// The version that a packet announces.
pub(crate) fn announced(packet: &Object) -> Option<u64> {
    packet.get(EXTENDED).and_then(Value::as_u64).filter(|version| *version >= 1)
}
