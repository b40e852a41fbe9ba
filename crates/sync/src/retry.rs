//! Which errors of a dictionary allow a retry.

use rs2p_base::{Retry, Retryable};

use crate::error::WriteError;
#[cfg(feature = "net")]
use crate::socket::SyncError;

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
}

#[cfg(feature = "net")]
impl Retryable for SyncError {
    fn retry(&self) -> Retry {
        match self {
            Self::Write(error) => error.retry(),
            Self::NotSaved(_) => Retry::IfIdempotent,
            Self::Backup(error) => error.retry(),
            Self::Unsaved(_) => Retry::Never,
            Self::Incomplete(_) => Retry::Safe,
            Self::Unshared | Self::NoStore | Self::Stopped(_) => Retry::Never,
        }
    }
}

#[cfg(all(feature = "net", feature = "serde"))]
impl Retryable for crate::typed::TypedError {
    fn retry(&self) -> Retry {
        match self {
            Self::Write(error) => error.retry(),
            Self::Convert(_) | Self::Stopped(_) => Retry::Never,
        }
    }
}
