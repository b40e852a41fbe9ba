//! Reads a file or a pipe line by line.

use std::io::{self, BufRead as _, Read};

use thiserror::Error;

use super::{Decoded, Fault};
use crate::words;

/// The lines of a file. It holds one line at a time.
pub struct Lines<R> {
    input: Decoded<R>,
    /// Whether the rest of a refused line has to be skipped.
    is_skipping: bool,
    is_script: bool,
    limit: usize,
    number: u64,
}

/// Why a line cannot be read. Except after `Io`, the next one can.
#[derive(Debug, Error)]
pub enum LineError {
    #[error("cannot read it: {0}")]
    Io(io::Error),
    #[error("the line is over the limit of {0} bytes")]
    TooLong(usize),
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl From<io::Error> for LineError {
    fn from(error: io::Error) -> Self {
        error.downcast().map_or_else(Self::Io, Self::Fault)
    }
}

impl<R: Read> Lines<R> {
    /// Reads lines of at most `limit` bytes in UTF-8.
    pub fn new(input: R, limit: usize) -> Self {
        Self { input: Decoded::new(input), is_skipping: false, is_script: false, limit, number: 0 }
    }

    /// As [`new`](Self::new), for commands, whose quoted words can contain a CR.
    pub fn of_script(input: R, limit: usize) -> Self {
        Self { is_script: true, ..Self::new(input, limit) }
    }

    /// The number of the last line, or of the one that could not be read, from 1.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Bytes of the file that have been read.
    pub fn position(&self) -> u64 {
        self.input.position()
    }

    /// Whether all that has arrived is used, so that the next line may keep the caller waiting.
    pub fn is_drained(&self) -> bool {
        self.input.is_drained()
    }

    /// Whether the line that [`next`](Self::next) has returned is the last one, and has no newline.
    pub fn is_unterminated(&self) -> bool {
        self.is_skipping
    }

    /// The next line, without its ending; `None` at the end of the file.
    #[expect(clippy::should_implement_trait, reason = "callers pass its error on with `?`")]
    pub fn next(&mut self) -> Result<Option<String>, LineError> {
        while self.is_skipping {
            match self.input.skip_until(b'\n').map_err(LineError::from) {
                Ok(_) => self.is_skipping = false,
                Err(LineError::Fault(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let most = self.limit + "\r\n".len();
        let mut bytes = Vec::new();
        let read = (&mut self.input).take(most as u64).read_until(b'\n', &mut bytes);
        if let Ok(0) = read {
            return Ok(None);
        }
        self.number += 1;
        self.is_skipping = !bytes.ends_with(b"\n");
        read?;
        let is_cut = self.is_skipping && bytes.len() == most;
        while bytes.pop_if(|byte| matches!(byte, b'\r' | b'\n')).is_some() {}
        if bytes.contains(&0) {
            return Err(Fault::Zero.into());
        }
        let has_return = bytes.contains(&b'\r');
        if has_return && !self.is_script {
            return Err(Fault::Return.into());
        }
        if is_cut || bytes.len() > self.limit {
            return Err(LineError::TooLong(self.limit));
        }
        let line = String::from_utf8(bytes).map_err(|_| Fault::Encoding)?;
        if has_return && !quotes_each_return(&line) {
            return Err(Fault::Return.into());
        }
        Ok(Some(line))
    }
}

/// Between words, a CR would join two commands into one.
fn quotes_each_return(line: &str) -> bool {
    let count = |text: &str| text.matches('\r').count();
    words::split(line).is_ok_and(|words| count(&words.concat()) == count(line))
}
