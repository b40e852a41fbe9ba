//! Standard output and standard error.

use std::io::{self, Write as _};

use super::error::ProgramError;
use crate::scenario::outcome::Outcome;

/// Where text goes: with `--json`, standard output is for outcomes only.
pub(super) struct Console {
    json: bool,
}

impl Console {
    pub(super) fn new(json: bool) -> Self {
        Self { json }
    }

    /// Prints text that is not in the JSON: then to standard error.
    pub(super) fn always(&self, text: &str) -> Result<(), ProgramError> {
        if self.json {
            // Without a reader of standard error, nothing is lost.
            _ = io::stderr().write_all(text.as_bytes());
            Ok(())
        } else {
            print(text)
        }
    }

    /// Prints text that repeats what is in the JSON: only without `--json`.
    pub(super) fn text(&self, text: &str) -> Result<(), ProgramError> {
        if self.json { Ok(()) } else { print(text) }
    }

    /// Prints the outcomes with `--json`, one per line.
    pub(super) fn json<'a>(
        &self,
        outcomes: impl Iterator<Item = &'a Outcome>,
    ) -> Result<(), ProgramError> {
        for outcome in outcomes.filter(|_| self.json) {
            let mut line = serde_json::to_string(outcome)
                .map_err(|error| ProgramError::Output(io::Error::other(error)))?;
            line.push('\n');
            print(&line)?;
        }
        Ok(())
    }
}

/// Prints to standard output. A closed pipe (`| head`) is not an error.
fn print(text: &str) -> Result<(), ProgramError> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(ProgramError::Output(error)),
        _ => Ok(()),
    }
}
