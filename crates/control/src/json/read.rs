//! Parses JSON into a value. It counts items and bytes meanwhile, and builds no other tree.

use std::collections::BTreeSet;
use std::fmt;

use rmpv::Value;
use serde::de::{self, DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};

use crate::json::{BIN, Dialect, EXT, F32, F64, MAP, MAX_DEPTH, MAX_ITEMS, MAX_VALUE, escapes};

/// Reads the values of one command, which share the limit of items.
pub struct Reader {
    dialect: Dialect,
    items: usize,
    /// Of the texts and binaries of the current value.
    bytes: usize,
    max_bytes: usize,
    is_over_limit: bool,
}

impl Reader {
    pub fn new(dialect: Dialect) -> Self {
        Self { dialect, items: 0, bytes: 0, max_bytes: MAX_VALUE, is_over_limit: false }
    }

    /// Stops at a value whose texts and binaries alone have more bytes.
    pub(crate) fn limited_to(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// Parses a value. What cannot be kept exactly, or is too large, is an error of the data.
    pub fn parse(&mut self, text: &str) -> Result<Value, serde_json::Error> {
        self.read(text, Role::Value)
    }

    /// As [`parse`](Self::parse), but an outermost object is a map, whatever its keys.
    pub(crate) fn parse_entries(&mut self, text: &str) -> Result<Value, serde_json::Error> {
        self.read(text, Role::Entries)
    }

    /// Parses a value that a node holds. A map grows by deltas beyond the limits of a value, so they apply to each
    /// of its entries.
    pub fn parse_stored(&mut self, text: &str) -> Result<Value, serde_json::Error> {
        self.read(text, Role::Stored)
    }

    /// Parses a line of an export, whose field `value` is [a stored one](Self::parse_stored).
    pub(crate) fn parse_record(&mut self, text: &str) -> Result<Value, serde_json::Error> {
        self.read(text, Role::Record)
    }

    /// Whether an error was that of too many bytes or items.
    pub fn is_over_limit(&self) -> bool {
        self.is_over_limit
    }

    fn read(&mut self, text: &str, role: Role) -> Result<Value, serde_json::Error> {
        if let Some(text) = text.strip_prefix("exact:").filter(|_| self.dialect == Dialect::Command)
        {
            self.dialect = Dialect::Export;
            let value = self.read(text, Role::Value);
            self.dialect = Dialect::Command;
            return value;
        }
        check(text).map_err(serde_json::Error::custom)?;
        self.bytes = 0;
        let mut parser = serde_json::Deserializer::from_str(text);
        parser.disable_recursion_limit();
        let value = Item { reader: self, role }.deserialize(&mut parser)?;
        parser.end().map(|()| value)
    }

    fn restart_counts(&mut self) {
        (self.items, self.bytes) = (0, 0);
    }

    fn count_bytes<E: de::Error>(&mut self, bytes: usize) -> Result<(), E> {
        self.bytes += bytes;
        if self.bytes > self.max_bytes {
            self.is_over_limit = true;
            return Err(E::custom(format!(
                "the value is over the limit of {} bytes",
                self.max_bytes
            )));
        }
        Ok(())
    }
}

/// The text of an error of the data, without its position.
pub fn reason(error: &serde_json::Error) -> String {
    let position = format!(" at line {} column {}", error.line(), error.column());
    error.to_string().replace(&position, "")
}

/// Checks depth and integers. serde_json would turn a large integer into a float.
fn check(text: &str) -> Result<(), String> {
    let max_depth = MAX_DEPTH;
    let (bytes, mut at, mut depth) = (text.as_bytes(), 0, 0_u16);
    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                while let Some(byte) = bytes.get(at).filter(|byte| **byte != b'"') {
                    at += 1 + usize::from(*byte == b'\\');
                }
                at += 1;
            }
            b'-' | b'0'..=b'9' => {
                let is_part = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                at += bytes[at..].iter().take_while(|byte| is_part(byte)).count();
                check_number(&text[start..at])?;
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        // As a list of pairs, one map takes three levels.
        if depth > 3 * (max_depth + 1) {
            return Err(format!("the value is nested deeper than {max_depth} levels"));
        }
    }
    Ok(())
}

