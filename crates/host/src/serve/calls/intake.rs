//! Reads one request. One that exceeds a limit is skipped, so that only its own call fails.

use std::io;

use rs2p_control::calls::Request;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::json::MAX_VALUE;
use rs2p_control::words::Words;
use tokio::io::AsyncBufReadExt as _;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::Remote;
use crate::budget::{LONG_LINES, Turn};
use crate::serve::lines::{ARRIVAL, Lines, longest, short};

pub(super) enum Arrival {
    Request { request: Request, value: Option<Vec<u8>>, size: usize, turn: Option<Turn> },
    Refused { call: u64, error: Error },
    Blank,
    End,
}

/// After an error, the connection is unusable.
pub(super) async fn next(lines: &mut Lines, remote: Option<&dyn Remote>) -> Result<Arrival, Error> {
    let mut intake =
        Intake { lines, remote, size: 0, deadline: None, turn: None, memory: None, refusal: None };
    let line = intake.line().await;
    let line = line.map_err(|error| Error::usage(format!("the line cannot be read: {error}")))?;
    if line.is_empty() {
        return Ok(Arrival::End);
    }
    if intake.refusal.is_none() && line.trim_ascii().is_empty() {
        return Ok(Arrival::Blank);
    }
    let request = match intake.refusal.is_none().then(|| serde_json::from_slice(&line)) {
        Some(Ok(request)) => request,
        Some(Err(error)) if Words::are_too_many(&error) => {
            intake.refuse(Error::new(ErrorKind::TooLarge, error));
            outline(&line)
        }
        Some(Err(error)) => return Err(invalid(&error.to_string())),
        None => outline(&line),
    };
    drop(line);
    let value = match (request.call, request.bytes) {
        (Some(call), Some(count)) => Some(intake.value(count).await.map_err(|error| {
            Error::usage(format!("the value of the call {call} cannot be read: {error}"))
        })?),
        _ => None,
    };
    match (intake.refusal, request.call) {
        (None, _) => Ok(Arrival::Request { request, value, size: intake.size, turn: intake.turn }),
        (Some(error), Some(call)) => Ok(Arrival::Refused { call, error }),
        (Some(error), None) => Err(invalid(&error.text)),
    }
}

pub(super) fn invalid(reason: &str) -> Error {
    Error::usage(format!("the line is no request: {reason:.256}"))
}

/// A request that is arriving.
struct Intake<'a> {
    lines: &'a mut Lines,
    remote: Option<&'a dyn Remote>,
    size: usize,
    /// Set once the request is no longer small.
    deadline: Option<Instant>,
    turn: Option<Turn>,
    memory: Option<OwnedSemaphorePermit>,
    refusal: Option<Error>,
}

impl Intake<'_> {
    /// Of a refused line, only both ends are returned.
    async fn line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            let count = io::BufRead::read_until(&mut self.fill().await?, b'\n', &mut line)?;
            if count == 0 {
                break;
            }
            self.consume(count).await?;
            if line.len() > longest() + 1 {
                self.refuse(too_large("call", longest()));
            }
            if self.refusal.is_some() && line.len() > 2 * EDGE {
                line = [&line[..EDGE], &line[line.len() - EDGE..]].concat();
            }
        }
        Ok(line)
    }

    async fn value(&mut self, mut left: usize) -> io::Result<Vec<u8>> {
        let (largest, mut value) = (MAX_VALUE.min(longest()), Vec::new());
        if left > MAX_SKIPPED {
            return Err(io::Error::other(too_large("value", largest).text));
        }
        if left > largest {
            self.refuse(too_large("value", largest));
        }
        while left > 0 {
            let part = self.fill().await?;
            let count = part.len().min(left);
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            value.extend_from_slice(&part[..count]);
            left -= count;
            self.consume(count).await?;
            if self.refusal.is_some() {
                value = Vec::new();
            } else if self.turn.is_some() || self.size + left <= short() {
                value.reserve_exact(left);
            }
        }
        Ok(value)
    }

    async fn fill(&mut self) -> io::Result<&[u8]> {
        match self.deadline {
            Some(deadline) => timeout_at(deadline, self.lines.0.fill_buf()).await?,
            None => self.lines.0.fill_buf().await,
        }
    }

    /// Counts received bytes against the limits that all clients share.
    async fn consume(&mut self, count: usize) -> io::Result<()> {
        self.lines.0.consume(count);
        self.size += count;
        if self.size <= SMALL.min(short()) {
            return Ok(());
        }
        self.deadline.get_or_insert_with(|| Instant::now() + ARRIVAL);
        if self.size > MAX_SKIPPED {
            return Err(io::Error::other(too_large("call", longest()).text));
        }
        if self.refusal.is_none()
            && let Err(error) = self.reserve(count).await
        {
            self.refuse(error);
        }
        Ok(())
    }

    async fn reserve(&mut self, count: usize) -> Result<(), Error> {
        if self.size > short() && self.turn.is_none() {
            self.turn = Some(LONG_LINES.take().await?);
        }
        let count = count.min(self.size.saturating_sub(SMALL));
        self.remote.map_or(Ok(()), |remote| remote.reserve(&mut self.memory, count))
    }

    fn refuse(&mut self, error: Error) {
        (self.refusal, self.turn, self.memory) = (Some(error), None, None);
    }
}

/// The numbers that stand before or after the words of a request.
fn outline(line: &[u8]) -> Request {
    let edge = line.len().min(EDGE);
    let head = line[..edge].split(|byte| *byte == b'[').next().unwrap_or_default();
    let tail = line[line.len() - edge..].rsplit(|byte| *byte == b']').next().unwrap_or_default();
    serde_json::from_slice(&[head, b"[]", tail].concat()).unwrap_or_default()
}

fn too_large(what: &str, limit: usize) -> Error {
    let text = format!("the {what} is over the limit of {limit} bytes: split it");
    Error::new(ErrorKind::TooLarge, text)
}

/// Bytes that need no reservation, so the large requests of others never fail a renewal.
const SMALL: usize = 32 << 10;

/// Bytes at each end of a line that can have its numbers.
const EDGE: usize = 256;

/// A larger request ends its connection.
const MAX_SKIPPED: usize = 256 << 20;
