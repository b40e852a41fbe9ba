//! Reads a tuple from the fields of a struct.
//!
//! If a dictionary may have sorted the fields, their positions mean nothing. Each element of the tuple then gets the
//! only field of its kind. Several fields of one kind are an error, because a guess could swap their values.

use rmpv::Value;
use rmpv::ext::Error;
use serde::de::{DeserializeSeed, Error as _, SeqAccess, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use super::{Names, Order, Reader, Reading};

/// The values that no element has taken yet.
pub(super) struct Fields {
    values: Vec<Value>,
    reading: Reading,
    is_in_order: bool,
}

impl Fields {
    pub(super) fn new(fields: Vec<(Value, Value)>, reading: Reading) -> Self {
        let is_in_order = reading.order == Order::Declared || !is_sorted(&fields);
        Self { values: fields.into_iter().map(|(_, value)| value).collect(), reading, is_in_order }
    }

    fn take(&mut self, fits: fn(&Value) -> bool) -> Result<Reader, Error> {
        let fitting = Vec::from_iter((0..self.values.len()).filter(|at| fits(&self.values[*at])));
        let [at] = fitting[..] else { return Err(Error::custom(NO_ORDER)) };
        Ok(Reader(self.values.remove(at), self.reading))
    }
}

/// Whether a dictionary would store the fields in this order.
fn is_sorted(fields: &[(Value, Value)]) -> bool {
    fields.is_sorted_by_key(|(name, _)| name.as_slice().unwrap_or_default())
}

impl<'de> SeqAccess<'de> for Fields {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        match self.values.len() {
            0 => Ok(None),
            2.. if !self.is_in_order => seed.deserialize(self).map(Some),
            _ => seed.deserialize(Reader(self.values.remove(0), self.reading)).map(Some),
        }
    }
}

macro_rules! by_kind {
    ($fits:expr => $($method:ident($($argument:ident: $type:ty),*))+) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, Error> {
            self.take($fits)?.$method($($argument,)* visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for &mut Fields {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom(NO_ORDER))
    }

    by_kind!(Value::is_bool => deserialize_bool());
    by_kind!(Value::is_number => deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_f32() deserialize_f64());
    by_kind!(|value| value.as_slice().is_some() => deserialize_char() deserialize_str() deserialize_string());
    by_kind!(|value| value.is_array() || value.is_map() || matches!(value, Value::Binary(_)) => deserialize_seq() deserialize_map() deserialize_tuple(len: usize)
        deserialize_struct(name: &'static str, fields: Names));

    forward_to_deserialize_any! {
        bytes byte_buf option unit unit_struct newtype_struct tuple_struct enum identifier ignored_any
    }
}

const NO_ORDER: &str = "a dictionary sorts the fields of a struct by name, so their order in a tuple is unknown: \
    read it as a struct, or write it with `to_positional_packet`";
