//! Sends values of the application's own types.

use rs2p_base::NodeId;
use rs2p_wire::MessageId;

use crate::error::MeshError;
use crate::event::{Receipt, Received};
use crate::net::socket::MeshSocket;
use crate::typed::to_packet;

impl MeshSocket {
    /// Serializes a value with `serde`, and sends it to every node of the network, where
    /// [`Received::parse`] returns it.
    ///
    /// # Errors
    /// The type cannot be represented in MessagePack; or as [`send`](Self::send).
    pub async fn send_as<T>(&self, value: &T) -> Result<Receipt, MeshError>
    where
        T: serde::Serialize + ?Sized,
    {
        let packet = to_packet(value)?;
        self.send([packet]).await
    }

    /// As [`send_to`](Self::send_to), for a value that [`Received::parse`] returns.
    ///
    /// # Errors
    /// The type cannot be represented in MessagePack; or as [`send_to`](Self::send_to).
    pub async fn send_to_as<T>(&self, to: NodeId, value: &T) -> Result<MessageId, MeshError>
    where
        T: serde::Serialize + ?Sized,
    {
        let packet = to_packet(value)?;
        self.send_to(to, [packet]).await
    }

    /// As [`reply`](Self::reply), for a value that [`Received::parse`] returns.
    ///
    /// # Errors
    /// The type cannot be represented in MessagePack; or as [`reply`](Self::reply).
    pub async fn reply_as<T>(&self, to: &Received, value: &T) -> Result<MessageId, MeshError>
    where
        T: serde::Serialize + ?Sized,
    {
        let packet = to_packet(value)?;
        self.reply(to, [packet]).await
    }
}
