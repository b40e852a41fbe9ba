//! The integration tests of `rs2p-bytestag`. They form one program, which builds faster than several.

mod bytestag;
mod node;
mod sharing;

/// With Wine's own allocator, these simulations take ten times as long.
#[cfg(windows)]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
