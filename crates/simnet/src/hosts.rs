//! The schedules and the search, for the simulated hosts of `rs2p_base::net::sim`. Not a public API.

use std::time::Duration;

use crate::engine::time::micros;
use crate::fault::{Chaos, PlannedFault, Surroundings};
pub use crate::search::explore::{chosen_seed, command, first_failure};
pub use crate::search::panics::{install_hook, quietly};

/// The faults of a `chaos` with these kinds. Each `index` gives other faults.
#[must_use]
pub fn chaos(
    seed: u64,
    index: usize,
    faults: u32,
    kinds: Vec<&'static str>,
    duration: Duration,
) -> Vec<PlannedFault> {
    let surroundings = Surroundings { behaviours: &[], regions: 1, uses_disks: true };
    Chaos::new(faults.into(), kinds).plan(
        seed,
        &format!("hosts.{index}"),
        (0, micros(duration)),
        &surroundings,
    )
}
