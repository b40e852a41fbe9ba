//! Which errors of a Kademlia node allow a retry. Values are immutable and a fetch resumes, so a repetition does no
//! harm.

use rs2p_base::{ErrorKind, Retry, Retryable};

use crate::error::{AskError, GetError, PutError, ReachError, SignedError, Unpublished};
use crate::files::MagnetError;
#[cfg(feature = "net")]
use crate::net::{
    builder::DhtStartError, fetch::FetchError, save_error::SaveError, sharing::ShareError,
};

impl Retryable for ReachError {
    fn retry(&self) -> Retry {
        safe_if(matches!(self, Self::Silent(_) | Self::Unresolved(_) | Self::Busy(_)))
    }
}

impl Retryable for AskError {
    fn retry(&self) -> Retry {
        match self {
            Self::Reach(error) => error.retry(),
            other => safe_if(matches!(other, Self::Lost(_) | Self::Refused(Unpublished::Busy))),
        }
    }
}

impl Retryable for GetError {
    fn retry(&self) -> Retry {
        safe_if(!matches!(self, Self::Changed { .. }))
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Absent { .. } => ErrorKind::NotFound,
            Self::Alone => ErrorKind::NoPeers,
            Self::Unavailable { .. } => ErrorKind::Timeout,
            Self::Busy(_) => ErrorKind::Full,
            _ => ErrorKind::Failed,
        }
    }
}

impl Retryable for SignedError {
    fn retry(&self) -> Retry {
        match self {
            Self::Alone | Self::TooFewNodes { .. } | Self::Refused(_) => Retry::IfIdempotent,
            other => safe_if(matches!(other, Self::Busy(_))),
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::TooLong(_) => ErrorKind::TooLarge,
            Self::Lifetime => ErrorKind::Usage,
            Self::Alone => ErrorKind::NoPeers,
            _ => ErrorKind::Failed,
        }
    }
}

impl Retryable for PutError {
    fn retry(&self) -> Retry {
        match self {
            Self::Nowhere { .. } => Retry::IfIdempotent,
            other => safe_if(matches!(other, Self::Busy(_))),
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Busy(_) => ErrorKind::Full,
            Self::TooLong(_) => ErrorKind::TooLarge,
            _ => ErrorKind::Failed,
        }
    }
}

#[cfg(feature = "net")]
impl Retryable for SaveError {
    fn retry(&self) -> Retry {
        match self {
            Self::Unsaved(error) | Self::Backup(error) => error.retry(),
            Self::Refused(error) => safe_if(matches!(error, rs2p_store::Refused::QueueFull { .. })),
            Self::NoStore => Retry::Never,
        }
    }

    fn kind(&self) -> ErrorKind {
        if matches!(self, Self::Unsaved(_)) { ErrorKind::NotSaved } else { ErrorKind::Failed }
    }
}

#[cfg(feature = "net")]
impl Retryable for DhtStartError {}

impl Retryable for MagnetError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::Usage
    }
}

#[cfg(feature = "net")]
impl Retryable for FetchError {
    fn retry(&self) -> Retry {
        match self {
            Self::Node(error) => error.retry(),
            other => safe_if(matches!(other, Self::Missing { .. } | Self::InProgress { .. })),
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Missing { .. } | Self::Changed { .. } => ErrorKind::Incomplete,
            Self::Ended => ErrorKind::NotFound,
            Self::TooLarge { .. } => ErrorKind::TooLarge,
            Self::Node(error) => error.kind(),
            _ => ErrorKind::Failed,
        }
    }
}

#[cfg(feature = "net")]
impl Retryable for ShareError {
    fn retry(&self) -> Retry {
        match self {
            Self::Node(error) => error.retry(),
            Self::Interrupted => Retry::IfIdempotent,
            _ => Retry::Never,
        }
    }
}

fn safe_if(can_pass: bool) -> Retry {
    if can_pass { Retry::Safe } else { Retry::Never }
}
