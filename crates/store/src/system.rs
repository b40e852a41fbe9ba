//! What a store does differently in a simulation.

use std::hash::{BuildHasher as _, RandomState};

#[cfg(feature = "writer")]
use rs2p_base::net::System;

/// A simulated crash leaves the system's cache intact, so waiting for the disk would only slow a test.
pub(crate) fn needs_sync() -> bool {
    cfg_select! {
        feature = "writer" => !System::current().is_simulated(),
        _ => true,
    }
}

/// A random number, which in a simulation follows from the seed.
pub(crate) fn random() -> u64 {
    #[cfg(feature = "writer")]
    {
        let mut bytes = [0; 8];
        if System::current().fill_random(&mut bytes).is_ok() {
            return u64::from_le_bytes(bytes);
        }
    }
    RandomState::new().hash_one(())
}
