//! Parses the JSON object of a datagram, and decodes only the members that this protocol defines.
//!
//! Other members are skipped, however long or deeply nested, so they cost no memory and little
//! time.

use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The members of a datagram, without unknown ones; nothing if it is not one JSON object.
pub(crate) fn read(text: &[u8]) -> Option<Map<String, Value>> {
    let mut deserializer = serde_json::Deserializer::from_str(std::str::from_utf8(text).ok()?);
    let object = Shape::Datagram.deserialize(&mut deserializer).ok()?;
    deserializer.end().ok()?;
    match object {
        Value::Object(object) => Some(object),
        _ => None,
    }
}

/// What is expected at a place.
#[derive(Clone, Copy)]
enum Shape {
    /// An object with [`MEMBERS`].
    Datagram,
    /// A text, a number, or a list of [`Shape::Item`].
    Member,
    /// A node or a value: an object with [`ITEM_MEMBERS`].
    Item,
    /// A text or a number.
    Scalar,
}

impl Shape {
    const fn members(self) -> &'static [&'static str] {
        match self {
            Self::Datagram => MEMBERS,
            Self::Item => ITEM_MEMBERS,
            Self::Member | Self::Scalar => &[],
        }
    }

    const fn inner(self) -> Self {
        if matches!(self, Self::Datagram) { Self::Member } else { Self::Scalar }
    }
}

impl<'de> DeserializeSeed<'de> for Shape {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Shape {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut read = Vec::new();
        while matches!(self, Self::Member) && read.len() < MAX_ITEMS {
            match items.next_element_seed(Self::Item)? {
                Some(item) => read.push(item),
                None => return Ok(read.into()),
            }
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(read.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut read = Map::new();
        while let Some(name) = members.next_key_seed(Name(self.members()))? {
            match name {
                Some(name) => {
                    read.insert(name.to_owned(), members.next_value_seed(self.inner())?);
                }
                None => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(read.into())
    }
}

/// Reads the name of a member: one of these, or nothing.
struct Name(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for Name {
    type Value = Option<&'static str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Name {
    type Value = Option<&'static str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.iter().find(|known| **known == name).copied())
    }
}

/// The members of a datagram that mean something.
const MEMBERS: &[&str] = &[
    "netid",
    "nodeid",
    "rpc",
    "seq_id",
    "reply_id",
    "key",
    "index",
    "nodes",
    "vals",
    "size",
    "timestmp",
    "valofs",
    "xferid",
    "xfer_id",
    "xfer_data",
    "rs2p",
    "rs2p_value",
    "rs2p_nodes",
    "rs2p_nodes6",
    "rs2p_ip46",
    "rs2p_kept",
    "rs2p_client",
    "rs2p_from",
    "rs2p_token",
    "rs2p_time",
    "rs2p_refused",
    "rs2p_sharers",
    "rs2p_sharers6",
    "rs2p_calls",
];

/// The members of a node or a value in a list.
const ITEM_MEMBERS: &[&str] = &["host", "port", "id", "key", "index", "size", "time"];

/// Items of a list that are read.
pub(crate) const MAX_ITEMS: usize = 512;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read_json(value: &Value) -> Value {
        Value::Object(read(value.to_string().as_bytes()).unwrap())
    }

    #[test]
    fn what_is_unknown_is_skipped_at_every_level() {
        let deep = (0..100).fold(json!(1), |inner, _| json!([inner]));
        let item = json!({ "id": "a", "port": 1, "x": deep });
        let members = json!({ "rpc": "ping", "x": deep, "y": { "rpc": 1 }, "nodes": [item] });
        assert_eq!(
            read_json(&members),
            json!({ "rpc": "ping", "nodes": [{ "id": "a", "port": 1 }] })
        );
    }

    #[test]
    fn no_more_items_are_read_than_count() {
        let zeros = vec![0; 30_000];
        let read = read_json(&json!({ "vals": zeros, "nodes": [zeros, { "id": zeros }] }));
        assert_eq!(read["vals"], json!(vec![0; MAX_ITEMS]));
        assert_eq!(read["nodes"], json!([[], { "id": [] }]));
    }

    #[test]
    fn only_one_whole_object_is_read() {
        for wrong in ["", "[]", "1", "{", "{}x", r#"{"a":}"#, r#"{"rpc":nul}"#, r#"{"a":[1,]}"#] {
            assert_eq!(read(wrong.as_bytes()), None, "{wrong}");
        }
        assert_eq!(read(b" {} ").unwrap(), Map::new());
    }
}
