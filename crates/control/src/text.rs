//! Reads text that people have saved. A byte order mark selects UTF-8 or UTF-16; without one, the text is UTF-8.
//! Lines end with LF or CRLF. Anything else is a [`Fault`].

mod decoded;
mod lines;

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use thiserror::Error;

pub use decoded::Decoded;
pub use lines::{LineError, Lines};

/// Reads a whole text of at most `limit` bytes.
pub fn read(input: impl Read, limit: usize) -> io::Result<Text> {
    let mut bytes = Vec::new();
    input.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        let text = format!("it is larger than {} MiB", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    let (text, _, has_replacements) = encoding_rs::UTF_8.decode(&bytes);
    Ok(Text { text: Cow::into_owned(text), has_replacements })
}

/// As [`read`], from a file.
pub fn read_file(path: &Path, limit: usize) -> io::Result<Text> {
    read(File::open(path)?, limit)
}

/// The lines of a whole text, without the spaces around them, and the byte order marks of concatenated files.
///
/// CR ends a line too, so that a [lossy](Text::lossy) text hides no secret behind a comment.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().flat_map(|line| line.split('\r'));
    lines.map(|line| line.trim_start_matches(MARK).trim())
}

/// The contents of a file, before they are checked.
pub struct Text {
    text: String,
    has_replacements: bool,
}

impl Text {
    /// The text with its line endings, if it has no fault.
    pub fn checked(self) -> Result<String, FaultyLine> {
        self.check(|line| line)?;
        Ok(self.text)
    }

    /// As [`checked`](Self::checked), for keys, tokens and certificates. Their data is ASCII, so the
    /// encoding of a comment, which begins with `#`, changes nothing.
    pub fn checked_except_comments(mut self) -> Result<String, FaultyLine> {
        // Programs in C write the end of their string, too.
        if self.text.ends_with("\n\0") {
            self.text.pop();
        }
        self.check(|line| line.split_once('#').map_or(line, |(data, _comment)| data))?;
        Ok(self.text)
    }

    /// The text with U+FFFD in place of invalid bytes.
    pub fn lossy(&self) -> &str {
        &self.text
    }

    fn check(&self, data_of: fn(&str) -> &str) -> Result<(), FaultyLine> {
        for (line, number) in self.text.lines().zip(1..) {
            let fault = if line.contains('\0') {
                Fault::Zero
            } else if line.trim_end_matches('\r').contains('\r') {
                Fault::Return
            } else if self.has_replacements && data_of(line).contains(char::REPLACEMENT_CHARACTER) {
                Fault::Encoding
            } else {
                continue;
            };
            return Err(FaultyLine { number, fault });
        }
        Ok(())
    }
}

/// Why bytes are not read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Fault {
    #[error("the text is not UTF-8, or is damaged: save the file as UTF-8")]
    Encoding,
    #[error(
        "the text has zero bytes, like a binary file or UTF-16 without a byte order mark: save the file as UTF-8, and a certificate as PEM"
    )]
    Zero,
    #[error("a line ends with CR alone: save the file with LF or CRLF line endings")]
    Return,
}

/// The first fault of a whole text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("line {number}: {fault}")]
pub struct FaultyLine {
    /// From 1.
    pub number: usize,
    pub fault: Fault,
}

impl From<FaultyLine> for io::Error {
    fn from(line: FaultyLine) -> Self {
        Self::new(io::ErrorKind::InvalidData, line)
    }
}

/// The byte order mark, decoded.
const MARK: char = '\u{feff}';

#[cfg(test)]
mod tests;
