//! One record of etcd or Consul.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, Unexpected, Visitor};

use super::Format;

/// Values are in base64, and so are the keys of etcd.
#[derive(Default)]
pub(super) struct Pair {
    key: Option<String>,
    value: Option<String>,
    pub(super) lease: Option<Number>,
    pub(super) flags: Option<Number>,
    /// The partition and the namespace of Consul, unless they are the default ones.
    pub(super) scope: [Option<String>; 2],
    /// Whether the value is null, or may be in a field of another name.
    is_edited: bool,
}

impl Pair {
    pub(super) fn key(&self, format: Format) -> Result<Vec<u8>, String> {
        let key = self.key.as_deref().ok_or("a record lacks the field \"key\"")?;
        if format == Format::Etcd { decode(key) } else { Ok(key.into()) }
    }

    /// `None` if etcd has omitted it: it is empty, or was not asked for.
    pub(super) fn value(&self, format: Format) -> Result<Option<Vec<u8>>, String> {
        match &self.value {
            Some(text) => decode(text).map(Some),
            None if format == Format::Etcd && !self.is_edited => Ok(None),
            None => {
                Err("the value is missing or null: write \"value\":\"\" for an empty one".into())
            }
        }
    }
}

fn decode(text: &str) -> Result<Vec<u8>, String> {
    BASE64_STANDARD.decode(text).map_err(|it| format!("invalid base64 ({it})"))
}

impl<'de> Deserialize<'de> for Pair {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        parser.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Pair {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            // Consul's HTTP interface writes the names with capitals.
            match &*name.to_ascii_lowercase() {
                "key" if self.key.is_none() => self.key = fields.next_value()?,
                "value" if self.value.is_none() => {
                    self.value = fields.next_value()?;
                    self.is_edited |= self.value.is_none();
                }
                "lease" if self.lease.is_none() => self.lease = fields.next_value()?,
                "flags" if self.flags.is_none() => self.flags = fields.next_value()?,
                "key" | "value" | "lease" | "flags" => {
                    return Err(Error::custom(format!("a record has the field {name} twice")));
                }
                level @ ("partition" | "namespace") => {
                    let name: Option<String> = fields.next_value()?;
                    self.scope[usize::from(level == "namespace")] =
                        name.filter(|it| !["", "default"].contains(&it.as_str()));
                }
                other => {
                    self.is_edited |=
                        !matches!(other, "create_revision" | "mod_revision" | "version");
                    fields.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(self)
    }
}

/// An integer of 64 bits. etcd's HTTP interface writes it as a string, and jq as a float.
#[derive(Clone, Copy)]
pub(super) struct Number(f64);

impl Number {
    pub(super) fn is_set(self) -> bool {
        self.0 != 0.0
    }

    pub(super) fn count(self) -> u64 {
        self.0 as u64
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        parser.deserialize_any(AnyNumber).map(Self)
    }
}

struct AnyNumber;

impl Visitor<'_> for AnyNumber {
    type Value = f64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number")
    }

    fn visit_u64<E>(self, number: u64) -> Result<f64, E> {
        Ok(number as f64)
    }

    fn visit_i64<E>(self, number: i64) -> Result<f64, E> {
        Ok(number as f64)
    }

    fn visit_f64<E>(self, number: f64) -> Result<f64, E> {
        Ok(number)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<f64, E> {
        let number = text.parse::<i128>().map(|it| it as f64);
        number.map_err(|_| E::invalid_type(Unexpected::Other("text"), &self))
    }
}
