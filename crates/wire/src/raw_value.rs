//! Values in their encoded form.

use std::collections::BTreeMap;
use std::fmt;

use hipstr::HipByt;
use rmpv::Value;

use crate::elements::{Element, Elements};
use crate::error::{EncodeError, MessageError};
use crate::id::IdEncoding;
use crate::limits::Limits;
use crate::reader::{Reader, Token};
use crate::value::encoded_len_at;
use crate::walk::Walk;
use crate::writer::Pieces;

/// An encoded value, for layers that store the values of other nodes and rarely inspect them.
///
/// Values are equal if their bytes are, which holds for values that were built in the same way.
/// Clones share the bytes, and small values need no heap memory.
///
/// ```
/// use rs2p_wire::{RawValue, Limits, Value};
///
/// let value = Value::from(vec![Value::from(1), Value::from("two")]);
/// let encoded = RawValue::new(&value, &Limits::default())?;
/// assert_eq!(encoded.to_value(), value);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct RawValue {
    bytes: HipByt<'static>,
    /// Levels of arrays and maps.
    depth: u16,
}

/// The bytes of a number, or of the type and length of a text, at most.
const MAX_HEAD: usize = 9;

/// For values that have been checked before.
const UNLIMITED: Limits =
    Limits { frame: u32::MAX, decompressed: u32::MAX, depth: u16::MAX, items: u32::MAX };

impl RawValue {
    /// Encodes a value in its shortest form.
    ///
    /// # Errors
    /// It is nested deeper than `limits` allow.
    pub fn new(value: &Value, limits: &Limits) -> Result<Self, EncodeError> {
        let mut bytes = Vec::with_capacity(encoded_len_at(value, 1, limits)?);
        let written = rmpv::encode::write_value(&mut bytes, value);
        debug_assert!(written.is_ok());
        Ok(Self::known(bytes.into()))
    }

    /// Validates and copies the bytes of an encoded value.
    ///
    /// # Errors
    /// The bytes are not exactly one value, or it exceeds `limits`.
    pub fn from_bytes(bytes: &[u8], limits: &Limits) -> Result<Self, MessageError> {
        let mut walk = Walk::new(bytes, 0, limits);
        walk.validate(1, 1)?;
        let (at, depth) = (walk.at(), walk.deepest() - 1);
        if at < bytes.len() {
            return Err(MessageError::Trailing { at, bytes: bytes.len() - at });
        }
        Ok(Self { bytes: bytes.into(), depth })
    }

    /// Bytes that are known to be one value.
    pub(crate) fn known(bytes: HipByt<'static>) -> Self {
        let depth = Self::depth_of(&bytes);
        Self { bytes, depth }
    }

    /// As [`known`](Self::known), if the depth is known too.
    pub(crate) fn with_depth(bytes: HipByt<'static>, depth: u16) -> Self {
        Self { bytes, depth }
    }

    pub(crate) fn depth_of(value: &[u8]) -> u16 {
        let mut walk = Walk::new(value, 0, &UNLIMITED);
        let result = walk.validate(1, 1);
        debug_assert!(result.is_ok());
        walk.deepest().saturating_sub(1)
    }

    /// The canonical form of a value: the smallest encodings of all numbers and lengths, and maps in the
    /// order of their keys (numbers first, then text and bytes). Nodes that encode the same value in
    /// different ways agree on it.
    #[must_use]
    pub fn canonical(element: &Element<'_>) -> Self {
        let mut pieces = Pieces::with_room(element.text_bytes().map_or(0, <[u8]>::len) + MAX_HEAD);
        let depth = write_canonical(&mut pieces, element);
        let mut bytes = pieces.into_bytes();
        if bytes.capacity() > bytes.len() + MAX_HEAD {
            bytes.shrink_to_fit();
        }
        Self { bytes: bytes.into(), depth }
    }

