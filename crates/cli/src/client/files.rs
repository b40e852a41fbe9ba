//! `rs2p share` and `rs2p fetch`: through a running node, or through a temporary one.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::path::PathBuf;

use clap::Args;
use rs2p_files::Link;

use super::ask::{ask, ask_on};
use super::temporary::{self, TemporaryOptions};
use super::verbs::{Target, path_word};
use crate::config::home::Places;
use crate::model::error::{Error, ErrorKind};
use crate::model::names::HIDDEN;
use crate::node::files::arguments;
use crate::term::signals::Signals;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct ShareOptions {
    /// The file or folder
    path: PathBuf,

    /// On a node of `rs2p kad`: share hidden files and folders as well, as all other nodes do
    #[arg(long)]
    hidden: bool,

    #[command(flatten)]
    temporary_node: TemporaryOptions,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct FetchOptions {
    /// The link that `share` printed; - reads it from standard input
    link: String,

    /// A directory to put it in, or a new path
    #[arg(default_value = ".")]
    path: PathBuf,

    /// The relay of a sharer with --transport iroh [default: the public ones of iroh's authors]
    #[cfg_attr(feature = "nat", arg(long, env = "RS2P_RELAY", value_name = "URL"))]
    #[cfg_attr(not(feature = "nat"), arg(skip))]
    relay: Option<String>,
}

pub(super) async fn share(target: &Target, options: &ShareOptions) -> Result<(), Error> {
    let ShareOptions { path, hidden, temporary_node } = options;
    if temporary_node.is_asked_for() && target.node.is_some() {
        let text = "--temporary and the options of a temporary node cannot be used with --node";
        return Err(Error::usage(text));
    }
    if temporary_node.is_asked_for() || has_no_node(target) {
        return temporary::share(target, temporary_node, path).await;
    }
    let node = target.connect().await.map_err(|failure| match failure.kind {
        ErrorKind::Usage => {
            failure.map_text(|text| format!("{text}; --temporary shares without them"))
        }
        _ => failure,
    })?;
    if node.layer == "kad" && !target.quiet && io::stderr().is_terminal() {
        let text =
            "is in the public network, where everybody can read this; --temporary shares privately";
        // A terminal that is gone is no reason to stop the command.
        let _ = writeln!(io::stderr(), "the node `{}` {text}", node.node);
    }
    let flag = hidden.then(|| HIDDEN.to_owned());
    let words: Vec<_> =
        ["share".to_owned()].into_iter().chain(flag).chain([path_word(path)?]).collect();
    ask_on(node, target, &words).await
}

pub(super) async fn fetch(target: &Target, options: &FetchOptions) -> Result<(), Error> {
    let word = if options.link == "-" { read_link()? } else { options.link.clone() };
    if !arguments::is_private(&word) {
        let lack = "this is no link of a temporary share, which begins with rs2p:. For a magnet link, \
                    start a node in another terminal: rs2p kad --join HOST:PORT";
        return ask_node(target, word, options, lack).await;
    }
    let link = arguments::link(&word)?;
    let mut signals = Signals::new().map_err(Error::failed)?;
    tokio::select! {
        biased;
        done = fetch_private(target, &link, options) => done,
        signal = signals.next() => {
            Err(temporary::unfinished(signal, "the fetch was interrupted: the same command resumes it"))
        }
    }
}

async fn fetch_private(target: &Target, link: &Link, options: &FetchOptions) -> Result<(), Error> {
    if link.invitation().is_some() {
        return temporary::fetch(target, link, &options.path, options.relay.as_deref()).await;
    }
    let lack = "this link works only within its network. Start a node with the key of that network, or ask \
                for a link of `rs2p share --temporary`";
    ask_node(target, link.to_string(), options, lack).await
}

/// `lack` explains why the link needs a node.
async fn ask_node(
    target: &Target,
    link: String,
    options: &FetchOptions,
    lack: &str,
) -> Result<(), Error> {
    target.require_local()?;
    if has_no_node(target) {
        return Err(Error::unreachable(format!("no node is running here, and {lack}")));
    }
    ask(target, &["fetch".to_owned(), link, path_word(&options.path)?]).await
}

fn has_no_node(target: &Target) -> bool {
    target.node.is_none() && Places::of_this_machine().running().is_empty()
}

/// The first line: a sharer that writes into the pipe keeps it open.
fn read_link() -> Result<String, Error> {
    let mut line = String::new();
    let read = io::stdin().lock().take(MAX_LINK).read_line(&mut line);
    read.map_err(|error| {
        Error::failed(format!("cannot read the link from standard input: {error}"))
    })?;
    match line.trim_start_matches('\u{feff}').trim() {
        "" => Err(Error::usage("standard input has no link on its first line")),
        link => Ok(link.to_owned()),
    }
}

/// More bytes than any link has.
const MAX_LINK: u64 = 64 << 10;
