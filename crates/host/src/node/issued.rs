//! The locks that `lock_acquire` has granted on this node. They only count towards its limit.

use std::collections::BTreeMap;

use tokio::time::Instant;

#[derive(Default)]
pub(super) struct Issued {
    pub(super) tokens: BTreeMap<Vec<u8>, u64>,
    /// When a check has last found all of them held.
    pub(super) full_since: Option<Instant>,
}
