//! Atomic increments.

use std::time::Duration;

use rs2p_mesh::Call;

use crate::error::{Unavailable, WriteError};
use crate::event::Acknowledgement;
use crate::net::socket::ChordSocket;
use crate::options::WriteOptions;

impl ChordSocket {
    /// Adds to the integer of a key at its owner, and returns the sum. An absent key counts as 0, and the key keeps its
    /// expiry. A call takes effect at most once. Waits and cancels as [`set`](Self::set).
    ///
    /// A key without an expiry gets [that of the call](Call::expire_after). So the first call opens a window, such as
    /// that of a rate limit, and later ones do not extend it.
    ///
    /// Text or bytes that spell an `i64` count as that number, as in Redis: `"5"` and `"-5"`, but
    /// not `"05"`, `"+5"` or `"5\n"`. The key then holds the sum as an integer.
    ///
    /// With [availability](crate::Partition::Availability), both sides of a partition count, and only the sum of one
    /// remains. Unique numbers need a consistent ring.
    ///
    /// ```
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = rs2p_chord::ChordSocket::builder().start().await?;
    /// assert_eq!(node.increment("stock", 5).await?.value, 5);
    /// assert_eq!(node.increment("stock", -2).await?.value, 3);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`WriteError::NoInteger`], [`WriteError::Overflow`], or [`WriteError::Unsupported`] if the network has only
    /// legacy peers; or as [`set`](Self::set). After [`WriteError::NotAcknowledged`], the
    /// call may have counted, so a second one can count again. The same holds for
    /// [`Refusal::Unsaved`](crate::Refusal::Unsaved), [`WriteError::DuplicateId`] and [`Stopped`](crate::Stopped). After any
    /// other error, it has not counted.
    pub fn increment(
        &self,
        key: impl AsRef<[u8]>,
        amount: i64,
    ) -> Call<'_, WriteOptions, Acknowledgement<i64>> {
        let key = key.as_ref().to_vec();
        Call::new(move |options| async move {
            let Acknowledgement { replicas, version, value } =
                self.write(|chord, cx| chord.increment(cx, &key, amount, options)).await?;
            let invalid = WriteError::NotAcknowledged {
                after: Duration::ZERO,
                reason: Unavailable::InvalidReply,
            };
            let value = value.and_then(|value| value.as_i64()).ok_or(invalid)?;
            Ok(Acknowledgement { replicas, version, value })
        })
    }
}
