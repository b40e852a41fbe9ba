//! Which errors of a dictionary allow a retry.

use rs2p_base::{Retry, Retryable};

use crate::error::WriteError;
#[cfg(feature = "plain")]
use crate::lock::LockError;
#[cfg(feature = "plain")]
use crate::socket::SyncError;

impl Retryable for WriteError {
    fn retry(&self) -> Retry {
        match self {
            Self::Leased { .. } | Self::NotCompared => Retry::Safe,
            Self::Send(error) => error.retry(),
            Self::NoSuchKey { .. }
            | Self::NotAMap { .. }
            | Self::KeyTooLong { .. }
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

#[cfg(feature = "plain")]
impl Retryable for SyncError {
    fn retry(&self) -> Retry {
        match self {
            Self::Write(error) => error.retry(),
            #[cfg(feature = "net")]
            Self::NotSaved(_) => Retry::IfIdempotent,
            #[cfg(feature = "net")]
            Self::Backup(error) => error.retry(),
            #[cfg(feature = "net")]
            Self::Unsaved(_) => Retry::Never,
            Self::NoStore | Self::Stopped(_) => Retry::Never,
        }
    }
}

#[cfg(feature = "plain")]
impl Retryable for LockError {
    fn retry(&self) -> Retry {
        match self {
            Self::TooManyWaiters | Self::NoPeers { .. } | Self::TimedOut { .. } => Retry::Safe,
            Self::NotJoined(error) => error.retry(),
            // A lock that fails is released.
            Self::Write(error) if error.retry() != Retry::Never => Retry::Safe,
            Self::Write(_) | Self::NoLeases | Self::LeaseTooShort | Self::Stopped(_) => {
                Retry::Never
            }
        }
    }
}

#[cfg(all(feature = "plain", feature = "serde"))]
impl Retryable for crate::typed::TypedError {
    fn retry(&self) -> Retry {
        match self {
            Self::Write(error) => error.retry(),
            Self::Convert(_) | Self::Stopped(_) => Retry::Never,
        }
    }
}
