//! What a sharer must know before it passes a link on.

use std::io::{self, Write as _};

use rs2p_control::output::{Output, printable};
use rs2p_control::replies::files::{Mistakes, SkippedPaths};

/// Also with --quiet, because no exit status shows it.
pub(super) fn warn(text: &str) {
    // Nobody may read remarks.
    let _ = writeln!(io::stderr(), "warning: {}", printable(text));
}

pub(super) fn warnings_of(reply: &Output) {
    let Mistakes { warnings } = reply.read().unwrap_or_default();
    warnings.iter().for_each(|warning| warn(warning));
}

/// For a reply whose text is not printed.
pub(super) fn left_out_of(reply: &Output) {
    let Ok(SkippedPaths { skipped_paths }) = reply.read() else { return };
    for path in skipped_paths {
        warn(&format!("not shared: {path}"));
    }
}
