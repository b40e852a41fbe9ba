//! The progress of a command that runs in another process, on standard error.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar};
use rs2p_control::output::{Output, printable};
use rs2p_control::replies::files::Advance;
use rs2p_host::node::files::progress_bar::{BYTES, VALUES, advance, style};
use serde_json::Value as Json;

/// A bar, once there is something to show. It is invisible where no terminal is.
#[derive(Default)]
pub(super) struct Bar(Option<ProgressBar>);

impl Bar {
    /// One of several bars.
    pub(super) fn among(bars: &MultiProgress) -> Self {
        Self(Some(bars.add(ProgressBar::no_length())))
    }

    /// Shows an event `progress`, what is about to be shared, and its link; others change nothing.
    pub(super) fn show(&mut self, event: &Output) {
        let text = event.to_text(false);
        // A terminal that is gone is no reason to stop the command.
        let _ = match event.get("event").and_then(Json::as_str) {
            Some("sharing") => io::stderr().write_all(text.as_bytes()),
            // A pipe gets the link with the reply.
            Some("shared") if io::stdout().is_terminal() => {
                self.finish();
                io::stdout().write_all(text.as_bytes())
            }
            _ => Ok(()),
        };
        let step: Advance = event.read().unwrap_or_default();
        let (done, total, template) = match (step.bytes_done, step.values_done) {
            (Some(done), _) => (done, step.bytes, BYTES),
            (None, Some(done)) => (done, step.values, VALUES),
            (None, None) => return,
        };
        self.at(&step.doing, template, Path::new(&step.path), (done, total.unwrap_or(done)));
    }

    pub(super) fn at(&mut self, doing: &str, template: &str, path: &Path, at: (u64, u64)) {
        let bar = self.0.get_or_insert_with(ProgressBar::no_length);
        let is_first = bar.prefix() != doing;
        if is_first {
            bar.set_style(style(template));
            bar.set_prefix(printable(doing));
            bar.reset();
        }
        advance(bar, is_first, path, at);
        if is_first && !bar.is_hidden() {
            // Rate and time left then show that a transfer has stalled.
            bar.enable_steady_tick(TICK);
        }
    }

    /// Takes the bar away.
    pub(super) fn finish(&self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

/// A bar for work that this process counts itself. It disappears when it is dropped.
pub(super) struct Meter {
    bar: ProgressBar,
    /// With a total, and without.
    templates: [&'static str; 2],
}

/// A bar that counts `"bytes"` or `"keys"`. It is invisible where no terminal is.
pub(super) fn meter(is_shown: bool, doing: &'static str, unit: &str) -> Meter {
    let bar = if is_shown { ProgressBar::no_length() } else { ProgressBar::hidden() };
    let templates = if unit == "bytes" { [BYTES, SOME_BYTES] } else { [KEYS, SOME_KEYS] };
    let meter = Meter { bar: bar.with_prefix(doing), templates };
    meter.show(0, None);
    meter
}

impl Meter {
    pub(super) fn show(&self, done: u64, total: Option<u64>) {
        self.bar.set_style(style(self.templates[usize::from(total.is_none())]));
        self.bar.update(|state| {
            state.set_len(total.unwrap_or(done).max(done));
            state.set_pos(done);
        });
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

const TICK: Duration = Duration::from_millis(200);

const KEYS: &str = "{prefix:10} [{bar:24}] {human_pos}/{human_len} keys";

const SOME_KEYS: &str = "{prefix:10} {spinner} {human_pos} keys";

const SOME_BYTES: &str = "{prefix:10} {spinner} {binary_bytes} {binary_bytes_per_sec}";
