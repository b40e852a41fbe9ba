//! Which errors of a Kademlia node allow a retry. Values are immutable and a fetch resumes, so a repetition does no
//! harm.

use rs2p_base::{Retry, Retryable};

use crate::error::{AskError, GetError, PutError, ReachError, SignedError, Unpublished};
#[cfg(feature = "net")]
use crate::net::{fetch::FetchError, node::DhtError, sharing::ShareError};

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
}

impl Retryable for SignedError {
    fn retry(&self) -> Retry {
        match self {
            Self::Alone | Self::TooFewNodes { .. } | Self::Refused(_) => Retry::IfIdempotent,
            other => safe_if(matches!(other, Self::Busy(_))),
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
}

#[cfg(feature = "net")]
impl Retryable for DhtError {
    fn retry(&self) -> Retry {
        match self {
            Self::Reach(error) => error.retry(),
            Self::Ask(error) => error.retry(),
            Self::Get(error) => error.retry(),
            Self::Put(error) => error.retry(),
            Self::Signed(error) => error.retry(),
            Self::Unsaved(error) | Self::Backup(error) => error.retry(),
            Self::Refused(error) => safe_if(matches!(error, rs2p_store::Refused::QueueFull { .. })),
            Self::Endpoint(_) | Self::Stopped(_) | Self::NoStore => Retry::Never,
        }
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
