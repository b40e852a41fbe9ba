//! Progress of a long command: a bar at a terminal, events for programs.

use std::sync::Arc;

use rs2p_control::output::Output;

use super::printer::Printer;

/// Where a command reports its progress. Clones are handles to the same.
#[derive(Clone)]
pub struct Progress {
    printer: Option<Printer>,
    /// Which command's bar it is.
    number: u64,
    /// Gets the events of a command that runs without a session.
    observer: Option<Arc<Observer>>,
}

type Observer = dyn Fn(&Output) + Send + Sync;

impl Progress {
    pub(crate) fn new(printer: Printer, number: u64) -> Self {
        Self { printer: Some(printer), number, observer: None }
    }

    /// For a caller that only waits for the answer.
    pub(crate) fn unreported() -> Self {
        Self { printer: None, number: 0, observer: None }
    }

    /// For a caller that shows the reports itself.
    pub fn observed(observer: impl Fn(&Output) + Send + Sync + 'static) -> Self {
        Self { observer: Some(Arc::new(observer)), ..Self::unreported() }
    }

    /// Sends an event to programs, unless it would have to wait.
    pub(crate) fn report(&self, output: &Output) {
        if let Some(printer) = &self.printer {
            printer.try_print(output);
        }
        if let Some(observer) = &self.observer {
            observer(output);
        }
    }

    /// Prints an event for people and programs.
    pub(crate) async fn print(&self, output: Output) {
        if let Some(printer) = &self.printer {
            printer.print(output).await;
        }
    }

    /// Columns of a bar, where bars are shown.
    pub(crate) fn columns(&self) -> Option<u16> {
        self.printer.as_ref()?.columns()
    }

    /// Draws the bar of this command anew.
    pub(crate) fn draw(&self, bar: String) {
        if let Some(printer) = &self.printer {
            printer.draw(self.number, bar);
        }
    }
}
