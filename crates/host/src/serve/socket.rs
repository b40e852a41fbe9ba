//! The socket file of a node, which it opens again if somebody removes it.
//!
//! The socket is in the first usable directory of the node. The others have a link to it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use interprocess::local_socket::tokio::Listener;
use interprocess::local_socket::{GenericFilePath, ListenerOptions, ToFsName as _};
use rs2p_control::presence::{Presence, ShortPath, file_id};

/// Holds the node's name, and removes its socket when it is dropped.
pub(crate) struct SocketFile {
    presence: Presence,
    /// The paths that belong to the node.
    paths: Vec<PathBuf>,
    /// The path and the identity of the socket.
    bound: Option<(PathBuf, Option<(u64, u64)>)>,
    is_failing: bool,
}

impl SocketFile {
    pub(crate) fn new(presence: Presence) -> Self {
        Self { presence, paths: Vec::new(), bound: None, is_failing: false }
    }

    /// Makes the node reachable. Returns a new listener if that needs one.
    pub(crate) fn restore(&mut self) -> Option<Listener> {
        self.paths = self.presence.renew();
        let result = self.bind();
        if let (Err(reason), false) = (&result, self.is_failing) {
            tracing::warn!("other processes cannot command this node: {reason}");
        }
        self.is_failing = result.is_err();
        #[cfg(unix)]
        if let (Some((socket, _)), false) = (&self.bound, self.is_failing) {
            for path in self.paths.iter().filter(|path| *path != socket) {
                if let Err(error) = link(socket, path) {
                    tracing::debug!(%error, "cannot link {} to the socket", path.display());
                }
            }
        }
        result.ok().flatten()
    }

    fn bind(&mut self) -> Result<Option<Listener>, String> {
        let mut reason = None;
        for path in &self.paths {
            let id = id_of(path);
            let exists = id.is_some() || !cfg!(unix);
            if exists && self.bound.as_ref().is_some_and(|it| (&it.0, it.1) == (path, id)) {
                return Ok(None);
            }
            match listen(path) {
                Ok(listener) => {
                    self.bound = Some((path.clone(), id_of(path)));
                    return Ok(Some(listener));
                }
                Err(error) => {
                    reason.get_or_insert(format!("{} cannot be opened: {error}", path.display()));
                }
            }
        }
        Err(reason.unwrap_or_else(|| "the directory of its socket was removed".to_owned()))
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        for path in self.paths.iter().filter(|_| cfg!(unix)) {
            // The next node of this name removes what is left.
            let _ = fs::remove_file(path);
        }
    }
}

fn id_of(path: &Path) -> Option<(u64, u64)> {
    // Looking at a named pipe would connect to it.
    cfg!(unix).then(|| fs::symlink_metadata(path).ok()).flatten().map(|it| file_id(&it))
}

#[cfg(unix)]
fn link(socket: &Path, path: &Path) -> io::Result<()> {
    let socket = std::path::absolute(socket)?;
    if fs::read_link(path).is_ok_and(|target| target == socket) {
        return Ok(());
    }
    // If it stays, the next call fails.
    let _ = fs::remove_file(path);
    std::os::unix::fs::symlink(socket, path)
}

fn listen(path: &Path) -> io::Result<Listener> {
    // The node holds the lock on this name: whatever is there is a leftover.
    if cfg!(unix) {
        let _ = fs::remove_file(path);
    }
    let short = ShortPath::to(path)?;
    let options = || {
        let name = short.as_path().to_fs_name::<GenericFilePath>()?;
        // A listener that is replaced must not remove the file of its successor.
        Ok::<_, io::Error>(ListenerOptions::new().name(name).reclaim_name(false))
    };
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
