//! Traverses MessagePack within [`Limits`], to validate or decode values.

use rmpv::Value;

use crate::error::MessageError;
use crate::limits::Limits;
use crate::reader::{Reader, Token};

/// Reads values one after the other, and counts what they cost.
pub(crate) struct Walk<'a> {
    reader: Reader<'a>,
    limits: Limits,
    items_left: u32,
    deepest: u16,
}

/// What is done with the values that a walk finds. The default does nothing: the walk itself checks
/// limits and texts.
trait Visitor<'a> {
    /// A value that is neither an array nor a map.
    fn scalar(&mut self, _at: usize, _scalar: Token<'a>) -> Result<(), MessageError> {
        Ok(())
    }

    /// An array or a map begins. What this returns is passed on when it ends.
    fn begin(&mut self) -> usize {
        0
    }

    /// The value before was the key of a map.
    fn key(&mut self, _at: usize, _key: Token<'a>) -> Result<(), MessageError> {
        Ok(())
    }

    /// An array ends.
    fn array(&mut self, _begin: usize) {}

    /// A map ends.
    fn map(&mut self, _begin: usize) -> Result<(), MessageError> {
        Ok(())
    }
}

impl<'a> Walk<'a> {
    /// `at`: where in `body` the first value begins.
    pub(crate) fn new(body: &'a [u8], at: usize, limits: &Limits) -> Self {
        let reader = Reader::new(body, at);
        Self { reader, limits: *limits, items_left: limits.items, deepest: 0 }
    }

    pub(crate) fn at(&self) -> usize {
        self.reader.at()
    }

    /// The deepest nesting so far: that of the values given to a method, or more.
    pub(crate) fn deepest(&self) -> u16 {
        self.deepest
    }

    /// Builds `count` values that stand at nesting `depth`.
    pub(crate) fn values(&mut self, count: u32, depth: u16) -> Result<Vec<Value>, MessageError> {
        let mut builder = Builder(Vec::new());
        self.walk(count, depth, &mut builder)?;
        Ok(builder.0)
    }

    /// Checks `count` values without building them.
    pub(crate) fn validate(&mut self, count: u32, depth: u16) -> Result<(), MessageError> {
        self.walk(count, depth, &mut Nothing)
    }

    /// Checks `count` values without building them, and that every node can read their maps and
    /// timestamps.
    pub(crate) fn validate_portable(&mut self, count: u32, depth: u16) -> Result<(), MessageError> {
        self.walk(count, depth, &mut Portable { keys: Vec::new() })
    }

    fn walk(
        &mut self,
        count: u32,
        depth: u16,
        visitor: &mut impl Visitor<'a>,
    ) -> Result<(), MessageError> {
        self.enter(count, depth)?;
        (0..count).try_for_each(|_| self.step(depth, visitor).map(drop))
    }

    fn step(
        &mut self,
        depth: u16,
        visitor: &mut impl Visitor<'a>,
    ) -> Result<Token<'a>, MessageError> {
        let at = self.reader.at();
        let token = self.reader.token()?;
        match token {
            Token::Array(length) => {
                let begin = visitor.begin();
                self.walk(length, depth + 1, visitor)?;
                visitor.array(begin);
            }
            Token::Map(length) => {
                let begin = visitor.begin();
                self.enter(length.saturating_mul(2), depth + 1)?;
                for _ in 0..length {
                    let at = self.reader.at();
                    let key = self.step(depth + 1, visitor)?;
                    visitor.key(at, key)?;
                    self.step(depth + 1, visitor)?;
                }
                visitor.map(begin)?;
            }
            Token::Str(bytes) if std::str::from_utf8(bytes).is_err() => {
                return Err(MessageError::InvalidUtf8 { at });
            }
            scalar => visitor.scalar(at, scalar)?,
        }
        Ok(token)
    }

    /// Accounts for an array or map before any memory is allocated for it: each value takes a byte at
    /// least, so a count beyond the remaining bytes is cut short here.
    fn enter(&mut self, count: u32, depth: u16) -> Result<(), MessageError> {
        let at = self.reader.at();
        if depth > self.limits.nesting() {
            return Err(MessageError::TooDeep { at, limit: self.limits.nesting() });
        }
        if count as usize > self.reader.remaining() {
            let missing = count as usize - self.reader.remaining();
            return Err(MessageError::Truncated { at, missing });
        }
        self.items_left = self
            .items_left
            .checked_sub(count)
            .ok_or(MessageError::TooManyItems { at, limit: self.limits.items })?;
        self.deepest = self.deepest.max(depth);
        Ok(())
    }
}

