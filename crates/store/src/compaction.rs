//! Decides when a file is compacted.

use std::time::{Duration, Instant};

/// The sizes of a file, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) length: u64,
    /// By entries, without the index.
    pub(crate) occupied: u64,
    /// The step by which the file grows.
    pub(crate) region: u64,
}

/// Decides when to compact. A compaction reads the whole file, and all other calls wait for it.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The file is too long, and a compaction has been put off.
    is_pending: bool,
    /// What the last compaction has achieved.
    last: Option<Usage>,
    /// Before then, another one would take too much time from writes.
    busy_until: Option<Instant>,
    /// The last one has failed, probably on a full disk.
    paused_until: Option<Instant>,
}

impl Schedule {
    /// Whether to compact now. If writes may be waiting, compactions get a tenth of the time.
    pub(crate) fn is_due(&mut self, usage: Option<Usage>, is_idle: bool, now: Instant) -> bool {
        self.is_pending = false;
        let Some(usage) = usage else { return false };
        let needed = self.needed(usage.occupied);
        let free = usage.length.saturating_sub(needed);
        // The pause grows with the file. A large one stays near its greatest amount of data without
        // compactions, since free pages are reused and one write frees only a small part of it.
        let tolerated = if needed > LARGE { needed } else { needed / 16 };
        // With less than a region, the next write would undo the compaction.
        let is_long = free > tolerated.max(usage.region + usage.region / 4);
        self.is_pending = is_long && self.paused_until.is_none_or(|until| now >= until);
        // This costs less than the writes that have freed so much.
        let is_cheap = free > needed.max(8 << 20);
        self.is_pending && (is_idle || is_cheap || self.busy_until.is_none_or(|until| now >= until))
    }

    #[cfg(feature = "writer")]
    pub(crate) const fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// Notes the result of a compaction; `None` if it has failed.
    pub(crate) fn on_compacted(&mut self, usage: Option<Usage>, began: Instant, now: Instant) {
        self.is_pending = false;
        self.busy_until = Some(now + (now - began) * 9);
        self.paused_until = usage.is_none().then(|| now + AFTER_FAILURE);
        self.last = usage.or(self.last);
    }

    /// How long a compact file would be. The index usually adds less than a 32nd; if it was larger
    /// after the last compaction, because keys are long, it shrinks with the entries.
    fn needed(&self, occupied: u64) -> u64 {
        let index = self.last.map_or(0, |last| {
            let index = last.length.saturating_sub(last.occupied);
            index / (last.occupied / occupied.max(1)).max(1)
        });
        occupied + index.max(occupied / 32)
    }
}

const LARGE: u64 = 512 << 20;
const AFTER_FAILURE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(length: u64, occupied: u64) -> Usage {
        Usage { length: length << 20, occupied: occupied << 20, region: 1 << 20 }
    }

    #[expect(clippy::disallowed_methods, reason = "an instant has no other source")]
    fn clock() -> impl Fn(u64) -> Instant {
        let start = Instant::now();
        move |seconds| start + Duration::from_secs(seconds)
    }

    #[test]
    fn compactions_get_a_tenth_of_the_time_of_a_busy_store() {
        let (mut schedule, at) = (Schedule::default(), clock());
        assert!(!schedule.is_due(Some(usage(108, 100)), false, at(0)));
        assert!(schedule.is_due(Some(usage(112, 100)), false, at(0)));
        schedule.on_compacted(Some(usage(102, 100)), at(0), at(1));
        assert!(!schedule.is_due(Some(usage(112, 100)), false, at(9)));
        assert!(schedule.is_due(Some(usage(112, 100)), true, at(9)));
        assert!(schedule.is_due(Some(usage(112, 30)), false, at(9)));
        assert!(schedule.is_due(Some(usage(112, 100)), false, at(10)));
    }

    #[test]
    fn a_large_file_is_compacted_when_half_of_it_is_free() {
        let (mut schedule, at) = (Schedule::default(), clock());
        assert!(!schedule.is_due(Some(usage(2000, 1000)), true, at(0)));
        assert!(schedule.is_due(Some(usage(2100, 1000)), true, at(0)));
    }

    #[test]
    fn a_compaction_that_fails_or_gains_nothing_is_not_repeated_at_once() {
        let (mut schedule, at) = (Schedule::default(), clock());
        schedule.on_compacted(None, at(0), at(1));
        assert!(!schedule.is_due(Some(usage(130, 100)), true, at(60)));
        assert!(schedule.is_due(Some(usage(130, 100)), true, at(61)));
        schedule.on_compacted(Some(usage(130, 100)), at(61), at(62));
        assert!(!schedule.is_due(Some(usage(131, 100)), true, at(999)));
        assert!(schedule.is_due(Some(usage(30, 0)), true, at(999)));
    }
}
