//! Which errors of a ring allow a retry.

use rs2p_base::{Retry, Retryable};

use crate::error::{ReadError, Refusal, Unavailable, WriteError};
use crate::lock_state::LockError;
#[cfg(feature = "net")]
use crate::net::{BootstrapError, ChordError};
use crate::status::NotServing;

impl Retryable for ReadError {
    fn retry(&self) -> Retry {
        match self {
            Self::Unavailable {
                reason: Unavailable::OtherRing | Unavailable::Unsupported, ..
            } => Retry::Never,
            Self::Unavailable { .. } | Self::Busy(_) => Retry::Safe,
            Self::Forged | Self::DuplicateId(_) | Self::Key(_) | Self::TooManyWatches { .. } => {
                Retry::Never
            }
        }
    }
}

impl Retryable for WriteError {
    fn retry(&self) -> Retry {
        match self {
            Self::NotSent { reason: Unavailable::OtherRing } => Retry::Never,
            Self::Busy(_) | Self::NotSent { .. } => Retry::Safe,
            Self::NotAcknowledged { .. } | Self::Refused(Refusal::Unsaved) => Retry::IfIdempotent,
            Self::Refused(_)
            | Self::Conflict
            | Self::NoIdentity
            | Self::Absent
            | Self::NoMap
            | Self::NoInteger
            | Self::Overflow
            | Self::Unsupported
            | Self::DuplicateId(_)
            | Self::Key(_)
            | Self::Value { .. }
            | Self::Nil => Retry::Never,
        }
    }
}

impl Retryable for LockError {
    fn retry(&self) -> Retry {
        match self {
            Self::Unavailable {
                reason: Unavailable::OtherRing | Unavailable::Unsupported, ..
            } => Retry::Never,
            Self::Unavailable { .. } | Self::TooManyWaiters | Self::Refused(Refusal::Unsaved) => {
                Retry::Safe
            }
            Self::Write(error) => error.retry(),
            Self::LeaseTooShort
            | Self::LeaseTooLong
            | Self::Refused(_)
            | Self::Key(_)
            | Self::DuplicateId(_) => Retry::Never,
        }
    }
}

impl Retryable for NotServing {
    fn retry(&self) -> Retry {
        if matches!(self, Self::OtherRing(_)) { Retry::Never } else { Retry::Safe }
    }
}

#[cfg(feature = "net")]
impl Retryable for ChordError {
    fn retry(&self) -> Retry {
        match self {
            Self::Read(error) => error.retry(),
            Self::Write(error) => error.retry(),
            Self::Partial { cause } if cause.retry() == Retry::Never => Retry::Never,
            Self::Partial { .. } => Retry::IfIdempotent,
            Self::Lock(error) => error.retry(),
            Self::Connect(error) | Self::Refused(error) => error.retry(),
            Self::NotServing(error) => error.retry(),
            Self::NotSaved(error) | Self::Backup(error) => error.retry(),
            Self::Unsaved(_) => Retry::Never,
            #[cfg(feature = "serde")]
            Self::Convert(_) => Retry::Never,
            Self::Join(_)
            | Self::OtherVersion(_)
            | Self::Init(_)
            | Self::Recover(_)
            | Self::Replicas(_)
            | Self::NotJoining
            | Self::NoStore
            | Self::Stopped(_) => Retry::Never,
        }
    }
}

#[cfg(feature = "net")]
impl Retryable for BootstrapError {
    fn retry(&self) -> Retry {
        match self {
            Self::NoSeed { error, .. } => error.retry(),
            // A second entry replaces the first.
            Self::Chord(error) if error.retry() != Retry::Never => Retry::Safe,
            Self::Chord(_) | Self::NoSeeds | Self::Start(_) | Self::Stopped(_) => Retry::Never,
        }
    }
}
