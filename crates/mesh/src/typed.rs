//! Converts between packets and the application's types with `serde`.

use rs2p_wire::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// A value cannot be converted to or from a message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{context}: {reason}")]
pub struct ConvertError {
    context: &'static str,
    reason: String,
}

/// Serializes a value into a packet, which [`Received::parse`](crate::Received::parse) can read.
///
/// # Errors
/// The type cannot be represented in MessagePack.
pub fn to_packet<T: Serialize + ?Sized>(value: &T) -> Result<Value, ConvertError> {
    let context = "the value cannot be sent";
    rmpv::ext::to_value(value).map_err(|error| ConvertError { context, reason: error.to_string() })
}

/// Deserializes a packet that [`to_packet`] has created.
///
/// # Errors
/// The packet does not match the type.
pub fn from_packet<T: DeserializeOwned>(packet: Value) -> Result<T, ConvertError> {
    parse(packet, "the value has another form than expected")
}

fn parse<T: DeserializeOwned>(packet: Value, context: &'static str) -> Result<T, ConvertError> {
    rmpv::ext::from_value(packet)
        .map_err(|error| ConvertError { context, reason: error.to_string() })
}

/// Deserializes the first packet of a message.
pub(crate) fn from_first<T: DeserializeOwned>(packets: Vec<Value>) -> Result<T, ConvertError> {
    let (context, reason) = ("the message has another form than expected", "it is empty");
    let packet = packets.into_iter().next();
    parse(packet.ok_or_else(|| ConvertError { context, reason: reason.to_owned() })?, context)
}
