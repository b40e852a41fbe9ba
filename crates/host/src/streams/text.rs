//! Reads text files, as editors and shells of all systems save them: UTF-8 or UTF-16,
//! with or without a byte order mark, with LF, CRLF or CR, with or without a last line ending.

mod decoded;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use thiserror::Error;

pub use decoded::Decoded;

/// A whole text of at most `limit` bytes, with its line endings. U+FFFD replaces what is not text.
pub fn read(input: impl Read, limit: usize) -> io::Result<Text> {
    let mut bytes = Vec::new();
    input.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        let text = format!("it is larger than {} MiB", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    let (text, valid) = Encoding::of(&bytes).decode(bytes);
    let invalid_line = valid.map(|valid| text[..valid].matches('\n').count() + 1);
    Ok(Text { text: without_mark(text), invalid_line })
}

/// As [`read`], from a file.
pub fn read_file(path: &Path, limit: usize) -> io::Result<Text> {
    read(File::open(path)?, limit)
}

/// The lines of a whole text, without the spaces around them, and the byte order marks of concatenated files.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().flat_map(|line| line.split('\r'));
    lines.map(|line| line.trim_start_matches('\u{feff}').trim())
}

/// The contents of a file.
pub struct Text {
    pub text: String,
    /// The first line in another encoding, from 1.
    pub invalid_line: Option<usize>,
}

/// The lines of a file. It holds one line at a time.
pub struct Lines<R> {
    input: R,
    buffer: Vec<u8>,
    /// The first byte of the buffer that has not been used.
    at: usize,
    encoding: Option<Encoding>,
    /// Whether the last line ended with CR, so that an LF may belong to it.
    is_after_return: bool,
    /// Whether the rest of a line that was too long has to be skipped.
    is_skipping: bool,
    /// A terminal reports the end of its input only once.
    has_ended: bool,
    /// Whether CR alone ends a line; `None` until the first bytes show it.
    ends_at_return: Option<bool>,
    limit: usize,
    number: u64,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
}

/// Why a line cannot be read. Except after `Io`, the next one can.
#[derive(Debug, Error)]
pub enum TextError {
    #[error("cannot read it: {0}")]
    Io(#[from] io::Error),
    #[error("the line is over the limit of {0} bytes")]
    TooLong(usize),
    /// With the bytes of the line that are valid.
    #[error("the text is neither UTF-8 nor UTF-16: save the file as UTF-8")]
    Encoding(usize),
}

impl<R: Read> Lines<R> {
    /// Reads lines of at most `limit` bytes in the file's encoding.
    pub fn new(input: R, limit: usize) -> Self {
        Self {
            input,
            buffer: Vec::new(),
            at: 0,
            encoding: None,
            is_after_return: false,
            is_skipping: false,
            has_ended: false,
            ends_at_return: Some(true),
            limit,
            number: 0,
            bytes: 0,
        }
    }

    /// As [`new`](Self::new), for commands. A quoted word can contain a CR, so that alone only ends
    /// lines in a script that has no LF.
    pub fn of_script(input: R, limit: usize) -> Self {
        Self { ends_at_return: None, ..Self::new(input, limit) }
    }

    /// The number of the last line, or of the one that could not be read, from 1.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Bytes of the file that have been used.
    pub fn position(&self) -> u64 {
        self.bytes - self.unread().len() as u64
    }

    /// Whether all that has arrived is used, so that the next line may keep the caller waiting.
    pub fn is_drained(&self) -> bool {
        self.unread().iter().all(|byte| matches!(byte, b'\n' | 0))
    }

    /// The next line, without its ending; `None` at the end of the file.
    #[expect(clippy::should_implement_trait, reason = "callers pass its error on with `?`")]
    pub fn next(&mut self) -> Result<Option<String>, TextError> {
        if self.is_skipping {
            self.next_bytes()?;
        }
        self.number += 1;
        let Some(line) = self.next_bytes()? else {
            self.number -= 1;
            return Ok(None);
        };
        let encoding = self.encoding()?;
        if let (Encoding::Utf8, Err(error)) = (encoding, std::str::from_utf8(&line)) {
            // A copy with replacement characters could be three times as large.
            return Err(TextError::Encoding(error.valid_up_to()));
        }
        match encoding.decode(line) {
            (_, Some(valid)) => Err(TextError::Encoding(valid)),
            // On any line, because files are concatenated.
            (mut text, None) => {
                text.truncate(text.trim_end_matches('\r').len());
                Ok(Some(without_mark(text)))
            }
        }
    }

