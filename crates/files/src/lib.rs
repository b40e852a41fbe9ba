//! Private transfer of files and folders between the nodes of a mesh.

#[cfg(feature = "protocol")]
mod error;
#[cfg(feature = "protocol")]
mod manifest;
#[cfg(feature = "protocol")]
mod storage;

#[cfg(feature = "protocol")]
pub use {
    error::{FetchError, ShareError},
    manifest::{Entry, EntryKind, Manifest, ManifestError},
    storage::{Destination, Opened, Progress, Sink, Source, Stored},
};
