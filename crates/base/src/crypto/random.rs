//! Random numbers for keys: the system's, or within a simulation those of its seed.

use std::sync::OnceLock;

/// Fills the bytes from a seed, if the calling thread runs a simulation. Returns whether it has.
pub type SeededRandom = fn(&mut [u8]) -> bool;

/// Makes the keys that are generated within a simulation follow from its seed. Only the first call counts.
pub fn set_seeded_random(fill: SeededRandom) {
    SEEDED.get_or_init(|| fill);
}

pub(super) fn fill(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    if fill_seeded(bytes) { Ok(()) } else { getrandom::fill(bytes) }
}

/// Returns `false` outside of a simulation.
pub(super) fn fill_seeded(bytes: &mut [u8]) -> bool {
    SEEDED.get().is_some_and(|fill| fill(bytes))
}

static SEEDED: OnceLock<SeededRandom> = OnceLock::new();
