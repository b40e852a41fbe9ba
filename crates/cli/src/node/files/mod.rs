//! Private shares of `sync`, `chord` and `mesh` nodes, and what they have in common with the public ones of `kad`.

pub(crate) mod arguments;
pub(crate) mod progress_bar;
pub(crate) mod replies;

use std::path::Path;

use rs2p_files::{FetchError, Files, FilesEvent, FilesSocket, Held, Link, TemporaryNode};
use rs2p_mesh::MeshSocket;
use serde_json::{Value as Json, json};

use crate::model::classify::Classify as _;
use crate::model::error::{Error, ErrorKind};
use crate::model::names::{CANCEL, WAIT};
use crate::model::operation::FileOperation;
use crate::model::output::{Answer, Output, Style, name};
use crate::model::spec::{CommandSpec, Completes};
use crate::term::progress::Progress;
use arguments::place;
use progress_bar::{Hashing, StageProgress, Step};

/// The commands for files of all nodes over a mesh.
pub(crate) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "share",
        "share PATH",
        "share a file or directory privately, and print its link",
        (1, Some(2)),
        Completes::Paths,
    )
    .in_background(),
    UNSHARE,
    SHARED,
    CommandSpec::new(
        "fetch",
        "fetch LINK [PATH]",
        "fetch the file or directory of a link into this directory, or to a path",
        (1, Some(2)),
        Completes::Nothing,
    )
    .in_background(),
    CommandSpec::plain(WAIT, "wait until share and fetch are done"),
    CommandSpec::plain(CANCEL, "stop them"),
];

pub(crate) const UNSHARE: CommandSpec = CommandSpec::new(
    "unshare",
    "unshare PATH",
    "stop sharing a file or directory",
    (1, Some(1)),
    Completes::Shared,
);

pub(crate) const SHARED: CommandSpec =
    CommandSpec::plain("shared", "list the shared files, and their links");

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

    /// Runs a command of [`COMMANDS`].
    pub(crate) async fn run(&self, operation: FileOperation, progress: &Progress) -> Answer {
        match operation {
            // Hidden files are always shared, but scripts for `kad` may ask for them.
            FileOperation::Share { path, .. } => self.share(&path, progress).await,
            FileOperation::Unshare(path) => self.unshare(&path).await,
            FileOperation::Shared => self.shared(),
            FileOperation::Fetch { link, to } => self.fetch(&link, &to, progress).await,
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

    async fn share(&self, word: &str, progress: &Progress) -> Answer {
        let (path, hashing) = (place(word), Hashing::new(progress));
        let shared = self.socket()?.share(&path, hashing.of_bytes(&path)).await;
        Ok(replies::shared(word, &shared?))
    }

    async fn unshare(&self, path: &str) -> Answer {
        let was_shared = self.socket()?.unshare(place(path)).await?;
        replies::unshared(path, was_shared, "nodes that have fetched it keep their copies")
    }

    fn shared(&self) -> Answer {
        let all = self.socket()?.shared()?;
        let to_json = |Held { link, path, size, files, .. }: &Held| {
            let (link, path) = (link.to_string(), path.to_string_lossy());
            json!({ "path": path, "size": size, "files": files, "link": link })
        };
        let output = Output::reply("shared")
            .field("paths", all.iter().map(|held| held.path.to_string_lossy()).collect::<Json>())
            .field("files", all.iter().map(to_json).collect::<Json>());
        Ok(replies::listing(output, all.iter().map(|it| (&*it.path, it.size, it.link.to_string()))))
    }

    async fn fetch(&self, link: &str, to: &str, progress: &Progress) -> Answer {
        let (link, to) = (arguments::link(link)?, place(to));
        if link.invitation().is_some() {
            return fetch_directly(&link, &to, self.relay.as_deref(), false, progress).await;
        }
        let socket = self.socket()?;
        match socket.fetch(&link, &to, fetching(progress, &to)).await {
            Ok(fetched) => Ok(replies::received(&fetched)),
            Err(FetchError::NotFound { .. }) if socket.mesh().peers()?.is_empty() => {
                let text = "this node has no peers: connect it to the network in which the link was shared";
                Err(Error::new(ErrorKind::NoPeers, text))
            }
            Err(error) => Err(Error::from(error)),
        }
    }
}

/// Fetches a link with an invitation, through a temporary node.
pub(crate) async fn fetch_directly(
    link: &Link,
    to: &Path,
    relay: Option<&str>,
    updates: bool,
    progress: &Progress,
) -> Answer {
    let (mut builder, mut close) = (TemporaryNode::builder().update(updates), None);
    let addresses = link.invitation().map(|it| it.addresses()).unwrap_or_default();
    if addresses.iter().any(|address| address.key().is_some()) {
        let relay = link.invitation().and_then(|it| it.relay()).or(relay);
        let iroh = crate::config::network::iroh(relay, false)?;
        (builder, close) = (builder.transport(iroh.transport), Some(iroh.close));
    }
    let (fetched, is_relayed) =
        (builder.fetch(link, to, fetching(progress, to)).await, close.is_some());
    if let Some(close) = close {
        close.await;
    }
    match fetched {
        Ok(fetched) => Ok(replies::received(&fetched)),
        Err(FetchError::Incomplete { path, missing, .. }) => Ok(replies::lacking(&path, &missing)),
        Err(error @ (FetchError::Ended | FetchError::HoldersLost { .. } | FetchError::Changed)) => {
            Err(Error::from(error).map_text(|it| format!("{it}. {STAGED}")))
        }
        Err(error @ FetchError::Unreachable { .. }) if !is_relayed => {
            let text = format!(
                "{error}. A sharer behind a router needs `--transport iroh`: see `rs2p help share`"
            );
            Err(Error::new(error.kind(), text))
        }
        Err(error) => Err(Error::from(error)),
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
pub(crate) fn event(event: &FilesEvent) -> Option<Output> {
    match event {
        FilesEvent::Sent { peer, path, .. } => {
            let (peer, path) = (peer.to_string(), path.to_string_lossy());
            let line =
                [(Style::Good, "sent ".into()), (Style::Plain, format!("{path} to ")), name(&peer)];
            Some(Output::event("sent").field("peer", peer).field("path", path).line(line))
        }
        FilesEvent::LeftOut { reason, .. } => {
            let output = Output::event("left_out").field("reason", reason.to_string());
            Some(output.line([(Style::Bad, format!("not sent: {reason}"))]))
        }
        FilesEvent::Withdrawn { path, reason, .. } => {
            let text = format!("{} is no longer shared: {reason}", path.display());
            let output = Output::event("withdrawn").field("path", path.to_string_lossy());
            Some(output.field("reason", reason.to_string()).line([(Style::Bad, text)]))
        }
        _ => None,
    }
}

pub(crate) const STAGED: &str = "What has arrived stays in a directory *.rs2p-incomplete";
