//! Command lines of a session: words as in a shell, values as in JSON.

use std::fmt;

use rmpv::Value;
use serde::de::{Deserializer, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind};
use crate::json::{self, Dialect, MAX_VALUE, Reader};

/// Splits a line into words as a POSIX shell does, without what a shell would expand.
///
/// White space separates words. Single quotes keep all up to the next one. Double quotes keep all
/// but a backslash before `"`, `\`, `$` or a backtick. Elsewhere a backslash keeps the character
/// behind it; on Windows, where paths have them, only a quote or white space. Nothing is a comment:
/// people send `#1`.
pub fn split(line: &str) -> Result<Vec<String>, WordError> {
    split_with(line, |it| !cfg!(windows) || needs_escape(it))
}

fn needs_escape(character: Option<char>) -> bool {
    character.is_some_and(|it| it.is_whitespace() || matches!(it, '\'' | '"'))
}

/// `escapes`: whether a backslash outside quotes keeps this character, instead of being one itself.
fn split_with(line: &str, escapes: fn(Option<char>) -> bool) -> Result<Vec<String>, WordError> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut characters = line.chars().zip(1..).peekable();
    while let Some((character, column)) = characters.next() {
        if words.len() > MAX_WORDS {
            return Err(WordError::TooMany);
        }
        match character {
            space if space.is_whitespace() => words.extend(word.take()),
            '\'' => {
                let word = word.get_or_insert_default();
                loop {
                    match characters.next() {
                        Some(('\'', _)) => break,
                        Some((inside, _)) => word.push(inside),
                        None => return Err(WordError::Open { quote: '\'', column }),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match characters.next() {
                        Some(('"', _)) => break,
                        Some(('\\', _)) => match characters.peek() {
                            Some(('"' | '\\' | '$' | '`', _)) => {
                                word.extend(characters.next().map(|(kept, _)| kept));
                            }
                            _ => word.push('\\'),
                        },
                        Some((inside, _)) => word.push(inside),
                        None => return Err(WordError::Open { quote: '"', column }),
                    }
                }
            }
            '\\' if escapes(characters.peek().map(|it| it.0)) => match characters.next() {
                Some((kept, _)) => word.get_or_insert_default().push(kept),
                None => return Err(WordError::Dangling { column }),
            },
            other => word.get_or_insert_default().push(other),
        }
    }
    words.extend(word);
    Ok(words)
}

/// A JSON array of strings, which are counted while they are read.
#[derive(Serialize)]
pub struct Words(pub Vec<String>);

impl Words {
    /// Whether parsing has failed because of their number.
    pub fn are_too_many(error: &serde_json::Error) -> bool {
        error.to_string().starts_with(&WordError::TooMany.to_string())
    }
}

impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        parser.deserialize_seq(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Words {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of strings")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<Self, A::Error> {
        while let Some(word) = array.next_element()? {
            if self.0.len() == MAX_WORDS {
                return Err(serde::de::Error::custom(WordError::TooMany));
            }
            self.0.push(word);
        }
        Ok(self)
    }
}

/// A line of which these are the words.
pub fn join(words: &[String]) -> String {
    words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ")
}

/// A word as it has to be typed to be one word.
pub fn quote(word: &str) -> String {
    let is_plain = |it: char| !it.is_whitespace() && !matches!(it, '\'' | '"' | '\\');
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    if !word.contains('\'') {
        return format!("'{word}'");
    }
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

/// A value as the user writes one: text, or with a leading `json:` any JSON value.
pub fn value(word: &str) -> Result<Value, Error> {
    read(&mut Reader::new(Dialect::Command), word)
}

/// The values of one command, which are limited together.
pub(crate) fn values<'a>(words: impl IntoIterator<Item = &'a String>) -> Result<Vec<Value>, Error> {
    let mut reader = Reader::new(Dialect::Command);
    words.into_iter().map(|word| read(&mut reader, word)).collect()
}

/// A JSON object as the user writes one where nothing else makes sense: its entries.
pub fn entries(word: &str) -> Result<Vec<(Value, Value)>, Error> {
    let text = word.strip_prefix(JSON).unwrap_or(word);
    let mut reader = Reader::new(Dialect::Command);
    match reader.parse_entries(text).map_err(|error| unparsed(&reader, word, error))? {
        Value::Map(entries) => Ok(entries),
        _ => Err(Error::failed(WordError::NoObject { word: beginning(word) })),
    }
}

/// Whether such an object certainly has more bytes once it is encoded. No more than these are decoded.
pub fn entries_exceed(word: &str, bytes: usize) -> bool {
    let mut reader = Reader::new(Dialect::Command).limited_to(bytes);
    word.len() > bytes
        && reader.parse_entries(word.strip_prefix(JSON).unwrap_or(word)).is_err()
        && reader.is_over_limit()
}

