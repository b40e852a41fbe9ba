//! Standard input and output as shared files. Both pass through a temporary file: a link names the hash of its content,
//! and parts arrive in any order.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::printable;
use rs2p_host::node::files::IS_FOLDER;
use tempfile::TempDir;
use tokio::sync::oneshot;

pub(super) fn is_dash(path: &Path) -> bool {
    path.as_os_str() == "-"
}

pub(super) fn private_directory() -> Result<TempDir, Error> {
    let builder = &mut tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    builder.prefix("rs2p-").tempdir().map_err(cannot_buffer)
}

/// Replaces `-` by a file `stdin` with all of standard input, which lasts as long as the returned directory.
pub(super) async fn spool(paths: &[PathBuf]) -> Result<(Vec<PathBuf>, Option<TempDir>), Error> {
    if !paths.iter().any(|it| is_dash(it)) {
        return Ok((paths.to_vec(), None));
    }
    let directory = private_directory()?;
    let file = directory.path().join("stdin");
    let paths = paths.iter().map(|it| if is_dash(it) { &file } else { it }).cloned().collect();
    detached(move || io::copy(&mut io::stdin(), &mut File::create(file)?).map(drop))
        .await
        .map_err(cannot_buffer)?;
    Ok((paths, Some(directory)))
}

pub(super) async fn print(path: PathBuf) -> Result<(), Error> {
    if path.is_dir() {
        return Err(Error::usage(IS_FOLDER));
    }
    let print = move || {
        let (mut file, mut out) = (io::BufReader::new(File::open(path)?), io::stdout());
        if !out.is_terminal() {
            return io::copy(&mut file, &mut out).and_then(|_| out.flush());
        }
        io::BufRead::split(file, b'\n')
            .try_for_each(|line| writeln!(out, "{}", printable(&String::from_utf8_lossy(&line?))))
    };
    detached(print)
        .await
        .map_err(|error| Error::new(ErrorKind::Output, format!("cannot write the output: {error}")))
}

/// Unlike a blocking task, it does not delay the end of the program after a signal.
async fn detached(work: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    let (sender, result) = oneshot::channel();
    std::thread::spawn(move || sender.send(work()));
    result.await.map_err(io::Error::other)?
}

fn cannot_buffer(error: io::Error) -> Error {
    Error::failed(format!("cannot write a temporary file: {error}. TMPDIR selects its directory"))
}
