//! A text file as a stream of UTF-8, for formats whose lines can have any length.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, UTF_8};

use super::{Fault, MARK};

/// Drops the byte order mark of each line, because files are concatenated.
///
/// Each invalid sequence fails one read with [`Fault::Encoding`]. The next read continues after it.
pub struct Decoded<R> {
    input: BufReader<R>,
    decoder: Decoder,
    ready: VecDeque<u8>,
    /// What follows the ready bytes.
    next: Next,
    is_within_line: bool,
    position: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Input,
    Invalid,
    /// A terminal reports the end of its input only once.
    End,
}

impl<R: Read> Decoded<R> {
    pub fn new(input: R) -> Self {
        Self {
            input: BufReader::with_capacity(CHUNK, input),
            decoder: UTF_8.new_decoder(),
            ready: VecDeque::new(),
            next: Next::Input,
            is_within_line: false,
            position: 0,
        }
    }

    /// Bytes of the file that have been decoded.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Whether all that has arrived is used, apart from empty lines.
    pub(super) fn is_drained(&self) -> bool {
        self.next != Next::Invalid
            && self.input.buffer().is_empty()
            && self.ready.iter().all(|byte| *byte == b'\n')
    }

    fn decode(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let is_last = bytes.is_empty();
        let mut text = String::with_capacity(CHUNK);
        let (result, used) =
            self.decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        self.input.consume(used);
        self.position += used as u64;
        self.next = match result {
            DecoderResult::Malformed(..) => Next::Invalid,
            DecoderResult::InputEmpty if is_last => Next::End,
            DecoderResult::InputEmpty | DecoderResult::OutputFull => Next::Input,
        };
        for mut line in text.split_inclusive('\n') {
            if !self.is_within_line {
                line = line.trim_start_matches(MARK);
            }
            self.is_within_line = !line.ends_with('\n');
            self.ready.extend(line.as_bytes());
        }
        Ok(())
    }
}

impl<R: Read> BufRead for Decoded<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.ready.is_empty() {
            match self.next {
                Next::Input => self.decode()?,
                Next::Invalid => {
                    self.next = Next::Input;
                    return Err(io::Error::other(Fault::Encoding));
                }
                Next::End => break,
            }
        }
        self.ready.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.ready.consume(count);
    }
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.ready.read(buffer)
    }
}

/// Bytes of one read.
const CHUNK: usize = 64 << 10;
