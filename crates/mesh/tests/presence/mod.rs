//! Presence: the list under faults, and its handle.

mod faults;
#[cfg(feature = "sim")]
mod handle;
mod network;
