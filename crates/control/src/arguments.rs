//! The words that follow the name of a command, as its [row](super::spec) reads them.

use rmpv::Value;

use crate::error::Error;
use crate::key::parse_key;
use crate::parameter::{Parameter, usages};
use crate::words;

/// Their number has been checked, so only optional ones can be missing.
#[derive(Clone, Copy)]
pub struct Arguments<'a> {
    pub name: &'static str,
    pub parameters: &'static [Parameter],
    pub words: &'a [String],
}

impl<'a> Arguments<'a> {
    /// Empty if it is missing.
    pub(crate) fn word(self, index: usize) -> &'a str {
        self.words.get(index).map_or("", String::as_str)
    }

    /// A copy of a [word](Self::word).
    pub(crate) fn text(self, index: usize) -> String {
        self.word(index).to_owned()
    }

    /// The command with its parameters, on one line.
    pub(crate) fn usage(self) -> String {
        usages(self.name, self.parameters).join(" | ")
    }

    /// All from this one on.
    pub(crate) fn rest(self, index: usize) -> &'a [String] {
        self.words.get(index..).unwrap_or_default()
    }

    /// The first one, as a key or a prefix.
    pub(crate) fn key(self) -> Result<Vec<u8>, Error> {
        parse_key(self.word(0))
    }

    pub(crate) fn value(self, index: usize) -> Result<Value, Error> {
        words::value(self.word(index))
    }

    pub(crate) fn values(self, from: usize) -> Result<Vec<Value>, Error> {
        words::values(self.rest(from))
    }

    /// Reads one with a parser of [`values`](super::values).
    pub(crate) fn read<T>(
        self,
        index: usize,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<T, Error> {
        parse(self.word(index)).map_err(Error::usage)
    }

    /// Reads one unless it is missing.
    pub(crate) fn optional<T>(
        self,
        index: usize,
        parse: fn(&str) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        self.words.get(index).map(|word| parse(word)).transpose()
    }

    /// The error for one that is not what the command needs.
    pub(crate) fn expected(self, index: usize, what: &str) -> Error {
        Error::usage(format!("`{}` is not {what}", self.word(index)))
    }
}