    fn next_bytes(&mut self) -> Result<Option<Vec<u8>>, TextError> {
        let encoding = self.encoding()?;
        let width = encoding.width();
        let ends_at_return = self.ends_at_return == Some(true);
        if std::mem::take(&mut self.is_after_return)
            && self.fill(width)?
            && encoding.unit(self.unread()) == LINE_FEED
        {
            self.at += width;
        }
        let mut line = Vec::new();
        while self.fill(width)? {
            let unread = self.unread();
            let is_end = |unit| match encoding.unit(unit) {
                RETURN => ends_at_return,
                unit => unit == LINE_FEED,
            };
            let end = unread.chunks_exact(width).position(is_end);
            let length = end.unwrap_or(unread.len() / width) * width;
            if !self.is_skipping {
                if line.len() + length > self.limit {
                    self.is_skipping = true;
                    return Err(TextError::TooLong(self.limit));
                }
                line.extend_from_slice(&unread[..length]);
            }
            self.at += length;
            if end.is_some() {
                self.is_after_return = encoding.unit(self.unread()) == RETURN;
                self.at += width;
                self.is_skipping = false;
                return Ok(Some(line));
            }
        }
        // Half a code unit.
        line.extend_from_slice(self.unread());
        self.at = self.buffer.len();
        Ok(Some(line).filter(|line| !line.is_empty()))
    }

    fn encoding(&mut self) -> io::Result<Encoding> {
        if let Some(encoding) = self.encoding {
            return Ok(encoding);
        }
        self.fill(2)?;
        let encoding = Encoding::of(&self.buffer);
        let has =
            |unit| self.buffer.chunks_exact(encoding.width()).any(|it| encoding.unit(it) == unit);
        let has_only_returns = has(RETURN) && !has(LINE_FEED) && self.buffer.len() < CHUNK;
        self.ends_at_return.get_or_insert(has_only_returns);
        Ok(*self.encoding.insert(encoding))
    }

    fn unread(&self) -> &[u8] {
        &self.buffer[self.at..]
    }

