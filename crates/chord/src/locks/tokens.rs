//! Fencing tokens. They rise across claims with a quorum whatever the clocks say, and across all else if clocks agree.
//!
//! A token begins with the epoch of its lease, or with the time in milliseconds.
//!
//! - **With consistency**, epochs repeat only after all replicas have restarted, without stores or with old ones. So an
//!   owner claims an epoch above the time of its own start, and needs no clock after that. An import raises the epochs
//!   of all owners above its own time, because the ring of the export may have started later.
//! - **With availability**, another owner may grant the same lock at any moment. So each token has the time, and
//!   records and groups carry the highest one to the next owner, whose clock may be behind.

use crate::config::Partition;
use crate::context::Cx;
use crate::server::Owned;
use crate::space::{LAST_MILLISECOND, PER_MILLISECOND};

#[derive(Debug, Default)]
pub(super) struct Tokens {
    /// The last one, and the epoch of its lease.
    last: Option<(u64, u64)>,
}

impl Tokens {
    /// A number above all that this owner and those before it have given out. `None` while it needs a new epoch.
    pub(super) fn next(&mut self, cx: &Cx<'_>, owned: &mut Owned<'_>) -> Option<u64> {
        let epoch = owned.epoch();
        let first = epoch.checked_mul(PER_MILLISECOND)?;
        let last = self.last.filter(|(_, of)| *of == epoch).map_or(0, |(token, _)| token);
        let known = last.max(owned.highest_token());
        let last = known.max(first);
        let token = match cx.config.partition {
            Partition::Availability => {
                // Forced claims carry the epoch ahead of the time, where no other ring would follow.
                let is_misdated = epoch > millis(cx) + MAX_LEAD;
                cx.hybrid_time(if is_misdated { last } else { known })
            }
            Partition::Consistency | Partition::Inherited => last.checked_add(1)?,
        };
        if token.checked_sub(first) == Some(PER_MILLISECOND) {
            // The next epoch begins here.
            owned.request_epoch_above(epoch);
            return None;
        }
        self.last = Some((token, epoch));
        Some(token)
    }
}

fn millis(cx: &Cx<'_>) -> u64 {
    cx.mesh.network_time(cx.now).as_millis().min(LAST_MILLISECOND)
}

/// An epoch that is more milliseconds ahead comes from a wrong clock. Releases before 0.1.2 have made
/// tokens from it, which no record shows.
const MAX_LEAD: u64 = 60_000;
