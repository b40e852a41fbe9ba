//! `rs2p share` and `rs2p fetch`: through a running node, or through a temporary one.

mod expansion;
mod notices;
mod running;

use std::env;
use std::io::{self, BufRead as _, Read as _};
use std::path::{Path, PathBuf};

use clap::Args;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::operation::{FetchMode, Sharing, rate};
use rs2p_control::output::Answer;
use rs2p_control::places::Places;
use rs2p_control::replies::files::OUTDATED;
use rs2p_files::{Link, LinkError};
use rs2p_host::node::files::{STAGED, arguments, fetch_directly, refuse_nested};
use rs2p_host::streams::signals::Signals;

use super::ask;
use super::pipes::{self, is_dash};
use super::target::Target;
use super::temporary::{self, Request, TemporaryOptions};

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct ShareOptions {
    /// The file or folder; - for standard input. Several arrive in a folder `files`
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,

    /// Share hidden files and folders as well, such as .git and .env; recognised secrets stay out
    #[arg(long)]
    hidden: bool,

    /// Leave out all paths that end with these names, such as target, '*.{log,tmp}' or build/cache; separate several by commas
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,

    /// End the share when one receiver has its copy
    #[arg(long)]
    once: bool,

    /// After a file has changed, serve the others to later receivers too, as a running node always does
    #[arg(long, conflicts_with = "once")]
    keep_going: bool,

    /// On a node of `rs2p kad`: print a link that stays the same when the path is shared again
    #[arg(long)]
    stable: bool,

    /// Send at most so many bytes per second to all receivers together, such as 500K or 2M
    #[arg(long, value_name = "RATE", value_parser = rate)]
    limit_rate: Option<u64>,

    #[command(flatten)]
    temporary_node: TemporaryOptions,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct FetchOptions {
    /// The link that `share` printed; - reads it from standard input
    link: String,

    /// A directory to put it in, or a new path; - writes a file to standard output
    #[arg(default_value = ".")]
    path: PathBuf,

    /// PATH is an earlier copy: receive what differs, and replace its files
    #[arg(long, requires = "path")]
    update: bool,

    /// With --update: replace files although PATH does not resemble the share, or they contain secrets
    #[arg(long, requires = "update")]
    force: bool,

    /// Receive at most so many bytes per second, such as 500K or 2M
    #[arg(long, value_name = "RATE", value_parser = rate)]
    limit_rate: Option<u64>,

    /// The server that forwards the data if the sharer is behind a router
    /// (`rs2p share --transport iroh`), unless the link names one [default: the public ones of
    /// iroh's authors]
    #[arg(long, env = "RS2P_RELAY", value_name = "URL")]
    relay: Option<String>,
}

pub(super) async fn share(target: &Target, options: &ShareOptions) -> Result<(), Error> {
    let ShareOptions {
        paths,
        hidden,
        exclude,
        once,
        keep_going,
        stable,
        limit_rate,
        temporary_node,
    } = options;
    let sharing = Sharing {
        exclude: exclude.clone(),
        once: *once,
        hidden: *hidden,
        stable: *stable,
        rate: *limit_rate,
    };
    let request = Request { paths, sharing, keep_going: *keep_going };
    refuse_nested(&Vec::from_iter(paths.iter().filter(|it| !is_dash(it)).cloned()))?;
    if let Some(slip) = expansion::find(&Vec::from_iter(env::args_os()), paths) {
        return Err(Error::usage(format!("nothing was shared: {slip}")));
    }
    if temporary_node.is_asked_for() && target.node.is_some() {
        let text = "--temporary and the options of a temporary node cannot be used with --node: leave it out, \
                    and unset RS2P_NODE";
        return Err(Error::usage(text));
    }
    if !temporary_node.is_asked_for() && !has_no_node(target) {
        let node = running::connect(target).await?;
        // A `kad` node publishes to everybody, so it has to be named.
        if node.layer != "kad" || target.naming.is_explicit {
            return running::share(node, target, &request).await;
        }
        if target.node.is_some() {
            return Err(Error::usage(
                "nothing was shared: RS2P_NODE names a `kad` node, which would publish it to everybody. To do \
                 that, name the node with --node; for a private link, add --temporary",
            ));
        }
    }
    temporary::share(target, temporary_node, &request).await
}

pub(super) async fn fetch(target: &Target, options: &FetchOptions) -> Result<(), Error> {
    let word = if options.link == "-" { read_link()? } else { options.link.clone() };
    if !arguments::is_private(&word) && !is_dash(&options.path) {
        return deliver(target, &word, options).await;
    }
    let mut signals = Signals::new().map_err(Error::failed)?;
    tokio::select! {
        biased;
        done = deliver(target, &word, options) => done,
        signal = signals.next() => {
            let remedy = match is_dash(&options.path) {
                true => "only a fetch to a path can be resumed".to_owned(),
                false => format!("the same command resumes it. {STAGED}"),
            };
            Err(temporary::unfinished(signal, &format!("the fetch was interrupted: {remedy}")))
        }
    }
}

/// Fetches, and prints the reply or the file.
async fn deliver(target: &Target, word: &str, options: &FetchOptions) -> Result<(), Error> {
    let relay = options.relay.as_deref();
    if !is_dash(&options.path) {
        let mode = match (options.update, options.force) {
            (false, _) => FetchMode::New,
            (true, false) => FetchMode::Update,
            (true, true) => FetchMode::Overwrite,
        };
        let reply = receive(target, word, &options.path, relay, (mode, options.limit_rate)).await?;
        return ask::finish(target, &reply);
    }
    if options.update || target.json {
        return Err(Error::usage("--update and --json cannot be used with - as the destination"));
    }
    let directory = pipes::private_directory()?;
    let copy = directory.path().join("copy");
    let reply = receive(target, word, &copy, relay, (FetchMode::File, options.limit_rate)).await?;
    if reply.check()?.get(OUTDATED).is_some() {
        notices::warn("the file has changed at the sharer since the link was made");
    }
    // The sharer may have ended, and taken the only other copy with it.
    pipes::print(copy).await.map_err(|error| match error.kind {
        ErrorKind::Output => {
            error.map_text(|it| format!("{it}. The data stays in {}", directory.keep().display()))
        }
        _ => error,
    })
}

/// Fetches through the node that the link needs.
async fn receive(
    target: &Target,
    word: &str,
    to: &Path,
    relay: Option<&str>,
    (mode, rate): (FetchMode, Option<u64>),
) -> Answer {
    let (link, lack) = match arguments::is_private(word)
        .then(|| arguments::link(word))
        .transpose()?
    {
        Some(link) if link.invitation().is_some() => {
            return fetch_directly(&link, to, relay, (mode, rate), &temporary::progress(target))
                .await;
        }
        Some(link) => (
            link.to_string(),
            "this link works only within its network. Start a node with the key of that network, or ask \
             for a link of `rs2p share --temporary`",
        ),
        None => (
            word.to_owned(),
            "this is no link of a temporary share, which begins with rs2p:. For a magnet link, \
             start a node in another terminal: rs2p kad --join HOST:PORT",
        ),
    };
    target.require_local()?;
    if has_no_node(target) {
        return Err(Error::unreachable(format!("no node is running here, and {lack}")));
    }
    running::fetch(target, &link, to, (mode, rate)).await
}

fn has_no_node(target: &Target) -> bool {
    target.node.is_none() && Places::of_this_machine().running().is_empty()
}

/// Reads only until the link is whole: a sharer that writes into the pipe keeps it open.
fn read_link() -> Result<String, Error> {
    let mut line = String::new();
    for next in rs2p_control::text::Decoded::new(io::stdin().take(MAX_LINK)).lines() {
        line += &next.map_err(|error| {
            Error::failed(format!("cannot read the link from standard input: {error}"))
        })?;
        if Link::find(&line) != Err(LinkError::Damaged) || line.len() > MAX_WRAPPED {
            break;
        }
    }
    match line.trim() {
        "" => Err(Error::usage("standard input has no link on its first line")),
        link => Ok(link.to_owned()),
    }
}

/// More bytes than any link has.
const MAX_LINK: u64 = 64 << 10;

/// Bytes of lines after which a wrapped link counts as damaged.
const MAX_WRAPPED: usize = 2 << 10;
