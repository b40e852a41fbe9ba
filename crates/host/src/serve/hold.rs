//! The command `hold`: the node holds a lock of the library for a control connection.
//!
//! Only `unlock` releases it. When the connection or the node ends, the holder may still be at work,
//! so the lease has to run out.

use std::ops::ControlFlow;
use std::time::{Duration, UNIX_EPOCH};

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::line::words_of;
use rs2p_control::names::{HOLD, LOCK_LOST, LOCK_RENEWED, UNLOCK};
use rs2p_control::output::Output;
use rs2p_control::replies::data::OfKey;
use rs2p_control::replies::{Grant, LockDeadline};
use rs2p_control::stream::{Claim, Hold};
use rs2p_mesh::LockGuard;
use tokio::time::Instant;

use crate::node::grants::Held;
use crate::node::host::Host;
use crate::streams::input::{Input, Inputs};
use crate::streams::printer::Printer;

/// Answers `hold`, and all commands up to `unlock`. Breaks if the connection has to end.
pub(crate) async fn serve(
    host: &Host,
    printer: &Printer,
    inputs: &mut Inputs,
    words: &[String],
    line: &str,
) -> ControlFlow<()> {
    let failed = |error: Error| error.to_output(line);
    let answer = tokio::select! {
        biased;
        () = ending(host) => return ControlFlow::Break(()),
        input = next_input(inputs) => {
            let answer = refusal(input)?;
            printer.print(failed(Error::failed("another command has ended the wait for the lock"))).await;
            answer.unwrap_or_else(|| Output::reply(UNLOCK))
        }
        taken = take(host, words) => match taken {
            Ok(held) => {
                if let Some(guard) = &held.guard {
                    report(guard, held.warning.clone(), host, printer, inputs).await?;
                }
                held.release().await;
                Output::reply(UNLOCK)
            }
            // The request can notice the end of the node before `ending` does.
            Err(_) if host.is_closing() => return ControlFlow::Break(()),
            Err(error) => failed(error),
        },
    };
    printer.print(answer).await;
    ControlFlow::Continue(())
}

async fn take(host: &Host, words: &[String]) -> Result<Held, Error> {
    let Hold { key, lease, claim: Claim::Wait(wait), is_once: false } = Hold::parse(words)? else {
        return Err(Error::usage("only a call has this option: begin the connection with `hello`"));
    };
    host.take_lock(&key, lease, wait).await
}

/// Sends the reply to `hold`, and then events until `unlock` comes.
async fn report(
    guard: &LockGuard,
    warning: Option<String>,
    host: &Host,
    printer: &Printer,
    inputs: &mut Inputs,
) -> ControlFlow<()> {
    let key = guard.key().to_vec();

    let reply = Output::reply(HOLD).with(OfKey(&key));
    let reply = reply.with(Grant { token: guard.token().to_string(), warning });
    let first = guard.deadline().unwrap_or_else(|| Instant::now().into_std());
    let (mut output, mut deadline) = (with_deadline(reply, first), Some(first));
    loop {
        // A client that has closed its end may have sent `unlock` before.
        printer.print(output).await;
        output = tokio::select! {
            biased;
            input = next_input(inputs) => match refusal(input)? {
                Some(refusal) => refusal,
                None if deadline.is_some() && !guard.is_held() && !host.is_closing() => {
                    printer.print(Output::event(LOCK_LOST).with(OfKey(&key))).await;
                    return ControlFlow::Continue(());
                }
                None => return ControlFlow::Continue(()),
            },
            () = ending(host) => return ControlFlow::Break(()),
            Some(changed) = async { Some(guard.deadline_changed(deadline?).await) } => {
                // The network has ended the locks of an excluded node.
                deadline = changed.filter(|_| !host.is_excluded());
                match deadline {
                    Some(at) => with_deadline(Output::event(LOCK_RENEWED).with(OfKey(&key)), at),
                    // The lease stays until its deadline, and the holder can use that time to end.
                    None if host.is_closing() => return ControlFlow::Break(()),
                    None => Output::event(LOCK_LOST).with(OfKey(&key)),
                }
            }
        };
    }
}

/// Adds a deadline by both clocks, because the reader cannot know how long the line was on its way.
pub(super) fn with_deadline(output: Output, deadline: std::time::Instant) -> Output {
    // In this order, a pause between the two makes the deadline earlier.
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let left = Instant::from_std(deadline).saturating_duration_since(Instant::now());
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    output.with(LockDeadline { left_ms: millis(left), until_ms: millis(now + left) })
}

/// Skips blank lines and comments, which get no answer. Cancel safe.
async fn next_input(inputs: &mut Inputs) -> Input {
    loop {
        match inputs.recv().await.input {
            Input::Line(line) if words_of(&line, false, &[]).is_ok_and(|it| it.is_empty()) => {}
            input => return input,
        }
    }
}

/// The error that answers an input; nothing for `unlock`. Breaks at the end of the input.
fn refusal(input: Input) -> ControlFlow<(), Option<Output>> {
    let (text, line) = match input {
        Input::Line(line) if is_unlock(&line) => {
            return ControlFlow::Continue(None);
        }
        Input::Line(line) => (format!("after `{HOLD}`, a connection takes only `{UNLOCK}`"), line),
        Input::Wrong(reason) => (reason, String::new()),
        Input::Interrupt | Input::End => return ControlFlow::Break(()),
    };
    ControlFlow::Continue(Some(Output::error(&text, ErrorKind::Usage, &line)))
}

fn is_unlock(line: &str) -> bool {
    words_of(line, false, &[]).is_ok_and(|words| words == [UNLOCK])
}

async fn ending(host: &Host) {
    tokio::select! {
        () = host.stopping() => {}
        () = host.layer.stopped() => {}
    }
}
