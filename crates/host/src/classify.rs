//! The [kinds](ErrorKind) of the errors of the libraries.

use std::fmt::Display;

use rs2p_base::{Retry, Retryable};
use rs2p_bytestag::{DhtError, FetchError, GetError, PutError, SignedError};
use rs2p_chord::{ChordError, LockError, ReadError, Refusal, Unavailable};
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_files::ManifestError;
use rs2p_mesh::{MeshError, SendError};
use rs2p_sync::{Gap, SyncError};

use crate::flags;

/// An error of a library that a command can fail with.
pub(crate) trait Classify: Display {
    fn kind(&self) -> ErrorKind {
        ErrorKind::Failed
    }

    fn outcome(&self) -> Outcome {
        self.kind().outcome()
    }

    /// Why the node may lack the key, if that is the error.
    fn gap(&self) -> Option<Gap> {
        None
    }
}

/// For the errors that fail again only if they have changed nothing.
fn outcome_of(error: &impl Retryable) -> Outcome {
    match error.retry() {
        Retry::Safe => Outcome::NotNow,
        Retry::Never => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

/// The error of a command that has failed with that of a library.
pub(crate) fn classify(error: impl Classify) -> Error {
    if let Some(gap) = error.gap() {
        return unknown(&describe(gap));
    }
    Error::new(error.kind(), flags::translate(&error)).with_outcome(error.outcome())
}

/// The error for a key that the node may lack, for this reason.
pub(crate) fn unknown(gap: &str) -> Error {
    let text = format!("keys may be missing: {gap}. Use another node, or try again later");
    Error::new(ErrorKind::Incomplete, text).with_outcome(Outcome::NotNow)
}

/// The gap of a dictionary, with the remedy of the command line.
pub(crate) fn describe(gap: Gap) -> String {
    match gap {
        Gap::OverLimit => format!("{gap}: raise --max-value, --max-keys or --max-bytes"),
        gap => flags::translate(gap),
    }
}

impl Classify for rs2p_mesh::Stopped {}

impl Classify for rs2p_bytestag::ShareError {}

impl Classify for SendError {
    fn kind(&self) -> ErrorKind {
        match self {
            Self::NoPeers => ErrorKind::NoPeers,
            Self::Message(_) | Self::BroadcastTooLarge { .. } => ErrorKind::TooLarge,
            Self::QueueFull(_) | Self::TooManyDeferred { .. } => ErrorKind::Full,
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for MeshError {
    fn kind(&self) -> ErrorKind {
        match self {
            Self::Send(error) => error.kind(),
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for SyncError {
    fn gap(&self) -> Option<Gap> {
        if let Self::Incomplete(gap) = self { Some(*gap) } else { None }
    }

    fn outcome(&self) -> Outcome {
        match self {
            Self::Write(rs2p_sync::WriteError::Leased { .. }) => Outcome::Refused,
            Self::Write(error) => outcome_of(error),
            _ => Outcome::Unknown,
        }
    }

    fn kind(&self) -> ErrorKind {
        use rs2p_sync::WriteError as Write;
        match self {
            Self::Write(Write::Leased { .. }) => ErrorKind::Conflict,
            Self::Write(Write::NoSuchKey { .. }) => ErrorKind::NotFound,
            Self::Write(
                Write::KeyTooLong { .. } | Write::NameTooLong { .. } | Write::ValueTooLarge { .. },
            ) => ErrorKind::TooLarge,
            Self::Write(Write::TooManyKeys { .. } | Write::Full { .. }) => ErrorKind::Full,
            Self::Write(Write::NotCompared) => ErrorKind::NoPeers,
            Self::Write(Write::Send(error)) => error.kind(),
            Self::NotSaved(_) | Self::Unsaved(_) | Self::Unshared => ErrorKind::NotSaved,
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for ChordError {
    fn outcome(&self) -> Outcome {
        match self {
            Self::Write(rs2p_chord::WriteError::DuplicateId(_)) => Outcome::Unknown,
            Self::Read(_) | Self::Write(_) | Self::Lock(_) | Self::NotServing(_) => {
                outcome_of(self)
            }
            _ => Outcome::Unknown,
        }
    }

    fn kind(&self) -> ErrorKind {
        use rs2p_chord::WriteError as Write;
        match self {
            Self::Lock(LockError::Unavailable { .. }) => ErrorKind::Timeout,
            Self::Lock(LockError::Key(_)) => ErrorKind::TooLarge,
            Self::Lock(LockError::TooManyWaiters | LockError::Refused(Refusal::Full)) => {
                ErrorKind::Full
            }
            Self::Partial { cause, .. } => Self::Write(cause.clone()).kind(),
            Self::Write(Write::Absent) => ErrorKind::NotFound,
            Self::Write(Write::Conflict) => ErrorKind::Conflict,
            Self::Read(ReadError::Unavailable { reason: Unavailable::Unsaved, .. }) => {
                ErrorKind::NotSaved
            }
            Self::Write(Write::NotAcknowledged { .. } | Write::NotSent { .. })
            | Self::Read(ReadError::Unavailable { .. }) => ErrorKind::Timeout,
            Self::Write(
                Write::Key(_) | Write::Value { .. } | Write::Refused(Refusal::TooLarge),
            )
            | Self::Read(ReadError::Key(_)) => ErrorKind::TooLarge,
            Self::Write(Write::Busy(_) | Write::Refused(Refusal::Full))
            | Self::Read(ReadError::Busy(_) | ReadError::TooManyWatches { .. }) => ErrorKind::Full,
            Self::NotSaved(_)
            | Self::Unsaved(_)
            | Self::Write(Write::Refused(Refusal::Unsaved)) => ErrorKind::NotSaved,
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for DhtError {
    fn kind(&self) -> ErrorKind {
        match self {
            Self::Get(GetError::Absent { .. }) => ErrorKind::NotFound,
            Self::Get(GetError::Alone) => ErrorKind::NoPeers,
            Self::Get(GetError::Unavailable { .. }) => ErrorKind::Timeout,
            Self::Get(GetError::Busy(_)) | Self::Put(PutError::Busy(_)) => ErrorKind::Full,
            Self::Put(PutError::TooLong(_)) => ErrorKind::TooLarge,
            Self::Signed(SignedError::TooLong(_)) => ErrorKind::TooLarge,
            Self::Signed(SignedError::Lifetime) => ErrorKind::Usage,
            Self::Signed(SignedError::Alone) => ErrorKind::NoPeers,
            Self::Unsaved(_) => ErrorKind::NotSaved,
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for FetchError {
    fn kind(&self) -> ErrorKind {
        match self {
            Self::Missing { .. } | Self::Changed { .. } => ErrorKind::Incomplete,
            Self::Ended => ErrorKind::NotFound,
            Self::TooLarge { .. } => ErrorKind::TooLarge,
            Self::Io { .. } => ErrorKind::Output,
            Self::Node(error) => error.kind(),
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for rs2p_files::ShareError {
    fn kind(&self) -> ErrorKind {
        match self {
            Self::Manifest(ManifestError::Limit { .. }) => ErrorKind::TooLarge,
            _ => ErrorKind::Failed,
        }
    }
}

impl Classify for rs2p_files::FetchError {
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
            Self::Io { .. } => ErrorKind::Output,
            _ => ErrorKind::Failed,
        }
    }
}
