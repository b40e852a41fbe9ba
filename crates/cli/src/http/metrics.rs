//! The metrics of a node.

use super::Routes;

pub(super) fn routes() -> Routes {
    Vec::new()
}

/// Installs the recorder. It is called before the node starts.
pub(super) fn install() {}
