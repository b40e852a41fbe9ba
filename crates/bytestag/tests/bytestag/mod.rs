//! Nodes among each other, and one among scripted peers, in virtual time.
#![expect(clippy::panic, clippy::unwrap_used, reason = "a test fails by a panic")]

mod among_ourselves;
mod asking;
mod asking_legacy;
mod attacks;
mod bench;
mod beside_old_nodes;
mod client_probes;
mod clocks;
mod deadlines;
mod file_keys;
mod fuzzed;
mod joining;
mod lookups;
mod metered;
mod network;
mod presence;
mod probes;
mod publishing;
mod pushes;
mod recorded;
mod records;
mod sharers;
mod slow_disk;
mod thresholds;
mod transcripts;
mod transfers;
mod upkeep;
mod versions;
