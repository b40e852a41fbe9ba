//! The node's side of the control socket.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use interprocess::local_socket::tokio::Listener;
use interprocess::local_socket::traits::tokio::Listener as _;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;

use super::socket::SocketFile;
use crate::config::home::Presence;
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
        loop {
            tokio::select! {
                () = accept(listener.as_ref(), &places, &host) => {}
                () = tokio::time::sleep(RESTORE) => {}
            }
            let mut file = shared.lock().unwrap_or_else(PoisonError::into_inner);
            listener = file.as_mut().and_then(SocketFile::restore).or(listener);
        }
    });
    Control { accepting, file }
}

/// Serves connections for ever. Cancel safe.
async fn accept(listener: Option<&Listener>, places: &Arc<Semaphore>, host: &Arc<Host>) {
    // The semaphore is never closed.
    while let (Some(listener), Ok(place)) = (listener, places.clone().acquire_owned().await) {
        let stream = match listener.accept().await {
            Ok(stream) => stream,
            Err(error) => {
                tracing::debug!(%error, "a control connection failed");
                tokio::time::sleep(AFTER_ERROR).await;
                continue;
            }
        };
        let host = host.clone();
        tokio::spawn(async move {
            let (reader, writer) = tokio::io::split(stream);
            serve_process(host, Seat::new(place), read_lines(reader), writer).await;
        });
    }
    std::future::pending().await
}

/// The lines of a connection, as they come.
pub(crate) fn read_lines(reader: impl tokio::io::AsyncRead + Send + Unpin + 'static) -> Inputs {
    let (queue, typed) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut reader = BufReader::new(reader);
        // Lines can be long, so none is read before there is room for it.
        while let Ok(room) = queue.reserve().await {
            let line = tokio::select! {
                line = next_line(&mut reader) => line,
                () = queue.closed() => return,
            };
            let Some(line) = line.transpose() else { break };
            let goes_on = line.is_ok();
            let wrong = |error| Input::Wrong(format!("the line cannot be read: {error}"));
            room.send(Typed { input: line.map_or_else(wrong, Input::Line), done: None });
            if !goes_on {
                break;
            }
        }
        let _ = queue.send(Typed { input: Input::End, done: None }).await;
    });
    Inputs::new(typed)
}

/// The next line without its ending; `None` at the end.
async fn next_line(reader: impl AsyncBufRead + Unpin) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    if reader.take(MAX_LINE as u64 + 1).read_until(b'\n', &mut line).await? == 0 {
        return Ok(None);
    }
    if line.pop_if(|byte| *byte == b'\n').is_none() && line.len() > MAX_LINE {
        return Err(io::Error::other(format!("it is over the limit of {MAX_LINE} bytes")));
    }
    line.pop_if(|byte| *byte == b'\r');
    String::from_utf8(line).map(Some).map_err(|_| io::Error::other("it is not UTF-8"))
}

impl Drop for Control {
    fn drop(&mut self) {
        self.accepting.abort();
        drop(self.file.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

/// Connections at the same time. Others wait.
const MAX_CLIENTS: usize = 256;

/// How often the node checks that its socket exists.
const RESTORE: Duration = Duration::from_millis(500);

/// How long to wait when the system accepts no connection.
const AFTER_ERROR: Duration = Duration::from_millis(100);
