//! Estimates the memory of a command or an answer, in all the forms that it takes on its way.

use rs2p_control::names::{IMPORT_CHECK, IMPORT_LINES};
use rs2p_control::words::JSON;
use rs2p_wire::{Limits, Value};

/// The memory of a decoded value alone.
pub(crate) fn decoded(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.as_bytes().len(),
            Value::Binary(bytes) | Value::Ext(_, bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(decoded).sum(),
            Value::Map(pairs) => pairs.iter().map(|(key, it)| decoded(key) + decoded(it)).sum(),
            _ => 0,
        }
}

/// A value in an answer.
pub(crate) fn of_value(value: &Value) -> usize {
    ITEM + match value {
        Value::String(text) => {
            // JSON writes a control character as six.
            // Sums of one byte let the compiler use vector instructions.
            let count = |part: &[u8]| part.iter().map(|byte| u8::from(*byte < b' ')).sum::<u8>();
            let escapes: usize = text.as_bytes().chunks(224).map(count).map(usize::from).sum();
            (text.as_bytes().len() + 5 * escapes) * COPIES
        }
        Value::Binary(bytes) | Value::Ext(_, bytes) => 2 * (ITEM + bytes.len() * COPIES),
        Value::Array(values) => values.iter().map(of_value).sum(),
        Value::Map(pairs) => pairs.iter().map(|(key, it)| of_value(key) + of_value(it)).sum(),
        _ => 0,
    }
}

/// A key in a listing, with its line.
pub(crate) fn of_key(key: &[u8]) -> usize {
    2 * ITEM + of_bytes(key.len())
}

pub(crate) fn of_item(key: &[u8], value: &Value) -> usize {
    of_key(key) + of_value(value)
}

/// Input that is stored as it is.
pub fn of_bytes(length: usize) -> usize {
    length.saturating_mul(COPIES)
}

/// JSON that has yet to be parsed.
pub fn of_json(text: &[u8]) -> usize {
    // The parser stops there.
    of_bytes(text.len()) + ITEM * items(text).min(Limits::default().items as usize)
}

/// A line of an export, whose map can have any number of entries.
pub fn of_record(line: &str) -> usize {
    of_bytes(line.len()).saturating_add(ITEM.saturating_mul(items(line.as_bytes())))
}

fn items(text: &[u8]) -> usize {
    let (mut bytes, mut items, mut is_quoted) = (text.iter(), 1, false);
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => _ = bytes.next(),
            b',' | b':' | b'[' | b'{' if !is_quoted => items += 1,
            _ => {}
        }
    }
    items
}

/// The words of a command line.
pub(crate) fn of_words(command: &str, words: &[String]) -> usize {
    let of_word = |word: &String| {
        if [IMPORT_CHECK, IMPORT_LINES].contains(&command) {
            of_record(word)
        } else if word.starts_with(JSON) || word.trim_start().starts_with(['{', '[']) {
            of_json(word.as_bytes())
        } else {
            ITEM + of_bytes(word.len())
        }
    };
    words.iter().map(of_word).sum()
}

/// An item of a value: decoded, as a tree of JSON, and with what the allocator adds.
const ITEM: usize = 180;

/// Decoded, as JSON, as text for people, and both of these serialized.
const COPIES: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_count_but_not_the_punctuation_in_strings() {
        let text = br#"[1,{"a":"\",,,["}]"#;
        assert_eq!(of_json(text), 5 * ITEM + of_bytes(text.len()));
    }
}
