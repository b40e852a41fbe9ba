//! One command to a running node, and its answer on standard output.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use serde_json::Value as Json;

use super::connection::Connection;
use super::progress::Bar;
use super::verbs::Target;
use crate::failure::Failure;
use crate::home::Places;
use crate::session::{Output, printable, shows_colours};

/// Runs a command and prints its answer: at a terminal for people, into a pipe the bare data.
pub(super) async fn ask(target: &Target, words: &[String]) -> Result<(), Failure> {
    let mut node = Connection::open(target.node.as_deref()).await?;
    let mut bar = Bar::default();
    let answer = node.ask(words, |event| {
        if target.json {
            print(event.to_json().as_bytes());
        } else if !target.quiet {
            bar.show(event);
        }
    });
    let answer = answer.await;
    bar.finish();
    answer.and_then(|answer| finish(target, &answer))
}

/// Prints events until the node ends.
pub(super) async fn watch(target: &Target, words: &[String]) -> Result<(), Failure> {
    let mut node = Connection::open(target.node.as_deref()).await?;
    let reply = node.ask(words, |_| {}).await?;
    if reply.kind().is_some() {
        return finish(target, &reply);
    }
    while let Some(output) = node.next().await? {
        let text = match (target.json, io::stdout().is_terminal()) {
            (true, _) => output.to_json(),
            (false, true) => match output.to_text(shows_colours(&io::stdout())) {
                // The node's own writes have no text there.
                text if text.is_empty() => printable(change(&output).trim_end()) + "\n",
                text => text,
            },
            (false, false) => change(&output),
        };
        match write(text.as_bytes()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            written => written.map_err(unwritable)?,
        }
    }
    Err(node.ended())
}

/// Ends a node, and waits until its process has let go of its files.
pub(super) async fn stop(target: &Target) -> Result<(), Failure> {
    let mut node = Connection::open(target.node.as_deref()).await?;
    let answer = node.ask(&["stop"], |_| {}).await?;
    let places = Places::of_this_machine();
    while places.is_running(&node.node) {
        tokio::time::sleep(GLANCE).await;
    }
    finish(target, &answer)
}

/// How often to look whether a node has ended.
const GLANCE: Duration = Duration::from_millis(20);

/// A change for scripts: `set`, key and value, or `del` and the key, separated by tabs.
fn change(output: &Output) -> String {
    let key = output.get("key").map(crate::key::json_to_text);
    let Some(key) = key else { return String::new() };
    match (output.get("event").and_then(Json::as_str), output.get("value")) {
        (Some("delete"), _) => format!("del\t{key}\n"),
        (Some("update"), Some(value)) => format!("set\t{key}\t{}\n", crate::json::to_line(value)),
        _ => String::new(),
    }
}

/// Prints an answer, and turns a failed command into a failure of this program.
pub(super) fn finish(target: &Target, answer: &Output) -> Result<(), Failure> {
    let error = answer.get("error").and_then(Json::as_str);
    if target.json {
        deliver(answer.to_json().as_bytes())?;
    } else if error.is_none() && !target.quiet {
        let (data, remarks) = answer.to_data();
        let is_terminal = io::stdout().is_terminal();
        let is_value = answer.get("reply").is_some_and(|reply| reply == "get" || reply == "pop");
        if is_terminal && is_value {
            // Values come from the network, and may hold anything.
            let text = String::from_utf8_lossy(&data);
            for line in text.lines() {
                deliver((printable(line) + "\n").as_bytes())?;
            }
        } else if is_terminal {
            deliver(answer.to_text(shows_colours(&io::stdout())).as_bytes())?;
        } else if let Some(text) = answer.get("value").and_then(Json::as_str).filter(|_| target.raw)
        {
            deliver(text.as_bytes())?;
        } else {
            deliver(&data)?;
        }
        if answer.kind().is_some() {
            // Nobody may read remarks.
            let _ = io::stderr().write_all(remarks.as_bytes());
        }
    }
    match (answer.kind(), error) {
        (None, _) => Ok(()),
        (Some(kind), Some(error)) if !target.json => Err(Failure::command(kind, Some(error))),
        (Some(kind), _) => Err(Failure::command(kind, None)),
    }
}

/// Turns a failed command into a failure of this program, without printing anything.
pub(super) fn check(answer: &Output) -> Result<(), Failure> {
    let error = answer.get("error").and_then(Json::as_str);
    answer.kind().map_or(Ok(()), |kind| Err(Failure::command(kind, error)))
}

/// Prints the summary of a long command. Scripts see its text only if it `is_notable`.
pub(super) fn report(target: &Target, summary: &Output, is_notable: bool) -> Result<(), Failure> {
    if target.json {
        return deliver(summary.to_json().as_bytes());
    }
    if !target.quiet && (is_notable || io::stderr().is_terminal()) {
        // Nobody may read remarks.
        let _ = io::stderr().write_all(summary.to_text(false).as_bytes());
    }
    Ok(())
}

/// Writes an answer to standard output. A reader such as `head` may stop early.
fn deliver(data: &[u8]) -> Result<(), Failure> {
    match write(data) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written.map_err(unwritable),
    }
}

fn unwritable(error: io::Error) -> Failure {
    Failure::Failed(format!("cannot write to standard output: {error}"))
}

/// Writes to standard output; `false` when nobody reads it any more.
pub(super) fn print(data: &[u8]) -> bool {
    write(data).is_ok()
}

fn write(data: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(data).and_then(|()| out.flush())
}
