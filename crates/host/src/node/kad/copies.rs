//! What other nodes have of this node's files and values, in words.

use std::time::{Duration, UNIX_EPOCH};

use rs2p_base::Time;
use rs2p_bytestag::{Availability, ShareCopies, ShareSummary};
use rs2p_control::replies::kad::Confirmed;

use super::KadNode;
use super::nodes::nodes;
use crate::node::files::replies::files;

impl KadNode {
    /// What would be lost if this node stopped now. `unpublished` is the number of such values.
    pub(super) fn without_copies(&self, unpublished: usize) -> Vec<String> {
        if unpublished == 0 {
            return Vec::new();
        }
        let of_root = |root: std::path::PathBuf| {
            let copies =
                self.node.share_copies(&root).ok().filter(|it| it.availability.copies == 0)?;
            Some(format!("{}: {}", root.display(), lacking(&copies)))
        };
        let mut all: Vec<_> = self.node.shared_roots().into_iter().filter_map(of_root).collect();
        if all.is_empty() {
            all.push(format!(
                "no other node has {unpublished} of this node's values: keep it running"
            ));
        }
        all
    }
}

/// A warning for each path whose files are missing, or have changed.
pub(super) fn outdated(shares: &[ShareSummary]) -> impl Iterator<Item = String> {
    shares.iter().filter_map(|share| {
        let (path, all) = (share.path.display(), files(share.files as u64));
        match (share.missing, share.changed) {
            (0, 0) => None,
            (0, changed) => Some(format!("{path} has changes in {changed} of its {all}: share the path again")),
            (missing, _) => Some(format!(
                "{path} is missing {missing} of its {all}: restore them, or share or unshare the path"
            )),
        }
    })
}

pub(super) fn lacking(copies: &ShareCopies) -> String {
    let what = match copies.unpublished_files {
        0 => "its link".to_owned(),
        count => files(count as u64),
    };
    format!("no other node has a copy of {what}: keep this node running")
}

/// `None` if there are no copies.
pub(super) fn lasting(availability: Availability) -> Option<String> {
    Some(format!(
        "{}, until {} without this node",
        nodes(availability.copies),
        date(availability.until?)
    ))
}

pub(super) fn confirmed(availability: Availability) -> Confirmed {
    Confirmed { copies: availability.copies, copies_until: availability.until.map(Time::as_secs) }
}

pub(super) fn date(time: Time) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}
