//! Sharing and fetching files and folders.

#[cfg(feature = "plain")]
pub(crate) mod fetch;
pub(crate) mod share;
#[cfg(feature = "plain")]
pub(crate) mod shares;
#[cfg(feature = "plain")]
pub(crate) mod sharing;
