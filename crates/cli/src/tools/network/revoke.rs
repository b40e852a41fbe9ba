//! `rs2p network revoke`: adds nodes to the list of those that a key excludes.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use rs2p_base::{NodeId, NodeIdError};
use rs2p_control::error::Error;
use rs2p_control::words::quote;
use rs2p_host::config::key_file::{KeyFile, read_admin};
use rs2p_host::config::url::{Access, name_or_url};

use super::key_paths::{KeyPaths, UPDATE, revoked};
use super::known::{self, Known};

#[derive(Debug, clap::Args)]
pub(crate) struct RevokeArgs {
    /// The key of the network. The file with `.admin` at the end of its name has to lie beside it.
    file: PathBuf,
    /// Ids of the nodes. The beginning that `rs2p members` prints is enough if a running node knows the id.
    #[arg(required = true, value_name = "ID", value_parser = given)]
    nodes: Vec<Given>,
    /// Also ask the nodes at these URLs for their ids, and not only those of this machine
    #[arg(short, long, value_name = "URL", env = "RS2P_NODE", value_parser = name_or_url)]
    node: Option<String>,
    #[command(flatten)]
    access: Access,
}

/// An id as the user has given it.
#[derive(Clone, Debug)]
struct Given {
    text: String,
    /// Whether it can be a whole id.
    is_whole: bool,
}

pub(super) fn run(
    RevokeArgs { file: path, nodes, node, access }: &RevokeArgs,
) -> Result<String, Error> {
    let paths = KeyPaths::of(path)?;
    let mut file = KeyFile::open(&paths.key)?;
    let failed = |reason: &dyn std::fmt::Display| {
        Error::failed(format!("cannot revoke nodes with {}: {reason}", paths.admin.display()))
    };
    let admin = read_admin(&paths.admin).map_err(|error| failed(&error))?;
    let name = path.display().to_string();

    // Nodes forget a peer as soon as they read the list, so they are asked first.
    let wanted = nodes.iter().map(|id| id.text.clone()).collect();
    let known = known::ask(&file.key, &wanted, node.as_deref(), access)?;
    // A stored list can have the beginnings of ids, which exclude no node.
    let listed = revoked(&file.key).into_iter().map(|id| id.to_string());
    let listed: BTreeSet<_> = listed.filter(|id| id.len() >= SHORTEST_ID).collect();
    let ids: BTreeSet<_> = (nodes.iter().map(|id| complete(id, &known, &listed)))
        .collect::<Result<_, _>>()
        .map_err(|problem| Error::failed(format!("{name} is unchanged: {problem}")))?;

    let parsed: Vec<NodeId> =
        ids.iter().map(|id| id.parse()).collect::<Result<_, _>>().map_err(Error::failed)?;
    file.key.revoke(&admin, parsed).map_err(|error| failed(&error))?;
    file.save()?;
    paths.keep_one_copy()?;

    let mut text = String::new();
    for id in &ids {
        if known.ids.contains(id) {
            let _ = writeln!(text, "{name} now excludes {id}");
        } else if listed.contains(id) {
            let _ = writeln!(text, "{name} already lists {id}");
        } else {
            // A machine that has long been off is known to no node, and has to be excluded all the same.
            let _ = writeln!(text, "{name} now lists {id}, which was not checked");
            crate::term::stdout::warn(&format!(
                "`{id}` is unconfirmed, because {}. A wrong id excludes NO node",
                why_unknown(&known)
            ));
        }
    }
    let spread = match paths.members_folder() {
        Some(folder) => format!(
            "Copy {folder} to one running member, and run there: {UPDATE}\nThat member sends the \
             list to all others: check `revoked` in `rs2p status`."
        ),
        None => "A node that runs with this file sends the list to all others: check `revoked` in \
                 `rs2p status`. Restart a node with a credential of systemd."
            .to_owned(),
    };
    Ok(format!(
        "{text}{spread}\nWhoever has the key can still join as a new node: replace the key soon, \
         with `rs2p network rotate {}`.\n",
        quote(&name)
    ))
}

/// The whole id that the user means, or why that is doubtful. `listed` are those of earlier revocations.
fn complete(given: &Given, known: &Known, listed: &BTreeSet<String>) -> Result<String, String> {
    let Given { text, is_whole } = given;
    if *is_whole && known.ids.contains(text) {
        return Ok(text.clone());
    }
    if text.len() < SHORTEST_BEGINNING {
        return Err(format!(
            "`{text}` is too short, and would exclude NO node: give the id as `rs2p members` prints it"
        ));
    }
    // The list can have a mistyped id, so the nodes' answers come first.
    for ids in [&known.ids, listed] {
        match Vec::from_iter(ids.iter().filter(|id| id.starts_with(text)))[..] {
            [] => {}
            [id] => return Ok(id.clone()),
            [one, other, ..] => {
                return Err(format!("`{text}` begins both {one} and {other}: give the whole id"));
            }
        }
        if let Some(near) = known.ids.iter().find(|id| is_slip(text, id)) {
            return Err(format!(
                "no node knows `{text}`, and a wrong id excludes NO node. If you mean {near}, \
                 repeat this with that id"
            ));
        }
    }
    if *is_whole {
        return Ok(text.clone());
    }
    let remedy = if known.ids.is_empty() {
        "Name running nodes with --node URL, as the client.sh of a ring does, or give"
    } else {
        "Give"
    };
    Err(format!(
        "`{text}` is too short for an id, and cannot be completed, because {}. {remedy} the whole \
         id, which `rs2p members --json` prints",
        why_unknown(known)
    ))
}

/// Two real ids differ in far more than a third of their characters.
fn is_slip(text: &str, id: &str) -> bool {
    let beginning = id.get(..text.len()).unwrap_or(id);
    strsim::levenshtein(text, beginning) <= text.len() / 3
}

fn why_unknown(known: &Known) -> String {
    let why = if known.ids.is_empty() {
        "no node of this network answers here"
    } else {
        "no node that has answered knows it"
    };
    match &known.failure {
        Some(failure) => format!("{why} ({failure})"),
        None => why.to_owned(),
    }
}

fn given(word: &str) -> Result<Given, NodeIdError> {
    let text = word.trim_end_matches(['…', '.']);
    text.parse::<NodeId>()?;
    Ok(Given { text: text.to_owned(), is_whole: text == word && text.len() >= SHORTEST_ID })
}

/// An id has up to 66 characters. One in two million has fewer than this.
const SHORTEST_ID: usize = 63;

/// The dashboard shows this many characters, and tables and logs show ten.
const SHORTEST_BEGINNING: usize = 6;
