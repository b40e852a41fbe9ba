//! Sets keys that have no value.

use rs2p_wire::Value;

use super::{SyncError, SyncSocket};
use crate::options::WriteOptions;

impl SyncSocket {
    /// The value of a key. If this node has none, sets it to `default` and returns that: see
    /// [`Replica::setdefault`](crate::Replica::setdefault). A default never replaces a value that another node has set.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn setdefault(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Into<Value>,
    ) -> Result<Value, SyncError> {
        self.setdefault_with(key, default, WriteOptions::new()).await
    }

    /// As [`setdefault`](Self::setdefault), with options for the write.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn setdefault_with(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Into<Value>,
        options: WriteOptions,
    ) -> Result<Value, SyncError> {
        let (key, default, options) = (key.as_ref(), default.into(), self.options(options));
        self.write(|sync, cx| sync.write_default(cx, key, &default, &options)).await
    }
}
