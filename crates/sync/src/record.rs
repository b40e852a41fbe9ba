//! What a replica knows of a key.

mod history;
mod patch;

use std::sync::Arc;

use rs2p_base::Signature;
use rs2p_wire::{Limits, RawValue, Sha256};

pub(crate) use self::history::History;
pub(crate) use self::patch::{Name, Patch};
use crate::placeholder;
use crate::source::Source;
use crate::stamp::{RELEASED, Stamp};

/// The first 128 bits of a SHA-256.
pub(crate) type Hash = [u8; 16];

/// The last write of a key: a value, a deletion, or a value that has expired.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// In its canonical form, which all nodes agree on; `None` for a deletion, and once it has expired.
    pub(crate) value: Option<RawValue>,
    pub(crate) stamp: Stamp,
    /// By the owner, in networks that sign.
    pub(crate) signature: Option<Box<Signature>>,
    /// Who brought it.
    pub(crate) source: Source,
    /// If deltas have changed the value: the writes that it results from. The stamp is then that of the last one.
    pub(crate) history: Option<Arc<History>>,
    /// What remains of the value, if it has expired.
    pub(crate) expired: Option<Expired>,
    /// Whether it was merged for [older releases](crate::legacy), and waits for the signature of its owner.
    pub(crate) is_merged: bool,
}

/// What remains of an expired value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expired {
    /// The digest that the record had with its value. Replicas are thus equal whether or not it has expired there.
    pub(crate) digest: Hash,
    /// Whether it belongs to a network that signs. The signature is gone, as only the value could verify it.
    pub(crate) is_signed: bool,
}

impl Expired {
    /// Stands for the digest of a value that was dropped too early. Each other record with the same stamp beats it.
    pub(crate) const TOO_EARLY: Hash = [0; 16];
}

impl Record {
    pub(crate) fn new(value: Option<RawValue>, stamp: Stamp, source: Source) -> Self {
        Self {
            value,
            stamp,
            signature: None,
            source,
            history: None,
            expired: None,
            is_merged: false,
        }
    }

    /// The value, unless it is deleted or has expired.
    pub(crate) fn live(&self) -> Option<&RawValue> {
        self.value.as_ref()
    }

    /// Whether it exists only for a lock.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.live().is_some_and(placeholder::is)
    }

    pub(crate) fn is_expired(&self) -> bool {
        self.expired.is_some()
    }

    /// Whether it has expired, although its time has not come in this second.
    pub(crate) fn is_early(&self, second: u64) -> bool {
        self.is_expired() && self.stamp.expiry() > Some(second)
    }

    /// Drops the value if its time has come in this second.
    pub(crate) fn expire_at(&mut self, key: &[u8], second: u64) {
        if self.stamp.expiry().is_some_and(|expiry| expiry <= second) {
            self.expire(key);
        }
    }

    /// Drops the value, if there is one, because it has expired.
    pub(crate) fn expire(&mut self, key: &[u8]) {
        if self.value.is_none() {
            return;
        }
        let is_signed = !self.is_unsigned();
        self.is_merged = false;
        self.expired = Some(Expired { digest: self.digest(key), is_signed });
        (self.value, self.signature) = (None, None);
        if let Some(history) = self.history.take() {
            self.stamp = self.stamp.of_expired_map(history.base().map(|base| &base.stamp));
        }
    }

    /// A deletion that ranks just below this expired record, and so beats all that it has replaced.
    pub(crate) fn to_deletion(&self) -> Self {
        let lease = if self.is_released() { 1 } else { self.stamp.lease };
        Self::new(None, Stamp { lease, ttl: 0, ..self.stamp.clone() }, self.source)
    }

    /// Whether it stems from a network without signatures.
    pub(crate) fn is_unsigned(&self) -> bool {
        let last = self.history.as_deref().and_then(History::last);
        last.map_or(&self.signature, |patch| &patch.signature).is_none()
            && !self.is_merged
            && !self.expired.is_some_and(|it| it.is_signed)
    }

    /// Whether every node may write the key in this second.
    pub(crate) fn is_free(&self, second: u64) -> bool {
        self.live().is_none() || self.stamp.lease_end() <= second
    }

    /// Whether its owner has ended the lease.
    pub(crate) fn is_released(&self) -> bool {
        self.stamp.lease == RELEASED
    }

    /// Whether the value that has expired can have existed only for a lock.
    pub(crate) fn may_have_been_placeholder(&self, key: &[u8]) -> bool {
        let value = RawValue::new(&placeholder::value(), &Limits::default()).ok();
        let digest = Self::new(value, self.stamp.clone(), self.source).digest(key);
        self.expired.is_some_and(|it| [Expired::TOO_EARLY, digest].contains(&it.digest))
    }

    /// Bytes of its history.
    pub(crate) fn history_size(&self) -> usize {
        self.history.as_deref().map_or(0, History::size)
    }

    /// Bytes of a record of this key in a message, without its stamp.
    pub(crate) fn sent_size(&self, key: &[u8]) -> usize {
        self.size(key).max(key.len() + self.history_size())
    }

    /// Bytes of a record of this key: key and value.
    pub(crate) fn size(&self, key: &[u8]) -> usize {
        key.len() + self.value.as_ref().map_or(0, RawValue::len)
    }

    /// The digest by which nodes compare records. It covers everything but the bytes of the signature.
    pub(crate) fn digest(&self, key: &[u8]) -> Hash {
        if let Some(expired) = self.expired {
            return expired.digest;
        }
        if let Some(history) = &self.history {
            return history.digest(key);
        }
        let Stamp { term, start, owner, time, seq, lease, ttl } = &self.stamp;
        let numbers = [*term, *start, *time, u64::from(*seq), u64::from(*lease), u64::from(*ttl)];
        let lengths = [key.len() as u64, owner.text().len() as u64];
        let mut head = [[0; 8]; 8];
        for (bytes, number) in head.iter_mut().zip(numbers.into_iter().chain(lengths)) {
            *bytes = number.to_be_bytes();
        }
        let mut hash = Sha256::new_with_prefix(head.as_flattened());
        hash.update(key);
        hash.update(owner.text());
        hash.update(self.value.as_ref().map_or(&[][..], RawValue::as_bytes));
        if self.is_merged {
            // So that a comparison brings the same record with its signature.
            hash.update([1]);
        }
        first(&hash.finalize())
    }
}

/// The digest of a value, which a delta or a new lease names instead of the value.
pub(crate) fn content(value: &RawValue) -> u64 {
    let digest: Hash = first(&Sha256::digest(value.as_bytes()));
    (u128::from_be_bytes(digest) >> 64) as u64
}

fn first(digest: &[u8]) -> Hash {
    digest.first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod tests;
