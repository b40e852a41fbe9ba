//! Presence: the list under faults, and its handle.

#![cfg(test)]

mod faults;
#[cfg(feature = "sim")]
mod handle;
mod network;
