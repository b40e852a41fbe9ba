//! The errors of sharing and fetching.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

#[cfg(feature = "net")]
use rs2p_base::Error;
use rs2p_base::{CloseReason, Endpoint, ErrorKind, Retry, Retryable};
use rs2p_mesh::cause::ConnectError;
use thiserror::Error;

use crate::manifest::ManifestError;
use crate::paths::Paths;

/// Why something cannot be shared.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ShareError {
    /// The network has no key, so links are neither encrypted nor authenticated.
    #[error("{NO_KEY}")]
    NoKey,
    /// A file or directory cannot be read.
    #[error("cannot read {path:?}: {source}")]
    Io {
        /// What was read.
        path: PathBuf,
        /// The error of the system.
        source: Arc<io::Error>,
    },
    /// A file was changed, replaced or removed after it was found.
    #[error("{path:?} has changed or is gone: share it again")]
    Changed {
        /// The file.
        path: PathBuf,
    },
    /// The content exceeds a limit of manifests.
    #[error("cannot share it as a whole: {0}")]
    Manifest(#[from] ManifestError),
    /// The caller has stopped the scan.
    #[error("the scan was cancelled")]
    Cancelled,
    /// The node has stopped.
    #[cfg_attr(feature = "net", error("{}", rs2p_mesh::Stopped))]
    #[cfg_attr(not(feature = "net"), error("the node has stopped"))]
    Stopped,
}

/// Why a fetch has failed. What it has written stays, and a later fetch to the same place resumes.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// The network has no key, so links are neither encrypted nor authenticated.
    #[error("{NO_KEY}")]
    NoKey,
    /// A temporary node was given a link that works only within its network.
    #[error(
        "the link has no addresses: fetch it with a node of the network in which it was shared"
    )]
    NoInvitation,
    /// The temporary node for a link with an invitation does not start.
    #[cfg(feature = "net")]
    #[error("cannot start a temporary node: {0}")]
    Start(Error),
    /// None of the addresses in the link leads to its sharer.
    #[error(
        "cannot reach the sharer at {}. Check that the share still runs, and that no firewall or router blocks its port",
        describe(.attempts)
    )]
    #[non_exhaustive]
    Unreachable {
        /// Each address, and how it has failed.
        attempts: Vec<(Endpoint, ConnectError)>,
    },
    /// No holder has answered.
    #[error(
        "no node has offered this link within {seconds} s: check that a node of this network still shares it, and that the link is complete"
    )]
    NotFound {
        /// How long the node has waited.
        seconds: u64,
    },
    /// All holders have left, or have stopped answering.
    #[error(
        "no holder has sent anything for {seconds} s: fetch again when one is back, which resumes"
    )]
    HoldersLost {
        /// How long the node has waited.
        seconds: u64,
    },
    /// The remaining holders cannot read their files, or send other bytes than the link names.
    #[error("the shared files have changed, or their holder cannot read them: ask for a new link")]
    Changed,
    /// Some files have changed, or their sharer cannot read them. The copy has all others.
    #[error("{path:?} lacks {} of the files, such as {:?}, which have changed, or which the sharer had to leave out: ask for a new link", .missing.count, .missing.first)]
    #[non_exhaustive]
    Incomplete {
        /// The copy.
        path: PathBuf,
        /// What it lacks.
        missing: Paths,
        /// The files and symbolic links that an update has replaced.
        replaced: Box<Paths>,
        /// What no share contains, such as symbolic links that lead outside.
        skipped: Box<Paths>,
        /// What the copy has as the link names it, and the sharer has changed since.
        outdated: Box<Paths>,
    },
    /// The folder to update does not resemble the share. Nothing was written.
    #[error("{path:?} does not look like a copy of this share, and an update could replace {} of its files, such as {:?}: give the path of the earlier copy", .files.count, .files.first)]
    #[non_exhaustive]
    Unrelated {
        /// The folder.
        path: PathBuf,
        /// Its files that have the names of shared ones.
        files: Paths,
    },
    /// The sharer of a temporary share has stopped.
    #[error("the share has ended: ask for a new link, whose fetch resumes this one")]
    Ended,
    /// The link names a manifest that is invalid, or exceeds a limit.
    #[error("the link is refused, and nothing was written: {0}")]
    Manifest(#[from] ManifestError),
    /// Something else has the name of the destination.
    #[error("{path:?} exists already: choose another path, or remove it")]
    Occupied {
        /// The destination.
        path: PathBuf,
    },
    /// Another fetch of the same content is writing to the same destination.
    #[error("{path:?} is being fetched already: wait for that fetch, or choose another path")]
    InProgress {
        /// The destination.
        path: PathBuf,
    },
    /// The content does not fit on the disk. Nothing more was written.
    #[error(
        "the fetch needs {needed} {unit} in {path:?}, and {free} are free: make room, or choose another path"
    )]
    #[non_exhaustive]
    NoSpace {
        /// The directory of the destination.
        path: PathBuf,
        /// How many more it would take.
        needed: u64,
        /// How many are free.
        free: u64,
        /// `bytes` or `inodes`.
        unit: &'static str,
    },
    /// A file or directory cannot be written.
    #[error("cannot write {path:?}: {source}")]
    Io {
        /// What was written.
        path: PathBuf,
        /// The error of the system.
        source: Arc<io::Error>,
    },
    /// The caller has cancelled the fetch.
    #[error("the fetch was cancelled")]
    Cancelled,
    /// The node has stopped.
    #[cfg_attr(feature = "net", error("{}", rs2p_mesh::Stopped))]
    #[cfg_attr(not(feature = "net"), error("the node has stopped"))]
    Stopped,
}

