//! This machine: where data is kept, and the nodes that run.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use rs2p_base::{CloseReason, IpScope};
use serde_json::Value as Json;

use super::remote::UPGRADE;
use super::{Finding, Report};
use crate::client::connection::Connection;
use crate::config::home::Places;
use crate::model::output::Output;
use crate::node::dictionary::bytes;

pub(super) async fn check(report: &mut Report, limit: Duration) {
    let places = Places::of_this_machine();
    match &places.data {
        Some(directory) => check_directory(report, "data", directory),
        None => report.doubtful(
            "data",
            "there is no home directory, so nodes keep their identity and data in memory",
            "set HOME or XDG_DATA_HOME, or give nodes a file with --store",
        ),
    }
    let directories = places.socket_directories();
    let usable = directories.iter().find(|it| writable(it).is_ok()).unwrap_or(&places.runtime);
    check_directory(report, "sockets", usable);
    let names = places.running();
    // All at once, so that frozen nodes do not add up their time limits.
    let answers = join_all(names.iter().map(async |name| {
        let mut node = Connection::open(Some(name), limit).await?;
        let status = node.ask(&["status"], |_| {}).await?;
        node.ask(&["health"], |_| {}).await.map(|health| (node.layer, status, health))
    }));
    for (name, answer) in names.iter().zip(answers.await) {
        match answer {
            Ok((layer, status, health)) if status.kind().is_none() => {
                check_node(report, name, &layer, &status);
                check_health(report, name, &health);
            }
            Ok((_, error, _)) => {
                let text = error.get("error").and_then(Json::as_str).unwrap_or("`status` fails");
                report.wrong(name, text, "restart the node");
            }
            Err(failure) => {
                let text = failure.text().unwrap_or("it does not answer");
                report.wrong(name, text, "resume its process, or restart it");
            }
        }
    }
    if names.is_empty() {
        let advice = "start one, for example a shared dictionary: rs2p sync";
        report.doubtful("nodes", "no node is running here", advice);
    }
}

/// Whether files can be made there, and how much room there is.
fn check_directory(report: &mut Report, subject: &str, directory: &Path) {
    let shown = directory.display();
    let existing = match writable(directory) {
        Ok(existing) => existing,
        Err(error) => {
            let advice =
                "check its owner and permissions, or choose another place with XDG_DATA_HOME";
            return report.wrong(subject, format!("{shown} cannot be written: {error}"), advice);
        }
    };
    match room(existing) {
        // Sockets take no room, and their file system is often small.
        Some(room) if room < LITTLE && subject == "data" => report.wrong(
            subject,
            format!("{shown} has {} left", bytes(room)),
            "free some room: nodes keep unsaved data in memory until there is some",
        ),
        Some(room) => report.good(subject, format!("{shown} can be written, {} free", bytes(room))),
        None => report.good(subject, format!("{shown} can be written")),
    }
}

/// Checks the directory, or the one in which a node would create it, and leaves nothing behind.
fn writable(directory: &Path) -> io::Result<&Path> {
    let existing = directory.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."));
    tempfile::tempfile_in(existing).map(|_| existing)
}

/// Bytes that an ordinary user can still write there.
fn room(directory: &Path) -> Option<u64> {
    #[cfg(unix)]
    {
        let stat = nix::sys::statvfs::statvfs(directory).ok()?;
        // Their size depends on the system.
        let room = u128::from(stat.blocks_available()) * u128::from(stat.fragment_size());
        u64::try_from(room).ok()
    }
    #[cfg(not(unix))]
    {
        let _ = directory;
        None
    }
}

