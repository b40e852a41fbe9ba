//! Values of the application's types, in the form in which the library's sockets store them.

use std::marker::PhantomData;

use bytes::Bytes;
use futures_util::StreamExt as _;
use rmpv::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::{Client, WriteOptions};
use crate::error::{Error, ErrorKind};
use crate::listing::Listing;
use crate::watch::{Change, Watch};

/// Serializes fields and variants by name, so Python and JavaScript read a struct as a map.
///
/// # Errors
/// The type cannot be represented in MessagePack.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Result<Value, Error> {
    let mut bytes = Vec::new();
    let mut writer = rmp_serde::Serializer::new(&mut bytes).with_struct_map().with_human_readable();
    value.serialize(&mut writer).map_err(mismatch)?;
    rmpv::decode::read_value(&mut bytes.as_slice()).map_err(mismatch)
}

/// Deserializes a value, such as that of a [`Change`](crate::Change).
///
/// # Errors
/// The value does not match the type.
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, value).map_err(mismatch)?;
    let mut reader = rmp_serde::Deserializer::from_read_ref(&bytes).with_human_readable();
    T::deserialize(&mut reader).map_err(mismatch)
}

/// The keys with a prefix, whose values have one type. Its methods take and return keys without the prefix.
#[derive(Clone, Debug)]
pub struct Typed<T> {
    client: Client,
    prefix: Vec<u8>,
    values: PhantomData<fn(T) -> T>,
}

/// The current values of a [`Typed`] view, and then their changes.
#[derive(Debug)]
#[must_use = "a watch ends when it is dropped"]
pub struct TypedWatch<T> {
    changes: Watch,
    prefix: usize,
    values: PhantomData<fn() -> T>,
}

/// A key with its new value.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TypedChange<T> {
    /// The key, without the prefix.
    pub key: Bytes,
    /// `None` if the key was deleted or has expired.
    pub value: Option<T>,
}

impl Client {
    /// As [`get`](Self::get). A value of another form is [`ErrorKind::Convert`].
    pub async fn get_as<T: DeserializeOwned>(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<T>, Error> {
        self.get(key.as_ref()).await?.map(|value| read(key.as_ref(), &value)).transpose()
    }

    /// As [`set`](Self::set), after [`to_value`].
    pub async fn set_as<T: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
    ) -> Result<(), Error> {
        self.set(key, to_value(value)?).await
    }

    /// A view of the keys with a prefix.
    pub fn typed<T: Serialize + DeserializeOwned>(&self, prefix: impl AsRef<[u8]>) -> Typed<T> {
        Typed { client: self.clone(), prefix: prefix.as_ref().to_vec(), values: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned + 'static> Typed<T> {
    /// See [`Client::get_as`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        self.client.get_as(self.full(key)).await
    }

    /// See [`Client::set_as`].
    pub async fn set(&self, key: impl AsRef<[u8]>, value: &T) -> Result<(), Error> {
        self.client.set_as(self.full(key), value).await
    }

    /// See [`Client::set_with`].
    pub async fn set_with(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
        options: WriteOptions,
    ) -> Result<(), Error> {
        self.client.set_with(self.full(key), to_value(value)?, options).await
    }

    /// See [`Client::compare_and_set`]. It compares the serialized values.
    pub async fn compare_and_set(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&T>,
        value: Option<&T>,
    ) -> Result<bool, Error> {
        let [expected, value] = [expected, value].map(|value| value.map(to_value).transpose());
        self.client.compare_and_set(self.full(key), expected?, value?).await
    }

    /// See [`Client::watch`].
    pub fn watch(&self) -> TypedWatch<T> {
        let changes = self.client.watch(&self.prefix);
        TypedWatch { changes, prefix: self.prefix.len(), values: PhantomData }
    }

    /// See [`Client::del`].
    pub async fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.client.del(self.full(key)).await
    }

    /// All keys and values. A value of another form is an error, after which the listing goes on.
    pub fn items(&self) -> Listing<(Bytes, T)> {
        let start = self.prefix.len();
        let convert = move |item: Result<(Bytes, Value), Error>| {
            let (key, value) = item?;
            Ok((key.slice(start.min(key.len())..), read(&key, &value)?))
        };
        Listing::new(self.client.scan(&self.prefix).map(convert))
    }

    fn full(&self, key: impl AsRef<[u8]>) -> Vec<u8> {
        [&self.prefix, key.as_ref()].concat()
    }
}

impl<T: DeserializeOwned> TypedWatch<T> {
    /// See [`Watch::recv`]. A value of another form is [`ErrorKind::Convert`], after which the watch goes on.
    pub async fn recv(&mut self) -> Result<TypedChange<T>, Error> {
        let Change { key, value } = self.changes.recv().await?;
        let value = value.map(|value| read(&key, &value)).transpose()?;
        Ok(TypedChange { key: key.slice(self.prefix.min(key.len())..), value })
    }
}

fn read<T: DeserializeOwned>(key: &[u8], value: &Value) -> Result<T, Error> {
    let key = String::from_utf8_lossy(key);
    from_value(value).map_err(|error| Error::new(error.kind(), format!("key {key:?}: {error}")))
}

fn mismatch(reason: impl ToString) -> Error {
    // The reason can quote a stored text.
    let reason = rs2p_control::output::printable(&reason.to_string());
    Error::new(ErrorKind::Convert, format!("the value does not fit its type: {reason}"))
}
