//! One command to a running node, and its answer on standard output.

use std::io::{self, IsTerminal as _, Write as _};

use serde_json::Value as Json;

use super::connection::Connection;
use super::progress::Bar;
use super::verbs::Target;
use crate::model::error::Error;
use crate::model::output::{Output, printable};
use crate::term::printer::shows_colours;
use crate::term::stdout;

/// Runs a command and prints its answer: at a terminal for people, into a pipe the bare data.
pub(super) async fn ask(target: &Target, words: &[String]) -> Result<(), Error> {
    let (answer, printed) = answer_of(&mut target.connect().await?, target, words).await?;
    finish(target, &answer).and(printed)
}

/// Runs a command and shows its progress. Returns its answer, and whether the progress could be printed.
pub(super) async fn answer_of(
    node: &mut Connection,
    target: &Target,
    words: &[String],
) -> Result<(Output, Result<(), Error>), Error> {
    let mut bar = Bar::default();
    let mut printed = Ok(());
    let answer = node.ask(words, |event| {
        if target.json {
            if printed.is_ok() {
                printed = stdout::write(event.to_json());
            }
        } else if !target.quiet {
            bar.show(event);
        }
    });
    let answer = answer.await;
    bar.finish();
    Ok((answer?, printed))
}

/// Ends a node, and waits until its process has let go of its files.
pub(super) async fn stop(target: &Target) -> Result<(), Error> {
    let mut node = target.connect().await?;
    let answer = node.ask(&["stop"], |_| {}).await?;
    node.wait_for_end().await?;
    finish(target, &answer)
}

/// Prints an answer, and turns a failed command into a failure of this program.
pub(super) fn finish(target: &Target, answer: &Output) -> Result<(), Error> {
    let error = answer.get("error").and_then(Json::as_str);
    if target.json {
        stdout::write(answer.to_json().as_bytes())?;
    } else if error.is_none() && !target.quiet {
        let (data, remarks) = answer.to_data();
        let is_terminal = io::stdout().is_terminal();
        let is_value = answer.get("reply").is_some_and(|reply| reply == "get" || reply == "pop");
        if is_terminal && is_value {
            // Values come from the network, and may hold anything.
            let text = String::from_utf8_lossy(&data);
            for line in text.lines() {
                stdout::write((printable(line) + "\n").as_bytes())?;
            }
        } else if is_terminal {
            stdout::write(answer.to_text(shows_colours(&io::stdout())).as_bytes())?;
        } else if let Some(text) = answer.get("value").and_then(Json::as_str).filter(|_| target.raw)
        {
            stdout::write(text.as_bytes())?;
        } else {
            stdout::write(&data)?;
        }
        if answer.needs_remarks() && (!is_terminal || is_value) {
            // Nobody may read remarks.
            let _ = io::stderr().write_all(remarks.as_bytes());
        }
    }
    match (answer.kind(), error) {
        (None, _) => Ok(()),
        (Some(kind), Some(error)) if !target.json => Err(Error::new(kind, error)),
        (Some(kind), _) => Err(Error::printed(kind)),
    }
}

/// Prints the summary of a long command. Scripts see its text only if it `is_notable`.
pub(super) fn report(target: &Target, summary: &Output, is_notable: bool) -> Result<(), Error> {
    if target.json {
        return stdout::write(summary.to_json().as_bytes());
    }
    if !target.quiet && (is_notable || io::stderr().is_terminal()) {
        // Nobody may read remarks.
        let _ = io::stderr().write_all(summary.to_text(false).as_bytes());
    }
    Ok(())
}
