//! `--http`, as a client sees it.

mod access;
pub(crate) mod client;
mod counters;
mod events;
mod keys;
mod limits;
mod locks;
#[cfg(target_os = "linux")]
mod manual;
mod openapi;
