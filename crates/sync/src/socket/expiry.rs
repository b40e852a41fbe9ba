//! Changes the time to live of keys.

use rs2p_base::Error;
use rs2p_mesh::{KeepStep, KeyHolder, to_packet};
use serde::Serialize;

use super::SyncSocket;
use crate::options::WriteOptions;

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
    ) -> Result<bool, Error> {
        let (key, options) = (key.as_ref(), self.options(options));
        self.write(|sync, cx| match sync.expire(cx, key, &options)? {
            true => Ok(true),
            false => self.check_whole(sync).map(|()| false),
        })
        .await
    }

    /// Makes one step of a registration: see [`Replica::keep`](crate::Replica::keep). Waits and cancels as
    /// [`set`](Self::set).
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn keep(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Serialize,
        holder: KeyHolder,
        step: KeepStep,
    ) -> Result<bool, Error> {
        let (key, value) = (key.as_ref(), to_packet(&value)?);
        self.write(|sync, cx| {
            if !sync.contains(key) {
                self.check_whole(sync)?;
            }
            sync.keep(cx, key, &value, holder, step).map_err(Error::from)
        })
        .await
    }
}
