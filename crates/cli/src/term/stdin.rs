//! Lines of standard input.

use std::io::{self, IsTerminal as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc as blocking;

use rs2p_control::line::MAX_LINE;
use rs2p_control::text::{Fault, LineError, Lines};
use rs2p_host::streams::input::{Input, Inputs, Typed};
use tokio::sync::mpsc;

/// Whether a person sits at both ends.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Whether the last line of standard input came together with the one before, as in a script. A program
/// that reads each answer sends them apart.
pub(crate) fn is_batch() -> bool {
    IS_BATCH.load(Ordering::Relaxed)
}

static IS_BATCH: AtomicBool = AtomicBool::new(false);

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
            let has_arrived = !lines.is_drained();
            let (input, goes_on) = match lines.next() {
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
            if goes_on {
                IS_BATCH.store(has_arrived, Ordering::Relaxed);
            }
            if !pass_on(&queue, input) || !goes_on {
                return;
            }
        }
    });
    Inputs::new(typed)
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
