//! Compares ids with those that the running nodes of a network know. An id has no checksum.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use rs2p_base::{NetworkKey, NodeId};
use rs2p_control::connection::Connection;
use rs2p_control::error::Error;
use rs2p_control::places::Places;
use rs2p_control::replies::nodes::{MemberList, PeerList};
use rs2p_control::replies::status::Status;

/// A warning for each id that may belong to no node.
pub(super) fn check(key: &NetworkKey, nodes: &[NodeId]) -> Vec<String> {
    let wanted = BTreeSet::from_iter(nodes.iter().map(NodeId::to_string));
    let of_node = async |name: String| {
        let mut known = BTreeSet::new();
        // A node that fails must not hold up a revocation. Its answers so far count.
        let _ = tokio::time::timeout(LIMIT, ask(&name, key, &wanted, &mut known)).await;
        known
    };
    let all = join_all(Places::of_this_machine().running().into_iter().map(of_node));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let known = runtime.map(|it| it.block_on(all)).unwrap_or_default();
    let known = BTreeSet::from_iter(known.into_iter().flatten());
    wanted.difference(&known).map(|id| warning(id, &known)).collect()
}

async fn ask(
    name: &str,
    key: &NetworkKey,
    wanted: &BTreeSet<String>,
    known: &mut BTreeSet<String>,
) -> Result<(), Error> {
    let mut node = Connection::open(Some(name), LIMIT).await?;
    // A `kad` node has no key.
    if node.layer == "kad" {
        return Ok(());
    }
    let status: Status = node.ask(&["status"], |_| {}).await?.read()?;
    if !key.fingerprints().iter().any(|it| status.key.contains(&it.to_string())) {
        return Ok(());
    }
    known.insert(status.id);
    if !wanted.is_subset(known) {
        let PeerList { peers } = node.ask(&["peers"], |_| {}).await?.read()?;
        known.extend(peers.into_iter().map(|it| it.id));
    }
    if !wanted.is_subset(known) {
        let MemberList { members, absent, .. } = node.ask(&["members"], |_| {}).await?.read()?;
        known.extend(members.into_iter().map(|it| it.id).chain(absent.into_iter().map(|it| it.id)));
    }
    Ok(())
}

fn warning(id: &str, known: &BTreeSet<String>) -> String {
    let problem = if id.len() < SHORTEST_ID {
        format!("`{id}` is too short for an id, and excludes NO node")
    } else if known.is_empty() {
        format!(
            "`{id}` was not checked, because no node of this network answers here. A wrong id excludes NO node"
        )
    } else {
        format!("no node of this network that runs here knows `{id}`. A wrong id excludes NO node")
    };
    match known.iter().find(|it| it.starts_with(id) || strsim::levenshtein(it, id) <= NEAR) {
        Some(near) => format!("{problem}: if you mean {near}, repeat this with that id"),
        None => {
            format!("{problem}: compare it with the full id, which `rs2p members --json` prints")
        }
    }
}

/// An id has about 66 characters, of which tables and logs show ten.
const SHORTEST_ID: usize = 60;

/// Two real ids differ in far more characters.
const NEAR: usize = 20;

const LIMIT: Duration = Duration::from_secs(5);
