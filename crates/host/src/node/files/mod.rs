//! Private shares of `sync`, `chord` and `mesh` nodes, and what they have in common with the public ones of `kad`.

pub mod arguments;
pub mod progress_bar;
pub mod replies;
mod transfer;
mod update;

use std::path::Path;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::operation::{FetchMode, FileOperation, Sharing};
use rs2p_control::output::{Answer, Output, Style, name};
use rs2p_control::replies::events::Reason;
use rs2p_control::replies::files::{OfPath, SharedFile, SharedFiles, SharedPaths};
use rs2p_control::replies::mesh::OfPeer;
use rs2p_files::{FetchError, Files, FilesEvent, FilesSocket, Held, Link, TemporaryNode};
use rs2p_mesh::MeshSocket;

use crate::classify::classify;
use crate::streams::progress::Progress;
use arguments::place;
use progress_bar::{Hashing, StageProgress, Step};
use transfer::{answer, destination};
pub(crate) use update::Update;

pub use transfer::{IS_FOLDER, PIPE_IT, STAGED, identity, refuse_nested, selection, share_failure};

/// The files of a node over a mesh.
pub(crate) struct FilesPart {
    /// Only a node with a key has one.
    socket: Option<FilesSocket>,
    relay: Option<String>,
}

impl FilesPart {
    pub(crate) fn new(mesh: &MeshSocket, relay: Option<String>) -> Self {
        let socket = mesh.protocol().map(FilesSocket::new);
        Self { socket, relay }
    }

    pub(crate) async fn run(&self, operation: FileOperation, progress: &Progress) -> Answer {
        match operation {
            FileOperation::Share { paths, sharing } => self.share(&paths, &sharing, progress).await,
            FileOperation::Unshare(path) => self.unshare(&path).await,
            FileOperation::Shared => self.shared(),
            FileOperation::Fetch { link, to, mode, rate } => {
                self.fetch(&link, &to, (mode, rate), progress).await
            }
        }
    }

    /// The paths that `unshare` takes.
    pub(crate) fn shared_paths(&self) -> Vec<String> {
        let all = self.socket.iter().flat_map(FilesSocket::shared).flatten();
        all.filter_map(|held| arguments::word(&held.path)).collect()
    }

    /// Gives up the handle, which would keep the node running when the layer closes its own.
    pub(crate) async fn close(&self) {
        if let Some(files) = self.socket.as_ref().and_then(|it| it.mesh().protocol::<Files>()) {
            // The layer reports what is not saved.
            let _ = files.close().await;
        }
    }

    fn socket(&self) -> Result<&FilesSocket, Error> {
        let text = "this node has no network key, which sharing among nodes needs: create one with \
                    `rs2p network new FILE`, and start all nodes with --key FILE. `rs2p share --temporary PATH` \
                    sends a file without a network";
        self.socket.as_ref().ok_or_else(|| Error::new(ErrorKind::Unsupported, text))
    }

    async fn share(&self, words: &[String], sharing: &Sharing, progress: &Progress) -> Answer {
        sharing.check(false)?;
        let (socket, paths) = (
            self.socket()?.with_rate(sharing.rate),
            Vec::from_iter(words.iter().map(|it| place(it))),
        );
        refuse_nested(&paths)?;
        let selection = selection(&paths, sharing).once(sharing.once);
        let hashing = Hashing::new(progress);
        let shared = socket
            .share_all(selection, hashing.of_bytes(&paths[0]))
            .await
            .map_err(share_failure)?;
        let remarks = shared.warnings.iter().cloned().chain([MEMBERS.to_owned()]);
        Ok(remarks
            .fold(replies::shared(words, &shared), |reply, it| reply.line([(Style::Faint, it)])))
    }

    async fn unshare(&self, path: &str) -> Answer {
        let was_shared = self.socket()?.unshare(place(path)).await.map_err(classify)?;
        replies::unshared(path, was_shared, "nodes that have fetched it keep their copies")
    }

