//! Private transfer of files and folders between the nodes of a mesh.

#[cfg(feature = "protocol")]
mod config;
#[cfg(feature = "protocol")]
mod context;
#[cfg(feature = "protocol")]
pub mod disk;
#[cfg(feature = "protocol")]
mod error;
#[cfg(feature = "protocol")]
mod event;
#[cfg(feature = "protocol")]
mod fetch;
#[doc(hidden)]
pub mod fs;
#[cfg(feature = "protocol")]
mod job;
#[cfg(feature = "protocol")]
mod layout;
#[cfg(feature = "protocol")]
mod link;
#[cfg(feature = "protocol")]
mod machine;
#[cfg(feature = "protocol")]
mod manifest;
#[cfg(feature = "protocol")]
mod memory;
#[cfg(feature = "protocol")]
mod message;
#[cfg(feature = "protocol")]
mod serve;
#[cfg(feature = "protocol")]
mod storage;

#[cfg(feature = "protocol")]
pub use {
    config::FilesConfig,
    error::{FetchError, ShareError},
    event::{Fetched, FilesEvent, Held, Upload},
    job::{Done, Job},
    link::{Invitation, Link, LinkError},
    machine::Files,
    manifest::{Entry, EntryKind, Manifest, ManifestError},
    memory::Memory,
    storage::{Destination, Opened, Progress, Sink, Source, Stored},
};
