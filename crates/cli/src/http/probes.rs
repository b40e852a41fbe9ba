//! The probes of a node.

use super::Routes;

pub(super) fn routes() -> Routes {
    Vec::new()
}