    /// Reads until so many bytes are unread; `false` if the file ends before.
    fn fill(&mut self, wanted: usize) -> io::Result<bool> {
        while self.unread().len() < wanted && !self.has_ended {
            self.buffer.drain(..self.at);
            self.at = 0;
            let kept = self.buffer.len();
            self.buffer.resize(kept + CHUNK, 0);
            let read = self.input.read(&mut self.buffer[kept..]);
            self.buffer.truncate(kept + read.as_ref().map_or(0, |count| *count));
            match read {
                Ok(0) => self.has_ended = true,
                Ok(count) => self.bytes += count as u64,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.unread().len() >= wanted)
    }
}

impl Encoding {
    /// Without a byte order mark, UTF-16 shows in the zero byte of its first character.
    fn of(beginning: &[u8]) -> Self {
        match beginning {
            [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => Self::Utf16Le,
            [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => Self::Utf16Be,
            _ => Self::Utf8,
        }
    }

    /// Bytes of a code unit.
    fn width(self) -> usize {
        if self == Self::Utf8 { 1 } else { 2 }
    }

    /// The code unit with which these bytes begin.
    fn unit(self, bytes: &[u8]) -> u16 {
        match self {
            Self::Utf8 => bytes[0].into(),
            Self::Utf16Le => u16::from_le_bytes([bytes[0], bytes[1]]),
            Self::Utf16Be => u16::from_be_bytes([bytes[0], bytes[1]]),
        }
    }

    /// The text, and the length of its valid beginning if that is not all of it.
    fn decode(self, bytes: Vec<u8>) -> (String, Option<usize>) {
        if self == Self::Utf8 {
            return match String::from_utf8(bytes) {
                Ok(text) => (text, None),
                Err(error) => {
                    let text = String::from_utf8_lossy(error.as_bytes()).into_owned();
                    (text, Some(error.utf8_error().valid_up_to()))
                }
            };
        }
        // Half a unit is as invalid as a lone surrogate.
        let units =
            bytes.chunks(2).map(|unit| if unit.len() == 2 { self.unit(unit) } else { 0xd800 });
        let (mut text, mut valid) = (String::new(), None);
        for character in char::decode_utf16(units) {
            valid = valid.or(character.is_err().then_some(text.len()));
            text.push(character.unwrap_or(char::REPLACEMENT_CHARACTER));
        }
        (text, valid)
    }
}

fn without_mark(mut text: String) -> String {
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    text
}

const LINE_FEED: u16 = b'\n' as u16;
const RETURN: u16 = b'\r' as u16;

/// Bytes of one read.
const CHUNK: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives one byte at a time, as a pipe may.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    fn all(input: impl Read) -> Result<Vec<String>, (u64, TextError)> {
        let mut lines = Lines::new(input, 100);
        let all: Result<_, _> = std::iter::from_fn(|| lines.next().transpose()).collect();
        all.map_err(|error| (lines.number(), error))
    }

    #[test]
    fn the_first_end_of_input_counts() {
        struct Terminal(bool);
        impl Read for Terminal {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                assert!(!std::mem::replace(&mut self.0, true), "this read would wait");
                Ok(0)
            }
        }
        assert!(all(Terminal(false)).unwrap().is_empty());
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_same_lines() {
        // The code units of U+0A0D contain the bytes of CR and LF.
        let lines = ["a", "", "é\u{a0d}😀"];
        for (mark, end) in ["", "\u{feff}"]
            .into_iter()
            .flat_map(|mark| ["\n", "\r\n", "\r"].map(|end| (mark, end)))
        {
            for last in ["", end] {
                let text = format!("{mark}{}{last}", lines.join(end));
                let utf16 =
                    |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
                for bytes in [text.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
                {
                    let bytes: Vec<u8> = bytes;
                    assert_eq!(all(&bytes[..]).unwrap(), lines, "{bytes:?}");
                    let mut script = Lines::of_script(&bytes[..], 100);
                    let script: Vec<_> = std::iter::from_fn(|| script.next().unwrap()).collect();
                    assert_eq!(script, lines, "{bytes:?}");
                    let whole = read(&bytes[..], 100).unwrap();
                    assert_eq!((&*whole.text, whole.invalid_line), (&text[mark.len()..], None));
                    assert_eq!(all(Slow(&bytes)).unwrap(), lines, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        assert!(matches!(all(&b"a\r\ncaf\xe9\n"[..]), Err((2, TextError::Encoding(_)))));
        assert!(matches!(all(&b"\xff\xfea\0\n\0b"[..]), Err((2, TextError::Encoding(_)))));
        assert!(matches!(all(&b"\xff\xfe\0\xd8\n\0"[..]), Err((1, TextError::Encoding(_)))));
    }

    #[test]
    fn a_script_continues_after_a_bad_line_and_keeps_a_quoted_return() {
        let mut lines = Lines::of_script(&b"a '\r'\r\ntoo long a line\n\xff\nb\n"[..], 8);
        assert_eq!(lines.next().unwrap().unwrap(), "a '\r'");
        assert!(matches!(lines.next(), Err(TextError::TooLong(8))));
        assert!(matches!(lines.next(), Err(TextError::Encoding(0))));
        assert_eq!((lines.next().unwrap().unwrap(), lines.number()), ("b".to_owned(), 4));
    }

    #[test]
    fn an_endless_file_is_refused_while_it_is_read() {
        let error = read(io::repeat(b'x'), 1 << 20).err().unwrap();
        assert_eq!(error.to_string(), "it is larger than 1 MiB");
    }

    #[test]
    fn an_endless_line_is_refused_while_it_is_read() {
        let input = b"a\n".chain(io::repeat(b'x'));
        assert!(matches!(all(input), Err((2, TextError::TooLong(100)))));
    }
}
