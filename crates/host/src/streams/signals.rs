//! The signals by which a node is asked to end.

use std::io;
#[cfg(unix)]
use std::sync::atomic::{AtomicBool, Ordering};

use rs2p_control::error::Error;

/// A wish that the node end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGINT: somebody at the keyboard.
    Interrupt,
    /// SIGTERM, the ordinary way of a service manager; or SIGHUP, the end of the terminal.
    Terminate,
}

impl Signal {
    /// Both end the node in an orderly way; shells want to know of the first.
    pub fn into_result(self) -> Result<(), Error> {
        match self {
            Self::Interrupt => Err(Error::interrupted("")),
            Self::Terminate => Ok(()),
        }
    }
}

#[cfg(unix)]
pub struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
    /// Nothing if the program is to outlive its terminal.
    hang_up: Option<tokio::signal::unix::Signal>,
}

#[cfg(unix)]
impl Signals {
    pub fn new() -> io::Result<Self> {
        Self::listen().inspect(|_| ARE_HANDLED.store(true, Ordering::SeqCst))
    }

    fn listen() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        // The handler outlives its stream. A write beyond the limit of file sizes then fails, and kills nothing.
        drop(signal(SignalKind::from_raw(nix::libc::SIGXFSZ))?);
        let ends = !ignores_hang_up();
        let hang_up = if ends { Some(signal(SignalKind::hangup())?) } else { None };
        Ok(Self { interrupt, terminate, hang_up })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.terminate.recv() => Signal::Terminate,
            Some(()) = async { self.hang_up.as_mut()?.recv().await } => Signal::Terminate,
        }
    }
}

/// Lets a signal end the first process of a container, until the command creates [`Signals`] of its own.
///
/// The system ends any other process by default, but drops the signals for which process 1 has no handler.
pub fn end_by_default() -> io::Result<()> {
    #[cfg(unix)]
    if std::process::id() == 1 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let mut signals = runtime.block_on(async { Signals::listen() })?;
        std::thread::Builder::new().spawn(move || {
            let number = match runtime.block_on(signals.next()) {
                Signal::Interrupt => nix::libc::SIGINT,
                Signal::Terminate => nix::libc::SIGTERM,
            };
            if !ARE_HANDLED.load(Ordering::SeqCst) {
                std::process::exit(128 + number);
            }
        })?;
    }
    Ok(())
}

#[cfg(unix)]
static ARE_HANDLED: AtomicBool = AtomicBool::new(false);

/// Whether `nohup` or a shell has started the program so that it outlives its terminal. A handler
/// would undo that. Where the system does not say so, the output tells: `nohup` leaves none at a terminal.
#[cfg(unix)]
fn ignores_hang_up() -> bool {
    // SIGHUP is number 1, which is the lowest bit.
    ignored_signals()
        .map_or_else(|| !io::IsTerminal::is_terminal(&io::stdout()), |mask| mask & 1 != 0)
}

/// The signals that this process ignores, a bit for each; nothing where the system does not say.
#[cfg(unix)]
pub fn ignored_signals() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
}

#[cfg(windows)]
pub struct Signals {
    interrupt: tokio::signal::windows::CtrlC,
    /// The console window closes. Windows ends the process a few seconds later.
    close: tokio::signal::windows::CtrlClose,
    shutdown: tokio::signal::windows::CtrlShutdown,
}

#[cfg(windows)]
impl Signals {
    pub fn new() -> io::Result<Self> {
        use tokio::signal::windows::{ctrl_c, ctrl_close, ctrl_shutdown};
        Ok(Self { interrupt: ctrl_c()?, close: ctrl_close()?, shutdown: ctrl_shutdown()? })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.close.recv() => Signal::Terminate,
            _ = self.shutdown.recv() => Signal::Terminate,
        }
    }
}
