//! The node's side of the control socket.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::OptionFuture;
use interprocess::local_socket::tokio::Listener;
use interprocess::local_socket::traits::tokio::Listener as _;
use rs2p_base::net::fit_memory;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;

use super::socket::SocketFile;
use crate::config::descriptors;
use crate::config::home::Presence;
use crate::model::budget::LONG_LINES;
use crate::node::host::Host;
use crate::serve::{Seat, serve_process};
use crate::term::input::{Input, Inputs, MAX_LINE, Typed};

/// Takes commands until it is dropped.
pub(crate) struct Control {
    accepting: JoinHandle<()>,
    file: Arc<Mutex<Option<SocketFile>>>,
}

/// Listens for other processes. A node that cannot runs all the same, says why, and tries again.
pub(crate) fn serve(presence: Presence, host: Arc<Host>) -> Control {
    let mut file = SocketFile::new(presence);
    let mut listener = file.restore();
    let file = Arc::new(Mutex::new(Some(file)));
    let shared = file.clone();
    let accepting = tokio::spawn(async move {
        let places = Arc::new(Semaphore::new(MAX_CLIENTS));
        let spare = Arc::new(Semaphore::new(descriptors::SPARE));
        loop {
            tokio::select! {
                () = accept(listener.as_ref(), &places, &spare, &host) => {}
                () = tokio::time::sleep(RESTORE) => {}
            }
            let mut file = shared.lock().unwrap_or_else(PoisonError::into_inner);
            listener = file.as_mut().and_then(SocketFile::restore).or(listener);
        }
    });
    Control { accepting, file }
}

/// Serves connections for ever. Cancel safe.
async fn accept(
    listener: Option<&Listener>,
    places: &Arc<Semaphore>,
    spare: &Arc<Semaphore>,
    host: &Arc<Host>,
) {
    // The semaphore is never closed.
    while let (Some(listener), Ok(spare)) = (listener, spare.clone().acquire_owned().await) {
        let stream = match listener.accept().await {
            Ok(stream) => stream,
            Err(error) => {
                tracing::debug!(%error, "a control connection failed");
                tokio::time::sleep(AFTER_ERROR).await;
                continue;
            }
        };
        let (host, (reader, writer)) = (host.clone(), tokio::io::split(stream));
        let descriptor = descriptors::admit_client().map_err(|_| spare);
        let (seat, lines) = match descriptor {
            Ok(_) => (Seat::among(places.clone()), read_lines(reader, None)),
            Err(_) => (Seat::denied(), read_lines(reader, Some(SPARE_IDLE))),
        };
        tokio::spawn(async move {
            serve_process(host, seat, lines, writer).await;
            drop(descriptor);
        });
    }
    std::future::pending().await
}

/// The lines of a connection, as they come. They end if one takes longer than `idle`.
pub(crate) fn read_lines(
    reader: impl tokio::io::AsyncRead + Send + Unpin + 'static,
    idle: Option<Duration>,
) -> Inputs {
    let (queue, typed) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut reader = BufReader::new(reader);
        // Lines can be long, so none is read before there is room for it.
        while let Ok(room) = queue.reserve().await {
            let line = tokio::select! {
                line = next_line(&mut reader) => line,
                () = queue.closed() => return,
                Some(()) = OptionFuture::from(idle.map(tokio::time::sleep)) => break,
            };
            let Some(line) = line.transpose() else { break };
            let goes_on = line.is_ok();
            let wrong = |error| Input::Wrong(format!("the line cannot be read: {error}")).into();
            room.send(line.unwrap_or_else(wrong));
            if !goes_on {
                break;
            }
        }
        let _ = queue.send(Input::End.into()).await;
    });
    Inputs::new(typed)
}

/// The next line without its ending; `None` at the end.
async fn next_line(reader: impl AsyncBufRead + Unpin) -> io::Result<Option<Typed>> {
    let (short, longest) = (fit_memory(1 << 20, 4_096), fit_memory(MAX_LINE, 16));
    let (mut reader, mut line, mut turn) = (reader.take(short as u64), Vec::new(), None);
    if reader.read_until(b'\n', &mut line).await? == 0 {
        return Ok(None);
    }
    if line.len() == short && !line.ends_with(b"\n") {
        turn = Some(LONG_LINES.take().await.map_err(|error| io::Error::other(error.text))?);
        reader.set_limit((longest + 1 - short) as u64);
        reader.read_until(b'\n', &mut line).await?;
    }
    if line.pop_if(|byte| *byte == b'\n').is_none() && line.len() > longest {
        return Err(io::Error::other(format!("it is over the limit of {longest} bytes")));
    }
    line.pop_if(|byte| *byte == b'\r');
    let line = String::from_utf8(line).map_err(|_| io::Error::other("it is not UTF-8"))?;
    Ok(Some(Typed { input: Input::Line(line), done: None, turn }))
}

impl Drop for Control {
    fn drop(&mut self) {
        self.accepting.abort();
        drop(self.file.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

/// How long a connection may occupy the reserve without a command.
const SPARE_IDLE: Duration = Duration::from_millis(500);

/// Connections that run commands at the same time. Others wait.
const MAX_CLIENTS: usize = 256;

/// How often the node checks that its socket exists.
const RESTORE: Duration = Duration::from_millis(500);

/// How long to wait when the system accepts no connection.
const AFTER_ERROR: Duration = Duration::from_millis(100);
