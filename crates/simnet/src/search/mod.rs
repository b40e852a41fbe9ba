//! Finds a seed that fails, and reduces the failure.

pub(crate) mod explore;
pub(crate) mod panics;
pub(crate) mod shrink;
