//! Lines of standard input.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::sync::mpsc as blocking;

use rs2p_control::line::{MAX_LINE, check_unterminated};
use rs2p_control::text::{Fault, LineError, Lines};
use rs2p_host::streams::input::{Input, Inputs, Typed};
use tokio::sync::mpsc;

/// Whether a person sits at both ends.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Whether a script gives the commands, whose exit status has to show a failed one.
pub(crate) fn is_script() -> bool {
    !io::stdin().is_terminal()
}

/// Reads standard input in a thread of its own, which ends with the program.
pub(crate) fn read_input() -> Inputs {
    read_input_then(|| Input::End)
}

/// The end of standard input counts as `last`.
pub(crate) fn read_input_then(last: fn() -> Input) -> Inputs {
    let (queue, typed) = mpsc::channel(QUEUE);
    std::thread::spawn(move || {
        let mut lines = Lines::of_script(io::stdin().lock(), MAX_LINE);
        loop {
            let (input, goes_on) = match lines.next() {
                // Editors save files without a last newline, but the writer of a pipe may have died.
                Ok(Some(line)) if lines.is_unterminated() && !is_file() => {
                    match check_unterminated(&line) {
                        Ok(()) => (Input::Line(line), true),
                        Err(reason) => (Input::Wrong(reason.to_owned()), true),
                    }
                }
                Ok(Some(line)) => (Input::Line(line), true),
                Ok(None) => (last(), false),
                Err(LineError::Io(error)) => {
                    (Input::Wrong(format!("standard input cannot be read: {error}")), false)
                }
                Err(LineError::Fault(fault @ (Fault::Encoding | Fault::Zero))) => {
                    let reason =
                        format!("{fault}, and write binary as 'json:{{\"bin\":\"<hex>\"}}'");
                    (Input::Wrong(reason), true)
                }
                Err(error) => (Input::Wrong(error.to_string()), true),
            };
            if !pass_on(&queue, input) || !goes_on {
                return;
            }
        }
    });
    Inputs::new(typed)
}

/// Whether standard input is a regular file.
fn is_file() -> bool {
    #[cfg(unix)]
    let input = std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned();
    #[cfg(windows)]
    let input = std::os::windows::io::AsHandle::as_handle(&io::stdin()).try_clone_to_owned();
    input.and_then(|input| File::from(input).metadata()).is_ok_and(|it| it.is_file())
}

/// Queues a line; `false` if nobody takes any more. It waits until a long one has been dealt with,
/// so that there is only one of them in memory.
fn pass_on(queue: &mpsc::Sender<Typed>, input: Input) -> bool {
    let is_long = matches!(&input, Input::Line(line) if line.len() > LONG_LINE);
    let (done, wait) = is_long.then(blocking::channel).unzip();
    let is_taken = queue.blocking_send(Typed { input, done, turn: None }).is_ok();
    if let Some(wait) = wait {
        // It ends with an error when the sender is dropped.
        let _ = wait.recv();
    }
    is_taken
}

/// Lines that may wait to be dealt with.
const QUEUE: usize = 16;

const LONG_LINE: usize = 1 << 20;
