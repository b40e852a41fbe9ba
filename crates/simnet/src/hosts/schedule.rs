//! Draws the faults of simulated hosts.

use std::time::Duration;

use rand::RngExt as _;

use crate::engine::streams::stream;
use crate::engine::time::micros;
use crate::fault::{Chaos, Fault, PlannedFault, Surroundings, Target};

/// The faults of a `chaos` with these kinds. Each `index` gives other faults.
pub(super) fn chaos(
    seed: u64,
    index: usize,
    faults: u32,
    kinds: Vec<&'static str>,
    duration: Duration,
) -> Vec<PlannedFault> {
    let surroundings = Surroundings { behaviours: &[], regions: 1, uses_disks: true };
    let (place, span) = (format!("hosts.{index}"), micros(duration));
    let mut planned = Chaos::new(faults.into(), kinds).plan(seed, &place, (0, span), &surroundings);
    let mut rng = stream(seed, "extremes", index as u64);
    for fault in &mut planned {
        // An outage that ends before any timeout hides other mistakes than a long one.
        if rng.random_ratio(1, 3) {
            let longest = fault.until.unwrap_or(fault.at) - fault.at;
            let halvings = (longest / MILLISECOND).max(1).ilog2();
            fault.until = Some(fault.at + (longest >> rng.random_range(0..=halvings)));
        }
        let is_outage = matches!(fault.fault, Fault::Crash(_) | Fault::Pause(_));
        if rng.random_ratio(1, 8) && is_outage {
            fault.target = Target::Share(1.0);
        }
    }
    planned
}

/// In microseconds.
const MILLISECOND: u64 = 1_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_last_from_a_millisecond_to_half_the_time_and_some_take_all_hosts() {
        let draw = |seed| chaos(seed, 0, 6, vec!["crash"], Duration::from_secs(60));
        let all = Vec::from_iter((1..=50).flat_map(draw));
        let digits =
            all.iter().map(|fault| ((fault.until.unwrap() - fault.at) / MILLISECOND).ilog10());
        assert_eq!(std::collections::BTreeSet::from_iter(digits), [0, 1, 2, 3, 4].into());
        let of_all = all.iter().filter(|fault| fault.target == Target::Share(1.0)).count();
        assert!((20..60).contains(&of_all), "{of_all} of {}", all.len());
    }
}
