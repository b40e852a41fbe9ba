//! Names the node and the virtual time in the logs and panics of a machine.

use tracing::error_span;
use tracing::span::EnteredSpan;

use crate::search::panics;

/// Exists while the code of a node runs.
pub(crate) struct Turn {
    node: u32,
    micros: u64,
    _span: EnteredSpan,
}

impl Turn {
    #[inline]
    pub(crate) fn begin(node: u32, micros: u64) -> Self {
        // At the highest level, so that it accompanies lines of any level. Turns can nest, so it has no parent.
        let span = error_span!(target: "sim", parent: None, "sim", node, at = %seconds(micros));
        Self { node, micros, _span: span.entered() }
    }
}

impl Drop for Turn {
    #[inline]
    fn drop(&mut self) {
        if std::thread::panicking() {
            panics::locate(format!("in node {} at {}", self.node, seconds(self.micros)));
        }
    }
}

fn seconds(micros: u64) -> String {
    format!("{}.{:06}s", micros / 1_000_000, micros % 1_000_000)
}
