//! Versions of the extension, and how packets announce them.
//!
//! Two nodes use the extension only if they have the same version. With any other version they use
//! the plain protocol of Bytestag, which all versions support.
//!
//! | version | release | announced as | recognised by |
//! | --- | --- | --- | --- |
//! | 1 | 0dac5b3 | 1 | lookups without a token and without padding; answers without `rs2p_from` |
//! | 2 | 97e3e5a | 1 | a token or padding in lookups; `rs2p_from` in answers |
//! | 2 | later ones | 2 | the number |
//!
//! - Version 1 has no tokens, and its windowed transfer has other datagrams. Its `getval` and
//!   `store` equal those of 97e3e5a, so the node remembers the version of the preceding lookup, for
//!   up to 4,096 addresses.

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

/// The version of the sender of an answer. Each answer of version 2 names the address of its receiver.
pub(crate) fn of_answer(body: &Object) -> Option<u64> {
    announced(body)
        .map(|version| if version == 1 && body.contains_key(SEEN_FROM) { 2 } else { version })
}
