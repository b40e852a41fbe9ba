//! The body of the target for manifests, which names its types by `super`.

use rs2p_files::{EntryKind, Manifest};

#[path = "../../../crates/files/src/manifest/fuzzed.rs"]
pub(crate) mod fuzzed;
