//! `rs2p share` and `rs2p fetch` through a running node, which may see other files than its caller.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::names::IDENTIFY;
use rs2p_control::operation::{FetchMode, Sharing, rate_words};
use rs2p_control::output::{Answer, Output};
use rs2p_control::replies::files::{FetchedCopy, Identity, PrivateShare, SharedPaths};
use rs2p_host::node::files::{MEMBERS, PIPE_IT, identity};
use rs2p_host::streams::signals::Signals;

use super::notices::{left_out_of, warnings_of};
use crate::client::ask::{answer_of, finish};
use crate::client::pipes::{self, is_dash};
use crate::client::target::Target;
use crate::client::temporary::{Request, remark, unfinished};
use crate::client::value::path_word;
use crate::term::stdout;

/// Connects to the node that is to share.
pub(super) async fn connect(target: &Target) -> Result<Connection, Error> {
    target.require_local()?;
    target.connect().await.map_err(|failure| match failure.kind {
        ErrorKind::Usage => {
            failure.map_text(|text| format!("{text}; --temporary shares without them"))
        }
        _ => failure,
    })
}

pub(super) async fn share(
    mut node: Connection,
    target: &Target,
    request: &Request<'_>,
) -> Result<(), Error> {
    let Request { paths, sharing, .. } = request;
    let input = paths.iter().position(|it| is_dash(it));
    sharing.check(node.layer == "kad")?;
    if node.layer == "kad" {
        if paths.len() > 1 || input.is_some() || !sharing.is_basic() {
            let text = "a `kad` node publishes one whole path. For several, -, --exclude or --once, share \
                        privately: use --temporary in place of --node";
            return Err(Error::usage(text));
        }
        let public = "this node is in the public network, where everybody can read the share";
        remark(target, &Output::note(public));
    }
    let Some(input) = input else { return share_paths(&mut node, target, paths, sharing).await };

    // The file with standard input lasts as long as this process.
    let mut signals = Signals::new().map_err(Error::failed)?;
    let prepare = async {
        let (paths, spool) = pipes::spool(paths).await?;
        share_paths(&mut node, target, &paths, sharing).await?;
        Ok::<_, Error>((paths[input].clone(), spool))
    };
    let (file, _spool) = tokio::select! {
        prepared = prepare => prepared?,
        signal = signals.next() => return Err(unfinished(signal, "interrupted before the link was ready")),
    };
    remark(target, &Output::note("Standard input is shared as long as this command runs."));
    let signal = tokio::select! {
        ended = until_unshared(&mut node, &file) => return ended,
        signal = signals.next() => signal,
    };
    target.connect().await?.ask(&["unshare", &path_word(&file)?], |_| {}).await?;
    match sharing.once {
        true => Err(unfinished(signal, "interrupted before a receiver had its copy")),
        false => Ok(()),
    }
}

async fn share_paths(
    node: &mut Connection,
    target: &Target,
    paths: &[PathBuf],
    sharing: &Sharing,
) -> Result<(), Error> {
    let mut words = [vec!["share".to_owned()], sharing.to_words()].concat();
    for path in paths {
        let is_stream = path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
        let remedy = if is_stream {
            PIPE_IT
        } else {
            "Move it to a place that both see, or use --temporary"
        };
        require_same(node, path, remedy).await?;
        words.push(path_word(path)?);
    }
    let (answer, printed) = answer_of(node, target, &words).await?;
    // The text of the reply has all of these.
    if target.json || target.quiet {
        warnings_of(&answer);
        if !target.json {
            left_out_of(&answer);
        }
        if answer.read::<PrivateShare>().is_ok() {
            remark(target, &Output::note(MEMBERS));
        }
    } else if answer.kind().is_none() && !io::stdout().is_terminal() {
        // The link is also the last line for a script that merges both streams. Nobody may read remarks.
        let (link, remarks) = answer.to_data();
        let _ = io::stderr().write_all(remarks.as_bytes());
        return stdout::write(link);
    }
    finish(target, &answer).and(printed)
}

async fn until_unshared(node: &mut Connection, file: &Path) -> Result<(), Error> {
    let file = path_word(&rs2p_fs::real_path(file)?)?;
    loop {
        let listing = node.ask(&["shared"], |_| {}).await?;
        let SharedPaths { paths } = listing.check()?.read()?;
        if !paths.contains(&file) {
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Succeeds only if this process can see the copy.
pub(super) async fn fetch(
    target: &Target,
    link: &str,
    to: &Path,
    (mode, rate): (FetchMode, Option<u64>),
) -> Answer {
    let (mut node, to) = (target.connect().await?, absolute(to)?);
    let remedy = match mode {
        FetchMode::File => {
            "Run this as the node's user, with TMPDIR in a place that both see, or fetch to a path"
        }
        _ => "Fetch to a place that both see, such as the node's data directory",
    };
    let existing = to.ancestors().find(|it| it.exists()).unwrap_or(&to);
    require_same(&mut node, existing, remedy).await?;
    let path = path_word(&to)?;
    let words = [&["fetch"], mode.words(), &[link, &path]].concat();
    let words = Vec::from_iter(words.into_iter().map(str::to_owned).chain(rate_words(rate)));
    let (answer, printed) = answer_of(&mut node, target, &words).await?;
    if let Ok(FetchedCopy { path: copy, .. }) = &answer.read() {
        if let Err(error) = Path::new(copy).metadata() {
            let text = format!(
                "the node `{}` has written {copy:?}, but this command cannot see it: {error}. {remedy}",
                node.node
            );
            return Err(Error::failed(text));
        }
        if mode == FetchMode::File {
            // The caller removes the copy.
            node.ask(&["unshare", copy], |_| {}).await?;
        }
    }
    printed.map(|()| answer)
}

/// Fails if an existing path leads the node elsewhere.
async fn require_same(node: &mut Connection, path: &Path, remedy: &str) -> Result<(), Error> {
    let reply = node.ask(&[IDENTIFY, &path_word(path)?], |_| {}).await?;
    let Identity { identity: theirs } = reply.check()?.read()?;
    match identity(path) {
        Some(ours) if theirs.as_ref() != Some(&ours) => Err(Error::failed(format!(
            "the node `{}` does not see the same {path:?} as this command: it may run in a sandbox, or as \
             another user. {remedy}",
            node.node
        ))),
        _ => Ok(()),
    }
}

/// How often the share of standard input is looked up.
const POLL: Duration = Duration::from_millis(500);
