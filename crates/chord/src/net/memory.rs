//! Fits the default limits of a node to the memory of its machine.

use rs2p_base::net::{fit_memory, machine_memory};

use crate::config::{ChordConfig, ChordOptions};

impl ChordConfig {
    /// Replaces the limits that have their default. A state machine cannot do that: it does no I/O.
    #[doc(hidden)]
    pub fn fit_memory(&mut self, options: &mut ChordOptions) {
        let Some(memory) = machine_memory() else { return };
        // Twice as much still fits, which a member needs to replace failed replicas.
        let room = (memory - RESERVE.min(memory / 2)) / 5 * 2;
        let default = Self::default();
        if self.max_records == default.max_records {
            self.max_records = memory / BYTES_PER_RECORD;
            options.record_memory = Some(room);
        }
        if self.max_bytes == default.max_bytes {
            options.value_memory = Some(room);
        }
        if self.max_keys == default.max_keys {
            self.max_keys = fit_memory(self.max_keys, BYTES_PER_RECORD);
        }
        if options.cache_bytes == ChordOptions::default().cache_bytes {
            options.cache_bytes = fit_memory(options.cache_bytes, 32);
        }
    }
}

/// Memory for all that is no record: the program, connections, requests and caches.
const RESERVE: usize = 256 << 20;

/// Twice as many records as the limit still fit, if they are small.
const BYTES_PER_RECORD: usize = 600;