fn describe(attempts: &[(Endpoint, ConnectError)]) -> String {
    let describe = |(address, error): &(Endpoint, ConnectError)| match error {
        ConnectError::Dial(error) => match error.kind {
            io::ErrorKind::ConnectionRefused
            | io::ErrorKind::HostUnreachable
            | io::ErrorKind::NetworkUnreachable
            | io::ErrorKind::TimedOut => format!("{address} ({})", error.kind),
            _ => format!("{address} ({})", error.text),
        },
        // A node with another key closes the link without an answer.
        ConnectError::Closed(CloseReason::PeerClosed) => {
            format!("{address} (another program or share listens there)")
        }
        error => format!("{address} ({error})"),
    };
    attempts.iter().map(describe).collect::<Vec<_>>().join(", ")
}

const NO_KEY: &str = "private sharing needs a network key: start all nodes with the same one";

impl Retryable for ShareError {
    fn retry(&self) -> Retry {
        if matches!(self, Self::Changed { .. } | Self::Cancelled) {
            Retry::Safe
        } else {
            Retry::Never
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Manifest(ManifestError::Limit { .. }) => ErrorKind::TooLarge,
            _ => ErrorKind::Failed,
        }
    }
}

/// A fetch that is repeated resumes.
impl Retryable for FetchError {
    fn retry(&self) -> Retry {
        match self {
            Self::Unreachable { .. }
            | Self::NotFound { .. }
            | Self::HoldersLost { .. }
            | Self::InProgress { .. }
            | Self::Cancelled => Retry::Safe,
            _ => Retry::Never,
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::NotFound { .. } => ErrorKind::NotFound,
            Self::Unreachable { .. } => ErrorKind::Unreachable,
            Self::HoldersLost { .. } | Self::Changed | Self::Ended | Self::Incomplete { .. } => {
                ErrorKind::Incomplete
            }
            Self::Manifest(ManifestError::Limit { .. }) => ErrorKind::TooLarge,
            Self::Manifest(ManifestError::Format(_)) => ErrorKind::OtherVersion,
            Self::NoSpace { .. } => ErrorKind::Full,
            _ => ErrorKind::Failed,
        }
    }
}
