//! MessagePack values and their lengths.

use rmpv::Value;

use crate::error::{EncodeError, MessageError};
use crate::id::IdEncoding;
use crate::limits::Limits;
use crate::walk::Walk;

/// The bytes of a text or binary value; `None` for other types.
///
/// py2p writes keys and ids as binary, js2p as text; they are the same key and the same id, so
/// compare them by these bytes.
#[must_use]
pub fn text_bytes(value: &Value) -> Option<&[u8]> {
    match value {
        Value::String(text) => Some(text.as_bytes()),
        Value::Binary(bytes) => Some(bytes),
        _ => None,
    }
}

/// The bytes of memory that a decoded value takes, roughly. That can be many times its encoding.
#[must_use]
pub fn memory_size(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.as_bytes().len(),
            Value::Binary(bytes) | Value::Ext(_, bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(memory_size).sum(),
            Value::Map(pairs) => {
                pairs.iter().map(|(key, value)| memory_size(key) + memory_size(value)).sum()
            }
            _ => 0,
        }
}

/// Encodes values consecutively in their shortest form, for storage outside of messages.
#[must_use]
pub fn write_values(values: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        let written = rmpv::encode::write_value(&mut bytes, value);
        debug_assert!(written.is_ok());
    }
    bytes
}

/// Decodes `count` consecutive values.
///
/// # Errors
/// There are fewer values, the MessagePack or a text's UTF-8 is invalid, or the values exceed
/// `limits`.
pub fn read_values(bytes: &[u8], count: u32, limits: &Limits) -> Result<Vec<Value>, MessageError> {
    Walk::new(bytes, 0, limits).values(count, 1)
}

/// Length of the smallest encodings of values that stand at nesting `depth`.
///
/// # Errors
/// Nesting beyond `limits`: the value is refused before anything recurses into its depth.
pub(crate) fn encoded_len_of<'a>(
    values: impl IntoIterator<Item = &'a Value>,
    depth: u16,
    limits: &Limits,
) -> Result<usize, EncodeError> {
    if depth > limits.nesting() {
        return Err(EncodeError::TooDeep { limit: limits.nesting() });
    }
    values.into_iter().try_fold(0, |sum, value| Ok(sum + encoded_len_at(value, depth, limits)?))
}

/// How many bytes a value takes, as an element of a payload.
///
/// # Errors
/// It is nested deeper than `limits` allow.
pub fn encoded_len(value: &Value, limits: &Limits) -> Result<usize, EncodeError> {
    encoded_len_at(value, 1, limits)
}

pub(crate) fn encoded_len_at(
    value: &Value,
    depth: u16,
    limits: &Limits,
) -> Result<usize, EncodeError> {
    Ok(match value {
        Value::Nil | Value::Boolean(_) => 1,
        Value::Integer(number) => match (number.as_u64(), number.as_i64()) {
            (Some(number), _) => unsigned_len(number),
            (None, Some(-0x20..)) => 1,
            (None, Some(-0x80..)) => 2,
            (None, Some(-0x8000..)) => 3,
            (None, Some(-0x8000_0000..)) => 5,
            _ => 9,
        },
        Value::F32(_) => 5,
        Value::F64(_) => 9,
        // What is no text is written as binary.
        Value::String(text) => text.as_str().map_or_else(|| bin_len(text.as_bytes()), str_len),
        Value::Binary(bytes) => bin_len(bytes),
        Value::Ext(_, bytes) => match bytes.len() {
            length @ (1 | 2 | 4 | 8 | 16) => length + 2,
            length @ 0..=0xff => length + 3,
            length @ 0x100..=0xffff => length + 4,
            length => length + 6,
        },
        Value::Array(values) => {
            array_head_len(values.len()) + encoded_len_of(values, depth + 1, limits)?
        }
        Value::Map(pairs) => {
            let inner = pairs.iter().flat_map(|(key, value)| [key, value]);
            array_head_len(pairs.len()) + encoded_len_of(inner, depth + 1, limits)?
        }
    })
}

pub(crate) fn unsigned_len(number: u64) -> usize {
    match number {
        0..=0x7f => 1,
        0x80..=0xff => 2,
        0x100..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}

pub(crate) fn id_len(id: &str, encoding: IdEncoding) -> usize {
    match encoding {
        IdEncoding::Bin => bin_len(id.as_bytes()),
        IdEncoding::Str => str_len(id),
    }
}

fn bin_len(bytes: &[u8]) -> usize {
    match bytes.len() {
        length @ 0..=0xff => length + 2,
        length @ 0x100..=0xffff => length + 3,
        length => length + 5,
    }
}

fn str_len(text: &str) -> usize {
    if text.len() < 32 { text.len() + 1 } else { bin_len(text.as_bytes()) }
}

/// Head of an array or map; both come in the same sizes.
pub(crate) fn array_head_len(length: usize) -> usize {
    match length {
        0..16 => 1,
        16..=0xffff => 3,
        _ => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(depth: usize) -> Value {
        (1..depth).fold(Value::Array(Vec::new()), |inner, _| Value::Array(vec![inner]))
    }

    #[test]
    fn the_length_told_is_the_length_written() {
        let integers = [0, 0x7f, 0x80, 0xff, 0x100, 0xffff, 0x1_0000, u64::MAX >> 32, u64::MAX];
        let negatives = [-1, -32, -33, -128, -129, -32768, -32769, -2_147_483_648, i64::MIN];
        let lengths = [0, 1, 2, 4, 8, 15, 16, 17, 31, 32, 255, 256, 65_535, 65_536];
        let values = integers
            .into_iter()
            .map(Value::from)
            .chain(negatives.into_iter().map(Value::from))
            .chain(lengths.into_iter().flat_map(|length| {
                let array = vec![Value::Nil; length];
                let map = array.iter().cloned().map(|value| (value, true.into())).collect();
                [
                    Value::from("x".repeat(length)),
                    Value::Binary(vec![0; length]),
                    Value::Ext(7, vec![0; length]),
                    Value::Array(array),
                    Value::Map(map),
                ]
            }))
            .chain([Value::F32(1.5), Value::F64(1.5)]);
        for value in values {
            let mut written = Vec::new();
            rmpv::encode::write_value(&mut written, &value).unwrap();
            assert_eq!(encoded_len_of([&value], 1, &Limits::default()), Ok(written.len()));
        }
    }

    #[test]
    fn nesting_is_refused_at_the_same_depth_both_ways() {
        let limits = Limits { depth: 5, ..Limits::default() };
        for (depth, fits) in [(4, true), (5, false)] {
            let value = nested(depth);
            let mut written = Vec::new();
            rmpv::encode::write_value(&mut written, &value).unwrap();
            assert_eq!(encoded_len_of([&value], 1, &limits).is_ok(), fits, "{depth}");
            let read = Walk::new(&written, 0, &limits).values(1, 1);
            assert_eq!(read.is_ok(), fits, "{depth}");
            assert_eq!(Walk::new(&written, 0, &limits).validate_portable(1, 1).is_ok(), fits);
        }
    }
}