/// The levels of arrays and maps in the deepest of `count` values that have been checked before.
pub(crate) fn depth_of(values: &[u8], count: u32) -> u16 {
    const UNLIMITED: Limits =
        Limits { frame: u32::MAX, decompressed: u32::MAX, depth: u16::MAX, items: u32::MAX };
    let mut walk = Walk::new(values, 0, &UNLIMITED);
    let result = walk.validate(count, 1);
    debug_assert!(result.is_ok());
    walk.deepest().saturating_sub(1)
}

struct Nothing;

impl Visitor<'_> for Nothing {}

/// Builds values. Those of an array or a map come before it, and are moved into it when it ends.
struct Builder(Vec<Value>);

impl<'a> Visitor<'a> for Builder {
    fn scalar(&mut self, _: usize, scalar: Token<'a>) -> Result<(), MessageError> {
        self.0.push(match scalar {
            Token::Bool(boolean) => boolean.into(),
            Token::Unsigned(number) => number.into(),
            Token::Signed(number) => number.into(),
            Token::Float32(number) => number.into(),
            Token::Float64(number) => number.into(),
            // The walk has checked that texts are UTF-8.
            Token::Str(bytes) => String::from_utf8_lossy(bytes).into(),
            Token::Bin(bytes) => Value::Binary(bytes.to_vec()),
            Token::Ext(kind, bytes) => Value::Ext(kind, bytes.to_vec()),
            Token::Nil | Token::Array(_) | Token::Map(_) => Value::Nil,
        });
        Ok(())
    }

    fn begin(&mut self) -> usize {
        self.0.len()
    }

    fn array(&mut self, begin: usize) {
        let elements = self.0.drain(begin..).collect();
        self.0.push(Value::Array(elements));
    }

    fn map(&mut self, begin: usize) -> Result<(), MessageError> {
        let mut pairs = Vec::with_capacity((self.0.len() - begin) / 2);
        let mut elements = self.0.drain(begin..);
        while let (Some(key), Some(value)) = (elements.next(), elements.next()) {
            pairs.push((key, value));
        }
        drop(elements);
        self.0.push(Value::Map(pairs));
        Ok(())
    }
}

/// Checks what py2p refuses: a map that has a key twice, or an array or a map for a key; a timestamp
/// that is no date.
struct Portable<'a> {
    /// Keys of the maps that have begun, with their places.
    keys: Vec<(Key<'a>, usize)>,
}

impl<'a> Visitor<'a> for Portable<'a> {
    fn scalar(&mut self, at: usize, scalar: Token<'a>) -> Result<(), MessageError> {
        match scalar {
            Token::Ext(TIMESTAMP, bytes) if !is_date(bytes) => Err(MessageError::Timestamp { at }),
            _ => Ok(()),
        }
    }

    fn begin(&mut self) -> usize {
        self.keys.len()
    }

    fn key(&mut self, at: usize, key: Token<'a>) -> Result<(), MessageError> {
        self.keys.push((Key::of(key).ok_or(MessageError::KeyType { at })?, at));
        Ok(())
    }

    fn map(&mut self, begin: usize) -> Result<(), MessageError> {
        let keys = &mut self.keys[begin..];
        keys.sort_unstable();
        if let Some(pair) = keys.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(MessageError::RepeatedKey { at: pair[1].1 });
        }
        self.keys.truncate(begin);
        Ok(())
    }
}

