//! A text file as a stream of UTF-8, for formats whose lines can have any length.

use std::collections::VecDeque;
use std::io::{self, Read};

use super::{Encoding, Lines, TextError};

/// Drops the byte order mark of each line, because files are concatenated.
pub struct Decoded<R> {
    source: Lines<R>,
    ready: VecDeque<u8>,
    is_within_line: bool,
}

impl<R: Read> Decoded<R> {
    pub fn new(input: R) -> Self {
        Self { source: Lines::new(input, 0), ready: VecDeque::new(), is_within_line: false }
    }

    /// The whole characters that have arrived; `None` at the end.
    fn next(&mut self) -> io::Result<Option<String>> {
        let encoding = self.source.encoding()?;
        // No character is longer.
        self.source.fill(4)?;
        if self.source.unread().is_empty() {
            return Ok(None);
        }
        let (mut text, valid) = encoding.decode(self.source.unread().to_vec());
        text.truncate(valid.unwrap_or(text.len()));
        if text.is_empty() {
            return Err(io::Error::other(TextError::Encoding(0)));
        }
        self.source.at += match encoding {
            Encoding::Utf8 => text.len(),
            Encoding::Utf16Le | Encoding::Utf16Be => 2 * text.encode_utf16().count(),
        };
        Ok(Some(text))
    }
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty()
            && let Some(text) = self.next()?
        {
            for mut line in text.split_inclusive('\n') {
                if !self.is_within_line {
                    line = line.trim_start_matches('\u{feff}');
                }
                self.is_within_line = !line.ends_with('\n');
                self.ready.extend(line.as_bytes());
            }
        }
        self.ready.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_wherever_a_pipe_splits_it() {
        let text = "\u{feff}aé😀\u{feff}\r\n\u{feff}😀";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        for bytes in [Vec::from(text), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            for (first, second) in (0..bytes.len()).map(|at| bytes.split_at(at)) {
                let read = io::read_to_string(Decoded::new(first.chain(second)));
                assert_eq!(read.unwrap(), "aé😀\u{feff}\r\n😀");
            }
            assert!(io::read_to_string(Decoded::new(&bytes[..bytes.len() - 1])).is_err());
        }
    }
}
