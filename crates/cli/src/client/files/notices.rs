//! What a sharer must know before it passes a link on.

use std::io::{self, Write as _};
use std::path::Path;

use rs2p_control::output::{Output, printable};
use rs2p_control::replies::files::Mistakes;
use rs2p_host::config::secret::Secret;

/// Also with --quiet, because no exit status shows it.
pub(super) fn warn(text: &str) {
    // Nobody may read remarks.
    let _ = writeln!(io::stderr(), "warning: {}", printable(text));
}

pub(super) fn warnings_of(reply: &Output) {
    let Mistakes { warnings } = reply.read().unwrap_or_default();
    warnings.iter().for_each(|warning| warn(warning));
}

/// Names the secrets that a `kad` node would publish. A warning of its scan would come too late.
pub(super) fn secrets_in(root: &Path, with_hidden: bool) {
    let mut waiting = vec![root.to_owned()];
    while let Some(path) = waiting.pop() {
        if let Some(warning) = Secret::at(&path).and_then(|it| it.when_shared(&path)) {
            warn(&warning);
        }
        for entry in path.read_dir().into_iter().flatten().map_while(Result::ok) {
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            if (with_hidden || !is_hidden) && entry.file_type().is_ok_and(|it| !it.is_symlink()) {
                waiting.push(entry.path());
            }
        }
    }
}
