//! Sends a copy of the store to a client, which may see other files than the node.
//!
//! The copy is first written beside the store, so the node's disk needs room for it.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::names::BACKUP_STREAM;
use rs2p_control::output::{Answer, Output};
use rs2p_control::replies::{BackupPart, BackupSize};
use rs2p_control::rights::Need;

use crate::node::host::Host;
use crate::node::permit::Permit;
use crate::streams::printer::Printer;
use crate::streams::progress::Progress;

pub(super) async fn send(host: &Host, permit: &Permit, printer: &Printer) -> Answer {
    permit.check(Need::backup)?;
    let store = host.store.lock().await;
    // Beside the store: the directory for temporary files may be in memory, or missing.
    let parent = store
        .as_deref()
        .and_then(Path::parent)
        .ok_or_else(|| Error::failed("this node has no store: use `rs2p export`"))?;
    let directory = tempfile::Builder::new().prefix(".rs2p-backup-").tempdir_in(parent)?;
    let path = directory.path().join("copy");
    let backup = host.parse("backup", &[path.display().to_string()])?;
    // The node chooses the file, so the client needs no right to the node's files.
    host.execute(backup, &Permit::Local, &Progress::unreported()).await?;
    let file = Arc::new(File::open(path)?);
    // The open file outlives its name, so a node that is killed from now on leaves nothing behind.
    let _directory = (!cfg!(unix)).then_some(directory);
    let size = file.metadata()?.len();
    for _ in 0..size.div_ceil(PART) {
        let (file, mut part) = (file.clone(), Vec::new());
        let read =
            move || file.take(PART).read_to_end(&mut part).map(|_| BASE64_STANDARD.encode(part));
        let base64 = tokio::task::spawn_blocking(read).await.map_err(Error::failed)??;
        if !printer.print_paced(&Output::event(BACKUP_STREAM).with(BackupPart { base64 })).await {
            return Err(Error::new(ErrorKind::Output, "the client has left"));
        }
    }
    Ok(Output::reply(BACKUP_STREAM).with(BackupSize { size }))
}

/// Bytes of the store in one event.
const PART: u64 = 192 << 10;