fn read(reader: &mut Reader, word: &str) -> Result<Value, Error> {
    match word.strip_prefix(JSON) {
        Some(text) => reader.parse(text).map_err(|error| unparsed(reader, word, error)),
        None if word.len() <= MAX_VALUE => Ok(word.into()),
        None => {
            let reason = format!("the value is over the limit of {MAX_VALUE} bytes");
            Err(Error::new(ErrorKind::TooLarge, reason))
        }
    }
}

fn unparsed(reader: &Reader, word: &str, error: serde_json::Error) -> Error {
    if !error.is_data() {
        let word = beginning(word.strip_prefix(JSON).unwrap_or(word));
        return Error::failed(WordError::Json { word, error });
    }
    let kind = if reader.is_over_limit() { ErrorKind::TooLarge } else { ErrorKind::Failed };
    Error::new(kind, json::reason(&error))
}

fn beginning(word: &str) -> String {
    word.chars().take(64).collect()
}

/// What begins a word that is JSON.
pub const JSON: &str = "json:";

/// Words of a line. Each costs memory, however short it is.
pub const MAX_WORDS: usize = 500_000;

/// Why a line makes no sense.
#[derive(Debug, thiserror::Error)]
pub enum WordError {
    #[error(
        "the {quote} in column {column} is not closed: close it, or write \\{quote} for the sign \
         itself"
    )]
    Open { quote: char, column: usize },
    #[error("the \\ in column {column} has nothing behind it: write \\\\ for the sign itself")]
    Dangling { column: usize },
    #[error(
        "`{word}` holds no JSON: {error} (quotes are taken away as in a shell, so put the whole \
         word within single ones)"
    )]
    Json { word: String, error: serde_json::Error },
    #[error("`{word}` is no JSON object: write '{{\"key\":1}}' within single quotes")]
    NoObject { word: String },
    #[error("the line begins with [ and is no JSON array of strings: {error}")]
    Array { error: serde_json::Error },
    #[error("the line has more than {MAX_WORDS} words: split the command")]
    TooMany,
}

/// Whether a line of the prompt contains the link of a private share, which is a secret.
pub fn has_link(line: &str) -> bool {
    line.replace(['\\', '\'', '"'], "").to_ascii_lowercase().contains(SCHEME)
}

pub const SCHEME: &str = "rs2p:";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_recognised_in_any_case_and_within_quotes() {
        assert!(["rs2p:a", "RS2P:a", r"rs2p\:a", "'rs2p':a"].into_iter().all(has_link));
        assert!(!has_link("get rs2p"));
    }

    #[test]
    fn words_are_split_as_in_a_shell() {
        let same = |line: &str, words: &[&str]| assert_eq!(split(line).unwrap(), words, "{line}");
        same("", &[]);
        same("  a \t b ", &["a", "b"]);
        same("'a b'\"c d\"e", &["a bc de"]);
        same("'' \"\"", &["", ""]);
        same(r#""a \" \\ \n \$" 'a\'"#, &[r#"a " \ \n $"#, r"a\"]);
        same(r"a\ b don\'t", &["a b", "don't"]);
        same("send #1 日本", &["send", "#1", "日本"]);
        same(r#"'json:{"a": 1}'"#, &[r#"json:{"a": 1}"#]);
    }

    #[test]
    fn what_is_left_open_is_named_with_its_column() {
        assert!(split("send don't").unwrap_err().to_string().contains("' in column 9"));
        assert!(split("a \"b").unwrap_err().to_string().contains("\" in column 3"));
        assert!(split_with("a\\", |_| true).unwrap_err().to_string().contains("column 2"));
    }

    #[test]
    fn the_paths_of_windows_keep_their_backslashes() {
        let words = split_with(r"C:\a\b \\host\share my\ file don\'t C:\", needs_escape).unwrap();
        assert_eq!(words, [r"C:\a\b", r"\\host\share", "my file", "don't", r"C:\"]);
    }

    #[test]
    fn the_entries_of_a_delta_can_have_any_name() {
        assert_eq!(entries(r#"{"bin":"00"}"#).unwrap(), [("bin".into(), "00".into())]);
    }

    #[test]
    fn a_value_is_text_or_json() {
        assert_eq!(value("12").unwrap(), Value::from("12"));
        assert_eq!(value("json:12").unwrap(), Value::from(12));
        assert_eq!(value("json:\"json:1\"").unwrap(), Value::from("json:1"));
        assert_eq!(value("json:{\"bin\":\"00ff\"}").unwrap(), Value::Binary(vec![0, 255]));
        assert!(value("json:{a:1}").unwrap_err().text.contains("single ones"));
        assert!(value("json:").is_err());
    }
}
