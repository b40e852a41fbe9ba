//! The reasons for refusing a manifest.

use thiserror::Error;

/// Why a manifest is invalid. Entries are counted from 0, the root.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ManifestError {
    /// Another version of rs2p has written it.
    #[error("the manifest has format {0}, which this version cannot read: update rs2p")]
    Format(u16),
    /// It exceeds a limit.
    #[error("more than {limit} {what}")]
    #[non_exhaustive]
    Limit {
        /// What there is too much of.
        what: &'static str,
        /// The maximum.
        limit: u64,
    },
    /// The size of its parts is not allowed.
    #[error("a part size of {0} bytes, which is not a power of two from 16 KiB to 4 MiB")]
    PartSize(u32),
    /// An entry is malformed, or could lead out of the root.
    #[error("entry {index} of the manifest has {what}")]
    #[non_exhaustive]
    Entry {
        /// The position of the entry.
        index: usize,
        /// What is wrong with it.
        what: &'static str,
    },
    /// It ends too early, or has bytes after its hashes.
    #[error("the length of the manifest does not agree with its entries")]
    Length,
}

impl ManifestError {
    pub(crate) const TOO_MANY: Self =
        Self::Limit { what: "files, directories and links", limit: MAX_ENTRIES as u64 };
}

pub(super) const MAX_ENTRIES: usize = 1_000_000;

/// Fails if `found` exceeds `limit`.
pub(super) fn at_most(found: usize, limit: usize, what: &'static str) -> Result<(), ManifestError> {
    if found <= limit { Ok(()) } else { Err(ManifestError::Limit { what, limit: limit as u64 }) }
}
