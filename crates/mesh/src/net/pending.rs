//! The protocols of a node that has not started yet.

use std::any::TypeId;

use crate::protocol::Protocol;
use crate::protocols::Protocols;

/// A protocol in a builder, whatever its type.
pub(super) trait Pending: Send {
    fn protocol_type(&self) -> TypeId;
    fn add_to(self: Box<Self>, protocols: Protocols) -> Protocols;
}

impl<P: Protocol> Pending for P {
    fn protocol_type(&self) -> TypeId {
        TypeId::of::<P>()
    }

    fn add_to(self: Box<Self>, protocols: Protocols) -> Protocols {
        protocols.and(*self)
    }
}