    /// A canonical map with other values under some names; `None` removes an entry. Text and bytes are the same name,
    /// and anything but a map counts as an empty one. It decodes no other entry.
    #[doc(hidden)]
    #[must_use]
    pub fn with_entries<'a>(
        map: Option<&Self>,
        entries: impl IntoIterator<Item = (Element<'a>, Option<Element<'a>>)>,
    ) -> Self {
        let edits = edits(entries);
        let mut reader = Reader::new(map.map_or(&[], Self::as_bytes), 0);
        let mut left = if let Ok(Token::Map(length)) = reader.token() { length } else { 0 };
        let (mut length, mut slices) = (left as usize, Vec::new());
        for ((text, name), value) in &edits {
            let (unchanged, is_held) = pass_entry(&mut reader, &mut left, (text, name));
            length = length + usize::from(value.is_some()) - usize::from(is_held);
            slices.push(unchanged);
            slices.extend(value.iter().flat_map(|value| [&name[..], value.as_bytes()]));
        }
        slices.extend(map.filter(|_| left > 0).map(|map| &map.bytes[reader.at()..]));
        let mut pieces = Pieces::with_room(slices.iter().fold(MAX_HEAD, |sum, it| sum + it.len()));
        pieces.map_head(length);
        slices.iter().for_each(|slice| pieces.bytes(slice));
        Self::known(pieces.into_bytes().into())
    }

    /// Checks that every node can read it: see [`Message::validate`](crate::Message::validate).
    ///
    /// # Errors
    /// A map has a duplicate key, a map key is an array or a map, a timestamp is invalid, or the
    /// value exceeds `limits`.
    pub fn validate(&self, limits: &Limits) -> Result<(), MessageError> {
        Walk::new(&self.bytes, 0, limits).validate_portable(1, 1)
    }

    /// A borrowed view of the value.
    #[must_use]
    pub fn element(&self) -> Element<'_> {
        Elements::new(Reader::new(&self.bytes, 0), 1).next().unwrap_or(Element::Nil)
    }

    /// Decodes the value.
    #[must_use]
    pub fn to_value(&self) -> Value {
        self.element().to_value()
    }

    /// The text, if it is one.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        match self.element() {
            Element::Str(bytes) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// The encoded length in bytes.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "a value has at least one byte")]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Its bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn depth(&self) -> u16 {
        self.depth
    }
}

/// The new values by the places of their names in a canonical map: their text, and their encoding. A text also removes
/// its other spelling.
pub(crate) fn edits<'a>(
    entries: impl IntoIterator<Item = (Element<'a>, Option<Element<'a>>)>,
) -> BTreeMap<(&'a [u8], HipByt<'static>), Option<RawValue>> {
    let mut edits = BTreeMap::new();
    for (name, value) in entries {
        let place = |it| (name.text_bytes().unwrap_or_default(), RawValue::canonical(&it).bytes);
        if let Some(text) = name.text_bytes() {
            edits.extend([Element::Str(text), Element::Bin(text)].map(|it| (place(it), None)));
        }
        edits.insert(place(name), value.as_ref().map(RawValue::canonical));
    }
    edits
}

/// Passes the entries of a canonical map up to the one with this text and encoding of its name. Returns the bytes of
/// those before it, and whether it exists.
fn pass_entry<'a>(
    reader: &mut Reader<'a>,
    left: &mut u32,
    name: (&[u8], &[u8]),
) -> (&'a [u8], bool) {
    let first = *reader;
    while *left > 0 {
        let (entry, mut next) = (*reader, *reader);
        let text = if let Ok(Token::Str(text) | Token::Bin(text)) = next.token() {
            text
        } else {
            next = entry;
            next.skip(1);
            &[]
        };
        let order = (text, entry.up_to(&next)).cmp(&name);
        if order.is_gt() {
            break;
        }
        next.skip(1);
        (*reader, *left) = (next, *left - 1);
        if order.is_eq() {
            return (first.up_to(&entry), true);
        }
    }
    (first.up_to(reader), false)
}