fn check_node(report: &mut Report, name: &str, layer: &str, status: &Output) {
    let text = |key: &str| status.get(key).and_then(Json::as_str).unwrap_or_default();
    let number = |key: &str| status.get(key).and_then(Json::as_u64);
    let listen = text("listen");
    let peers = number("peers").or(number("contacts")).unwrap_or_default();
    let running = format!("`rs2p {layer}` on {listen}");
    if status.get("excluded").and_then(Json::as_bool) == Some(true) {
        let advice = "its data is unchanged; to join again, start a node with a new --name and the current key";
        return report.wrong(name, format!("{running} runs, but {}", CloseReason::Revoked), advice);
    }
    if peers == 0 {
        let advice =
            "name another node when you start it (--connect HOST:PORT), or let others connect";
        report.doubtful(name, format!("{running} runs, and is connected to nobody"), advice);
    } else {
        report.good(name, format!("{running} runs, connected to {peers}"));
    }
    let is_local = listen.starts_with("127.") || listen.starts_with("[::1]");
    if is_local {
        let text = format!("only this machine can connect to {listen}");
        let key = if layer == "kad" { "" } else { " and --key FILE" };
        report.doubtful(
            name,
            text,
            format!("for others, start it with --listen 0.0.0.0:PORT{key}"),
        );
    } else if peers > 0 && !text("encryption").is_empty() {
        check_reach(report, name, listen, text("observed"), text("reached_from"));
    }
    let off = status.get("clock_offset").and_then(Json::as_i64).unwrap_or_default();
    if off != 0 {
        let (by, which) = (off.unsigned_abs(), if off < 0 { "ahead of" } else { "behind" });
        let text = format!("this machine's clock is {by} s {which} that of most peers");
        report.wrong(name, text, "set it, for example by turning on time synchronisation");
    }
    let own = status.get(layer).and_then(|own| own.get("store_problem"));
    let problem = own.or(status.get("store_problem")).and_then(Json::as_str);
    if let Some(problem) = problem {
        let advice = "data is kept in memory until it can be written";
        report.wrong(name, format!("data is not saved: {problem}"), advice);
    }
    for (text, advice) in status
        .get("sync")
        .or(status.get("chord"))
        .map(crate::node::sync::replicas::problems)
        .unwrap_or_default()
    {
        report.wrong(name, text, advice);
    }
    if let Some(chord) = status.get("chord") {
        check_ring(report, name, chord);
    }
    let refused = status.get("incompatible").and_then(Json::as_array).into_iter().flatten();
    let refused: Vec<_> = refused.filter_map(|it| it.get("what")?.as_str()).collect();
    for text in &refused {
        report.wrong(name, *text, UPGRADE);
    }
    let problems = status.get("problems").and_then(Json::as_array).into_iter().flatten();
    let last = problems.last().and_then(|it| it.get("what")?.as_str());
    if let Some(last) = last.filter(|last| !refused.contains(last)) {
        report.doubtful(name, last, format!("`rs2p status -n {name}` shows more"));
    }
}

/// Reports why a node cannot serve, unless its status has shown that. Earlier releases have only the status.
fn check_health(report: &mut Report, name: &str, health: &Output) {
    let text = |key| health.get(key).and_then(Json::as_str);
    let Some((reason, remedy)) = text("reason").zip(text("remedy")) else { return };
    let mut wrong = report.0.iter().filter(|it| it.subject == name && it.finding == Finding::Wrong);
    if !wrong.any(|it| it.text.contains(reason)) {
        report.wrong(name, reason, remedy);
    }
}

/// Whether a node of a DHT can serve, and whether it has met another ring.
fn check_ring(report: &mut Report, name: &str, chord: &Json) {
    let others = chord["other_rings"].as_array().into_iter().flatten();
    let mut problems: Vec<_> = std::iter::once(&chord["problem"])
        .chain(others)
        .filter_map(|it| it["what"].as_str().zip(it["remedy"].as_str()))
        .collect();
    problems.dedup();
    for (text, advice) in problems {
        report.wrong(name, text, advice);
    }
    let silent = chord["waits_for"].as_array().map_or(0, Vec::len);
    if silent > 0 && chord["serves"] == true {
        let text =
            format!("a majority of the replicas of its range answers, but not {silent} of them");
        report.doubtful(name, text, format!("`rs2p status -n {name}` names them"));
    }
}

/// Whether others can connect to a node, and what to do if not.
fn check_reach(report: &mut Report, name: &str, listen: &str, observed: &str, from: &str) {
    if from == "internet" {
        return report.good(name, format!("others connect to {listen} from the internet"));
    }
    let seen: Option<IpAddr> = observed.parse().ok();
    let is_own = listen.parse::<SocketAddr>().is_ok_and(|it| Some(it.ip()) == seen);
    let text = match from {
        "" => format!("no other node has connected to {listen} yet"),
        from => format!("others have only connected to {listen} from this {from}"),
    };
    let advice = match seen {
        Some(ip) if !is_own && !IpScope::of(ip).is_local() => format!(
            "peers see it at {ip}, probably a router: have that forward the port, and announce it with \
             --advertise {ip}:PORT; or start all nodes with --transport iroh"
        ),
        _ => {
            "a firewall may be in the way: try `rs2p doctor ADDRESS` on another machine".to_owned()
        }
    };
    report.doubtful(name, text, advice);
}

/// With less room than this a store fails soon.
const LITTLE: u64 = 64 << 20;
