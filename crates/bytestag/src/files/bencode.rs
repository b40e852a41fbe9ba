//! A strict parser for bencode, the encoding of torrent files.

use std::collections::BTreeMap;

use thiserror::Error;

/// A bencoded value that borrows its strings and numbers from the input.
///
/// The parser rejects `-0`, leading zeros, `+` and `_` in numbers. Integers have arbitrary size, so
/// they are kept as text. Dictionary keys may come in any order, and the last duplicate wins.
/// Encoding sorts the keys, so compute hashes from the original bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Bencode<'a> {
    /// An integer in decimal digits, with a leading `-` if it is negative.
    Integer(&'a str),
    /// A byte string.
    Bytes(&'a [u8]),
    /// A list of values.
    List(Vec<Self>),
    /// A map from byte strings to values.
    Dictionary(BTreeMap<&'a [u8], Self>),
}

impl<'a> Bencode<'a> {
    /// The maximum size of a document in bytes.
    pub(crate) const MAX_BYTES: usize = 8 << 20;

    /// The maximum nesting depth of lists and dictionaries.
    pub(crate) const MAX_DEPTH: usize = 64;

    /// The maximum number of values in a document, including nested ones.
    pub(crate) const MAX_VALUES: usize = 1 << 18;

    /// Parses one value, which must span all of `bytes`.
    ///
    /// # Errors
    ///
    /// Fails if the input is malformed, has trailing bytes, or exceeds a limit of this type. The
    /// error states the cause and the byte offset.
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Result<Self, BencodeError> {
        if bytes.len() > Self::MAX_BYTES {
            return Err(BencodeError::TooLong { found: bytes.len(), limit: Self::MAX_BYTES });
        }
        let mut reader = Reader { bytes, at: 0, values: 0 };
        let value = reader.value(0)?;
        match reader.at == bytes.len() {
            true => Ok(value),
            false => Err(BencodeError::Trailing { at: reader.at }),
        }
    }

    /// Encodes the value in canonical form, with sorted dictionary keys.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    #[cfg(test)]
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Integer(digits) => {
                out.push(b'i');
                out.extend_from_slice(digits.as_bytes());
                out.push(b'e');
            }
            Self::Bytes(bytes) => write_bytes(out, bytes),
            Self::List(values) => {
                out.push(b'l');
                for value in values {
                    value.write(out);
                }
                out.push(b'e');
            }
            Self::Dictionary(members) => {
                out.push(b'd');
                for (name, value) in members {
                    write_bytes(out, name);
                    value.write(out);
                }
                out.push(b'e');
            }
        }
    }

    /// Returns the entry for `name`, if this is a dictionary that contains it.
    #[must_use]
    pub(crate) fn member(&self, name: &[u8]) -> Option<&Self> {
        match self {
            Self::Dictionary(members) => members.get(name),
            _ => None,
        }
    }

    /// Returns the bytes, if this is a byte string.
    #[must_use]
    pub(crate) const fn as_bytes(&self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }
}

/// An error parsing bencode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BencodeError {
    /// The input is too long.
    #[error("{found} bytes of bencode, where {limit} are allowed")]
    TooLong {
        /// The length in bytes.
        found: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The input ends inside a value.
    #[error("bencode ends at byte {at}, within a value")]
    CutShort {
        /// The byte offset.
        at: usize,
    },
    /// The input continues after the value.
    #[error("bencode: something follows after the value, at byte {at}")]
    Trailing {
        /// The byte offset.
        at: usize,
    },
    /// A byte cannot start a value.
    #[error("bencode: no value begins with the byte {found:#04x}, at byte {at}")]
    NotAValue {
        /// The unexpected byte.
        found: u8,
        /// The byte offset.
        at: usize,
    },
    /// A number is malformed or not canonical.
    #[error("bencode: not a number in its shortest decimal form, at byte {at}")]
    NotANumber {
        /// The byte offset of the number.
        at: usize,
    },
    /// A dictionary key is not a string.
    #[error("bencode: a member's name must be a string, at byte {at}")]
    NotAName {
        /// The byte offset.
        at: usize,
    },
    /// Lists or dictionaries are nested too deeply.
    #[error("bencode nested deeper than {limit}, at byte {at}")]
    TooDeep {
        /// The byte offset.
        at: usize,
        /// The maximum depth.
        limit: usize,
    },
    /// The document has too many values.
    #[error("bencode of more than {limit} values, at byte {at}")]
    TooMany {
        /// The byte offset.
        at: usize,
        /// The maximum number of values.
        limit: usize,
    },
}

