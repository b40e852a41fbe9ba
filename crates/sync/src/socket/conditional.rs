//! Writes that depend on the current value.

use rs2p_wire::Value;

use super::{SyncError, SyncSocket};
use crate::options::WriteOptions;

impl SyncSocket {
    /// The value of a key. If it has none, sets it to `default` and returns that. Two nodes that do this at the same
    /// time can return different values; the replicas then converge to one of them.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn setdefault(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Into<Value>,
    ) -> Result<Value, SyncError> {
        let (key, default) = (key.as_ref(), default.into());
        let options = self.options(WriteOptions::new());
        self.write(|sync, cx| {
            if sync.get_raw(key).is_none() {
                sync.writer().write_value(cx, key, &default, &options)?;
            }
            Ok(sync.get(key).unwrap_or(Value::Nil))
        })
        .await
    }

    /// As [`set_with`](Self::set_with), if `condition` accepts the key's value on this node, which is `None` for an
    /// absent key. Returns whether the key was set. `condition` runs while the node is locked, and can run again.
    /// It can read the node, but should not write it, and its panic reaches only the caller.
    ///
    /// No other write of this node comes between the check and the write. Writes of other nodes can be under
    /// way: two nodes can then both succeed, and the replicas converge to one of the values.
    ///
    /// ```
    /// # use rs2p_sync::{SyncSocket, WriteOptions};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = SyncSocket::builder().start().await?;
    /// node.set("version", 1).await?;
    /// let is_first = |value: Option<&rs2p_wire::Value>| value == Some(&1.into());
    /// assert!(node.set_if("version", 2, WriteOptions::new(), is_first).await?);
    /// assert!(!node.set_if("version", 3, WriteOptions::new(), is_first).await?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn set_if(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
        options: WriteOptions,
        mut condition: impl FnMut(Option<&Value>) -> bool,
    ) -> Result<bool, SyncError> {
        let (key, value, options) = (key.as_ref(), value.into(), self.options(options));
        let attempt = || {
            let holds = condition(self.sync.read(|sync| sync.get(key))?.as_ref());
            self.attempt(|sync, cx| {
                if holds {
                    sync.writer().write_value(cx, key, &value, &options)?;
                }
                Ok(holds)
            })
        };
        let (holds, count) = self.make_by(attempt).await?;
        self.saved(count).wait().await?;
        Ok(holds)
    }
}
