//! Keys and the distance between them.

use std::array;
use std::fmt;
use std::str::FromStr;

use rand::{Rng, RngExt as _};
use thiserror::Error;

use crate::text;

/// The identifier of a node or value: a big-endian number of `N` bytes, 20 by default.
///
/// The [`distance`](Self::distance) between two keys is their XOR (Maymounkov and Mazières,
/// "Kademlia", 2002, section 2.1).
///
/// A key is displayed as lower-case hexadecimal. Parsing tries hexadecimal (any case), base32 (RFC
/// 4648, any case) and base64 (standard alphabet), in that order. The first decoder that accepts
/// the text is used, and its output must have `N` bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key<const N: usize = 20>([u8; N]);

impl<const N: usize> Key<N> {
    /// The length of a key in bits, which is also the maximum number of buckets in a table.
    pub const BITS: u32 = 8 * N as u32;

    /// Creates a key from its bytes.
    #[must_use]
    pub const fn new(bytes: [u8; N]) -> Self {
        Self(bytes)
    }

    /// Generates a random key.
    pub fn random(rng: &mut impl Rng) -> Self {
        let mut bytes = [0; N];
        rng.fill(&mut bytes[..]);
        Self(bytes)
    }

    /// Returns the bytes of the key.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; N] {
        &self.0
    }

    /// Returns the XOR distance to `other`.
    ///
    /// The distance is symmetric, and zero only for equal keys. No two keys have the same distance
    /// from a third.
    #[must_use]
    pub fn distance(&self, other: &Self) -> Distance<N> {
        Distance(array::from_fn(|i| self.0[i] ^ other.0[i]))
    }

    /// Returns the number of leading bits that both keys share.
    ///
    /// This is the index of the bucket in which each stores the other. Equal keys return
    /// [`BITS`](Self::BITS), which is not a bucket index.
    #[must_use]
    pub fn common_prefix(&self, other: &Self) -> u32 {
        self.distance(other).leading_zeros()
    }

    /// Generates a key that shares exactly `bucket` leading bits with this one, for refreshing that
    /// bucket. Returns `None` if `bucket` is [`BITS`](Self::BITS) or more.
    pub fn random_in_bucket(&self, bucket: u32, rng: &mut impl Rng) -> Option<Self> {
        if bucket >= Self::BITS {
            return None;
        }
        let Self(mut bytes) = Self::random(rng);
        let (whole, bit) = ((bucket / 8) as usize, bucket % 8);
        bytes[..whole].copy_from_slice(&self.0[..whole]);
        let kept = !(0xff_u8 >> bit);
        let flipped = 0x80_u8 >> bit;
        let own = self.0[whole];
        bytes[whole] = (own & kept) | (!own & flipped) | (bytes[whole] & !(kept | flipped));
        Some(Self(bytes))
    }

    /// Encodes the key as padded standard base64, the form used on the Bytestag wire.
    #[must_use]
    pub fn to_base64(&self) -> String {
        text::base64(&self.0)
    }

    /// Encodes the key as padded upper-case base32 (RFC 4648), the form used in magnet links.
    #[must_use]
    pub fn to_base32(&self) -> String {
        text::base32(&self.0)
    }
}

impl<const N: usize> From<[u8; N]> for Key<N> {
    fn from(bytes: [u8; N]) -> Self {
        Self(bytes)
    }
}

impl<const N: usize> TryFrom<&[u8]> for Key<N> {
    type Error = KeyError;

    fn try_from(bytes: &[u8]) -> Result<Self, KeyError> {
        let wrong = |_| KeyError::Length { found: bytes.len(), expected: N };
        bytes.try_into().map(Self).map_err(wrong)
    }
}

impl<const N: usize> FromStr for Key<N> {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let bytes = text::decode(text).ok_or(KeyError::NotAKey)?;
        Self::try_from(&bytes[..])
    }
}

/// Writes the key as hexadecimal text.
#[cfg(feature = "serde")]
impl<const N: usize> serde::Serialize for Key<N> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(feature = "serde")]
impl<'de, const N: usize> serde::Deserialize<'de> for Key<N> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl<const N: usize> fmt::Display for Key<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl<const N: usize> fmt::Debug for Key<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({self})")
    }
}

/// An error converting text or bytes to a [`Key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The text is not valid hexadecimal, base32 or base64.
    #[error("not a key: neither hexadecimal, nor base32, nor padded base64")]
    NotAKey,
    /// The input has the wrong length.
    #[error("a key of {found} bytes, where {expected} are due")]
    Length {
        /// The number of bytes after decoding.
        found: usize,
        /// The number of bytes in a key.
        expected: usize,
    },
}

/// The XOR distance between two keys. Distances are ordered, but support no arithmetic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Distance<const N: usize = 20>([u8; N]);

impl<const N: usize> Distance<N> {
    /// Returns the bytes, most significant first.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; N] {
        &self.0
    }

    /// Returns the number of leading zero bits.
    #[must_use]
    pub fn leading_zeros(&self) -> u32 {
        let whole = self.0.iter().take_while(|byte| **byte == 0).count();
        let rest = self.0.get(whole).map_or(0, |byte| byte.leading_zeros());
        8 * whole as u32 + rest
    }

    /// Eight bytes from that on in which this bit is, as a number; behind the end there are zeros.
    pub(crate) fn word(&self, bit: u32) -> u64 {
        let rest = self.0.get((bit / 8) as usize..).unwrap_or_default();
        if let Some(word) = rest.first_chunk() {
            return u64::from_be_bytes(*word);
        }
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        u64::from_be_bytes(word)
    }

    /// The first bit that is set, of this one and those after it.
    pub(crate) fn next_one(&self, bit: u32) -> Option<u32> {
        let mut at = (bit / 8) as usize;
        let mut ones = *self.0.get(at)? & (0xff >> (bit % 8));
        while ones == 0 {
            at += 1;
            ones = *self.0.get(at)?;
        }
        Some(8 * at as u32 + ones.leading_zeros())
    }

    /// The last bit that is not set, of those before this one.
    pub(crate) fn last_zero(&self, bit: u32) -> Option<u32> {
        let last = bit.checked_sub(1)?;
        let mut at = (last / 8) as usize;
        let mut zeros = !*self.0.get(at)? & (0xff << (7 - last % 8));
        while zeros == 0 {
            at = at.checked_sub(1)?;
            zeros = !self.0[at];
        }
        Some(8 * at as u32 + 7 - zeros.trailing_zeros())
    }
}

impl<const N: usize> fmt::Debug for Distance<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Distance({})", Key(self.0))
    }
}
