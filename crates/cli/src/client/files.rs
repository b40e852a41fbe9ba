//! `rs2p share` and `rs2p fetch`: through a running node, or through a temporary one.

use std::fs::File;
use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::path::PathBuf;

use clap::Args;
use rs2p_files::{Link, LinkError};

use super::ask::{ask, ask_on};
use super::pipes::is_dash;
use super::temporary::{self, TemporaryOptions};
use super::verbs::{Target, path_word};
use crate::config::home::Places;
use crate::model::error::{Error, ErrorKind};
use crate::model::names::HIDDEN;
use crate::node::files::{STAGED, arguments};
use crate::term::signals::Signals;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct ShareOptions {
    /// The file or folder; - for standard input. Several arrive in a folder `files`, and imply --temporary
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,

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

    /// A directory to put it in, or a new path; - writes a file to standard output
    #[arg(default_value = ".")]
    path: PathBuf,

    /// PATH is an earlier copy: receive what differs, and replace its files. Only for a temporary share
    #[arg(long, requires = "path")]
    update: bool,

    /// The relay of a sharer with --transport iroh whose link names none [default: the public ones of iroh's authors]
    #[arg(long, env = "RS2P_RELAY", value_name = "URL")]
    relay: Option<String>,
}

pub(super) async fn share(target: &Target, options: &ShareOptions) -> Result<(), Error> {
    let ShareOptions { paths, hidden, temporary_node } = options;
    let is_temporary = temporary_node.is_asked_for() || paths.len() > 1 || is_dash(&paths[0]);
    if is_temporary && target.node.is_some() {
        let text = "several paths, -, --temporary and the options of a temporary node cannot be used with \
                    --node: leave it out, and unset RS2P_NODE";
        return Err(Error::usage(text));
    }
    if is_temporary || has_no_node(target) {
        return temporary::share(target, temporary_node, paths).await;
    }
    let node = target.connect().await.map_err(|failure| match failure.kind {
        ErrorKind::Usage => {
            failure.map_text(|text| format!("{text}; --temporary shares without them"))
        }
        _ => failure,
    })?;
    if node.layer == "kad" {
        let text =
            "is in the public network, where everybody can read this; --temporary shares privately";
        let warning = format!("the node `{}` {text}", node.node);
        let is_attended =
            io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal();
        // An explicit --node counts as confirmation.
        if target.node.is_none() && is_attended {
            confirm(&warning)?;
        } else if !target.quiet {
            // Nobody may read remarks.
            let _ = writeln!(io::stderr(), "{warning}");
        }
    }
    let flag = hidden.then(|| HIDDEN.to_owned());
    let words: Vec<_> =
        ["share".to_owned()].into_iter().chain(flag).chain([path_word(&paths[0])?]).collect();
    ask_on(node, target, &words).await
}

/// Asks at the terminal itself, because any of the three streams can be redirected.
fn confirm(warning: &str) -> Result<(), Error> {
    let [input, output] = if cfg!(windows) { ["CONIN$", "CONOUT$"] } else { ["/dev/tty"; 2] };
    let mut output: Box<dyn io::Write> = match File::options().write(true).open(output) {
        Ok(file) => Box::new(file),
        Err(_) => Box::new(io::stderr()),
    };
    write!(output, "{warning}\nPublish it? This cannot be undone. [y/N] ")?;
    let mut answer = String::new();
    match File::open(input) {
        Ok(file) => io::BufReader::new(file).read_line(&mut answer)?,
        Err(_) => io::stdin().read_line(&mut answer)?,
    };
    let is_yes = ["y", "yes"].contains(&&*answer.trim().to_lowercase());
    if is_yes {
        Ok(())
    } else {
        Err(Error::failed("nothing was published; with --node NAME, `share` does not ask"))
    }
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
            let remedy = match is_dash(&options.path) {
                true => "only a fetch to a path can be resumed".to_owned(),
                false => format!("the same command resumes it. {STAGED}"),
            };
            Err(temporary::unfinished(signal, &format!("the fetch was interrupted: {remedy}")))
        }
    }
}

async fn fetch_private(target: &Target, link: &Link, options: &FetchOptions) -> Result<(), Error> {
    if link.invitation().is_some() {
        return temporary::fetch(
            target,
            link,
            &options.path,
            options.relay.as_deref(),
            options.update,
        )
        .await;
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
    if options.update || is_dash(&options.path) {
        return Err(Error::usage(
            "--update and - need the link of a temporary share: fetch into a directory",
        ));
    }
    if has_no_node(target) {
        return Err(Error::unreachable(format!("no node is running here, and {lack}")));
    }
    ask(target, &["fetch".to_owned(), link, path_word(&options.path)?]).await
}

fn has_no_node(target: &Target) -> bool {
    target.node.is_none() && Places::of_this_machine().running().is_empty()
}

/// Reads only until the link is whole: a sharer that writes into the pipe keeps it open.
fn read_link() -> Result<String, Error> {
    let mut line = String::new();
    for next in io::stdin().lock().take(MAX_LINK).lines() {
        line += &next.map_err(|error| {
            Error::failed(format!("cannot read the link from standard input: {error}"))
        })?;
        if Link::find(&line) != Err(LinkError::Damaged) || line.len() > MAX_WRAPPED {
            break;
        }
    }
    match line.trim_start_matches('\u{feff}').trim() {
        "" => Err(Error::usage("standard input has no link on its first line")),
        link => Ok(link.to_owned()),
    }
}

/// More bytes than any link has.
const MAX_LINK: u64 = 64 << 10;

/// Bytes of lines after which a wrapped link counts as damaged.
const MAX_WRAPPED: usize = 2 << 10;
