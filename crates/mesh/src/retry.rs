//! Which errors of a mesh allow a retry.

use rs2p_base::{CloseReason, Retry, Retryable};

#[cfg(feature = "net")]
use crate::error::MeshError;
use crate::error::{ConnectError, DeliverError, SendError};
#[cfg(feature = "net")]
use crate::net::saving::SaveError;

impl Retryable for SendError {
    fn retry(&self) -> Retry {
        match self {
            Self::NoPeers | Self::QueueFull(_) | Self::TooManyDeferred { .. } => Retry::Safe,
            Self::Message(_)
            | Self::BroadcastTooLarge { .. }
            | Self::Unreadable(_)
            | Self::NoSender
            | Self::OwnId => Retry::Never,
        }
    }
}

impl Retryable for ConnectError {
    fn retry(&self) -> Retry {
        match self {
            Self::Closed(
                CloseReason::OtherTransport { .. }
                | CloseReason::OtherNetwork { .. }
                | CloseReason::OtherKeyKind { .. }
                | CloseReason::OtherVersion(_)
                | CloseReason::Handshake(_)
                | CloseReason::Itself
                | CloseReason::DuplicateId { .. }
                | CloseReason::Impersonation
                | CloseReason::Revoked
                | CloseReason::PeerRevoked,
            ) => Retry::Never,
            // A transport reports a wrong key or certificate so.
            Self::Dial(error) if error.kind == std::io::ErrorKind::InvalidData => Retry::Never,
            Self::Dial(_) | Self::Closed(_) => Retry::Safe,
        }
    }
}

impl Retryable for DeliverError {
    fn retry(&self) -> Retry {
        match self {
            Self::NotFound { .. } => Retry::Safe,
            // A line that fails at this moment looks the same, and can have carried the message.
            Self::Refused { .. } => Retry::IfIdempotent,
            Self::StillSearching { .. } => Retry::IfIdempotent,
            Self::Send(error) => error.retry(),
        }
    }
}

#[cfg(feature = "serde")]
impl Retryable for crate::typed::ConvertError {
    fn retry(&self) -> Retry {
        Retry::Never
    }
}

#[cfg(feature = "net")]
impl MeshError {
    /// The error of a call that has `sent` so many messages.
    pub(crate) fn after(sent: usize, cause: SendError) -> Self {
        if sent > 0 && cause.retry() == Retry::Safe {
            Self::Partial { sent, cause }
        } else {
            cause.into()
        }
    }
}

#[cfg(feature = "net")]
impl Retryable for MeshError {
    fn retry(&self) -> Retry {
        match self {
            Self::Send(error) => error.retry(),
            Self::Partial { .. } => Retry::IfIdempotent,
            Self::Connect(error) => error.retry(),
            Self::Deliver(error) => error.retry(),
            Self::Refused(refusal) => refusal.error.as_ref().map_or(Retry::Safe, Retryable::retry),
            #[cfg(feature = "serde")]
            Self::Convert(_) => Retry::Never,
            Self::Address(_) | Self::DuplicateId(_) | Self::Stopped(_) => Retry::Never,
        }
    }
}

#[cfg(feature = "net")]
impl Retryable for SaveError {
    fn retry(&self) -> Retry {
        match self {
            #[cfg(feature = "store")]
            Self::Store(error) => error.retry(),
            Self::NoStore | Self::NotDurable { .. } | Self::Unshared | Self::Stopped(_) => {
                Retry::Never
            }
        }
    }
}
