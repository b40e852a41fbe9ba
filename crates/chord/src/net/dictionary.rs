//! The rest of a dictionary's methods: defaults, expiry, and operations on all keys or a prefix.

use std::time::Duration;

use bytes::Bytes;
use rs2p_net::Stopped;
use rs2p_wire::Value;
use tokio::task::JoinSet;

use crate::error::{ReadError, WriteError};
use crate::event::{Acknowledgement, ChordEvent, Entry};
use crate::net::bulk::{clear, set_all};
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::net::walk::{AT_ONCE, Query, Walk, outcome};
use crate::options::WriteOptions;

impl ChordSocket {
    /// The value of a key; or `default` if there is none, or the owner does not answer within `timeout`. This is
    /// `get` of py2p and js2p. Use [`get_or`](Self::get_or) if an outage must not look like an absent key.
    ///
    /// # Errors
    /// As [`get`](Self::get), except for the timeout.
    pub async fn get_or_within(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Into<Value>,
        timeout: Duration,
    ) -> Result<Value, ChordError> {
        match self.get_within(key, timeout).await {
            Ok(None) | Err(ChordError::Read(ReadError::Unavailable { .. })) => Ok(default.into()),
            Ok(Some(value)) => Ok(value),
            Err(error) => Err(error),
        }
    }

