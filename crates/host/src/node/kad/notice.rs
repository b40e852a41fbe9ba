//! What a user has to see before others can read it: earlier shares, and the files of a new one.

use std::io::IsTerminal as _;
use std::path::Path;

use rs2p_bytestag::{SharePreview, ShareSummary};
use rs2p_control::output::{Output, Style};
use rs2p_control::replies::kad::{EarlierShare, PublicNode, UpcomingShare};

use crate::config::options::NodeOptions;
use crate::node::files::replies::files;
use crate::node::render::bytes;

/// Adds to the event `ready` that the node is public, and what it shares from earlier runs.
pub(super) fn at_start(ready: Output, shares: &[ShareSummary]) -> Output {
    let listed = |share: &ShareSummary| EarlierShare {
        path: share.path.to_string_lossy().into_owned(),
        files: share.files,
        size: share.size,
        magnet: share.magnet.as_ref().map(ToString::to_string),
        lost: share.lost,
    };
    let mut ready = ready
        .with(PublicNode {
            public: true,
            notice: PUBLIC.to_owned(),
            shares: shares.iter().map(listed).collect(),
        })
        .line([(Style::Bad, PUBLIC.to_owned())]);
    if !shares.is_empty() {
        let text = "still shared from an earlier run (`unshare PATH` ends that):";
        ready = ready.line([(Style::Plain, text.to_owned())]);
    }
    for ShareSummary { path, files: count, size, lost, .. } in shares {
        let lost = match lost {
            0 => String::new(),
            lost => {
                format!("; {} could not be restored: share the path again", files(*lost as u64))
            }
        };
        ready = ready.line([
            (Style::Bold, format!("  {}", path.display())),
            (Style::Plain, format!(": {}, {}", files(*count as u64), bytes(*size))),
            (Style::Bad, lost),
        ]);
    }
    ready
}

/// The event `sharing`: what `share PATH` is about to publish.
pub(super) fn before_sharing(path: &str, preview: &SharePreview) -> Output {
    let SharePreview { root, found, new, .. } = preview;
    let name = |file: &Path| {
        let below = file.strip_prefix(&root.path).ok().filter(|it| *it != Path::new(""));
        below.unwrap_or(file).to_string_lossy().into_owned()
    };
    let text = format!("{path}: {}, {}", files(found.paths.len() as u64), bytes(found.size));
    let mut output = Output::event("sharing")
        .with(UpcomingShare {
            path: path.to_owned(),
            files: found.files,
            size: found.size,
            new: new.len(),
            new_paths: new.iter().take(IN_JSON).map(|file| name(file)).collect(),
        })
        .line([(Style::Plain, text)]);
    for file in new.iter().take(IN_TEXT) {
        output = output.line([(Style::Plain, format!("  + {}", name(file)))]);
    }
    if new.len() > IN_TEXT {
        let text = format!("  + {} more: `shared` lists them", new.len() - IN_TEXT);
        output = output.line([(Style::Plain, text)]);
    }
    output
}

/// Whether an option hides the events of this node. Notices then go to the log.
pub(super) fn are_events_hidden(options: &NodeOptions) -> bool {
    options.no_events || options.quiet && !options.json && !std::io::stdout().is_terminal()
}

/// Logs the lines of a notice.
pub(super) fn log(notice: &Output) {
    for line in notice.to_text(false).lines() {
        tracing::warn!("{line}");
    }
}

const PUBLIC: &str = "everything that this node shares or stores is public: every node that joins \
                      can read it, also without a link";

/// Names of new files in the event, at most.
const IN_JSON: usize = 1_000;

/// The same for people.
const IN_TEXT: usize = 20;
