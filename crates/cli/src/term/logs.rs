//! Where the log goes: to standard error; at the editor above its line.

use std::io;

use rs2p_host::flags;
use rs2p_host::streams::printer::Printer;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;

use crate::term::stdout::shows_colours;

/// Logs from `level` on. With a printer, it writes the lines.
pub(crate) fn start(level: LevelFilter, above: Option<Printer>) {
    let builder = tracing_subscriber::fmt().with_max_level(level).with_target(false);
    let result = match above {
        Some(printer) => {
            builder.with_ansi(shows_colours(&io::stdout())).with_writer(Above(printer)).try_init()
        }
        None => builder.with_ansi(shows_colours(&io::stderr())).with_writer(|| Stderr).try_init(),
    };
    // Set already: only within a test of this program.
    drop(result);
}

/// Logs the warnings of a temporary node, for which it is normal to be without peers.
pub(crate) fn start_for_temporary_node() {
    let builder = tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_target(false);
    let log = builder.with_ansi(shows_colours(&io::stderr())).with_writer(|| Stderr).finish();
    let targets = Targets::new().with_default(LevelFilter::WARN);
    let targets = targets.with_target("rs2p_mesh::membership::isolation", LevelFilter::OFF);
    // As above.
    let _ = tracing::subscriber::set_global_default(log.with(targets));
}

/// Writes each line of the log to standard error. The subscriber passes a line as a whole.
struct Stderr;

impl io::Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(flags::translate(String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Writes each line of the log above the editor's.
struct Above(Printer);

impl<'a> MakeWriter<'a> for Above {
    type Writer = &'a Above;

    fn make_writer(&'a self) -> Self::Writer {
        self
    }
}

impl io::Write for &Above {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.log(&flags::translate(String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
