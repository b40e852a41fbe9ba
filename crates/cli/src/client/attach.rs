//! The prompt of a node that runs in another process.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;
use std::time::Duration;

use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::line::words_of;
use rs2p_control::names::{CANDIDATES, WATCH};
use rs2p_control::output::Output;
use rs2p_control::replies::Candidates;
use rs2p_control::slips;
use rs2p_control::words::quote;
use rs2p_host::streams::input::{Input, Inputs};
use rs2p_host::streams::printer::{Format, Printer};
use tokio::sync::Mutex;

use super::target::Target;
use crate::term::editor::{Editor, Terminal};
use crate::term::screen;
use crate::term::stdin::{is_interactive, is_script, read_input};
use crate::term::stdout::shows_colours;

/// Reads commands and prints answers and events until the input or the node ends.
pub(super) async fn run(target: &Target) -> Result<(), Error> {
    let mut node = target.connect().await?;
    let commands = rs2p_control::tables::commands_of(&node.layer);
    let (editor, above) =
        if !target.json && is_interactive() { Editor::open() } else { None }.unzip();
    let format = match (target.json, io::stdout().is_terminal() || editor.is_some()) {
        (true, _) => Format::Json,
        (false, true) => Format::Terminal { coloured: shows_colours(&io::stdout()) },
        (false, false) => Format::Transcript,
    };
    let printer = screen::printer(format, above);
    let _terminal = editor.as_ref().map(|_| Terminal::remember());
    let is_terminal = editor.is_some();
    let mut inputs = match editor {
        Some(editor) => {
            // Completion asks the node by a connection of its own.
            let helper = Connection::open(Some(&node.node), target.deadline.timeout).await?;
            let helper = Arc::new(Mutex::new(helper));
            let runtime = tokio::runtime::Handle::current();
            editor.read(commands.clone(), move |of, begun| {
                let words = [CANDIDATES.to_owned(), of.name().to_owned(), begun.to_owned()];
                let helper = helper.clone();
                let (sender, receiver) = std::sync::mpsc::channel();
                runtime.spawn(async move {
                    let answer = helper.lock().await.ask(&words, |_| {}).await;
                    // The editor may have stopped waiting.
                    let _ = sender.send(answer);
                });
                let answer = receiver.recv_timeout(COMPLETING);
                let list = answer.ok().and_then(|answer| answer.and_then(|it| it.read()).ok());
                list.map(|Candidates { words }| words).unwrap_or_default()
            })
        }
        None => read_input(),
    };
    // Other output may be a log, which gets values only if the script asks for them.
    if target.json || io::stdout().is_terminal() {
        node.ask(&[WATCH], |_| {}).await?;
    }
    // The output of a script is only its answers.
    if format != Format::Transcript {
        let text = format!("attached to `{}`; quit leaves it running, stop ends it", node.node);
        printer.print(Output::note(&text)).await;
    }
    let result = converse(&mut node, target, &mut inputs, &printer, is_terminal).await;
    // The node is not held up by a slow reader, so all output is waited for.
    let written = printer.finish(None).await;
    result.and(written).and(printer.failure().filter(|_| is_script()).map_or(Ok(()), Err))
}

async fn converse(
    node: &mut Connection,
    target: &Target,
    inputs: &mut Inputs,
    printer: &Printer,
    is_terminal: bool,
) -> Result<(), Error> {
    let commands = rs2p_control::tables::commands_of(&node.layer);
    // The editor shows its prompt again once this is dropped.
    let mut waiting = None;
    let (mut unanswered, mut has_input, mut stops) = (0, true, false);
    let mut result = Ok(());
    while has_input || unanswered > 0 {
        let typed = tokio::select! {
            output = node.next() => {
                let Some(output) = output? else {
                    return if stops && unanswered == 0 { Ok(()) } else { Err(node.ended()) };
                };
                if !output.is_event() {
                    waiting = None;
                    unanswered -= 1;
                }
                if !printer.print(output).await {
                    return Ok(());
                }
                continue;
            }
            typed = inputs.recv(), if waiting.is_none() && has_input => typed,
        };
        let line = match typed.input {
            Input::Line(line) => line,
            Input::Wrong(reason) => {
                // The earlier commands get their answers first.
                (result, has_input) = (Err(Error::failed(reason)), false);
                continue;
            }
            Input::Interrupt => return Ok(()),
            Input::End => {
                has_input = false;
                continue;
            }
        };
        let words = match words_of(&line, is_terminal, &commands) {
            Ok(words) => words,
            Err(error) => {
                printer.print(Output::error(&error.to_string(), ErrorKind::Usage, &line)).await;
                continue;
            }
        };
        let Some(name) = words.first() else { continue };
        if matches!(name.as_str(), "quit" | "exit") {
            // A script gets the answers to its earlier commands first.
            if is_terminal {
                return Ok(());
            }
            has_input = false;
            continue;
        }
        if name == "share" && node.layer == "kad" && !target.naming.is_explicit {
            let text = format!(
                "nothing was shared: this `kad` node would publish it to everybody. To do that, \
                 name the node: rs2p attach --node {}",
                quote(&node.node)
            );
            printer.print(Output::error(&text, ErrorKind::Usage, &line)).await;
            continue;
        }
        if is_terminal && let Some(advice) = slips::advice(&words) {
            printer.print(Output::note(&advice)).await;
        }
        let goes_on = commands.iter().any(|spec| spec.name == name && spec.in_background);
        if name == WATCH {
            printer.watch();
        }
        stops |= name == "stop";
        node.send(&words).await?;
        unanswered += 1;
        waiting = typed.done.filter(|_| !goes_on);
    }
    result
}

/// How long completion may wait for the node.
const COMPLETING: Duration = Duration::from_millis(300);
