//! `rs2p backup`: the node sends a copy of its store, and this process writes it.

use std::io::{self, IsTerminal as _, Write};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::names::BACKUP_STREAM;
use rs2p_control::output::{Answer, Output};
use rs2p_control::replies::{Backup, BackupPart, BackupSize};
use rs2p_control::values::is_url;
use rs2p_host::node::render::{bytes, remark};
use rs2p_host::streams::signals::Signals;

use super::ask::finish;
use super::export::sync_directory;
use super::target::Target;
use super::value::path_word;

pub(super) async fn run(target: &Target, path: &Path) -> Result<(), Error> {
    let is_stdout = path == Path::new("-");
    if is_stdout && io::stdout().is_terminal() {
        return Err(Error::usage("a backup is binary: redirect standard output, or name a file"));
    }
    let mut node = target.connect().await?;
    if is_stdout {
        return receive(&mut node, io::stdout()).await?.check().map(drop);
    }
    let name = path_word(path)?;
    if path.symlink_metadata().is_ok() {
        return Err(Error::failed(format!("{name} exists already: choose another file")));
    }
    let directory = Path::new(&name).parent().unwrap_or(path);
    let mut signals = Signals::new()?;
    let size = tokio::select! {
        size = save(&mut node, directory, &name) => size?,
        _ = signals.next() => return Err(Error::interrupted("")),
    };
    let text = format!("copied the store to {name} ({})", bytes(size));
    finish(
        target,
        &Output::reply("backup").with(Backup { path: name.to_string(), size }).line([remark(text)]),
    )
}

/// Creates the file once it is complete and on the disk. Returns its size.
async fn save(node: &mut Connection, directory: &Path, name: &str) -> Result<u64, Error> {
    let partial = tempfile::Builder::new()
        .prefix(".rs2p-backup-")
        .tempfile_in(directory)
        .map_err(unwritable)?;
    let mut answer = receive(node, partial.as_file()).await?;
    if answer.kind().is_none() {
        partial.as_file().sync_all().map_err(unwritable)?;
        partial.persist_noclobber(name).map_err(|it| unwritable(it.error))?;
        sync_directory(directory).map_err(unwritable)?;
    } else if !is_url(&node.node) {
        // A node without room beside its store can write the file itself.
        answer = node.ask(&["backup", name], |_| {}).await?;
    }
    let BackupSize { size } = answer.check()?.read()?;
    if !Path::new(name).exists() {
        return Err(Error::failed(format!(
            "the node has written {name} where this process cannot see it, such as a private /tmp: \
             choose a path beside its store"
        )));
    }
    Ok(size)
}

/// Writes all parts, and returns the answer that follows them.
async fn receive(node: &mut Connection, mut out: impl Write) -> Answer {
    node.send(&[BACKUP_STREAM]).await?;
    let mut size = 0;
    loop {
        let output = node.next().await?.ok_or_else(|| node.ended())?;
        if !output.is_event() {
            if output.kind().is_none() && output.read::<BackupSize>()?.size != size {
                return Err(Error::new(
                    ErrorKind::Incomplete,
                    "the backup is incomplete: try again",
                ));
            }
            return out.flush().map(|()| output).map_err(unwritable);
        }
        let part =
            BASE64_STANDARD.decode(output.read::<BackupPart>()?.base64).map_err(Error::failed)?;
        out.write_all(&part).map_err(unwritable)?;
        size += part.len() as u64;
    }
}

fn unwritable(error: io::Error) -> Error {
    Error::new(ErrorKind::Output, format!("cannot write the backup: {error}"))
}
