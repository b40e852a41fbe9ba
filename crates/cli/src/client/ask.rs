//! One command to a running node, and its answer on standard output.

use std::io::{self, IsTerminal as _, Write as _};

use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::{Output, printable};
use rs2p_control::tables::{by_url, forms_of};
use rs2p_control::words;
use serde_json::Value as Json;

use super::progress::Bar;
use super::target::Target;
use crate::term::stdout::{self, shows_colours};

/// Runs a command and prints its answer: at a terminal for people, into a pipe the bare data.
pub(super) async fn ask(target: &Target, words: &[String]) -> Result<(), Error> {
    let (answer, printed) = exchange(target, words).await?;
    finish(target, &explain_other_usage(words, answer)).and(printed)
}

/// A node of another release can refuse a correct command with its own usage, which reads like a mistake of the user.
fn explain_other_usage(words: &[String], answer: Output) -> Output {
    let [name, arguments @ ..] = words else { return answer };
    let Some(theirs) = answer.error_text().and_then(|text| text.strip_prefix("usage: ")) else {
        return answer;
    };
    let forms = forms_of(name);
    let is_correct = forms.iter().any(|(spec, _)| spec.takes(arguments.len()));
    let is_known = forms.iter().any(|(spec, _)| theirs.starts_with(&spec.usage()));
    let is_shorter = forms.iter().any(|(spec, _)| spec.usage().starts_with(theirs));
    if !is_correct || is_known || !is_shorter {
        return answer;
    }
    let text = format!(
        "the node runs an earlier release of rs2p, which only has `{theirs}`: upgrade it, or use an \
         upgraded node"
    );
    Output::error(&text, ErrorKind::Unsupported, &words::join(words))
}

/// As [`answer_of`], on one member after the other as long as that is safe and may help.
async fn exchange(target: &Target, words: &[String]) -> Result<(Output, Result<(), Error>), Error> {
    let spec = words.first().and_then(|name| by_url(name));
    if spec.is_none() {
        target.require_local()?;
    }
    let is_repeatable = spec.is_some_and(|spec| spec.is_repeatable);
    let is_write = spec.is_some() && !is_repeatable;
    let mut urls = target.urls();
    let has_several = urls.len() > 1;
    let mut node = target.connect().await?;
    loop {
        let result = answer_of(&mut node, target, words).await;
        let may_help = match &result {
            Ok((answer, _)) => match answer.kind() {
                Some(ErrorKind::Unreachable | ErrorKind::NoPeers) => true,
                Some(ErrorKind::Timeout | ErrorKind::Incomplete | ErrorKind::Full) => is_repeatable,
                _ => false,
            },
            Err(error) if is_write && error.kind == ErrorKind::Unreachable => {
                let text = format!(
                    "{}. The command may have taken effect, so it was not repeated",
                    error.text
                );
                // Scripts for a single node expect `unreachable` when it ends.
                let kind = if has_several { ErrorKind::Unresponsive } else { error.kind };
                return Err(Error::new(kind, text));
            }
            Err(error) => is_repeatable && error.is_outage(),
        };
        urls.retain(|url| *url != node.node);
        if !may_help || urls.is_empty() {
            return result;
        }
        match target.connect_to(&urls).await {
            Ok(next) => node = next,
            Err(_) => return result,
        }
    }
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
    let error = answer.error_text();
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

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(line: &str, usage: &str) -> String {
        let refusal = Output::error(usage, ErrorKind::Usage, line);
        let answer = explain_other_usage(&words::split(line).unwrap(), refusal);
        answer.error_text().unwrap().to_owned()
    }

    #[test]
    fn only_the_usage_of_an_earlier_release_is_blamed_on_the_node() {
        let earlier = "usage: cas KEY OLD NEW";
        assert!(explained("cas a 1 2 --expire=10s", earlier).contains("earlier release"));
        assert_eq!(explained("cas a 1", earlier), earlier);
        let current = forms_of("cas")[0].0.wrong_usage().text;
        assert_eq!(explained("cas a 1 2 --expire=10s", &current), current);
    }
}