/// A map's key, by what it is equal to: in Python, 1, 1.0 and true are one key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key<'a> {
    Nil,
    Whole(i128),
    Fraction(u64),
    Str(&'a [u8]),
    Bin(&'a [u8]),
    Ext(i8, &'a [u8]),
}

impl<'a> Key<'a> {
    fn of(token: Token<'a>) -> Option<Self> {
        let float = match token {
            Token::Nil => return Some(Self::Nil),
            Token::Bool(boolean) => return Some(Self::Whole(boolean.into())),
            Token::Unsigned(number) => return Some(Self::Whole(number.into())),
            Token::Signed(number) => return Some(Self::Whole(number.into())),
            Token::Str(bytes) => return Some(Self::Str(bytes)),
            Token::Bin(bytes) => return Some(Self::Bin(bytes)),
            Token::Ext(kind, bytes) => return Some(Self::Ext(kind, bytes)),
            Token::Float32(number) => f64::from(number),
            Token::Float64(number) => number,
            Token::Array(_) | Token::Map(_) => return None,
        };
        // Beyond 64 bits a float equals no other number that a message can hold.
        let is_whole = float.fract() == 0.0 && float.abs() < 2f64.powi(65);
        Some(if is_whole { Self::Whole(float as i128) } else { Self::Fraction(float.to_bits()) })
    }
}

/// MessagePack's extension for timestamps.
const TIMESTAMP: i8 = -1;

/// Whether py2p can make a date of a timestamp: of one of three lengths, in the years 1 to 9999.
fn is_date(timestamp: &[u8]) -> bool {
    match timestamp.len() {
        // 32 and 34 bits of seconds since 1970 lead to the year 2514 at the most.
        4 | 8 => true,
        // Nanoseconds, which may be more than a second's by mistake, then seconds.
        12 => timestamp
            .last_chunk()
            .is_some_and(|seconds| DATES.contains(&i64::from_be_bytes(*seconds))),
        _ => false,
    }
}

/// The years 1 to 9999 in seconds since 1970, less the few by which nanoseconds can overrun.
const DATES: std::ops::Range<i64> = -62_135_596_800..253_402_300_795;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_array_that_claims_more_than_there_is_sets_no_memory_aside() {
        let claim = [0xdd, 0xff, 0xff, 0xff, 0xff];
        let read = Walk::new(&claim, 0, &Limits::default()).values(1, 1);
        assert_eq!(read, Err(MessageError::Truncated { at: 5, missing: 0xffff_ffff }));
    }

    #[test]
    fn maps_that_not_every_node_can_read_are_found() {
        let skim = |map: Vec<(Value, Value)>| {
            let mut body = Vec::new();
            rmpv::encode::write_value(&mut body, &Value::Map(map)).unwrap();
            Walk::new(&body, 0, &Limits::default()).validate_portable(1, 1)
        };
        let pair = |key: Value| (key, Value::Nil);
        let twice = |one: Value, other: Value| skim(vec![pair(one), pair("k".into()), pair(other)]);
        assert_eq!(twice("a".into(), Value::Binary(b"a".to_vec())), Ok(()));
        assert_eq!(twice(1.into(), 1.5.into()), Ok(()));
        assert_eq!(twice("k".into(), 1.into()), Err(MessageError::RepeatedKey { at: 4 }));
        assert_eq!(twice(1.into(), 1.0.into()), Err(MessageError::RepeatedKey { at: 6 }));
        assert_eq!(twice(0.into(), false.into()), Err(MessageError::RepeatedKey { at: 6 }));
        assert_eq!(twice(Value::Nil, Value::Nil), Err(MessageError::RepeatedKey { at: 6 }));
        let array = Value::Array(Vec::new());
        assert_eq!(skim(vec![pair(array)]), Err(MessageError::KeyType { at: 1 }));
        assert_eq!(
            skim(vec![(1.into(), Value::Map(vec![pair(2.into()), pair(2.into())]))]),
            Err(MessageError::RepeatedKey { at: 5 })
        );
    }

    #[test]
    fn timestamps_that_are_no_date_to_py2p_are_found() {
        let skim_ext = |kind, bytes: &[u8]| {
            let mut body = Vec::new();
            rmpv::encode::write_value(&mut body, &Value::Ext(kind, bytes.to_vec())).unwrap();
            Walk::new(&body, 0, &Limits::default()).validate_portable(1, 1)
        };
        let skim = |timestamp: &[u8]| skim_ext(TIMESTAMP, timestamp);
        let long = |seconds: i64| skim(&[&[0xff; 4][..], &seconds.to_be_bytes()].concat());
        for good in [skim(&[0xff; 4]), skim(&[0xff; 8]), skim_ext(1, &[0; 5])] {
            assert_eq!(good, Ok(()));
        }
        for good in [DATES.start, -1, DATES.end - 1] {
            assert_eq!(long(good), Ok(()), "{good}");
        }
        let bad = [skim(&[]), skim(&[0; 5]), skim(&[0; 16]), long(i64::MAX)];
        for bad in bad.into_iter().chain([long(DATES.start - 1), long(DATES.end)]) {
            assert_eq!(bad, Err(MessageError::Timestamp { at: 0 }));
        }
    }

    #[test]
    fn items_are_counted_over_all_levels() {
        let limits = Limits { items: 6, ..Limits::default() };
        let body = [0x92, 0x01, 0x81, 0x02, 0x03, 0x04];
        assert!(Walk::new(&body, 0, &limits).values(2, 1).is_ok());
        let limits = Limits { items: 5, ..limits };
        let error = MessageError::TooManyItems { at: 3, limit: 5 };
        assert_eq!(Walk::new(&body, 0, &limits).values(2, 1), Err(error.clone()));
        assert_eq!(Walk::new(&body, 0, &limits).validate_portable(2, 1), Err(error));
    }
}