fn check_number(number: &str) -> Result<(), String> {
    if number.len() > 1 && number.bytes().skip(1).all(|it| it.is_ascii_digit()) {
        if number.parse::<u64>().is_err() && number.parse::<i64>().is_err() {
            return Err(format!(
                "the integer {number:.40} does not fit into 64 bits: write it as a string, or add \
                 .0 for a float"
            ));
        }
    } else if let Some((digits, _)) = number.split_once(['e', 'E'])
        && digits.contains(|it| matches!(it, '1'..='9'))
        && number.parse() == Ok(0.0_f64)
    {
        return Err(format!("{number:.40} is too small for a float: write it as a string"));
    }
    Ok(())
}

/// The next value of the text.
struct Item<'a> {
    reader: &'a mut Reader,
    role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Value,
    /// A string may stand for half as many bytes.
    Digits,
    /// An object stands for nothing else.
    Entries,
    /// As `Entries`, with the fields of an exported record.
    Record,
    /// A value that a node holds.
    Stored,
    /// The list of pairs that stands for a stored map.
    Pairs,
}

impl Item<'_> {
    fn child(&mut self, role: Role) -> Item<'_> {
        Item { reader: self.reader, role }
    }
}

impl<'de> DeserializeSeed<'de> for Item<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        let limit = MAX_ITEMS;
        // As a list of pairs, a map has three items for each two.
        let pairs = if self.reader.dialect == Dialect::Export { limit / 2 } else { 0 };
        self.reader.items += 1;
        if self.reader.items > limit + pairs + SLACK {
            self.reader.is_over_limit = true;
            return Err(D::Error::custom(format!("the value has more than {limit} items")));
        }
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Item<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Nil)
    }

    fn visit_bool<E>(self, boolean: bool) -> Result<Value, E> {
        Ok(boolean.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.reader.count_bytes(text.len() / if self.role == Role::Digits { 2 } else { 1 })?;
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element_seed(self.child(Role::Value))? {
            push(&mut values, value);
            if self.role == Role::Pairs {
                self.reader.restart_counts();
            }
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Value, A::Error> {
        let (before, mut pairs) = (self.reader.items, Vec::new());
        while let Some(key) = object.next_key_seed(self.child(Role::Value))? {
            let role = match (self.role, key.as_str()) {
                (Role::Record, Some("value")) => Role::Stored,
                (Role::Stored, Some(MAP)) => Role::Pairs,
                (_, Some(BIN | "data")) => Role::Digits,
                _ => Role::Value,
            };
            if let Some(tag @ (BIN | EXT | "data" | F32 | F64 | MAP)) = key.as_str() {
                // It may not be a part of the value.
                self.reader.bytes -= tag.len();
            }
            push(&mut pairs, (key, object.next_value_seed(self.child(role))?));
            if self.role == Role::Stored {
                self.reader.restart_counts();
            }
        }
        let mut names = BTreeSet::new();
        if let Some(name) =
            pairs.iter().filter_map(|it| it.0.as_str()).find(|it| !names.insert(*it))
        {
            return Err(A::Error::custom(format!("an object has the key \"{name:.64}\" twice")));
        }
        if matches!(self.role, Role::Entries | Role::Record) {
            return Ok(Value::Map(pairs));
        }
        let value = escapes::resolve(pairs, self.reader.dialect).map_err(A::Error::custom)?;
        if !value.is_map() {
            self.reader.items = before;
        }
        Ok(value)
    }
}

/// A vector would begin with room for four, which multiplies the memory of many short lists.
fn push<T>(list: &mut Vec<T>, item: T) {
    if list.len() < 4 {
        list.reserve_exact(1);
    }
    list.push(item);
}

/// Items around a value, such as the other fields of a record.
const SLACK: usize = 16;