/// Writes the canonical form. Returns the levels of arrays and maps in it, which the limits for messages bound.
fn write_canonical(pieces: &mut Pieces, element: &Element<'_>) -> u16 {
    match element {
        Element::Array(elements) => {
            pieces.array_head(elements.len());
            let inner = elements.map(|element| write_canonical(pieces, &element)).max();
            inner.unwrap_or(0) + 1
        }
        Element::Map(elements) => {
            let (mut elements, mut entries, mut deepest) = (*elements, Vec::new(), 0);
            while let (Some(key), Some(value)) = (elements.next(), elements.next()) {
                let mut entry = Pieces::with_room(0);
                let depth =
                    write_canonical(&mut entry, &key).max(write_canonical(&mut entry, &value));
                deepest = deepest.max(depth);
                entries.push((key.text_bytes().unwrap_or_default(), entry.into_bytes()));
            }
            entries.sort_unstable();
            pieces.map_head(entries.len());
            entries.iter().for_each(|(_, entry)| pieces.bytes(entry));
            deepest + 1
        }
        Element::Str(bytes) => {
            pieces.id(bytes, IdEncoding::Str);
            0
        }
        Element::Bin(bytes) => {
            pieces.id(bytes, IdEncoding::Bin);
            0
        }
        Element::Unsigned(number) => {
            pieces.unsigned(*number);
            0
        }
        scalar => {
            pieces.value(&scalar.to_value());
            0
        }
    }
}

impl fmt::Display for RawValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_value().fmt(f)
    }
}

impl fmt::Debug for RawValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_depth_is_that_of_the_deepest_branch() {
        let flat = Value::from(vec![Value::Nil, 1.into()]);
        let deep =
            Value::Map(vec![("a".into(), Value::from(vec![flat.clone()])), (2.into(), 3.into())]);
        for (value, depth) in [(Value::Nil, 0), (flat, 1), (deep, 3), (Value::Array(Vec::new()), 1)]
        {
            let encoded = RawValue::new(&value, &Limits::default()).unwrap();
            assert_eq!(encoded.depth(), depth, "{value}");
            assert_eq!(RawValue::from_bytes(&encoded.bytes, &Limits::default()), Ok(encoded));
        }
    }

    #[test]
    fn all_encodings_of_a_value_have_the_same_canonical_form() {
        let canonical = |bytes: &[u8]| {
            let raw = RawValue::from_bytes(bytes, &Limits::default());
            RawValue::canonical(&raw.unwrap().element())
        };
        // {"b": 1, "a": [5], 7: nil}
        let one = b"\x83\xa1b\xcd\0\x01\xd9\x01a\xdc\0\x01\x05\x07\xc0";
        let other = b"\xde\0\x03\x07\xc0\xa1a\x91\xcc\x05\xa1b\x01";
        assert_eq!(canonical(one), canonical(other));
        assert_eq!(canonical(one).as_bytes(), b"\x83\x07\xc0\xa1a\x91\x05\xa1b\x01");
        assert_eq!(canonical(one).depth(), 2);
        assert_eq!(canonical(one).to_string(), r#"{7: nil, "a": [5], "b": 1}"#);
        for scalar in [Value::from(-1), u64::MAX.into(), Value::F32(1.5), Value::Ext(1, vec![2])] {
            let raw = RawValue::new(&scalar, &Limits::default()).unwrap();
            assert_eq!(RawValue::canonical(&raw.element()), raw);
        }
        assert_ne!(canonical(b"\xa1a"), canonical(b"\xc4\x01a"), "text and bytes are two values");
    }

    #[test]
    fn what_is_not_exactly_one_value_is_refused() {
        let limits = Limits::default();
        for bytes in [&[][..], &[0x91], &[1, 2], &[0xc1]] {
            assert!(RawValue::from_bytes(bytes, &limits).is_err());
        }
    }
}
