//! The kinds of the errors of a dictionary, and which of them allow a retry.

use rs2p_base::{ErrorKind, Retry, Retryable};

use crate::error::WriteError;
use crate::gap::Gap;

impl Retryable for WriteError {
    fn retry(&self) -> Retry {
        match self {
            Self::Leased { .. } | Self::NotCompared => Retry::Safe,
            Self::Send(error) => error.retry(),
            Self::NoSuchKey { .. }
            | Self::NotAMap { .. }
            | Self::KeyTooLong { .. }
            | Self::NameTooLong { .. }
            | Self::ReservedKey
            | Self::LeaseTooLong
            | Self::ValueTooLarge { .. }
            | Self::TooManyItems { .. }
            | Self::TooManyKeys { .. }
            | Self::Full { .. }
            | Self::DuplicateId(_) => Retry::Never,
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Leased { .. } => ErrorKind::Conflict,
            Self::NoSuchKey { .. } => ErrorKind::NotFound,
            Self::KeyTooLong { .. }
            | Self::NameTooLong { .. }
            | Self::ValueTooLarge { .. }
            | Self::TooManyItems { .. } => ErrorKind::TooLarge,
            Self::TooManyKeys { .. } | Self::Full { .. } => ErrorKind::Full,
            Self::NotCompared => ErrorKind::NoPeers,
            Self::ReservedKey | Self::LeaseTooLong => ErrorKind::Usage,
            Self::Send(error) => error.kind(),
            _ => ErrorKind::Failed,
        }
    }
}

impl Retryable for Gap {
    fn retry(&self) -> Retry {
        Retry::Safe
    }

    fn kind(&self) -> ErrorKind {
        ErrorKind::Incomplete
    }
}