#[cfg(test)]
fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(bytes.len().to_string().as_bytes());
    out.push(b':');
    out.extend_from_slice(bytes);
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    values: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Result<Bencode<'a>, BencodeError> {
        let at = self.at;
        self.values += 1;
        if self.values > Bencode::MAX_VALUES {
            return Err(BencodeError::TooMany { at, limit: Bencode::MAX_VALUES });
        }
        match self.peek()? {
            b'i' => {
                self.at += 1;
                self.number(b'e').map(Bencode::Integer)
            }
            b'0'..=b'9' => self.string().map(Bencode::Bytes),
            b'l' | b'd' if depth >= Bencode::MAX_DEPTH => {
                Err(BencodeError::TooDeep { at, limit: Bencode::MAX_DEPTH })
            }
            b'l' => {
                self.at += 1;
                let mut values = Vec::new();
                while !self.ends()? {
                    values.push(self.value(depth + 1)?);
                }
                Ok(Bencode::List(values))
            }
            b'd' => {
                self.at += 1;
                let mut members = BTreeMap::new();
                while !self.ends()? {
                    if !self.peek()?.is_ascii_digit() {
                        return Err(BencodeError::NotAName { at: self.at });
                    }
                    let name = self.string()?;
                    members.insert(name, self.value(depth + 1)?);
                }
                Ok(Bencode::Dictionary(members))
            }
            found => Err(BencodeError::NotAValue { found, at }),
        }
    }

    fn string(&mut self) -> Result<&'a [u8], BencodeError> {
        let at = self.at;
        let digits = self.number(b':')?;
        let length: usize = digits.parse().map_err(|_| BencodeError::NotANumber { at })?;
        let rest = &self.bytes[self.at..];
        let Some(string) = rest.get(..length) else {
            return Err(BencodeError::CutShort { at: self.bytes.len() });
        };
        self.at += length;
        Ok(string)
    }

    /// The digits up to `end`, with a sign that only a number other than zero may have.
    fn number(&mut self, end: u8) -> Result<&'a str, BencodeError> {
        let at = self.at;
        let rest = &self.bytes[at..];
        let is_part = |byte: &&u8| byte.is_ascii_digit() || **byte == b'-';
        let length = rest.iter().take_while(is_part).count();
        let wrong = BencodeError::NotANumber { at };
        match rest.get(length) {
            None => return Err(BencodeError::CutShort { at: self.bytes.len() }),
            Some(byte) if *byte == end => self.at += length + 1,
            Some(_) => return Err(wrong),
        }
        let text = str::from_utf8(&rest[..length]).map_err(|_| wrong)?;
        let digits = text.strip_prefix('-').unwrap_or(text);
        let is_shortest = match digits.as_bytes() {
            [] => false,
            [b'0'] => digits.len() == text.len(),
            [first, rest @ ..] => *first != b'0' && rest.iter().all(u8::is_ascii_digit),
        };
        // "--1" has a sign after its sign.
        match is_shortest && !digits.starts_with('-') {
            true => Ok(text),
            false => Err(wrong),
        }
    }

    fn ends(&mut self) -> Result<bool, BencodeError> {
        let ends = self.peek()? == b'e';
        self.at += usize::from(ends);
        Ok(ends)
    }

    fn peek(&self) -> Result<u8, BencodeError> {
        self.bytes.get(self.at).copied().ok_or(BencodeError::CutShort { at: self.at })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::files::vectors::cases;

    fn assert_is(value: &Bencode, expected: &Value, case: &str) {
        match value {
            Bencode::Integer(digits) => assert_eq!(*digits, expected.to_string(), "{case}"),
            Bencode::Bytes(bytes) => assert_eq!(hex::encode(bytes), expected["hex"], "{case}"),
            Bencode::List(values) => {
                let expected = expected.as_array().unwrap();
                assert_eq!(values.len(), expected.len(), "{case}");
                for (value, of) in values.iter().zip(expected) {
                    assert_is(value, of, case);
                }
            }
            Bencode::Dictionary(members) => {
                let expected = expected["dict"].as_array().unwrap();
                assert_eq!(members.len(), expected.len(), "{case}");
                for pair in expected {
                    let name = hex::decode(pair[0].as_str().unwrap()).unwrap();
                    assert_is(&members[&name[..]], &pair[1], case);
                }
            }
        }
    }

    #[test]
    fn documents_are_read_and_written_as_the_original_does() {
        for case in cases("bencode") {
            let bytes = case.bytes("bytes_hex");
            let (expected, id) = (&case.value["expect"], &case.id);
            let read = Bencode::from_bytes(&bytes);
            match case.value["compat"].as_str().unwrap() {
                "must" => {
                    assert_eq!(read.is_ok(), expected["ok"].as_bool().unwrap(), "{id}: {read:?}");
                    let Ok(value) = read else { continue };
                    // The parser of this test keeps no integers beyond 64 bits.
                    if id != "bigint" {
                        assert_is(&value, &expected["value"], id);
                    }
                    let written = value.to_bytes();
                    assert_eq!(hex::encode(&written), expected["bytes_hex"], "{id}");
                    assert_eq!(written == bytes, expected["same_as_input"], "{id}");
                }
                // Numbers in another form than the shortest: Bytestag takes them.
                "quirk" => {
                    let is_refused = matches!(read, Err(BencodeError::NotANumber { .. }));
                    assert!(is_refused, "{id}: {read:?}");
                }
                // Bytestag fails over a list of pairs; it is a list.
                "defect" => assert!(matches!(read, Ok(Bencode::List(_))), "{id}: {read:?}"),
                other => panic!("{id}: {other}"),
            }
        }
    }

    #[test]
    fn a_number_has_one_form() {
        for text in ["i0e", "i7e", "i-7e", "i10e", "i-10e", "0:", "1:a"] {
            assert!(Bencode::from_bytes(text.as_bytes()).is_ok(), "{text}");
        }
        let wrong =
            ["i-0e", "i00e", "i07e", "i-07e", "i+7e", "i1_0e", "i--1e", "i1-1e", "ie", "i-e"];
        for text in wrong {
            let read = Bencode::from_bytes(text.as_bytes());
            assert_eq!(read, Err(BencodeError::NotANumber { at: 1 }), "{text}");
        }
        for text in ["00:", "01:a", "+1:a", "-1:a", "1_0:aaaaaaaaaa"] {
            assert!(Bencode::from_bytes(text.as_bytes()).is_err(), "{text}");
        }
        let huge = format!("{}:a", "9".repeat(30));
        assert_eq!(Bencode::from_bytes(huge.as_bytes()), Err(BencodeError::NotANumber { at: 0 }));
    }

    #[test]
    fn depth_length_and_number_are_limited() {
        let nested = |depth: usize| [vec![b'l'; depth], vec![b'e'; depth]].concat();
        assert!(Bencode::from_bytes(&nested(Bencode::MAX_DEPTH)).is_ok());
        let refused = Bencode::from_bytes(&nested(1_000_000)).unwrap_err();
        assert_eq!(refused, BencodeError::TooDeep { at: 64, limit: 64 });
        let many = [b"l", &b"le".repeat(Bencode::MAX_VALUES)[..], b"e"].concat();
        let refused = Bencode::from_bytes(&many).unwrap_err();
        assert!(matches!(refused, BencodeError::TooMany { .. }), "{refused}");
        let long = vec![b'l'; Bencode::MAX_BYTES + 1];
        let refused = Bencode::from_bytes(&long).unwrap_err();
        assert!(matches!(refused, BencodeError::TooLong { .. }), "{refused}");
    }

    #[test]
    fn any_bytes_are_read_or_refused_and_what_is_read_is_written_back() {
        proptest::proptest!(|(bytes in "[0-3ilde:a-]{0,24}")| {
            if let Ok(value) = Bencode::from_bytes(bytes.as_bytes()) {
                let written = value.to_bytes();
                proptest::prop_assert_eq!(Bencode::from_bytes(&written), Ok(value));
            }
        });
    }
}
