//! Sets keys that have no value.

use rs2p_mesh::{Call, to_packet};
use rs2p_wire::Value;
use serde::Serialize;

use super::SyncSocket;
use crate::options::WriteOptions;

impl SyncSocket {
    /// The value of a key. If this node has none, sets it to `default` and returns that: see
    /// [`Replica::setdefault`](crate::Replica::setdefault). A default never replaces a value that another node has set.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn setdefault(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Serialize,
    ) -> Call<'_, WriteOptions, Value> {
        let (key, default) = (key.as_ref().to_vec(), to_packet(&default));
        Call::new(move |options| async move {
            let (default, options) = (default?, self.options(options));
            self.write(|sync, cx| sync.write_default(cx, &key, &default, &options)).await
        })
    }
}
