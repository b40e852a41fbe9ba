//! The leases that this node has renewed as a replica. With availability, an owner reads without a round until its
//! lease expires, so a takeover has to wait for that.

use rs2p_base::VecMap;

use crate::space::Range;
use crate::timeouts::LEASE_EXPIRED;

/// The ticks since the last round for each range, until its lease has expired. `None` stands for any range.
#[derive(Debug, Default)]
pub(super) struct Leases(VecMap<Option<Range>, u32>);

impl Leases {
    /// The last run of this node may have renewed any lease.
    pub(super) fn on_restart(&mut self) {
        self.0.insert(None, 0);
    }

    pub(super) fn on_round(&mut self, range: Range) {
        let has_room = self.0.len() < MAX_RANGES;
        self.0.insert(has_room.then_some(range), 0);
    }

    pub(super) fn needs_ticks(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn on_tick(&mut self) {
        for ticks in self.0.values_mut() {
            *ticks += 1;
        }
        self.0.retain(|_, ticks| *ticks <= LEASE_EXPIRED);
    }

    /// For how many whole ticks this node has renewed no other owner's lease for a part of a claimed range.
    pub(super) fn quiet(&self, claimed: Range) -> u64 {
        let competes = |range: Range| range.from != claimed.from && range.overlaps(claimed);
        let renewed = self.0.iter().filter(|(range, _)| range.is_none_or(competes));
        renewed.map(|(_, ticks)| ticks.saturating_sub(1)).min().unwrap_or(LEASE_EXPIRED).into()
    }
}

/// The ticks until a lease has expired, whose owner has been quiet for so many. The first can come at once.
pub(super) fn ticks_left(quiet: u64) -> u32 {
    u32::try_from(quiet)
        .ok()
        .filter(|it| *it < LEASE_EXPIRED)
        .map_or(0, |quiet| LEASE_EXPIRED - quiet + 1)
}

const MAX_RANGES: usize = 128;

#[cfg(test)]
mod tests {
    use rs2p_base::NodeId;

    use super::*;

    fn range(from: u64, to: u64) -> Range {
        let id = |number| NodeId::from_words([number, 0, 0, 0, 0, 0]);
        Range { from: id(from), to: id(to) }
    }

    #[test]
    fn the_end_of_a_lease_expires_while_its_owner_renews_the_rest() {
        let mut leases = Leases::default();
        leases.on_round(range(10, 30));
        for ticks in 0..=LEASE_EXPIRED {
            assert_eq!(leases.quiet(range(20, 30)), u64::from(ticks.saturating_sub(1)));
            leases.on_tick();
            leases.on_round(range(10, 20));
        }
        let quiet = [range(20, 30), range(10, 30), range(5, 15)].map(|it| leases.quiet(it));
        assert_eq!(quiet.map(ticks_left), [0, 0, LEASE_EXPIRED + 1]);
    }

    #[test]
    fn any_lease_counts_as_renewed_after_a_restart_or_too_many_rounds() {
        let (mut restarted, mut flooded) = (Leases::default(), Leases::default());
        restarted.on_restart();
        for end in 11..1_000 {
            flooded.on_round(range(10, end));
        }
        assert_eq!(flooded.0.len(), MAX_RANGES + 1);
        for mut leases in [restarted, flooded] {
            assert_eq!(leases.quiet(range(2_000, 3_000)), 0);
            (0..=LEASE_EXPIRED).for_each(|_| leases.on_tick());
            assert_eq!(ticks_left(leases.quiet(range(2_000, 3_000))), 0);
        }
    }
}
