//! The node's side of the control socket.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use interprocess::local_socket::tokio::Listener;
use interprocess::local_socket::traits::tokio::Listener as _;
use interprocess::local_socket::{GenericFilePath, ListenerOptions, ToFsName as _};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio_util::codec::{FramedRead, LinesCodec};

use crate::home::Home;
use crate::session::{self, Host, Input, Inputs, Typed};

/// Takes commands until it is dropped.
pub(crate) struct Control {
    accepting: JoinHandle<()>,
    path: PathBuf,
}

/// Listens for other processes. A node that cannot runs all the same, and says why.
pub(crate) fn serve(home: &Home, host: Arc<Host>) -> Option<Control> {
    let path = home.socket.clone()?;
    match listen(&path) {
        Ok(listener) => {
            let accepting = tokio::spawn(accept(listener, host));
            Some(Control { accepting, path })
        }
        Err(error) => {
            tracing::warn!(
                "other processes cannot command this node: {} cannot be opened: {error}",
                path.display()
            );
            None
        }
    }
}

fn listen(path: &Path) -> io::Result<Listener> {
    // The node holds the lock on this name: whatever is there is a leftover.
    if cfg!(unix) {
        let _ = std::fs::remove_file(path);
    }
    let options =
        || Ok::<_, io::Error>(ListenerOptions::new().name(path.to_fs_name::<GenericFilePath>()?));
    #[cfg(unix)]
    {
        use interprocess::os::unix::local_socket::ListenerOptionsExt as _;
        match options()?.mode(0o600).create_tokio() {
            // Its directory is closed to others, too.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
            result => return result,
        }
    }
    options()?.create_tokio()
}

async fn accept(listener: Listener, host: Arc<Host>) {
    let places = Arc::new(Semaphore::new(MAX_CLIENTS));
    loop {
        // Never closed.
        let Ok(place) = places.clone().acquire_owned().await else { return };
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
            let _place = place;
            let (reader, writer) = tokio::io::split(stream);
            session::serve_process(host, read(reader), writer).await;
        });
    }
}

/// The lines of a connection, as they come.
fn read(reader: impl tokio::io::AsyncRead + Send + Unpin + 'static) -> Inputs {
    let (queue, typed) = mpsc::channel(1);
    tokio::spawn(async move {
        let codec = LinesCodec::new_with_max_length(session::MAX_LINE);
        let mut lines = FramedRead::new(reader, codec);
        while let Some(line) = lines.next().await {
            let (input, goes_on) = match line {
                Ok(line) => (Input::Line(line), true),
                Err(error) => (Input::Wrong(format!("the line cannot be read: {error}")), false),
            };
            if queue.send(Typed { input, done: None }).await.is_err() || !goes_on {
                break;
            }
        }
        let _ = queue.send(Typed { input: Input::End, done: None }).await;
    });
    Inputs::new(typed)
}

impl Drop for Control {
    fn drop(&mut self) {
        self.accepting.abort();
        if cfg!(unix) {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Connections at the same time. Others wait.
const MAX_CLIENTS: usize = 256;

/// How long to wait when the system accepts no connection.
const AFTER_ERROR: Duration = Duration::from_millis(100);
