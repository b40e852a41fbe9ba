//! The integration tests of `rs2p-wire`. They form one program, which builds faster than several.

mod allocations;
mod bodies;
mod large_maps;
#[cfg(all(feature = "bz2", feature = "lzma"))]
mod properties;
mod seeds;
#[cfg(all(feature = "bz2", feature = "lzma"))]
mod vectors;
