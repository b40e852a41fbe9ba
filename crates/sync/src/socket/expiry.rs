//! Changes the time to live of keys.

use rs2p_wire::Value;

use super::{SyncError, SyncSocket};
use crate::options::WriteOptions;
use crate::write::encode;

impl SyncSocket {
    /// Gives a key the expiry of `options`, or none, and keeps its value: see
    /// [`Replica::expire`](crate::Replica::expire). Returns `false` if the key is absent or has expired. A write or
    /// deletion that another node makes meanwhile wins. Waits and cancels as [`set`](Self::set).
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn expire(
        &self,
        key: impl AsRef<[u8]>,
        options: WriteOptions,
    ) -> Result<bool, SyncError> {
        let (key, options) = (key.as_ref(), self.options(options));
        self.write(|sync, cx| match sync.expire(cx, key, &options)? {
            true => Ok(true),
            false => self.check_whole(sync).map(|()| false),
        })
        .await
    }

    /// As [`expire`](Self::expire), but also returns `false` if the value on this node is not `expected`. A service
    /// that repeats this call has a key that ends with it. With [`force`](WriteOptions::force), it can continue on
    /// another node. It excludes no other writer, so give each service a key of its own.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn example(node: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::SyncError> {
    /// let briefly = rs2p_sync::WriteOptions::new().expire_after(Duration::from_secs(20));
    /// node.set_with("web/1", "10.0.0.7:80", briefly).await?;
    /// while node.expire_if("web/1", "10.0.0.7:80", briefly).await? {
    ///     tokio::time::sleep(Duration::from_secs(5)).await;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn expire_if(
        &self,
        key: impl AsRef<[u8]>,
        expected: impl Into<Value>,
        options: WriteOptions,
    ) -> Result<bool, SyncError> {
        let (key, expected, options) = (key.as_ref(), expected.into(), self.options(options));
        self.write(|sync, cx| match sync.contains(key) {
            true => Ok(sync.expire_if(cx, key, &expected, &options)?),
            false => self.check_whole(sync).map(|()| false),
        })
        .await
    }

    /// Ends a registration: deletes a key if its value on this node is `expected`, and returns whether it was.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    #[doc(hidden)]
    pub async fn del_if(
        &self,
        key: impl AsRef<[u8]>,
        expected: impl Into<Value>,
    ) -> Result<bool, SyncError> {
        let (key, expected) = (key.as_ref(), expected.into());
        let options = self.options(WriteOptions::new());
        self.write(|sync, cx| {
            let expected = encode(cx, &expected)?;
            if expected.is_none() || sync.get_raw(key) != expected.as_ref() {
                return Ok(false);
            }
            sync.write(cx, key, &Value::Nil, &options).map(|()| true)
        })
        .await
    }
}