    fn shared(&self) -> Answer {
        let each_path = |mut held: Held| {
            let paths = [held.path.clone()].into_iter().chain(std::mem::take(&mut held.others));
            paths.map(move |path| {
                held.path = path;
                held.clone()
            })
        };
        let all = Vec::from_iter(
            self.socket()?.shared().map_err(classify)?.into_iter().flat_map(each_path),
        );
        let listed = |held: &Held| SharedFile {
            path: held.path.to_string_lossy().into_owned(),
            size: held.size,
            files: Some(held.files),
            link: Some(held.link.to_string()),
            magnet: None,
        };
        let paths = all.iter().map(|held| held.path.to_string_lossy().into_owned()).collect();
        let output = Output::reply("shared")
            .with(SharedPaths { paths })
            .with(SharedFiles { files: all.iter().map(listed).collect() });
        Ok(replies::listing(output, all.iter().map(|it| (&*it.path, it.size, it.link.to_string()))))
    }

    async fn fetch(
        &self,
        link: &str,
        to: &str,
        (mode, rate): (FetchMode, Option<u64>),
        progress: &Progress,
    ) -> Answer {
        let (link, to) = (arguments::link(link)?, place(to));
        if link.invitation().is_some() {
            return fetch_directly(&link, &to, self.relay.as_deref(), (mode, rate), progress).await;
        }
        let socket = self.socket()?.with_rate(rate);
        match socket.fetch_into(&link, destination(&to, mode), fetching(progress, &to)).await {
            Err(FetchError::NotFound { .. })
                if socket.mesh().peers().map_err(classify)?.is_empty() =>
            {
                let text = "this node has no peers: connect it to the network in which the link was shared";
                Err(Error::new(ErrorKind::NoPeers, text))
            }
            result => answer(result, mode),
        }
    }
}

/// Fetches a link with an invitation, through a temporary node.
pub async fn fetch_directly(
    link: &Link,
    to: &Path,
    relay: Option<&str>,
    (mode, rate): (FetchMode, Option<u64>),
    progress: &Progress,
) -> Answer {
    let (mut builder, mut close) = (TemporaryNode::builder().rate(rate), None);
    let addresses = link.invitation().map(|it| it.addresses()).unwrap_or_default();
    if addresses.iter().any(|address| address.key().is_some()) {
        let relay = link.invitation().and_then(|it| it.relay()).or(relay);
        let iroh = crate::config::network::iroh(relay, false)?;
        (builder, close) = (builder.transport(iroh.transport), Some(iroh.close));
    }
    let (fetched, is_relayed) = (
        builder.fetch_into(link, destination(to, mode), fetching(progress, to)).await,
        close.is_some(),
    );
    if let Some(close) = close {
        close.await;
    }
    match fetched {
        Err(error @ FetchError::Unreachable { .. }) if !is_relayed => {
            let text = format!(
                "{error}. A sharer behind a router needs `--transport iroh`: see `rs2p help share`"
            );
            Err(Error::unreachable(text))
        }
        result => answer(result, mode),
    }
}

fn fetching<'a>(
    progress: &Progress,
    to: &'a Path,
) -> impl FnMut(rs2p_files::Progress) + Send + use<'a> {
    let mut stage = StageProgress::new(progress, "fetch", "fetching");
    move |at| stage.at(&Step::of_bytes(to, at))
}

/// What an event is printed as, if at all. Every subscriber gets it, so it contains no link.
pub fn event(event: &FilesEvent) -> Option<Output> {
    match event {
        FilesEvent::Sent { peer, path, missing, .. } => {
            let (peer, path) = (peer.to_string(), path.to_string_lossy());
            let line =
                [(Style::Good, "sent ".into()), (Style::Plain, format!("{path} to ")), name(&peer)];
            let output = Output::event("sent")
                .with(OfPeer { peer })
                .with(OfPath { path: path.into_owned() })
                .line(line);
            Some(replies::with_paths(output, replies::MISSING, "without", missing))
        }
        FilesEvent::LeftOut { reason, .. } => {
            let output = Output::event("left_out").with(Reason { reason: reason.to_string() });
            Some(output.line([(Style::Bad, format!("not sent: {reason}"))]))
        }
        FilesEvent::Withdrawn { path, reason, .. } => {
            let text = format!("{} is no longer shared: {reason}", path.display());
            let output = Output::event("withdrawn")
                .with(OfPath { path: path.to_string_lossy().into_owned() });
            Some(output.with(Reason { reason: reason.to_string() }).line([(Style::Bad, text)]))
        }
        _ => None,
    }
}

/// Who can fetch the share of a running node.
pub const MEMBERS: &str =
    "Members of this node's network with this link can get it with `rs2p fetch LINK`.";
