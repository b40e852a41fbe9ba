//! Converts timestamps between this node's time and the clocks of other nodes.
//!
//! Lifetimes count in the driver's time, which never goes back, and so is ahead of the system's clock
//! once that was set back. Packets and stored records have the system's time. rs2p nodes also send
//! the time of their clock, so that the age of a value is right however wrong a clock is.
//!
//! If the node's time jumps ahead, the values of other nodes age by the jump. The hourly
//! replication restores those that expire early.

use std::time::Duration;

use rs2p_base::Time;

/// The difference between the driver's time and the system's clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamps {
    /// By how many seconds the driver's time is ahead.
    lead: i64,
}

impl Stamps {
    /// The system's clock shows `system` at `now`.
    pub(crate) fn set_system_time(&mut self, now: Time, system: Time) {
        let lead = i64::try_from(now.since(system).as_secs()).unwrap_or(i64::MAX);
        if lead.abs_diff(self.lead) > JITTER {
            self.lead = lead;
        }
    }

    /// The seconds to subtract from the timestamps that this node sends.
    pub(crate) const fn lead(self) -> i64 {
        self.lead
    }

    /// A time as packets have it: in seconds of the system's clock.
    pub(crate) fn to_wire(self, time: Time) -> i64 {
        seconds(time).saturating_sub(self.lead)
    }

    /// A time as stored records have it. A node starts with the time of the system's clock.
    pub(crate) fn to_stored(self, time: Time) -> Time {
        time - Duration::from_secs(self.lead.unsigned_abs())
    }

    /// The seconds to add to the timestamps of a packet whose sender's clock shows `theirs`.
    pub(crate) fn correction(self, now: Time, theirs: Option<i64>) -> i64 {
        let is_off = |theirs: &i64| theirs.abs_diff(self.to_wire(now)) > TOLERATED;
        theirs.filter(is_off).map_or(self.lead, |theirs| seconds(now).saturating_sub(theirs))
    }
}

fn seconds(time: Time) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Seconds by which two readings of the same clock can differ.
const JITTER: u64 = 2;

/// Seconds by which clocks count as equal. A correction includes the delay of the packet, so that it
/// would make a value a little younger each time that it is passed on.
const TOLERATED: u64 = 60;

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time::from_secs(1_000_000);

    #[test]
    fn only_a_clock_that_differs_by_more_than_a_minute_is_corrected() {
        let correction = |theirs| Stamps::default().correction(NOW, theirs);
        assert_eq!([None, Some(999_940), Some(1_000_060)].map(correction), [0; 3]);
        assert_eq!([Some(999_939), Some(2_000_000)].map(correction), [61, -1_000_000]);
        assert_eq!(correction(Some(i64::MIN)), i64::MAX);
    }

    #[test]
    fn packets_and_records_follow_a_system_clock_that_was_set_back() {
        let mut stamps = Stamps::default();
        stamps.set_system_time(NOW, Time::from_secs(900_000));
        assert_eq!((stamps.to_wire(NOW), stamps.to_stored(NOW).as_secs()), (900_000, 900_000));
        assert_eq!(stamps.correction(NOW, None), 100_000);
        assert_eq!(stamps.correction(NOW, Some(1_000_000)), 0);
        stamps.set_system_time(NOW, Time::from_secs(1_000_500));
        assert_eq!(stamps.to_wire(NOW), 1_000_000);
    }
}
