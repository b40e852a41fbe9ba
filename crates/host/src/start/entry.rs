//! How a node comes into its network: it tries the nodes that it was given until one answers.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rs2p_base::Endpoint;
use rs2p_control::error::{Cause, Error, ErrorKind};
use rs2p_control::operation::Operation;
use rs2p_control::output::{Output, Span, Style};
use rs2p_control::replies::events::Unreachable;
use tokio::time::Instant;

use super::settings::Settings;
use crate::node::host::{Entry, Host};
use crate::streams::printer::Printer;
use crate::streams::progress::Progress;

/// Connects to the nodes given at the start; one will do. While none is reached it tries again, with
/// growing waits. It returns only if the node has to end: with `--fail-fast`, or if every node
/// belongs to another network.
pub async fn enter(
    host: &Host,
    printer: &Printer,
    settings: &Settings<'_>,
) -> Result<std::convert::Infallible, Error> {
    let mut targets: Vec<(&'static str, Vec<Endpoint>)> =
        settings.connect.iter().map(|target| (host.layer.entry(), vec![target.clone()])).collect();
    if !settings.bootstrap.is_empty() {
        targets.push((BOOTSTRAP, settings.bootstrap.to_vec()));
    }
    if targets.is_empty() {
        return std::future::pending().await;
    }
    let mut wait = FIRST_WAIT;
    loop {
        let is_first = host.entry() == Entry::First;
        let (failures, is_reached) = attempt(host, printer, settings, &targets).await;
        let refusal =
            failures.iter().find(|(_, it)| !is_reached && it.kind == ErrorKind::OtherVersion);
        host.refusal.send_replace(refusal.map(|(_, it)| it.text.clone()));
        if is_first && !is_reached {
            host.layer.begun();
            let all_foreign = failures.iter().all(|(_, it)| it.kind == ErrorKind::OtherNetwork);
            if settings.node.fail_fast || all_foreign {
                return Err(failure(failures));
            }
            if !is_first_node(host, settings) {
                tracing::warn!("{}; trying again until a node is reached", summary(&failures).text);
            }
            host.set_entry(Entry::Retrying);
        }
        // The node itself goes on dialling those of --connect; it has to be registered at a seed.
        if is_reached || host.layer.peer_count() > 0 || is_first_node(host, settings) {
            host.set_entry(Entry::Done);
            targets.retain(|(name, _)| {
                *name == BOOTSTRAP && failures.iter().any(|(it, _)| it.starts_with("--bootstrap"))
            });
        }
        if targets.is_empty() {
            return std::future::pending().await;
        }
        // Somebody else may connect to this node.
        let until = Instant::now() + wait;
        while Instant::now() < until {
            tokio::time::sleep(GLANCE.min(wait)).await;
            if host.entry() == Entry::Retrying && host.layer.peer_count() > 0 {
                host.set_entry(Entry::Done);
                break;
            }
        }
        wait = (wait * 2).min(LONGEST_WAIT);
    }
}

/// Whether each address of `--connect` has turned out to be the node's own, as when all nodes of a
/// network get the same options.
fn is_first_node(host: &Host, settings: &Settings<'_>) -> bool {
    let has_none_to_dial = host.layer.mesh().is_some_and(|mesh| mesh.is_ready().unwrap_or(false));
    settings.bootstrap.is_empty() && has_none_to_dial
}

/// Tries all at the same time: the failures, and whether one was reached.
async fn attempt(
    host: &Host,
    printer: &Printer,
    settings: &Settings<'_>,
    targets: &[(&'static str, Vec<Endpoint>)],
) -> (Vec<(String, Error)>, bool) {
    let is_first = host.entry() == Entry::First;
    let attempts = targets.iter().map(|(name, nodes)| async move {
        let progress = Progress::new(printer.clone(), 0);
        let operation = if *name == BOOTSTRAP { Operation::Bootstrap } else { Operation::Connect };
        let words: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        let result = host.layer.run(operation(words.clone()), &progress).await;
        result.map(drop).map_err(|error| (format!("--{name} {}", words.join(",")), error))
    });
    let mut attempts: FuturesUnordered<_> = attempts.collect();
    let mut failures = Vec::new();
    let mut is_reached = false;
    while let Some(result) = attempts.next().await {
        match result {
            Ok(()) => {
                if !is_reached && is_first {
                    host.layer.begun();
                }
                is_reached = true;
                // Commands do not wait for the others.
                host.set_entry(Entry::Done);
            }
            Err((command, error)) => {
                if is_first && settings.node.json && !settings.node.fail_fast && !is_own(&error) {
                    printer.print(unreachable(&command, &error)).await;
                }
                failures.push((command, error));
            }
        }
    }
    if is_first && settings.node.json && settings.node.fail_fast {
        for (command, error) in failures.iter().filter(|(_, error)| !is_reached || !is_own(error)) {
            // An error would look like the answer to a command, unless the node ends with it.
            let output =
                if is_reached { unreachable(command, error) } else { error.to_output(command) };
            printer.print(output).await;
        }
    }
    (failures, is_reached)
}

/// All nodes of a network can have the same list of addresses, so its own one is no news to a node.
fn is_own(error: &Error) -> bool {
    error.cause == Some(Cause::OwnAddress)
}

fn unreachable(command: &str, error: &Error) -> Output {
    let fields = Unreachable { command: command.to_owned(), reason: error.text.clone() };
    Output::event("unreachable").with(fields)
}

impl Host {
    /// What a script has to know at the end: none of the nodes that it named was ever reached.
    pub fn never_entered(&self) -> Option<Error> {
        let has_had_peer = self.has_had_peer.load(Ordering::Relaxed) || self.layer.peer_count() > 0;
        let is_alone = self.entry() == Entry::Retrying && !has_had_peer;
        let text = "none of the nodes given at the start was reached";
        is_alone.then(|| match &*self.refusal.borrow() {
            Some(refusal) => Error::new(ErrorKind::OtherNetwork, format!("{text}: {refusal}")),
            None => Error::unreachable(text),
        })
    }
}

fn summary(failures: &[(String, Error)]) -> Error {
    let of_kind = |kind| failures.iter().find(|(_, error)| error.kind == kind);
    let foreign = of_kind(ErrorKind::OtherVersion).or(of_kind(ErrorKind::OtherNetwork));
    let error = foreign.or(failures.first()).map(|(_, error)| error.clone());
    let mut error = error.unwrap_or_else(|| Error::failed("no node was given"));
    if failures.len() > 1 {
        error.text = format!("none of {} nodes was reached: {}", failures.len(), error.text);
    }
    error
}

fn failure(failures: Vec<(String, Error)>) -> Error {
    let error = summary(&failures);
    match error.kind {
        ErrorKind::OtherNetwork | ErrorKind::OtherVersion => {
            Error::new(ErrorKind::OtherNetwork, error.text)
        }
        _ => Error::unreachable(error.text),
    }
}

/// What to type in a second terminal, or on another machine.
pub fn invitation(host: &Host) -> Vec<Span> {
    let command = host.layer.invitation();
    vec![(Style::Faint, "connect another node with  ".to_owned()), (Style::Bold, command)]
}

/// The command that registers the node at seeds.
const BOOTSTRAP: &str = "bootstrap";

/// The first wait between attempts, which doubles each time.
const FIRST_WAIT: Duration = Duration::from_millis(500);

const LONGEST_WAIT: Duration = Duration::from_secs(30);

/// How often a waiting node looks whether somebody has connected to it.
const GLANCE: Duration = Duration::from_millis(100);