    /// The values of several keys, in the order of the keys. Some are read at the same time, and the result is no
    /// snapshot. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first that fails.
    pub async fn get_many(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<Option<Value>>, ChordError> {
        let keys = Vec::from_iter(keys.into_iter().map(|key| Bytes::copy_from_slice(key.as_ref())));
        let (mut values, mut reading) = (vec![None; keys.len()], JoinSet::new());
        let mut keys = keys.into_iter().enumerate();
        loop {
            for (index, key) in keys.by_ref().take(AT_ONCE - reading.len()) {
                let socket = self.clone();
                let read = async move { Ok((index, socket.get(key).await?)) };
                reading.spawn_on(read, self.mesh().node().runtime());
            }
            let Some(read) = reading.join_next().await else { return Ok(values) };
            let (index, value) = outcome(read)?;
            values[index] = value;
        }
    }

    /// As [`get`](Self::get), with the [network time](Self::network_time) at which the value expires.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn entry(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>, ChordError> {
        let key = key.as_ref();
        match self.request(|chord, cx| chord.entry(cx, key)).await? {
            ChordEvent::Entry { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    /// As [`set`](Self::set), with options for this write.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use rs2p_chord::WriteOptions;
    /// # async fn example(node: rs2p_chord::ChordSocket) -> Result<(), rs2p_chord::ChordError> {
    /// let while_alive = WriteOptions::new().expire_after(Duration::from_secs(30));
    /// node.set_with("members/ada", "online", while_alive).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set). A [signed](crate::Signed) record cannot expire.
    pub async fn set_with(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
        options: WriteOptions,
    ) -> Result<Acknowledgement, ChordError> {
        let (key, value) = (key.as_ref(), value.into());
        self.write(|chord, cx| chord.set_with(cx, key, &value, options)).await
    }

    /// As [`update`](Self::update), with options for each write. A time to live counts for each key from its own write.
    ///
    /// # Errors
    /// As [`update`](Self::update) and [`set_with`](Self::set_with).
    pub async fn update_with<K: AsRef<[u8]>, V: Into<Value>>(
        &self,
        // With a type parameter for the iterator, the future is `Send` also if that has a borrowing closure.
        items: impl IntoIterator<Item = (K, V), IntoIter = impl Iterator<Item = (K, V)>>,
        options: WriteOptions,
    ) -> Result<Option<usize>, ChordError> {
        let items = items.into_iter();
        let items = items.map(|(key, value)| (Bytes::copy_from_slice(key.as_ref()), value.into()));
        set_all(self, items.collect(), options).await
    }

    /// As [`compare_and_set`](Self::compare_and_set), with options for this write. The key keeps its expiry,
    /// unless they name one.
    ///
    /// # Errors
    /// As [`set_with`](Self::set_with).
    pub async fn compare_and_set_with(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<Value>,
        value: impl Into<Value>,
        options: WriteOptions,
    ) -> Result<Option<Acknowledgement>, ChordError> {
        let key = key.as_ref();
        let (expected, value) = (expected.as_ref(), value.into());
        let written =
            self.write(|chord, cx| chord.compare_and_set_with(cx, key, expected, &value, options));
        match written.await {
            Err(ChordError::Write(WriteError::Conflict)) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Sets a key, or deletes it with nil, if a condition holds for its value; `None` if it does not hold. When
    /// another write comes in between, the condition is called again with the new value. If the future is dropped, the
    /// key may be written all the same. The key keeps its expiry, unless `options` name one.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if other writes came in between 16 times; or as [`set_with`](Self::set_with) and
    /// [`del`](Self::del).
    pub async fn set_if(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
        options: WriteOptions,
        mut condition: impl FnMut(Option<&Value>) -> bool,
    ) -> Result<Option<Acknowledgement>, ChordError> {
        const ATTEMPTS: usize = 16;
        let (key, value) = (key.as_ref(), value.into());
        for _ in 0..ATTEMPTS {
            let held = self.get(key).await?;
            if !condition(held.as_ref()) {
                return Ok(None);
            }
            let written = match (held, &value) {
                (None, Value::Nil) => return Err(WriteError::Absent.into()),
                (held, Value::Nil) => self.compare_and_set(key, held, None).await?,
                (held, _) => self.compare_and_set_with(key, held, value.clone(), options).await?,
            };
            if written.is_some() {
                return Ok(written);
            }
        }
        Err(WriteError::Conflict.into())
    }

    /// The value of a key. If it has none, sets it to `default` and returns that. Concurrent calls all return the
    /// value of the first. If the future is dropped, the key may be set all the same.
    ///
    /// # Errors
    /// As [`get`](Self::get) and [`set`](Self::set).
    pub async fn setdefault(
        &self,
        key: impl AsRef<[u8]>,
        default: impl Into<Value>,
    ) -> Result<Value, ChordError> {
        let (key, default) = (key.as_ref(), default.into());
        loop {
            if let Some(value) = self.get(key).await? {
                return Ok(value);
            }
            if self.compare_and_set(key, None, Some(default.clone())).await?.is_some() {
                return Ok(default);
            }
        }
    }

    /// How many keys there are. Each owner counts its own, so this is no snapshot. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first owner that does not answer.
    pub async fn len(&self) -> Result<usize, ChordError> {
        self.count_prefix("").await
    }

    /// Whether there are no keys.
    ///
    /// # Errors
    /// As [`len`](Self::len).
    pub async fn is_empty(&self) -> Result<bool, ChordError> {
        Ok(self.keys().next().await.transpose()?.is_none())
    }

    /// As [`len`](Self::len), for the keys that begin with a prefix.
    ///
    /// # Errors
    /// As [`len`](Self::len).
    pub async fn count_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<usize, ChordError> {
        let (mut walk, mut total) = (Walk::new(self, prefix.as_ref(), Query::Count), 0_u64);
        while let Some(part) = walk.next().await? {
            total = total.saturating_add(part.count);
        }
        Ok(usize::try_from(total).unwrap_or(usize::MAX))
    }

    /// Deletes all keys, some of them at the same time, and returns their number. [Signed](crate::Signed) records and locks
    /// stay, and so can keys that are set meanwhile. If the future is dropped, some of the keys may be deleted.
    ///
    /// # Errors
    /// As [`len`](Self::len) and [`set`](Self::set), for the first that fails; other keys may have been deleted.
    pub async fn clear(&self) -> Result<usize, ChordError> {
        self.clear_prefix("").await
    }

    /// As [`clear`](Self::clear), for the keys that begin with a prefix.
    ///
    /// # Errors
    /// As [`clear`](Self::clear).
    pub async fn clear_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<usize, ChordError> {
        clear(self, prefix.as_ref()).await
    }
}
