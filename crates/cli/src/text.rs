//! Reads text files line by line, as editors and shells of all systems save them: UTF-8 or UTF-16,
//! with or without a byte order mark, with LF, CRLF or CR, with or without a last line ending.

use std::io::{self, Read};

use thiserror::Error;

/// The lines of a file. It holds one line at a time.
pub(crate) struct Lines<R> {
    input: R,
    buffer: Vec<u8>,
    /// The first byte of the buffer that has not been used.
    at: usize,
    encoding: Option<Encoding>,
    /// Whether the last line ended with CR, so that an LF may belong to it.
    is_after_return: bool,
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

/// Why a line cannot be read. The rest of the file cannot be read either.
#[derive(Debug, Error)]
pub(crate) enum TextError {
    #[error("cannot read it: {0}")]
    Io(#[from] io::Error),
    #[error("the line is over the limit of {0} bytes")]
    TooLong(usize),
    #[error("the text is neither UTF-8 nor UTF-16: save the file as UTF-8")]
    Encoding,
}

impl<R: Read> Lines<R> {
    /// Reads lines of at most `limit` bytes in the file's encoding.
    pub(crate) fn new(input: R, limit: usize) -> Self {
        Self {
            input,
            buffer: Vec::new(),
            at: 0,
            encoding: None,
            is_after_return: false,
            limit,
            number: 0,
            bytes: 0,
        }
    }

    /// The number of the last line, or of the one that could not be read, from 1.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Bytes of the file that have been used.
    pub(crate) fn position(&self) -> u64 {
        self.bytes - self.unread().len() as u64
    }

    /// Whether all that has arrived is used, so that the next line may keep the caller waiting.
    pub(crate) fn is_drained(&self) -> bool {
        self.unread().iter().all(|byte| matches!(byte, b'\n' | 0))
    }

    /// The next line, without its ending; `None` at the end of the file.
    pub(crate) fn next(&mut self) -> Result<Option<String>, TextError> {
        self.number += 1;
        let encoding = self.encoding()?;
        let width = if encoding == Encoding::Utf8 { 1 } else { 2 };
        if std::mem::take(&mut self.is_after_return)
            && self.fill(width)?
            && encoding.unit(self.unread()) == LINE_FEED
        {
            self.at += width;
        }
        let mut line = Vec::new();
        while self.fill(width)? {
            let unread = self.unread();
            let is_end = |unit| matches!(encoding.unit(unit), LINE_FEED | RETURN);
            let end = unread.chunks_exact(width).position(is_end);
            let length = end.unwrap_or(unread.len() / width) * width;
            if line.len() + length > self.limit {
                return Err(TextError::TooLong(self.limit));
            }
            line.extend_from_slice(&unread[..length]);
            self.at += length;
            if end.is_some() {
                self.is_after_return = encoding.unit(self.unread()) == RETURN;
                self.at += width;
                return encoding.decode(line).map(Some);
            }
        }
        if !self.unread().is_empty() {
            return Err(TextError::Encoding);
        }
        if line.is_empty() {
            self.number -= 1;
            return Ok(None);
        }
        encoding.decode(line).map(Some)
    }

    /// Without a byte order mark, UTF-16 shows in the zero byte of its first character.
    fn encoding(&mut self) -> io::Result<Encoding> {
        if let Some(encoding) = self.encoding {
            return Ok(encoding);
        }
        self.fill(2)?;
        Ok(*self.encoding.insert(match self.buffer[..] {
            [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => Encoding::Utf16Le,
            [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => Encoding::Utf16Be,
            _ => Encoding::Utf8,
        }))
    }

    fn unread(&self) -> &[u8] {
        &self.buffer[self.at..]
    }

    /// Reads until so many bytes are unread; `false` if the file ends before.
    fn fill(&mut self, wanted: usize) -> io::Result<bool> {
        while self.unread().len() < wanted {
            self.buffer.drain(..self.at);
            self.at = 0;
            let kept = self.buffer.len();
            self.buffer.resize(kept + CHUNK, 0);
            let read = self.input.read(&mut self.buffer[kept..]);
            self.buffer.truncate(kept + read.as_ref().map_or(0, |count| *count));
            match read {
                Ok(0) => return Ok(false),
                Ok(count) => self.bytes += count as u64,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

impl Encoding {
    /// The code unit with which these bytes begin.
    fn unit(self, bytes: &[u8]) -> u16 {
        match self {
            Self::Utf8 => bytes[0].into(),
            Self::Utf16Le => u16::from_le_bytes([bytes[0], bytes[1]]),
            Self::Utf16Be => u16::from_be_bytes([bytes[0], bytes[1]]),
        }
    }

    fn decode(self, line: Vec<u8>) -> Result<String, TextError> {
        let text = if self == Self::Utf8 {
            String::from_utf8(line).ok()
        } else {
            let units = line.chunks(2).map(|unit| self.unit(unit));
            char::decode_utf16(units).collect::<Result<String, _>>().ok()
        };
        let mut text = text.ok_or(TextError::Encoding)?;
        // On any line, because files are concatenated.
        text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
        Ok(text)
    }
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
                    assert_eq!(all(Slow(&bytes)).unwrap(), lines, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        assert!(matches!(all(&b"a\r\ncaf\xe9\n"[..]), Err((2, TextError::Encoding))));
        assert!(matches!(all(&b"\xff\xfea\0\n\0b"[..]), Err((2, TextError::Encoding))));
        assert!(matches!(all(&b"\xff\xfe\0\xd8\n\0"[..]), Err((1, TextError::Encoding))));
    }

    #[test]
    fn an_endless_line_is_refused_while_it_is_read() {
        let input = b"a\n".chain(io::repeat(b'x'));
        assert!(matches!(all(input), Err((2, TextError::TooLong(100)))));
    }
}
