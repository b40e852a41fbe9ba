//! Former names, which keep the programs of earlier releases compiling.

use rs2p_wire::{Compression, IdEncoding};

use crate::{
    CloseReason, Fanout, Link, LinkId, Links, MaxMap, NetworkId, OutFrame, ProtocolId, Time,
};

/// The former name of [`NetworkId`].
#[deprecated(note = "renamed to `NetworkId`")]
#[doc(hidden)]
pub type Protocol = NetworkId;

/// The former name of [`MaxMap`].
#[deprecated(note = "renamed to `MaxMap`")]
#[doc(hidden)]
pub type Highest<K, V> = MaxMap<K, V>;

#[doc(hidden)]
impl NetworkId {
    #[deprecated(note = "renamed to `protocol_id`")]
    #[must_use]
    pub fn id(&self) -> ProtocolId {
        self.protocol_id()
    }
}

#[doc(hidden)]
impl<K: Ord, V: Ord> MaxMap<K, V> {
    #[deprecated(note = "renamed to `merge`")]
    pub fn raise(&mut self, key: K, value: V) -> bool {
        self.merge(key, value)
    }

    #[deprecated(note = "renamed to `local_mut`")]
    pub fn own(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.local_mut(key)
    }
}

#[doc(hidden)]
impl Fanout {
    #[deprecated(note = "renamed to `frame_for_js2p`")]
    pub fn compressed_frame(&mut self, method: Option<Compression>) -> OutFrame {
        self.frame_for_js2p(method)
    }
}

#[doc(hidden)]
impl Links {
    #[deprecated(note = "renamed to `repeat_handshake`")]
    pub fn greet_again(&mut self, now: Time, link: LinkId) {
        self.repeat_handshake(now, link);
    }

    #[deprecated(note = "renamed to `request_peers`")]
    pub fn ask_for_peers(&mut self, now: Time, link: LinkId) {
        self.request_peers(now, link);
    }
}

#[doc(hidden)]
impl Link {
    #[deprecated(note = "renamed to `clock_skew`")]
    #[must_use]
    pub fn ahead(&self) -> Option<i64> {
        self.clock_skew()
    }

    #[deprecated(note = "renamed to `encoding`")]
    #[must_use]
    pub fn form(&self) -> IdEncoding {
        self.encoding()
    }

    #[deprecated(note = "renamed to `is_rs2p`")]
    #[must_use]
    pub fn gathers(&self) -> bool {
        self.is_rs2p()
    }

    #[deprecated(note = "renamed to `repeat_handshake`")]
    pub fn greet_again(&mut self, now: Time) {
        self.repeat_handshake(now);
    }

    #[deprecated(note = "renamed to `request_peers`")]
    pub fn ask_for_peers(&mut self, now: Time) {
        self.request_peers(now);
    }
}

#[doc(hidden)]
impl CloseReason {
    #[deprecated(note = "renamed to `Replaced`")]
    #[expect(non_upper_case_globals, reason = "it was a variant")]
    pub const Exchanged: Self = Self::Replaced;

    #[deprecated(note = "renamed to `DuplicateLink`")]
    #[expect(non_upper_case_globals, reason = "it was a variant")]
    pub const Surplus: Self = Self::DuplicateLink;
}
