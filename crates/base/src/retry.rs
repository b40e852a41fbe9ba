//! The kinds of the errors of this crate, and which of them allow a retry.

use rs2p_machine::{ErrorKind, Retry, Retryable};

use crate::crypto::network_key::{NetworkKeyError, RotationError};
use crate::endpoint::EndpointError;
use crate::link::QueueFull;
use crate::node_id::NodeIdError;

impl Retryable for QueueFull {
    fn retry(&self) -> Retry {
        Retry::Safe
    }

    fn kind(&self) -> ErrorKind {
        ErrorKind::Full
    }
}

impl Retryable for EndpointError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::Usage
    }
}

impl Retryable for NodeIdError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::Usage
    }
}

impl Retryable for NetworkKeyError {}

impl Retryable for RotationError {}
