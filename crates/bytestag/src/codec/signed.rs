//! Signed records, and the two places at which each is stored.

use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use rs2p_base::{Identity, NodeId, Signature, Time};
use rs2p_kad::Key;

use crate::codec::value::sha1_of;

/// A small value under a key of its author's choice. A key holds the newest record of each author.
///
/// A node only returns records whose signature it has verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRecord {
    key: Key,
    author: NodeId,
    sequence: u64,
    signed: Time,
    lifetime: Duration,
    /// The encoding, and its hash.
    bytes: Bytes,
    hash: Key,
}

/// Where a record is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// At the hash of its key and its author, where no other author can take its room.
    Named,
    /// At the hash of its key, with the records of other authors.
    Listed,
}

impl SignedRecord {
    /// The maximum size of a record's value in bytes.
    pub(crate) const MAX_VALUE: usize = 1_000;
    /// The shortest lifetime: a minute.
    pub(crate) const MIN_LIFETIME: Duration = Duration::from_secs(60);
    /// The longest lifetime: a day.
    pub const MAX_LIFETIME: Duration = Duration::from_secs(86_400);
    /// How far the clock of an author may be ahead.
    pub(crate) const AHEAD: Duration = Duration::from_secs(300);

    /// Returns the key for a name, such as a topic: its SHA-1 hash.
    #[must_use]
    pub fn key_of(name: impl AsRef<[u8]>) -> Key {
        sha1_of(name.as_ref())
    }

    /// Returns the key.
    #[must_use]
    pub const fn key(&self) -> Key {
        self.key
    }

    /// Returns the id of the [`Identity`] that has signed the record.
    #[must_use]
    pub const fn author(&self) -> NodeId {
        self.author
    }

    /// Returns the sequence number. It rises with each change, and stays the same in a renewal.
    #[must_use]
    pub const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns when the record expires unless its author renews it, by the author's clock.
    #[must_use]
    pub fn expires(&self) -> Time {
        self.signed + self.lifetime
    }

    /// Returns the value.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        &self.bytes[HEADER..]
    }

    /// A record without a lifetime marks a removal.
    pub(crate) fn sign(
        identity: &Identity,
        (key, sequence): (Key, u64),
        (signed, lifetime): (Time, Duration),
        value: &[u8],
    ) -> Self {
        let lifetime = Duration::from_secs(lifetime.as_secs());
        let mut body = key.as_bytes().to_vec();
        body.put_u64(sequence);
        body.put_u64(signed.as_millis());
        body.put_u32(lifetime.as_secs() as u32);
        body.put_slice(value);
        let bytes = Bytes::from([&identity.sign(CONTEXT, &body).to_bytes()[..], &body].concat());
        Self {
            key,
            author: identity.id(),
            sequence,
            signed,
            lifetime,
            hash: sha1_of(&bytes),
            bytes,
        }
    }

    /// Decodes a record without [verifying](Self::is_authentic) it.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let (signature, rest) = bytes.split_at_checked(Signature::BYTES)?;
        let (key, rest) = rest.split_first_chunk()?;
        let (sequence, rest) = rest.split_first_chunk()?;
        let (signed, rest) = rest.split_first_chunk()?;
        let (lifetime, value) = rest.split_first_chunk()?;
        let lifetime = Duration::from_secs(u32::from_be_bytes(*lifetime).into());
        if value.len() > Self::MAX_VALUE || lifetime > Self::MAX_LIFETIME {
            return None;
        }
        Some(Self {
            key: Key::new(*key),
            author: Identity::id_of(signature.first_chunk()?),
            sequence: u64::from_be_bytes(*sequence),
            signed: Time::from_millis(u64::from_be_bytes(*signed)),
            lifetime,
            // A slice would keep the whole receive buffer alive.
            bytes: Bytes::copy_from_slice(bytes),
            hash: sha1_of(bytes),
        })
    }

    pub(crate) fn is_authentic(&self) -> bool {
        self.bytes.split_first_chunk().is_some_and(|(signature, body)| {
            Signature::from_bytes(signature).signer(CONTEXT, body).is_some()
        })
    }

    /// The hash breaks ties, so that all nodes keep the same record.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        (self.sequence, self.signed, self.hash) > (other.sequence, other.signed, other.hash)
    }

    /// Whether this is an authentic, newer record of the same key and author.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        (self.key, self.author) == (other.key, other.author)
            && self.is_newer_than(other)
            && self.is_authentic()
    }

    pub(crate) fn is_live(&self, clock: Time) -> bool {
        !self.lifetime.is_zero() && clock < self.expires()
    }

    /// When all earlier records have expired. Until then, this one prevents their replay.
    pub(crate) fn kept_until(&self) -> Time {
        self.signed + Self::MAX_LIFETIME + Self::AHEAD
    }

    pub(crate) fn is_timely(&self, clock: Time) -> bool {
        self.signed <= clock + Self::AHEAD && clock < self.kept_until()
    }

    pub(crate) fn location(&self, place: Place) -> Key {
        location(self.key, (place == Place::Named).then_some(self.author))
    }

    pub(crate) const fn signed(&self) -> Time {
        self.signed
    }

    pub(crate) const fn lifetime(&self) -> Duration {
        self.lifetime
    }

    pub(crate) const fn hash(&self) -> Key {
        self.hash
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Place {
    /// In the order of their codes.
    pub(crate) const ALL: [Self; 2] = [Self::Named, Self::Listed];
}

/// The point of the key space whose closest nodes hold the records of one author, or of all.
pub(crate) fn location(key: Key, author: Option<NodeId>) -> Key {
    let mut text = [CONTEXT.as_bytes(), key.as_bytes()].concat();
    text.extend(author.into_iter().flat_map(NodeId::to_bytes));
    sha1_of(&text)
}

const CONTEXT: &str = "rs2p kad record 1";
const HEADER: usize = Signature::BYTES + 20 + 8 + 8 + 4;
